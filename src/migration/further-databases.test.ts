import assert from 'node:assert/strict';
import { test } from 'node:test';
import { heldAt } from '#test/support/state/backup/backup.js';
import { set } from '#test/support/state/kv.js';
import { Redis } from '#test/support/state/redis/redis.js';
import type { BackupFile } from '../backup/reader.ts';
import { SavedKeys } from '../backup/restore/saved-keys.ts';
import { silentReporter } from '../common/reporter.ts';
import { decodeBlock } from '../state/backup/backup-block.ts';
import { StateBackup } from '../state/backup/backup.ts';
import { DatabaseMap } from './database-map.ts';
import { savedParts, savedValues, type SavedBlocks } from './rdb/saved-parts.ts';
import { Target } from './redis/export/target.ts';
import type { RedisConnection } from './redis/redis-connection.ts';
import { Selection } from './redis/selection.ts';

/** A backup of 32 databases, with a key in database 20, and a plain key that only looks like one in database 40. */
function backupOf32(): SavedBlocks {
  const redis = new Redis();
  redis.client.do(1, { op: 'access', change: { action: 'set-settings', settings: { redisDatabases: 32 } } });
  redis.block(['select 20', 'rpush list a']);
  redis.client.do(1, set('redis/40/plain', 'v'));
  const backup = new StateBackup(heldAt(redis.opened, 1));
  const entries = decodeBlock(backup.next(Infinity)!)!;
  return {
    head: { id: '', clusterId: '', takenAt: '', program: '', ...backup.facts },
    async *blocks() {
      yield { entries };
    },
  };
}

test('an RDB export has the keys of all databases, and no others', async () => {
  const keys: string[] = [];
  for await (const values of savedValues(backupOf32(), ''))
    for (const parts of savedParts(values))
      keys.push(...parts.map(({ database, name }) => `${database} ${name}`));
  assert.deepEqual(keys, ['20 list']);
});

test('selected keys are restored only into databases that the cluster has', async () => {
  const restored = async (prefix: string, into: string, databases: number): Promise<string> => {
    const { value } = await new SavedKeys(backupOf32() as BackupFile, { prefix, into }, databases)
      .batches()
      .next();
    return String(value?.map(({ key }) => key));
  };
  assert.equal(await restored('', '', 21), 'redis/20/list,redis/40/plain');
  await assert.rejects(restored('', '', 16), /raise the setting redisDatabases/);
  assert.equal(await restored('redis/20/', 'redis/3/', 16), 'redis/3/list');
});

test('an import covers all databases of the cluster, and those that are mapped into them', () => {
  assert.equal(new Selection(null, new DatabaseMap(), 1_025).databases.length, 1_025);
  const mapped = new Selection(null, new DatabaseMap([[20, 1]]), 3);
  assert.deepEqual(
    [mapped.databases, mapped.targets],
    [
      [0, 2, 20],
      [0, 2, 1],
    ],
  );
  assert.match(mapped.obstacleTo(3) ?? '', /only the databases 0 to 2/);
  assert.throws(() => new Selection([16], new DatabaseMap(), 16), /cannot import database 16/);
  assert.throws(() => new Selection(null, new DatabaseMap([[0, 16]]), 16), /only the databases 0 to 15/);
});

test('an export to Redis covers all databases, and ends if their number changes', () => {
  const targetOf = (databases: number[] | null): Target =>
    new Target({ address: 'unused' } as RedisConnection, databases, false, silentReporter);
  const [all, chosen] = [targetOf(null), targetOf([20])];
  for (const target of [all, chosen]) {
    target.adoptCount(32);
    assert.ok(target.isExported({ database: 20, name: 'k' }));
  }
  assert.throws(() => all.adoptCount(64), /redisDatabases has changed/);
  chosen.adoptCount(64);
  assert.throws(() => chosen.adoptCount(16), /only the databases 0 to 15/);
});
