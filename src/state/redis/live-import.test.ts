import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { AccessChange } from '../../api/access-change.ts';
import { heldAt } from '#test/support/state/backup/backup.js';
import { checkSaved, run, setClock } from '#test/support/state/kv.js';
import { assertError, EPOCH_MS, Redis, type Parsed } from '#test/support/state/redis/redis.js';
import { NO_IMPORT } from '../../api/redis/import.ts';
import { StateBackup } from '../backup/backup.ts';

const apply = (redis: Redis, ...lines: string[]): Parsed => redis.block(['import|apply a', ...lines]);
const statusOf = (redis: Redis): unknown => JSON.parse((redis.block(['import|status']) as [string])[0]);

function following(options: ConstructorParameters<typeof Redis>[0] = {}): Redis {
  const redis = new Redis(options);
  assert.deepEqual(redis.block(['import|begin a 0']), ['']);
  return redis;
}

function advance(redis: Redis, nowMs: number): void {
  redis.nowMs = nowMs;
  redis.settle();
  checkSaved(redis.opened);
}

test('imported keys expire only after the import, and then at their exact times', () => {
  for (const eagerKeysMax of [1, 100]) {
    const redis = following({ eagerKeysMax });
    const { machine } = redis.opened;
    apply(redis, ...['n', 'x', 'y', 'z'].map((key) => `set ${key} 5 pxat ${EPOCH_MS + 100}`));
    redis.block(['select 1', `set own 1 pxat ${EPOCH_MS + 100}`]);
    setClock(machine, EPOCH_MS + 1_000, 1, true);
    advance(redis, 5_000);
    machine.load();
    assert.equal(machine.get('redis/1/own'), undefined);
    assert.deepEqual(
      apply(
        redis,
        `pexpireat n ${EPOCH_MS + 2_000}`,
        'incr n',
        'rename n m',
        `pexpireat m ${EPOCH_MS + 9_000}`,
      ),
      ['OK', 1, 6, 'OK', 1],
    );
    const restore = ['restore', 'late', '1', redis.call('dump', 'm') as string, 'absttl'];
    redis.send({ commands: [['import|apply', 'a'], restore], watched: [] });
    assert.deepEqual(redis.block(['dbsize', 'pexpiretime m']), [5, EPOCH_MS + 9_000]);
    const { version } = machine;
    redis.block(['import|end a']);
    assert.equal(machine.get('redis/0/z'), undefined);
    assert.notEqual(machine.get('redis/0/z', { at: version }), undefined);
    assert.deepEqual(redis.block(['keys *', 'pexpiretime m']), [['m'], EPOCH_MS + 9_000]);
    advance(redis, 8_000);
    assert.equal(machine.keyCount, 0);
  }
});

test('the keys of an earlier import keep expiring during the next', () => {
  const redis = following({ eagerKeysMax: 1, purgedRecordsMax: 2 });
  apply(redis, ...[0, 0, 0, 5_000, 5_000, 5_000].map((ms, key) => `set ${key} x pxat ${EPOCH_MS + ms}`));
  redis.block(['import|end a']);
  while ((redis.block(['import|begin b 1']) as Parsed[])[0] === null);
  assert.deepEqual(redis.block(['keys *', 'pexpiretime 5']), [['3', '4', '5'], EPOCH_MS + 5_000]);
  advance(redis, 5_000);
  assert.equal(redis.opened.machine.keyCount, 0);
  assert.deepEqual(statusOf(redis), { following: [1], switched: [0], checkpoint: '', takesReports: true });
});

test('a batch and its checkpoint are atomic, and a new importer fences the old one', () => {
  const redis = following();
  redis.block(['import|apply a first', 'incr n']);
  assertError(redis.block(['import|apply a second', 'incr n', 'lpush n x']), /^WRONGTYPE.*\(in lpush\)/);
  assertError(apply(redis, 'move n 1'), /does not include this database/);
  assertError(redis.block(['import|begin b 0 1']), /--db 0 is incomplete/);
  assert.deepEqual(redis.block(['import|begin b 0']), ['first']);
  assertError(apply(redis, 'incr n'), /^FENCED/);
  assertError(redis.block(['import|end a']), /^FENCED/);
  assert.equal(redis.call('get', 'n'), '1');
});

test('after the switch, an import must start over explicitly, also in a restored cluster', () => {
  const [original, restored] = [following(), new Redis()];
  original.block(['import|end a']);
  const block = new StateBackup(heldAt(original.opened, 1)).next(1_024) as Buffer;
  const backup = 'ab'.repeat(16);
  for (const command of [
    { command: 'restore-begin', backup, attempt: 1, version: 1_000, logTimeMs: 1 },
    { command: 'restore-block', backup, number: 0, block },
    { command: 'restore-end', backup, blocks: 1 },
  ] as const)
    run(restored.opened.machine, command, restored.nowMs);
  for (const redis of [original, restored]) {
    assertError(redis.block(['import|begin b 0 1']), /already switched/);
    for (const line of ['import|begin b start-over 0 1', 'import|begin c 0 1'])
      assert.deepEqual(redis.block([line]), ['']);
  }
});

test('clients cannot change the imported databases', () => {
  const redis = following();
  apply(redis, 'set k 1');
  assertError(redis.call('set', 'k', 2), /^READONLY/);
  for (const lines of [['flushall'], ['expire k 5'], ['select 1', 'set j 1', 'move j 0']])
    assertError(redis.block(lines), /^READONLY/);
  assertError(redis.block(['import|status', 'del k']), /syntax/);
  redis.block(['import|end a']);
  assert.equal(redis.call('incr', 'k'), 2);
});

test('an import requires permissions on its databases', () => {
  const redis = following();
  redis.block(['import|apply a secret']);
  for (const change of [
    { action: 'set-role', role: 'r', grants: { read: [], write: ['redis/0/own'], manage: [] } },
    { action: 'set-user', user: 'u', roles: ['r'] },
    { action: 'set-user', user: 'root', roles: ['admin'] },
    { action: 'switch', on: true },
  ] as const)
    redis.client.do(1, { op: 'access', change });
  redis.user = 'u';
  assert.deepEqual(statusOf(redis), { ...NO_IMPORT, takesReports: true });
  for (const line of ['import|begin b 0', 'import|apply a x', 'import|end a'])
    assertError(redis.block([line]), /^NOPERM/);
});

test('key patterns allow an import only together with FLUSHDB', () => {
  const redis = following();
  const change = (change: AccessChange): unknown => redis.client.do(1, { op: 'access', change });
  change({ action: 'set-user', user: 'root', roles: ['admin'] });
  change({ action: 'set-user', user: 'u', roles: ['redis-acl/u'], rules: ['~*', '+@all', '-@dangerous'] });
  change({ action: 'set-user', user: 'v', roles: ['redis-acl/v'], rules: ['~*', '+@all'] });
  change({ action: 'switch', on: true });
  redis.user = 'u';
  for (const line of ['import|begin b 0', 'import|apply a x', 'import|end a'])
    assertError(redis.block([line]), /^NOPERM/);
  redis.user = 'v';
  assert.deepEqual(redis.block(['import|end a']), ['OK']);
});

test('PFCOUNT works during an import, and only the importer stores the count', () => {
  const redis = following();
  apply(redis, 'pfadd h a b');
  const before = redis.call('get', 'h');
  assert.deepEqual(redis.block(['pfcount h', 'get h', 'select 1', 'incr n']), [2, before, 'OK', 1]);
  apply(redis, 'pfcount h');
  assert.notEqual(redis.call('get', 'h'), before);
});
