/** Flips one bit of a stored state at a time. Until the store reports damage, the state machine must reply as it does without the flip. */
import assert from 'node:assert/strict';
import fs from 'node:fs';
import os from 'node:os';
import { test } from 'node:test';
import { promisify } from 'node:util';
import { crc32 } from 'node:zlib';
import { textOf } from '#dist/base/byte-strings.js';
import { createPrng } from '#dist/base/prng.js';
import { isDamage } from '#dist/common/damage.js';
import { RELEASE } from '#dist/common/releases.js';
import { openLmdbStore } from '#dist/storage/store/lmdb-backend.js';
import { withPageFile } from '#dist/storage/store/lmdb-page-file.js';
import type { Store } from '#dist/storage/store/store.js';
import { KvStateMachine } from '#dist/state/machine/machine.js';
import { flipBit } from '../support/damage.ts';
import { soak } from '../support/full.ts';
import { fieldsOf, type Field } from '../support/storage/store/lmdb-fields.ts';
import { startLocalWriter } from '../support/storage/store/local-writer.ts';
import { at, drain, realClock } from '../support/storage/store/store.ts';
import { Client, setClock } from '../support/state/kv.ts';
import { EPOCH_MS, wordsOf } from '../support/state/redis/redis.ts';
import { pick } from './choices.ts';

const FLIPS = soak ? 10_000 : 1_000;
const GROUPS = Array.from({ length: 6 }, (_, group) => group);
const STATE = 'state-1';

/** Long keys make the tree deep. */
const keyOf = (group: number, name: string): string => `${10 + group}${name}${'-'.repeat(700)}`;

/** Creates locks, a counter, values in an overflow page and in a value file, and collections. */
const fillOf = (group: number, round: number): string[] => [
  `MSET ${3 + round}*(${keyOf(group, 'l#')} owner-${round})`,
  `INCRBY ${keyOf(group, 'n')} 1000`,
  `SET ${keyOf(group, 'o')} ${String(round).repeat(2_000)}`,
  `SET ${keyOf(group, 'v')} ${String(round).repeat(group % 4 === 0 ? 5_000 : 5)}`,
  `HSET ${keyOf(group, 'h')} ${group === 0 ? 300 : 3}*(field-# value-#-${round})`,
  `RPUSH ${keyOf(group, 'q')} ${group === 1 ? 200 : 1}*(job-#-${round})`,
];

const requestsOf = (group: number): string[] => [
  `SET ${keyOf(group, 'l0')} other NX`,
  `INCR ${keyOf(group, 'n')}`,
  `MGET 6*(${keyOf(group, 'l#')}) ${keyOf(group, 'o')} ${keyOf(group, 'v')}`,
  `HGETALL ${keyOf(group, 'h')}`,
  `LRANGE ${keyOf(group, 'q')} 0 -1`,
  `DEL 3*(${keyOf(group, 'l#')})`,
  `SET ${keyOf(group, 'm')} new NX`,
];

class Server {
  readonly store: Store;
  readonly machine: KvStateMachine;
  #client: Client | null = null;

  constructor(directory: string) {
    const options = { clock: realClock, prng: createPrng(1), cacheBytes: 0, checkpointIntervalMs: Infinity };
    this.store = openLmdbStore(directory, options, startLocalWriter);
    this.machine = new KvStateMachine(this.store, { separatedBytesMin: 4_000, changeLogBytesMax: 0 });
    this.store.beforeFreeze = (bytesMax) => this.#save(bytesMax);
    this.store.onFatal = () => undefined;
    this.store.setLogDurable(Infinity);
  }

  call(command: string): string {
    const origin = { user: '', epochMs: EPOCH_MS, isLeader: true };
    const request = { database: 0, resp: 2, origin, commands: [wordsOf(command)] } as const;
    const { status, value } = (this.#client ??= new Client(this.machine, 1)).do(1, { op: 'redis', request });
    return textOf(value ?? assert.fail(status));
  }

  range(start: string, end: string | null): string {
    const { entries } = this.machine.range({ start, end, limit: 1_000, bytesMax: Infinity });
    return entries.map(({ key, record }) => `${key.slice(0, 4)} ${record.version}`).join();
  }

  checkpoint(): Promise<void> {
    this.store.advance(at(this.store.position.index + 1));
    return new Promise((resolve, reject) => {
      this.store.onFatal = reject;
      this.store.whenDurable((error) => (error === null ? resolve() : setImmediate(reject, error)));
    });
  }

  /** A real server also passes the exceptions of its timers to the store. */
  #save(bytesMax: number): boolean {
    try {
      return this.machine.save(bytesMax);
    } catch (error) {
      this.store.fail(error as Error);
      return false;
    }
  }

  [Symbol.asyncDispose](): Promise<void> {
    return promisify(this.store.close.bind(this.store))();
  }
}

/** Several checkpoints leave older copies of the pages in the file. */
async function fill(directory: string): Promise<void> {
  await using server = new Server(directory);
  server.machine.load();
  server.machine.upgrade(RELEASE, 0);
  setClock(server.machine, EPOCH_MS, 0);
  for (const round of [0, 1, 2]) {
    for (const group of GROUPS.filter((each) => round < 2 || each % 3 === 0))
      for (const command of fillOf(group, round)) assert.doesNotMatch(server.call(command), /^-/);
    await server.checkpoint();
  }
}

/** Damage ends a run, so the variants differ in whether lookups, scans, a snapshot or a checkpoint meet it first. */
const VARIANTS = ['lookups', 'scans', 'snapshot', 'checkpoint'] as const;

async function* repliesOf(
  directory: string,
  variant: (typeof VARIANTS)[number],
  onLoaded?: () => void,
): AsyncGenerator<string | number> {
  await using server = new Server(directory);
  const snapshot = (): number =>
    drain(server.store.openSnapshot()).reduce((sum, chunk) => crc32(chunk, sum), 0);
  server.machine.load();
  onLoaded?.();
  if (variant === 'snapshot') yield snapshot();
  for (const group of GROUPS) {
    if (variant === 'scans') yield server.range(`${10 + group}`, `${11 + group}`);
    for (const command of requestsOf(group)) yield server.call(command);
    if (variant === 'checkpoint' && group === 0) await server.checkpoint();
  }
  await server.checkpoint();
  yield server.range('', null);
  yield server.machine.stateHash();
}

test(`no reply is wrong after any of ${FLIPS} bit flips in the state`, async (t) => {
  const root = fs.mkdtempSync(`${os.tmpdir()}/kvraft-flips-`);
  t.after(() => fs.rmSync(root, { recursive: true }));
  const [original, directory] = [`${root}/original`, `${root}/copy`];
  const restore = (): void => {
    fs.rmSync(directory, { recursive: true, force: true });
    fs.cpSync(original, directory, { recursive: true });
  };
  await fill(original);
  const targets = targetsOf(`${original}/${STATE}`);
  const prng = createPrng(1);
  let reported = 0;
  for (const variant of VARIANTS) {
    restore();
    const expected = [];
    for await (const reply of repliesOf(directory, variant)) expected.push(reply);
    for (let count = 0; count < FLIPS / VARIANTS.length; count++) {
      const { name, role, fields } = pick(prng, targets);
      const [start, length] = pick(prng, fields);
      const [offset, bit, isOpen] = [start + prng.below(length), prng.below(8), prng.chance(0.5)];
      const flip = (): void => flipBit(`${directory}/${STATE}/${name}`, offset, bit);
      restore();
      if (!isOpen) flip();
      try {
        let index = 0;
        for await (const reply of repliesOf(directory, variant, isOpen ? flip : undefined))
          assert.equal(reply, expected[index++]);
      } catch (cause) {
        if (!isDamage(cause))
          throw new Error(`${variant}: bit ${bit} of byte ${offset} in ${name} (${role})`, { cause });
        reported++;
      }
    }
  }
  t.diagnostic(`${reported} flips were reported, and the others changed no reply`);
  assert.ok(reported > FLIPS / 2);
});

function targetsOf(state: string): { name: string; role: string; fields: Field[] }[] {
  const path = `${state}/data.mdb`;
  const roles = fieldsOf(path);
  const files = fs
    .readdirSync(state, { recursive: true, encoding: 'utf8' })
    .filter((name) => name !== 'lock.mdb' && fs.statSync(`${state}/${name}`).isFile());
  assert.ok(withPageFile(path, (file) => file.meta().entries.depth) > 2);
  assert.ok(roles.has('leaf overflow page') && files.some((name) => name.includes('values-')));
  return [
    ...Array.from(roles, ([role, fields]) => ({ name: 'data.mdb', role, fields })),
    ...files.map((name) => ({
      name,
      role: 'any byte',
      fields: [[0, fs.statSync(`${state}/${name}`).size] as const],
    })),
  ];
}
