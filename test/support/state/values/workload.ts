import assert from 'node:assert/strict';
import { promisify } from 'node:util';
import { createPrng } from '#dist/base/prng.js';
import { defragment } from '#dist/server/space/disk-usage.js';
import { openLmdbStore } from '#dist/storage/store/lmdb-backend.js';
import { openReadOnly } from '#dist/storage/store/lmdb-read-only.js';
import { at, realClock } from '../../storage/store/store.ts';
import type { StateStorage, Store } from '#dist/storage/store/store.js';
import { checkState } from '#dist/state/saved/check-state.js';
import { register, remove, run, set } from '../kv.ts';
import { KvStateMachine } from '#dist/state/machine/machine.js';
import { MemoryStorage } from '#dist/state/values/memory-storage.js';

const KEYS = 12;
/** The history is compacted to this many versions. */
const KEPT_VERSIONS = 8;

function loadMachine(storage: StateStorage, separatedBytesMin: number): KvStateMachine {
  const options = { separatedBytesMin, valueFileBytesMin: 20_000, changeLogBytesMax: 0 };
  const machine = new KvStateMachine(storage, options, { bytesMax: 16 * 20_000, msMax: Infinity });
  machine.load();
  return machine;
}

/** Applies the log entry with this index. The log is a function of the index, so that any process can replay it. */
function applyEntry(machine: KvStateMachine, index: number): void {
  if (index === 1) {
    register(machine, index);
  }
  const prng = createPrng(index);
  const key = `key-${prng.below(KEYS)}`;
  const op = prng.chance(0.1) ? remove(key) : set(key, ''.padEnd(prng.below(6_000), `${index} `));
  const batch = {
    command: 'batch',
    session: 1,
    number: index,
    lowest: index,
    atomic: false,
    ops: [op],
  } as const;
  assert.equal(run(machine, batch, index).status, 'ok');
  if (machine.version > KEPT_VERSIONS)
    run(machine, { command: 'compact', version: machine.version - KEPT_VERSIONS }, index);
}

/** A state machine on a real store that overwrites a few large values, with small files that are collected constantly. */
export class Workload {
  readonly store: Store;
  readonly machine: KvStateMachine;

  constructor(store: Store) {
    this.store = store;
    this.machine = loadMachine(store, 1_000);
    store.beforeFreeze = (bytesMax) => this.machine.save(bytesMax);
    store.setLogDurable(Infinity);
  }

  apply(entries: number): void {
    for (let i = 0; i < entries; i++) {
      const index = this.store.position.index + 1;
      applyEntry(this.machine, index);
      this.store.advance(at(index));
    }
  }

  /** Applies the next entries and waits for their checkpoint. */
  checkpoint(entries: number): Promise<void> {
    this.apply(entries);
    return promisify(this.store.whenDurable.bind(this.store))();
  }

  close(): Promise<void> {
    return promisify(this.store.close.bind(this.store))();
  }

  /** Asserts that the keys and the history equal those of a machine that has no value files. */
  verify(): void {
    const { machine } = this;
    const expected = loadMachine(new MemoryStorage(), Infinity);
    for (let index = 1; index <= this.store.position.index; index++) applyEntry(expected, index);
    assert.equal(machine.stateHash(), expected.stateHash());
    // A crash can take away history that had been compacted at a later index.
    const from = machine.oldestVersion;
    const contents = (each: KvStateMachine): string =>
      JSON.stringify(
        [each.range(ALL), each.past.changes(from, Infinity, Infinity, { withPrevious: true })],
        (name, value: unknown) => (name === 'value' ? undefined : withText(value)),
      );
    assert.equal(contents(machine), contents(expected));
  }
}

const ALL = { start: '', end: null, limit: 1_000, bytesMax: Infinity };

const withText = (item: unknown): unknown =>
  typeof item === 'object' && item !== null && 'value' in item
    ? { ...item, text: Buffer.from(item.value as Uint8Array).toString('latin1') }
    : item;

export const openWorkload = (directory: string): Workload =>
  new Workload(openLmdbStore(directory, { clock: realClock, prng: createPrng(1), checkpointBytes: 30_000 }));

/** Checks a directory like `kvraft check-store`, then opens it and verifies its contents. Returns its index. */
export async function verifyDirectory(directory: string): Promise<number> {
  const state = openReadOnly(directory);
  try {
    const { stateHash, savedStateHash } = checkState(state.storage);
    assert.equal(stateHash, savedStateHash);
  } finally {
    state.close();
  }
  const workload = openWorkload(directory);
  try {
    workload.verify();
  } finally {
    await workload.close();
  }
  return workload.store.position.index;
}

/** Writes and defragments until the process is killed. Reports each durable index to the parent. */
async function runUntilKilled(directory: string): Promise<void> {
  const workload = openWorkload(directory);
  const { store } = workload;
  store.onCheckpoint = () => process.send?.(store.durablePosition.index);
  setInterval(() => workload.apply(3), 2);
  for (;;) {
    // Leave free pages in LMDB, so that its file is replaced too.
    store.put('rballast', new Uint8Array(1_500_000));
    await workload.checkpoint(1);
    store.delete('rballast');
    await defragment(workload);
  }
}

if (process.argv[2] === 'until-killed') await runUntilKilled(process.argv[3] ?? '');
