import assert from 'node:assert/strict';
import { test } from 'node:test';
import { decodeAccessChange } from '../../api/access-change.ts';
import type { Op } from '../../api/ops.ts';
import { DEFAULT_SETTINGS, SETTINGS, type SettingChanges } from '../../api/settings.ts';
import { heldAt } from '#test/support/state/backup/backup.js';
import { checkSaved, open, run } from '#test/support/state/kv.js';
import { assertError, Redis } from '#test/support/state/redis/redis.js';
import { StateBackup } from '../backup/backup.ts';
import { KvStateMachine } from '../machine/machine.ts';
import { largeCase } from '#test/support/full.js';

const MIB = 1024 * 1024;

const opOf = (settings: SettingChanges): Op => ({
  op: 'access',
  change: { action: 'set-settings', settings },
});
const change = (redis: Redis, settings: SettingChanges): void =>
  assert.equal(redis.client.do(redis.nowMs, opOf(settings)).status, 'ok');

test(
  'each limit refuses a request, names its setting, and admits the request once it is raised',
  largeCase,
  () => {
    const big = `local s = ('x'):rep(1e4):rep(100)`;
    for (const [setting, script] of [
      ['redisWorkMsBase', 'for i = 1, 2e6 do end'],
      ['redisScriptBytesMax', `${big} s = s .. s`],
      ['redisReplyBytesMax', `${big} return {s, s}`],
      [
        'redisChangesBytesMax',
        `redis.call('rpush', 'l', ('x'):rep(1e4):rep(100)) for i = 1, 40 do redis.call('copy', 'l', i) end`,
      ],
    ] as const) {
      const redis = new Redis();
      const commands = [['eval', `redis.call('incr', 'n') ${script}`, '0']];
      change(redis, { [setting]: SETTINGS[setting].min });
      assert.equal(redis.send({ commands }).exceeded, setting);
      assertError(redis.call(...commands[0]!), new RegExp(`${setting} is ${SETTINGS[setting].min}$`));
      change(redis, { [setting]: null });
      assert.equal(redis.send({ commands }).exceeded, undefined);
      assert.equal(redis.call('get', 'n'), '1');
    }
  },
);

test('settings are in the state hash and survive a restart', () => {
  const redis = new Redis();
  const other = new Redis();
  change(redis, { redisWorkMsMax: 1_000, redisReplyBytesMax: MIB });
  change(other, { redisWorkMsMax: 1_001, redisReplyBytesMax: MIB });
  assert.notEqual(redis.opened.machine.stateHash(), other.opened.machine.stateHash());
  checkSaved(redis.opened);
  const expected = { ...DEFAULT_SETTINGS, redisWorkMsMax: 1_000, redisReplyBytesMax: MIB };
  assert.deepEqual(open({}, redis.opened.storage).machine.settings, expected);
});

test('a restore brings the settings of the backup, except those that the cluster has set, and anonymous access', () => {
  const [source, target] = [new Redis(), new Redis()];
  change(source, { redisWorkMsMax: 1_000, redisReplyBytesMax: MIB, anonymousClients: 1 });
  change(target, { redisWorkMsMax: 2_000 });
  const block = new StateBackup(heldAt(source.opened, 1)).next(MIB)!;
  const { machine } = target.opened;
  const backup = 'ab'.repeat(16);
  run(machine, { command: 'restore-begin', backup, attempt: 1, version: 100, logTimeMs: 1 }, 1);
  assert.equal(run(machine, { command: 'restore-block', backup, number: 0, block }, 1).status, 'restoring');
  run(machine, { command: 'restore-end', backup, blocks: 1 }, 1);
  assert.deepEqual(machine.settings, { ...DEFAULT_SETTINGS, redisWorkMsMax: 2_000, redisReplyBytesMax: MIB });
  checkSaved(target.opened);
});

test('a setting of the files overrides the configured size of the history', () => {
  const redis = new Redis();
  change(redis, { historyBytesMax: 32 * MIB });
  checkSaved(redis.opened);
  const machine = new KvStateMachine(
    redis.opened.storage,
    {},
    { bytesMax: 64 * MIB, fitsDisk: true, msMax: 1_000 },
  );
  machine.space.fitTo(8 * MIB, MIB);
  assert.equal(machine.historyBytesMax, MIB);
  machine.load();
  assert.equal(machine.historyBytesMax, 32 * MIB);
});

test('a change needs a known name and a value within its bounds', () => {
  const decode = (settings: unknown): unknown =>
    decodeAccessChange(Buffer.from(JSON.stringify({ action: 'set-settings', settings })));
  for (const [name, { min, max }] of Object.entries(SETTINGS)) {
    for (const value of [min, max, null]) assert.notEqual(decode({ [name]: value }), null);
    for (const value of [min - 1, max + 1, min + 0.5, String(min)])
      assert.equal(decode({ [name]: value }), null);
  }
  for (const settings of [{ toString: 1 }, [], null]) assert.equal(decode(settings), null);
});
