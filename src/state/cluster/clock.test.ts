import assert from 'node:assert/strict';
import { test } from 'node:test';
import { checkSaved, Client, expire, open, run, setClock } from '#test/support/state/kv.js';
import { EPOCH_MS, Redis } from '#test/support/state/redis/redis.js';
import { RELEASE } from '../../common/releases.ts';
import { encodeBlock } from '../backup/backup-block.ts';
import { encodeRecord, recordKey, timeBase } from '../format/records.ts';

const HOUR_MS = 3_600_000;
const value = Buffer.from('x');

const put = (key: string, ttlMs: number) =>
  ({ op: 'set', when: 'always', key, value, flags: 0, ttlMs }) as const;

/** Keys that expire in 10 seconds, in each time base. */
function withKeys(options: ConstructorParameters<typeof Redis>[0] = {}): Redis {
  const redis = new Redis(options);
  redis.call('set', 'relative', 'x', 'px', 10_000);
  redis.call('set', 'renamed', 'x', 'pxat', EPOCH_MS + 10_001);
  redis.call('rename', 'renamed', 'absolute');
  redis.client.do(1, put('config', 10_000));
  redis.client.do(1, put('redis/0/put', 10_000));
  return redis;
}

const ttls = (redis: Redis): unknown[] =>
  ['relative', 'absolute', 'put'].map((key) => redis.call('pttl', key));

test('downtime counts against the TTLs of Redis keys only, and earlier versions keep them', () => {
  for (const eagerKeysMax of [1, 100]) {
    const redis = withKeys({ eagerKeysMax });
    const { machine } = redis.opened;
    setClock(machine, EPOCH_MS + 4_000, 1, true);
    assert.deepEqual(ttls(redis), [6_000, 6_000, 6_000]);
    const { version } = machine;
    setClock(machine, EPOCH_MS + HOUR_MS, 1, true);
    assert(machine.version > version);
    assert.equal(machine.get('redis/0/relative'), undefined);
    assert.notEqual(machine.get('redis/0/relative', { at: version }), undefined);
    assert.equal(machine.get('config')?.expiresAtMs, 10_001);
    checkSaved(redis.opened);
    redis.settle();
    assert.equal(machine.keyCount, 1);
  }
});

test('times and ages name the right version across downtime and steps of the clock', () => {
  const { client, opened } = new Redis();
  const { machine } = opened;
  client.do(1_000, put('a', 0));
  client.do(2_000, put('redis/0/a', 0));
  setClock(machine, EPOCH_MS + HOUR_MS, 2_000, true);
  client.do(2_000, put('redis/0/a', 0));
  setClock(machine, EPOCH_MS + 2 * HOUR_MS, 3_000);
  client.do(4_000, put('a', 0));
  checkSaved(opened);
  const times = [
    -1,
    999,
    1_000,
    1_999,
    2_000,
    HOUR_MS + 1_999,
    HOUR_MS + 2_000,
    HOUR_MS + 4_000,
    2 * HOUR_MS + 4_000,
  ];
  assert.deepEqual(
    times.map((ms) => machine.past.versionAt(EPOCH_MS + ms, timeBase.wall)),
    [null, null, 1, 1, 2, 2, 3, 3, 4],
  );
  assert.deepEqual(
    times.map((ms) => machine.past.versionAt(ms, timeBase.elapsed)),
    [null, null, 1, 1, 2, 2, 3, 4, 4],
  );
  assert.deepEqual([1, 2, 3, 4].map(machine.past.madeAtMs), [1_000 - HOUR_MS, 2_000 - HOUR_MS, 2_000, 4_000]);
  assert.deepEqual(
    machine.past.changesOf('a', Infinity, 9).map(({ stampMs }) => stampMs),
    [4_000, 1_000 - HOUR_MS],
  );
});

test('time that may have passed before the last reading is not downtime', () => {
  const redis = withKeys();
  const { machine } = redis.opened;
  const range = { epochMsMin: EPOCH_MS - HOUR_MS, epochMsMax: EPOCH_MS + 3_000 };
  run(machine, { command: 'clock', ...range, isAfterDowntime: true }, 1);
  checkSaved(redis.opened);
  setClock(machine, EPOCH_MS + 4_000, 1, true);
  assert.deepEqual(ttls(redis), [9_000, 6_000, 9_000]);
});

test('an unconfirmed reading only sets a clock that has no time yet, and no downtime is measured from it', () => {
  const reading = { epochMsMin: EPOCH_MS + HOUR_MS, epochMsMax: null, isAfterDowntime: true };
  const blank = open().machine;
  blank.upgrade(RELEASE, 0);
  blank.apply(blank.clockCommand(reading), 1);
  assert.equal(blank.epochMs, EPOCH_MS + HOUR_MS);

  const redis = withKeys();
  const { machine } = redis.opened;
  machine.apply(machine.clockCommand(reading), 1);
  assert.equal(machine.epochMs, EPOCH_MS);
  checkSaved(redis.opened);
  setClock(machine, EPOCH_MS + 4_000, 1, true);
  assert.deepEqual(ttls(redis), [10_000, 6_000, 10_000]);
});

test('setting the clock moves absolute expiry times only, and requests cannot set it', () => {
  const redis = withKeys();
  const { machine } = redis.opened;
  setClock(machine, EPOCH_MS - HOUR_MS, 1);
  assert.deepEqual(ttls(redis), [10_000, HOUR_MS + 10_000, 10_000]);
  assert.equal(redis.call('pexpiretime', 'absolute'), EPOCH_MS + 10_001);
  setClock(machine, EPOCH_MS + HOUR_MS, 1);
  assert.deepEqual(ttls(redis), [10_000, -2, 10_000]);
  checkSaved(redis.opened);
});

/** Moves of the clock, in hours from its first time. A `start` follows a downtime, and a `step` does not. */
for (const [name, moves, downtimeHours] of [
  ['a slow start', 'start -2, start 0', 0],
  ['several slow starts', 'start -2, start -5, start -5, start -1, start 0', 0],
  ['a slow start that hides a downtime', 'start -1, start 1', 0],
  ['a step back and a slow start', 'step -2, start -1, start 1', 0],
  ['a corrected slow start and a downtime', 'start -2, start 0, start 1', 1],
  ['a correction while running and a downtime', 'start -2, step 0, start 1', 1],
  ['a partial correction while running', 'start -2, step -1, start 0', 0],
  ['a step back that is corrected during a downtime', 'step -2, start 1', 1],
  ['a corrected fast clock and a longer downtime', 'step 2, step 0, start 3, start 4', 2],
] as const)
  test(`only certain downtime counts after ${name}`, () => {
    const redis = new Redis();
    const { machine } = redis.opened;
    redis.call('set', 'before', 'x', 'px', 9 * HOUR_MS);
    for (const [kind, hours] of moves.split(', ').map((move) => move.split(' '))) {
      setClock(machine, EPOCH_MS + Number(hours) * HOUR_MS, 1, kind === 'start');
      redis.call('set', 'during', 'x', 'nx', 'px', 9 * HOUR_MS);
      checkSaved(redis.opened);
    }
    for (const key of ['before', 'during'])
      assert.equal(redis.call('pttl', key), (9 - downtimeHours) * HOUR_MS);
  });

test('downtime counts again a week after the clock was set back, despite small adjustments', () => {
  const { machine } = new Redis().opened;
  const weekMs = 7 * 24 * HOUR_MS;
  setClock(machine, EPOCH_MS + 52 * weekMs, 1);
  setClock(machine, EPOCH_MS, 1);
  setClock(machine, EPOCH_MS - 50, weekMs);
  setClock(machine, EPOCH_MS + HOUR_MS, weekMs, true);
  assert.equal(machine.downtimeMs, 0);
  setClock(machine, EPOCH_MS + 2 * HOUR_MS, weekMs + 1, true);
  assert.equal(machine.downtimeMs, HOUR_MS);
});

test('a step back from an uncertain time does not turn a missed downtime into a certain one', () => {
  const { machine } = new Redis().opened;
  run(machine, { command: 'clock', epochMsMin: EPOCH_MS, epochMsMax: null, isAfterDowntime: true }, 1);
  setClock(machine, EPOCH_MS - HOUR_MS, 1);
  setClock(machine, EPOCH_MS + HOUR_MS, 1, true);
  assert.equal(machine.downtimeMs, 0);
});

test('a backup that is restored while the clock is behind keeps its TTLs through the correction', () => {
  const redis = new Redis();
  const { machine } = redis.opened;
  const backup = '0'.repeat(32);
  const record = encodeRecord({ version: 1, flags: 0, expiresAtMs: 5_000, lease: 0, value });
  const block = encodeBlock([[recordKey('redis/0/a'), record]]);
  setClock(machine, EPOCH_MS - HOUR_MS, 1, true);
  run(
    machine,
    { command: 'restore-begin', backup, attempt: 1, version: 100, logTimeMs: 0, takenAtMs: EPOCH_MS },
    1,
  );
  run(machine, { command: 'restore-block', backup, number: 0, block }, 1);
  run(machine, { command: 'restore-end', backup, blocks: 1 }, 1);
  setClock(machine, EPOCH_MS, 1, true);
  assert.equal(redis.call('pttl', 'a'), 5_000);
});

test('a capped expiry time stays at the cap when the clock moves forward', () => {
  const redis = new Redis();
  redis.call('set', 'key', 'x', 'ex', '9007199254740993');
  setClock(redis.opened.machine, EPOCH_MS + 101, 1);
  assert.equal(Number(redis.call('pexpiretime', 'key')), Number.MAX_SAFE_INTEGER);
});

test('setting the clock back revives no key', () => {
  const redis = new Redis({ eagerKeysMax: 1 });
  const { machine } = redis.opened;
  for (const key of 'abcd') redis.call('set', key, 'x', 'pxat', EPOCH_MS + 1_000);
  setClock(machine, EPOCH_MS + HOUR_MS, 1);
  setClock(machine, EPOCH_MS, 1);
  assert.equal(redis.call('exists', 'a', 'b', 'c', 'd'), 0);
  redis.settle();
  setClock(machine, EPOCH_MS, redis.nowMs);
  assert.equal(machine.epochMs, EPOCH_MS);
});

test('Redis keys from before the first clock command count downtime after it', () => {
  const opened = open({ purgedRecordsMax: 2 });
  const { machine } = opened;
  const client = new Client(machine);
  for (const key of ['config', ...['a', 'b', 'c', 'd', 'e'].map((name) => `redis/0/${name}`)])
    client.do(1, put(key, 10_000));
  setClock(machine, EPOCH_MS, 1, true);
  expire(machine, 1);
  assert.equal(machine.keyCount, 6);
  setClock(machine, EPOCH_MS + HOUR_MS, 1, true);
  for (let nowMs = 100; nowMs < 500; nowMs += 100) expire(machine, nowMs);
  assert.equal(machine.keyCount, 1);
  checkSaved(opened);
});

test('the age of a backup counts against the TTLs of its Redis keys only', () => {
  const redis = new Redis();
  const { machine } = redis.opened;
  const backup = '0'.repeat(32);
  const entry = (key: string, expiresAtMs: number) =>
    [recordKey(key), encodeRecord({ version: 1, flags: 0, expiresAtMs, lease: 0, value })] as const;
  const block = encodeBlock([entry('config', 5_000), entry('redis/0/a', 5_000), entry('redis/0/b', 9_000)]);
  const takenAtMs = EPOCH_MS + 1 - 5_001;
  run(machine, { command: 'restore-begin', backup, attempt: 1, version: 100, logTimeMs: 0, takenAtMs }, 1);
  run(machine, { command: 'restore-block', backup, number: 0, block }, 1);
  run(machine, { command: 'restore-end', backup, blocks: 1 }, 1);
  assert.equal(machine.get('config')?.expiresAtMs, 5_001);
  assert.deepEqual([redis.call('pttl', 'a'), redis.call('pexpiretime', 'b')], [-2, takenAtMs + 9_000]);
});
