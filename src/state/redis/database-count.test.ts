import assert from 'node:assert/strict';
import { test } from 'node:test';
import { heldAt } from '#test/support/state/backup/backup.js';
import { checkSaved, remove, run, set } from '#test/support/state/kv.js';
import { assertError, Redis, replyOf, wordsOf, type Parsed } from '#test/support/state/redis/redis.js';
import type { AccessChange } from '../../api/access-change.ts';
import { IMPORT } from '../../api/redis/import.ts';
import { databaseNumbers, databasePrefixes } from '../../api/redis/request.ts';
import { createPrng } from '../../base/prng.ts';
import {
  decodeBlock,
  decodeSwitched,
  encodeBlock,
  encodeSwitched,
  RESERVED_KEY,
} from '../backup/backup-block.ts';
import { StateBackup } from '../backup/backup.ts';
import { scopeOfKey } from '../format/history-shares.ts';
import { namespaces } from '../format/namespaces.ts';
import { savedTombstones } from '../keys/range-tombstones.ts';

const change = (redis: Redis, change: AccessChange): string =>
  redis.client.do(redis.nowMs, { op: 'access', change }).status;
const setCount = (redis: Redis, redisDatabases: number | null): string =>
  change(redis, { action: 'set-settings', settings: { redisDatabases } });
const countOf = ({ opened }: Redis): number => opened.machine.settings.redisDatabases;
const callIn = (redis: Redis, database: number, line: string): Parsed =>
  replyOf(redis.send({ database, commands: [wordsOf(line)] }));

function withCount(count: number, ...setup: ConstructorParameters<typeof Redis>): Redis {
  const redis = new Redis(...setup);
  assert.equal(setCount(redis, count), 'ok');
  return redis;
}

function restart({ opened }: Redis): void {
  const hash = opened.machine.stateHash();
  checkSaved(opened);
  opened.machine.load();
  assert.equal(opened.machine.stateHash(), hash);
}

test('each database has its own keys, and commands reach exactly the configured ones', () => {
  const redis = withCount(1_025);
  callIn(redis, 0, 'set k zero');
  callIn(redis, 20, 'set k twenty');
  const lines = [
    'select 1024',
    'rpush k a',
    'copy k k db 21',
    'select 1025',
    'move k 1025',
    'select 20',
    'get k',
    'flushdb',
  ];
  const refusal = new Error('ERR DB index is out of range');
  assert.deepEqual(redis.block(lines), ['OK', 1, 1, refusal, refusal, 'OK', 'twenty', 'OK']);
  assert.deepEqual(
    [0, 20, 21, 1_024].map((database) => callIn(redis, database, 'type k')),
    ['string', 'none', 'list', 'list'],
  );
  for (const line of ['set k v', 'flushdb']) assert.deepEqual(callIn(redis, 1_025, line), refusal);
  assert.deepEqual(callIn(withCount(4), 0, 'select 4'), refusal);
});

test('the number cannot change if that would hide Redis keys, or expose others to FLUSHALL', () => {
  const redis = new Redis();
  redis.client.do(1, set('redis/20/x', 'plain'));
  assert.deepEqual(
    [32, 21, 20].map((count) => setCount(redis, count)),
    ['exists', 'exists', 'ok'],
  );
  redis.call('flushall');
  assert.notEqual(redis.opened.machine.get('redis/20/x'), undefined);
  redis.client.do(1, remove('redis/20/x'));
  assert.equal(setCount(redis, 32), 'ok');
  for (const database of [9, 20]) callIn(redis, database, 'set k v');
  assert.deepEqual(
    [null, 20, 21].map((count) => setCount(redis, count)),
    ['exists', 'exists', 'ok'],
  );
  callIn(redis, 20, 'flushdb');
  assert.deepEqual(
    [9, 10].map((count) => setCount(redis, count)),
    ['exists', 'ok'],
  );
  redis.call('flushall');
  redis.block([`${IMPORT.begin} token 5`]);
  assert.deepEqual(
    [5, 6].map((count) => setCount(redis, count)),
    ['exists', 'ok'],
  );
});

test('the counters follow random writes, flushes, changes of the number and restarts', () => {
  const prng = createPrng(1);
  const redis = withCount(201, { purgedRecordsMax: 200 });
  const { machine } = redis.opened;
  const used = [0, 2, 16, 20, 21, 200];
  for (let step = 0; step < 300; step++) {
    const [database, key] = [used[prng.below(used.length)]!, `k${prng.below(4)}`];
    const lines = [
      `set ${key} v`,
      `set ${key} v ex 1000`,
      `set ${key} v px 1`,
      `del ${key}`,
      `move ${key} 21`,
      'flushdb',
    ];
    callIn(redis, database, step % 60 === 0 ? 'mset 1001*(k# v)' : lines[prng.below(lines.length)]!);
    if (step % 60 === 1) callIn(redis, 0, 'flushall');
    if (step % 97 === 96) redis.client.do(redis.nowMs, { op: 'flush', delayMs: 0 });
    if (prng.chance(0.1)) redis.client.do(redis.nowMs, set(`redis/${database}/${key}`, 'v'));
    if (prng.chance(0.2)) setCount(redis, prng.chance(0.5) ? 201 : 1 + prng.below(22));
    if (prng.chance(0.05)) redis.settle();
    if (prng.chance(0.05)) restart(redis);
    for (const each of used) {
      const range = { start: `redis/${each}/`, end: `redis/${each}0` };
      const keys = [...machine.records.visibleIn(range, () => true)].map(([key]) => machine.get(key)!);
      const counted = [machine.redisKeyCount(each), machine.redis.expiriesOf(each, redis.nowMs).expiring];
      assert.deepEqual(
        counted,
        [keys.length, keys.filter(({ expiresAtMs }) => expiresAtMs > 0).length],
        `step ${step}`,
      );
    }
  }
});

test('an empty database takes no space in the saved state, and FLUSHALL does not visit it', () => {
  const [few, many] = [16, 10_000].map((count) => {
    const redis = withCount(count);
    callIn(redis, count - 1, 'set k v ex 100');
    redis.call('flushall');
    const { machine, storage } = redis.opened;
    machine.save();
    return [storage.get(`${namespaces.machine}redis`)?.length, machine.redisDatabasesToVisit];
  });
  assert.deepEqual(many, few);
});

test('FLUSHALL of many small databases takes few tombstones, and spares the other keys between them', () => {
  const redis = withCount(300);
  const { machine, storage } = redis.opened;
  const others = ['redis/2', 'redis/300/x'];
  for (const key of others) redis.client.do(1, set(key, 'plain'));
  for (const database of databaseNumbers(200)) callIn(redis, database, 'mset 6*(k# v)');
  redis.block([
    'select 250',
    'set before v',
    'flushall',
    'select 251',
    'set after v',
    'select 7',
    'set k0 new',
  ]);
  assert.equal(savedTombstones(storage).length, 3);
  for (let round = 0; round < 2; round++, redis.settle()) {
    const visible = machine.records.visibleIn({ start: '', end: null }, () => true);
    assert.deepEqual(
      Array.from(visible, ([key]) => key),
      [...others, 'redis/251/after', 'redis/7/k0'].sort(),
    );
    assert.deepEqual(
      [7, 100, 250, 251].map((database) => machine.redisKeyCount(database)),
      [1, 0, 0, 1],
    );
    restart(redis);
  }
});

test('FLUSHALL needs the permission for every database, even an empty one', () => {
  const redis = withCount(40);
  const grant = (role: string, write: string[], manage: string[] = []): void => {
    change(redis, { action: 'set-role', role, grants: { read: [], write, manage } });
    change(redis, { action: 'set-user', user: role, roles: [role] });
  };
  grant('root', [], ['']);
  grant('most', databasePrefixes(39));
  grant('all', databasePrefixes(40));
  assert.equal(change(redis, { action: 'switch', on: true }), 'ok');
  const predicted = (): Parsed => redis.call('eval', "return redis.acl_check_cmd('flushall')", 0);
  redis.user = 'most';
  assertError(redis.call('flushall'), /^NOPERM .* database 39$/);
  assert.equal(predicted(), null);
  redis.user = 'all';
  assert.deepEqual([redis.call('flushall'), predicted()], ['OK', 1]);
});

test('a further database shares the history of Redis keys, also for a reader that is older than it', () => {
  const redis = new Redis({ changeLogBytesMax: 1_000 }, undefined, { bytesMax: 64 * 1024, msMax: Infinity });
  const { machine } = redis.opened;
  const [key, scope] = ['redis/20/k', scopeOfKey('redis/20/k')];
  const flood = (database: number): void => {
    for (let at = 0; at < 300; at++) {
      callIn(redis, database, `set k ${String(at).padEnd(500, 'x')}`);
      redis.settle();
    }
  };
  const { version: at } = redis.client.do(1, set(key, 'plain'));
  redis.client.do(1, remove(key));
  flood(0);
  assert.equal(Buffer.from(machine.get(key, { at })!.value).toString(), 'plain');
  const { version: other } = redis.client.do(redis.nowMs, set('config', 'v'));
  setCount(redis, 32);
  flood(20);
  assert.ok(machine.oldestVersionIn('main') <= other && machine.oldestVersionIn(scope) > other);
  callIn(redis, 20, 'del k');
  assert.equal(setCount(redis, null), 'ok');
  assert.match(Buffer.from(machine.get(key, { at: machine.version - 1 })!.value).toString(), /^299x/);
});

const blockOf = ({ opened, nowMs }: Redis): Buffer => new StateBackup(heldAt(opened, nowMs)).next(Infinity)!;

function restore(block: Uint8Array, { opened: { machine } }: Redis): string {
  const backup = 'ab'.repeat(16);
  run(machine, { command: 'restore-begin', backup, attempt: 1, version: 2 ** 40, logTimeMs: 1 }, 1);
  const { status } = run(machine, { command: 'restore-block', backup, number: 0, block }, 1);
  run(machine, { command: 'restore-end', backup, blocks: 1 }, 1);
  return status;
}

test('a restore brings the databases of its backup, and hides none that has keys', () => {
  const source = withCount(1_025);
  callIn(source, 1_000, 'hset h f v');
  source.block([`${IMPORT.begin} token 3 1000`]);
  source.block([`${IMPORT.end} token`]);
  const block = blockOf(source);
  for (const [target, count] of [
    [new Redis(), 1_025],
    [withCount(4), 1_001],
    [withCount(2_000), 2_000],
  ] as const) {
    restore(block, target);
    assert.deepEqual([countOf(target), target.opened.machine.redisKeyCount(1_000)], [count, 1]);
    assert.deepEqual(blockOf(target).subarray(-3), block.subarray(-3), 'the completed imports');
    checkSaved(target.opened);
  }
  const inconsistent = new Redis();
  restore(encodeBlock(decodeBlock(block)!.filter(([key]) => key !== RESERVED_KEY)), inconsistent);
  assert.equal(countOf(inconsistent), 16);
});

test('a backup lists completed imports with one byte for each default database', () => {
  assert.deepEqual([...encodeSwitched([0, 15])], [0, 15]);
  assert.deepEqual(decodeSwitched(encodeSwitched([0, 15, 16, 128, 9_999])), [0, 15, 16, 128, 9_999]);
  for (const bytes of [[16], [0x80], [0x80, 3], [0xff, 0xff]])
    assert.equal(decodeSwitched(Uint8Array.from(bytes)), null);
});
