import assert from 'node:assert/strict';
import { test } from 'node:test';
import { createPrng, type Prng } from '../../base/prng.ts';
import { SimDisk } from '../../verification/sim/disk.ts';
import { Scheduler } from '../../verification/sim/scheduler.ts';
import { sample } from '#test/support/full.js';
import type { StateFile } from '../../common/state-files.ts';
import { VfsFiles } from './vfs-files.ts';

const DIRECTORY = 'files';
const SPARE_BYTES = 256 * 1024;

/** The files of a state on a disk that reports no free space, with a model of what its last checkpoint lists. */
class Bench {
  readonly scheduler = new Scheduler();
  readonly disk: SimDisk;
  files!: VfsFiles;
  sparesTaken = 0;
  readonly #prng: Prng;
  readonly #open = new Map<string, { readonly file: StateFile; content: Buffer }>();
  #saved = new Map<string, Buffer>();
  /** As in the state machine, value files are removed after the next checkpoint, and history files at once. */
  #collected: string[] = [];
  #isSaving = false;
  #lastNumber = 0;

  constructor(seed: number) {
    this.#prng = createPrng(seed);
    this.disk = new SimDisk({ prng: this.#prng, schedule: (ms, run) => this.scheduler.schedule(ms, run) });
    const spare = Buffer.alloc(SPARE_BYTES, 'stale');
    this.disk.load(new Map([1, 2, 3, 4].map((number) => [`${DIRECTORY}/values-spare-${number}`, spare])));
  }

  /** Opens and verifies the saved files, and removes the others. */
  start(): void {
    this.files = new VfsFiles(this.disk.mount(), DIRECTORY, () => 0);
    this.files.keepsSpares = true;
    this.#open.clear();
    [this.#collected, this.#isSaving] = [[], false];
    for (const [name, content] of this.#saved) {
      const file = this.files.open(name, content.length);
      if (file === null && name.startsWith('history')) continue;
      assert.ok(file !== null && content.equals(file.read(0, SPARE_BYTES)), `${name} is intact`);
      this.#open.set(name, { file, content });
    }
    for (const name of this.files.names()) if (!this.#open.has(name)) this.files.remove(name);
  }

  step(): void {
    const prng = this.#prng;
    const [name, open] = [...this.#open][prng.below(this.#open.size + 1)] ?? [];
    if (name === undefined || open === undefined) this.#create();
    else if (prng.chance(0.3)) this.#remove(name);
    else if (prng.chance(1 / 3)) this.#checkpoint();
    else this.#append(open);
    this.scheduler.runFor(prng.float() / 2);
  }

  #create(): void {
    const name = `${this.#prng.chance(0.5) ? 'values' : 'history'}-${++this.#lastNumber}`;
    const file = this.files.openSpare(name);
    if (file === null) return;
    this.sparesTaken++;
    const open = { file, content: Buffer.of() };
    this.#open.set(name, open);
    this.#append(open);
  }

  #append(open: { readonly file: StateFile; content: Buffer }): void {
    const bytes = Buffer.alloc(1 + this.#prng.below(2_000), this.#prng.below(256));
    open.content = Buffer.concat([open.content, bytes]);
    open.file.append(bytes);
  }

  #remove(name: string): void {
    this.#open.delete(name);
    if (name.startsWith('history')) this.files.remove(name);
    else this.#collected.push(name);
  }

  #checkpoint(): void {
    if (this.#isSaving) return;
    this.#isSaving = true;
    const saved = new Map([...this.#open].map(([name, { content }]) => [name, content]));
    const collected = this.#collected.splice(0);
    for (const name of collected) this.files.drop(name);
    this.files.noteFreeze();
    this.files.settle((error) => {
      assert.ifError(error);
      [this.#saved, this.#isSaving] = [saved, false];
      for (const name of collected) this.files.remove(name);
    });
  }
}

test('saved files survive crashes while spare files are taken and returned', () => {
  let sparesTaken = 0;
  const seeds = sample(60);
  for (let seed = 1; seed <= seeds; seed++) {
    const bench = new Bench(seed);
    const prng = createPrng(-seed);
    for (let crashes = 0; crashes < 20; crashes++) {
      bench.start();
      for (let steps = prng.below(30); steps > 0; steps--) bench.step();
      if (prng.chance(0.7)) bench.disk.losePower();
      else bench.disk.crashProcess();
    }
    bench.start();
    sparesTaken += bench.sparesTaken;
  }
  assert.ok(sparesTaken > 8 * seeds, `spares were reused, but only ${sparesTaken} times`);
});

test('an append that does not fit fails only the checkpoints that refer to it', () => {
  const { disk, scheduler } = new Bench(1);
  const files = new VfsFiles(disk.mount(), DIRECTORY, () => Infinity);
  const settle = (): unknown => {
    let result: unknown = 'waiting';
    files.settle((error) => (result = error));
    scheduler.runFor(1_000);
    return result;
  };
  disk.capacityBytes = disk.usedBytes + 5;
  const file = files.open('values-1', 0) ?? assert.fail();
  file.append(Buffer.from('early'));
  files.noteFreeze();
  file.append(Buffer.alloc(1_000));
  files.open('history-1', 0)?.append(Buffer.alloc(1_000));
  assert.equal(settle(), null);
  assert.deepEqual(disk.unsyncedSectors(), []);
  assert.ok(file.isStuck === true && files.isFull);

  files.remove('history-1');
  files.noteFreeze();
  files.drop('values-1');
  assert.match(String(settle()), /ENOSPC/);
  files.openSpare('values-2')?.append(file.read(0, file.bytes));
  files.noteFreeze();
  assert.equal(settle(), null);
});

test('blocking appends delay only the checkpoints that began after them', () => {
  const { disk, scheduler } = new Bench(1);
  Object.assign(disk.faults, { syncMsMin: 10, syncMsMax: 10 });
  const files = new VfsFiles(disk.mount(), DIRECTORY, () => Infinity);
  files.waitingBytesMax = 0;
  const file = files.open('values-1', 0) ?? assert.fail();
  const settledMs: number[] = [];
  for (let ms = 0; ms < 100; ms++) {
    file.append(Buffer.from('value'));
    if (ms < 2) {
      files.noteFreeze();
      file.append(Buffer.from('later'));
      files.settle(() => settledMs.push(scheduler.nowMs));
    }
    scheduler.runFor(1);
  }
  // The first checkpoint also syncs the directory, and the second one needs another sync of the file.
  assert.deepEqual(settledMs.map(Math.round), [20, 20]);
});
