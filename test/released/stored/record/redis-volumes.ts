/** Records the directories of `kvraft redis-server`. */
import { mkdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { root } from '../../../support/root.ts';
import { RedisConnection } from '../../interfaces/redis-connection.ts';
import { describeRedis, FURTHER_DATABASE } from '../redis-keys.ts';
import {
  describeMembers,
  describePrimary,
  MEMBERS,
  startRedisServer,
  withReplicaSet,
} from '../redis-volume.ts';
import { inFolder } from './files.ts';
import { putCollections, putFieldsAndLibrary, run } from './redis-keys.ts';
import { saveJson } from './save.ts';

/** The checks run at the time of the test, so nothing can expire before this. */
const FUTURE_MS = Date.UTC(2200, 0);

/** Leaves only a snapshot in the directory, which the next start loads. */
async function writeSnapshot(folder: string, flags: readonly string[]): Promise<void> {
  {
    await using server = await startRedisServer(root, folder, flags);
    const { redis } = server;
    await run(redis, 'MSET', 'loaded', 'a', 'replaced', 'a');
    await run(redis, 'SETRANGE', 'large string', 50_000, 'end');
    await putCollections(redis, 'small ', ['', 'a', '12', '\0\xff', 'e']);
    await putCollections(
      redis,
      'large ',
      Array.from({ length: 600 }, (_, i) => `element ${i}`),
    );
    await putFieldsAndLibrary(redis, '', FUTURE_MS);
    if (flags.includes('--databases')) await run(redis, 'COPY', 'small list', 'list', 'DB', FURTHER_DATABASE);
    await run(redis, 'SAVE');
  }
  rmSync(join(folder, 'kvraft'), { recursive: true });
}

export async function recordRedisVolume(file: string): Promise<void> {
  const flags = [
    ...['--dbfilename', 'data.rdb', '--maxmemory', '10mb', '--maxmemory-policy', 'allkeys-lru'],
    // With rules, the server would save when it stops.
    ...['--save', '', '--databases', `${FURTHER_DATABASE + 1}`, '--rename-command', 'FLUSHALL', 'erase'],
    ...['--user', 'mailer', 'on', '>old', '>new', '~mail:*', '+@all'],
  ];
  await inFolder(file, async (folder) => {
    await writeSnapshot(folder, flags);
    await using server = await startRedisServer(root, folder, flags);
    await run(server.redis, 'SET', 'replaced', 'after the load');
    const about =
      "The directory of `kvraft redis-server` after its first load, with a write that Redis's snapshot lacks.";
    await saveJson(file, { about, flags, volume: await describeRedis(server.redis) });
  });
}

export const recordReplicaSet = (file: string): Promise<void> =>
  recordMembers(
    file,
    3,
    'The directories of a `kvraft redis-server` that has loaded a snapshot, and of two replicas.',
  );

export const recordWitnessedPair = (file: string): Promise<void> =>
  recordMembers(
    file,
    2,
    'The directories of a `kvraft redis-server` and one replica, which have recorded a Sentinel.',
  );

const recordMembers = (file: string, count: number, about: string): Promise<void> =>
  inFolder(file, async (folder) => {
    for (const name of MEMBERS.slice(0, count)) mkdirSync(join(folder, name));
    await writeSnapshot(join(folder, 'primary'), []);
    const served = await withReplicaSet(folder, count, async (ports) => {
      const members = await describeMembers(folder, count);
      using redis = new RedisConnection(ports.at(-1) ?? 0);
      await run(redis, 'SET', 'replaced', 'through a replica');
      return { members, keys: await describeRedis(redis) };
    });
    await saveJson(file, { about, ...served, stored: await describePrimary(folder) });
  });
