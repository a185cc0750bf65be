/** The steps with which a restore replaces the data of a store. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { heldAt } from '#test/support/state/backup/backup.js';
import { checkSaved, expire, open, run, set } from '#test/support/state/kv.js';
import { Redis } from '#test/support/state/redis/redis.js';
import type { AccessChange } from '../../api/access-change.ts';
import type { Reply } from '../../api/replies.ts';
import type { RestorePreparation } from '../../api/restore-status.ts';
import type { ManagingCommand } from '../commands.ts';
import { StateBackup } from './backup.ts';

const backup = 'ab'.repeat(16);
const LIBRARY = "#!lua name=earlier\nredis.register_function('earlier', function() return 1 end)";

const manage = ({ opened: { machine }, nowMs }: Redis, command: ManagingCommand): Reply['status'] =>
  run(machine, { ...command, ...(machine.access.version > 0 && { access: machine.access.version }) }, nowMs)
    .status;

const prepare = (
  redis: Redis,
  step: RestorePreparation['step'],
  attempt: number,
  after = 0,
): Reply['status'] =>
  manage(redis, { command: 'restore-prepare', step, attempt, after, note: `${step} ${attempt}` });

const blockOf = ({ opened, nowMs }: Redis): Uint8Array =>
  new StateBackup(heldAt(opened, nowMs)).next(Infinity) as Uint8Array;

function withKeys(...keys: string[]): Redis {
  const redis = new Redis();
  for (const key of keys) redis.call('set', key, key);
  return redis;
}

function begin(redis: Redis, block: Uint8Array): void {
  redis.settle();
  assert.equal(
    manage(redis, { command: 'restore-begin', backup, attempt: 100, version: 2 ** 40, logTimeMs: 1 }),
    'restoring',
  );
  assert.equal(manage(redis, { command: 'restore-block', backup, number: 0, block }), 'restoring');
}

function replace(redis: Redis, block: Uint8Array): void {
  prepare(redis, 'hold', 1);
  prepare(redis, 'clear', 1);
  begin(redis, block);
  manage(redis, { command: 'restore-end', backup, blocks: 1 });
  checkSaved(redis.opened);
}

test('a held store refuses new writes, but can be backed up, and a release leaves it as it was', () => {
  const redis = withKeys('a');
  const { machine, storage } = redis.opened;
  const { session, number } = redis.client;
  const write = (at: number): Reply['status'] =>
    run(
      machine,
      { command: 'batch', session, number: at, lowest: number, atomic: false, ops: [set('b', '1')] },
      1,
    ).status;
  const block = blockOf(redis);
  prepare(redis, 'hold', 1);
  assert.equal(write(number + 1), 'half-restored');
  assert.equal(write(number), 'ok', 'the repeat of a write that was executed');
  assert.deepEqual(blockOf(redis), block);
  assert.equal(
    manage(redis, { command: 'restore-begin', backup, attempt: 2, version: 9, logTimeMs: 1 }),
    'other-restore',
  );
  checkSaved(redis.opened);
  assert.equal(open({}, storage.copy()).machine.restoreStatus.note, 'hold 1');

  prepare(redis, 'release', 1);
  prepare(redis, 'hold', 1);
  assert.equal(redis.call('get', 'a'), 'a', 'a duplicate of the hold has no effect');
  prepare(redis, 'release', 2);
  prepare(redis, 'hold', 2);
  assert.equal(redis.call('get', 'a'), 'a', 'nor has a hold that follows its release');
});

test('data is cleared only under the hold during which it was copied', () => {
  const redis = withKeys('a');
  const { machine } = redis.opened;
  assert.equal(prepare(redis, 'clear', 1), 'not-empty');
  prepare(redis, 'hold', 1);
  manage(redis, { command: 'restore-drop' });
  redis.call('set', 'b', 'written after the copy');
  assert.equal(prepare(redis, 'clear', 1), 'not-empty');
  prepare(redis, 'hold', 2);
  assert.equal(prepare(redis, 'clear', 1), 'other-restore');
  prepare(redis, 'release', 1);
  assert.deepEqual([machine.restoreStage, machine.keyCount], ['held', 2]);

  assert.equal(prepare(redis, 'clear', 2), 'restoring');
  assert.throws(() => blockOf(redis), { code: 'RESTORING' });
  assert.equal(prepare(redis, 'hold', 3), 'other-restore');
  begin(redis, blockOf(withKeys('new')));
  assert.equal(prepare(redis, 'clear', 2), 'other-restore', 'a duplicate');
  const { note, keys, attempt } = machine.restoreStatus;
  assert.deepEqual([note, keys], ['clear 2', 1]);
  assert.equal(prepare(redis, 'clear', 4, attempt), 'restoring', 'another restore starts over');
  assert.equal(machine.keyCount, 0);
  checkSaved(redis.opened);
});

test('a replacement ends leases and libraries, and takes no users, quotas or settings', () => {
  const source = withKeys('new');
  const changes: AccessChange[] = [
    { action: 'set-user', user: 'ada', roles: ['admin'], password: null },
    { action: 'set-quota', prefix: 'a', keys: 3 },
    { action: 'set-settings', settings: { redisWorkMsBase: 777 } },
  ];
  source.client.batch(
    1,
    changes.map((change) => ({ op: 'access', change })),
  );
  const redis = withKeys('old');
  const { machine } = redis.opened;
  machine.loadLua();
  redis.call('function', 'load', LIBRARY);
  const { lease = 0 } = redis.client.do(1, { op: 'lease-grant', ttlMs: 1e9 });
  redis.client.do(1, set('lock', 'me', { lease }));
  assert.equal(machine.restoreStatus.libraries, 1);
  replace(redis, blockOf(source));
  assert.deepEqual(redis.call('keys', '*'), ['new']);
  assert.deepEqual(
    [
      machine.lease(lease),
      machine.restoreStatus.libraries,
      machine.access.users.size,
      machine.quotas.isEmpty,
      machine.chosenSettings,
    ],
    [undefined, 0, 0, true, {}],
  );
});

test('a restore changes every watched key, and starts the history at its end', () => {
  const redis = withKeys('other', 'a');
  const { machine } = redis.opened;
  const watch = () => [{ key: 'redis/0/a', version: machine.version, existed: true }];
  const before = watch();
  replace(redis, blockOf(withKeys('a')));
  const { version } = machine;
  assert.notDeepEqual(redis.block(['del a'], before), [1]);
  assert.deepEqual(redis.block(['del a'], watch()), [1]);
  assert.ok(machine.get('redis/0/a', { at: version }) !== undefined);
});

test('the replaced records are removed in larger batches than others', () => {
  const removedBy = (remove: (redis: Redis) => void): number => {
    const redis = new Redis({ purgedRecordsMax: 10 });
    redis.client.batch(
      1,
      Array.from({ length: 400 }, (_, at) => set(`key ${at}`, '')),
    );
    remove(redis);
    expire(redis.opened.machine, 1_000);
    return 400 - redis.stored.length;
  };
  assert.equal(
    removedBy((redis) => redis.client.do(1, { op: 'flush' })),
    10,
  );
  assert.equal(
    removedBy((redis) => [prepare(redis, 'hold', 1), prepare(redis, 'clear', 1)]),
    40,
  );
});

test('a hold needs release 7, and no live import', () => {
  assert.equal(prepare(new Redis({}, 6), 'hold', 1), 'malformed');
  const redis = new Redis();
  redis.block(['import|begin a 0']);
  assert.equal(prepare(redis, 'hold', 1), 'importing');
});
