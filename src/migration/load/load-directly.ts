/**
 * Loads the files of Redis into an empty state, in one pass and without a temporary copy. Unlike `loadRedisData`, it finds damage and
 * unsupported data only after it has written keys, so the caller must discard the state if it fails.
 */
import type { RdbItem } from '../../api/redis/rdb/items.ts';
import type { DirectRedis } from '../aof/direct-redis.ts';
import { AofReplay } from '../aof/replay.ts';
import { DatabaseMap } from '../database-map.ts';
import { SourceProgress } from '../progress.ts';
import { KeyLoader } from '../rdb/key-loader.ts';
import type { DataFile } from './data-file.ts';
import { inFile, replayFiles, singleFileOf, type Setup } from './key-source.ts';
import {
  describeAge,
  KeyFilter,
  withDataFiles,
  writeLibraries,
  type RedisLoadResult,
} from './load-redis-data.ts';
import { Survey } from './survey.ts';

export { DirectRedis } from '../aof/direct-redis.ts';

/** Receives all that the files contain, once. */
interface Summary {
  add(items: readonly RdbItem[]): void;
}

export interface DirectLoadOptions<Result extends Summary>
  extends Pick<Setup, 'reporter'>, Partial<Pick<Setup, 'nowMs' | 'signal' | 'refusesTruncated'>> {
  /** What messages call the file, if `path` is a temporary copy of it. */
  readonly name?: string;
  readonly skipUnsupported: boolean;
  readonly newSummary: () => Result;
}

type Loaded<Result> = Omit<RedisLoadResult, 'name'> & { readonly summary: Result };

/** See `loadRedisData` for the `path`. */
export function loadDirectly<Result extends Summary>(
  redis: DirectRedis,
  path: string,
  options: DirectLoadOptions<Result>,
): Promise<Loaded<Result>> {
  const destination = { map: new DatabaseMap(), count: redis.databaseCount };
  const { name = path, nowMs = Date.now(), signal = new AbortController().signal } = options;
  const setup = { ...options, destination, nowMs, signal };
  return withDataFiles({ path, name }, options.reporter, async (files) => {
    const single = singleFileOf(files);
    const isSnapshot = single !== null && (await single.looksLikeSnapshot());
    const snapshot = isSnapshot
      ? await inFile(single, files, () => loadSnapshot(redis, single, setup))
      : null;
    const loaded = snapshot ?? (await replay(redis, files, setup));
    options.reporter.notice(await describeAge(files, name === path, Date.now()));
    return loaded;
  });
}

/** Returns null, and leaves no key, if commands follow the snapshot. They can renew the keys that it has skipped as expired. */
async function loadSnapshot<Result extends Summary>(
  redis: DirectRedis,
  file: DataFile,
  setup: Setup & DirectLoadOptions<Result>,
): Promise<Loaded<Result> | null> {
  const { nowMs, destination, skipUnsupported, reporter } = setup;
  const [survey, filter, summary] = [
    new Survey(nowMs, destination),
    new KeyFilter(destination, nowMs),
    setup.newSummary(),
  ];
  using progress = new SourceProgress(reporter, 'loading', 'bytes', file.size);
  await using loader = new KeyLoader(redis.write, progress, redis);
  let hasCommands = false;
  for await (const { items, commands } of file.read({ ...setup, onRead: progress.add })) {
    if ((hasCommands = commands.length > 0)) break;
    survey.add(items);
    await redis.keepPace();
    // The rest of the file only completes the list of what is unsupported.
    if (survey.hasLosses && !skipUnsupported) continue;
    summary.add(items);
    await loader.add(items.filter(filter.isLoaded));
  }
  await loader.finish();
  if (hasCommands || file.tornBytes > 0) return redis.write(0, [['FLUSHALL']]).then(() => null);
  for (const warning of survey.check(skipUnsupported)) reporter.warn(warning);
  await writeLibraries({ send: redis.read, write: redis.write }, survey.libraries, setup);
  return { keys: loader.keys, expired: filter.expired, summary };
}

async function replay<Result extends Summary>(
  redis: DirectRedis,
  files: readonly DataFile[],
  setup: Setup & DirectLoadOptions<Result>,
): Promise<Loaded<Result>> {
  const [aof, survey, summary] = [
    new AofReplay(redis),
    new Survey(setup.nowMs, setup.destination),
    setup.newSummary(),
  ];
  await replayFiles(aof, files, setup);
  for await (const items of aof.items()) {
    survey.add(items);
    summary.add(items);
  }
  for (const warning of survey.check(setup.skipUnsupported)) setup.reporter.warn(warning);
  await aof.renumber();
  return { keys: redis.keyCount - aof.expiredCount, expired: aof.expiredCount, summary };
}
