/**
 * Runs the range, count, delete and watch requests of etcd and HTTP at a size and at ten times that size. Growth is judged by the
 * entries that the storage returns and by the bytes read from value files, so the result does not depend on the machine.
 */
import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { nodeClock } from '#dist/base/node-clock.js';
import { etcdAnswers } from '#dist/server/protocols/etcd/etcd-answers.js';
import { MemoryStorage } from '#dist/state/values/memory-storage.js';
import { soak } from '../../support/full.ts';
import { backendOf, bytesOf, serve, type EtcdClient } from '../../support/server/protocols/etcd/etcd.ts';
import { start } from '../../support/server/protocols/http/http.ts';
import { GuardedStore } from '../../support/server/service/access/guarded-store.ts';
import { set } from '../../support/state/kv.ts';
import { ValueReads } from '../../support/state/values/value-reads.ts';

/** `keys` is the larger size. Even a tenth of it is too much to be deleted at once. */
const SHAPES = [
  { name: 'many keys', keys: soak ? 1_000_000 : 25_000, valueBytes: 10 },
  { name: 'large values', keys: soak ? 1_000 : 100, valueBytes: soak ? 1_000_000 : 100_000 },
];
const PAGE = 5;
const ALL = { key: bytesOf('key/'), range_end: bytesOf('key0') };

interface Subject {
  readonly etcd: EtcdClient;
  readonly http: (method: string, path: string) => Promise<Record<string, unknown>>;
  readonly keys: number;
}

interface Request {
  /** How the reads of the storage can grow with the number of keys. */
  readonly growth: 'constant' | 'linear';
  /** The number of values that the request needs. */
  readonly values?: number;
  /** Runs before the measurement. */
  readonly prepare?: (subject: Subject) => Promise<unknown>;
  readonly run: (subject: Subject) => Promise<void>;
}

async function deleteRange({ etcd, keys }: Subject): Promise<void> {
  assert.equal((await etcd.ask('etcdserverpb.KV', 'DeleteRange', ALL)).deleted, keys);
}

const range =
  (options: object, found: (keys: number) => number, count = (keys: number) => keys) =>
  async ({ etcd, keys }: Subject): Promise<void> => {
    const response = await etcd.ask('etcdserverpb.KV', 'Range', { ...ALL, ...options });
    assert.deepEqual([response.kvs.length, response.count], [found(keys), count(keys)]);
  };

const REQUESTS: Record<string, Request> = {
  'a keys-only Range': { growth: 'linear', run: range({ keys_only: true }, (keys) => keys) },
  'a count-only Range': { growth: 'linear', run: range({ count_only: true }, () => 0) },
  'a Range with a limit': { growth: 'linear', values: PAGE, run: range({ limit: PAGE }, () => PAGE) },
  'a DeleteRange': { growth: 'linear', run: deleteRange },
  'a Range after a DeleteRange': {
    growth: 'constant',
    prepare: deleteRange,
    run: range(
      {},
      () => 0,
      () => 0,
    ),
  },
  'a watch of a DeleteRange': {
    growth: 'linear',
    async run(subject) {
      const watch = subject.etcd.open('etcdserverpb.Watch', 'Watch');
      watch.send({ create_request: ALL });
      await watch.until((responses) => responses.length > 0);
      await deleteRange(subject);
      await watch.until(
        (responses) => responses.reduce((sum, { events }) => sum + events.length, 0) === subject.keys,
      );
    },
  },
  'an HTTP list': {
    growth: 'constant',
    async run({ http }) {
      assert.equal(
        ((await http('GET', `/v1/keys?prefix=key/&limit=${PAGE}`))['keys'] as unknown[]).length,
        PAGE,
      );
    },
  },
  'an HTTP count': {
    growth: 'linear',
    run: async ({ http, keys }) =>
      assert.deepEqual(await http('GET', '/v1/keys?prefix=key/&count=true'), { count: keys }),
  },
  'an HTTP delete of a prefix': {
    growth: 'linear',
    run: async ({ http, keys }) =>
      assert.deepEqual(await http('DELETE', '/v1/keys?prefix=key/'), { deleted: keys }),
  },
};

async function open(t: TestContext, keys: number, valueBytes: number): Promise<Subject> {
  const store = new GuardedStore(nodeClock, { eagerBytesMax: 500_000 });
  store.change({ action: 'switch', on: false });
  const value = Buffer.alloc(valueBytes, 'v');
  const perBatch = Math.min(500, Math.ceil(1_000_000 / valueBytes));
  for (let first = 0; first < keys; first += perBatch) {
    const ops = Array.from({ length: Math.min(perBatch, keys - first) }, (_, i) =>
      set(`key/${first + i}`, '', { value }),
    );
    await new Promise((resolve) => store.service.write(ops, Infinity, resolve));
  }
  store.machine.save();
  const { ask } = await start(t, { store });
  const http: Subject['http'] = async (method, path) =>
    (await (await ask(method, path)).json()) as Record<string, unknown>;
  return { etcd: await serve(t, etcdAnswers(backendOf(store)), store), http, keys };
}

/** Counts the lookups and scanned entries of all storages during an action. */
async function storageReadsOf(action: () => Promise<void>): Promise<number> {
  const { prototype } = MemoryStorage;
  const original = Object.getOwnPropertyDescriptors(prototype);
  const [get, scan] = [original.get.value, original.range.value] as [
    MemoryStorage['get'],
    MemoryStorage['range'],
  ];
  let reads = 0;
  prototype.get = function (key) {
    reads++;
    return get.call(this, key);
  };
  prototype.range = function* (options) {
    for (const entry of scan.call(this, options)) {
      reads++;
      yield entry;
    }
    return undefined;
  };
  try {
    await action();
  } finally {
    Object.assign(prototype, { get, range: scan });
  }
  return reads;
}

for (const { name: shape, keys, valueBytes } of SHAPES)
  for (const [name, { growth, values = 0, prepare, run }] of Object.entries(REQUESTS))
    test(`${name} has ${growth} cost with ${shape}, and reads only the values that it returns`, async (t) => {
      const counts: number[] = [];
      for (const size of [keys / 10, keys]) {
        const subject = await open(t, size, valueBytes);
        await prepare?.(subject);
        using reads = new ValueReads();
        counts.push(await storageReadsOf(() => run(subject)));
        assert.ok(reads.bytes <= values * (valueBytes + 100), `${reads.bytes} bytes of values were read`);
      }
      const [small = 0, large = 0] = counts;
      assert.ok(
        large <= (growth === 'linear' ? 12 : 1) * small + 20,
        `the reads grew from ${small} to ${large}`,
      );
    });
