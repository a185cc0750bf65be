/**
 * Loads the files of a Redis or Valkey server, which it only reads. It first computes and checks all keys, and then writes them.
 * Each replaces its key in the cluster, so a load can be repeated.
 */
import type { Send } from '../../api/collections/commands.ts';
import type { RdbItem } from '../../api/redis/rdb/items.ts';
import { ageText } from '../../base/age-text.ts';
import { redisOf } from '../../client/collections.ts';
import { databaseCount } from '../../client/databases.ts';
import type { Client } from '../../client/index.ts';
import { invalid, KvraftError } from '../../common/errors.ts';
import { silentReporter, type Reporter } from '../../common/reporter.ts';
import { DatabaseMap } from '../database-map.ts';
import { loadLibraries } from '../libraries.ts';
import { KeyLoader } from '../rdb/key-loader.ts';
import { Losses } from '../rdb/losses.ts';
import { DataFile } from './data-file.ts';
import { openKeys, type KeySource } from './key-source.ts';
import { selectFiles } from './select-files.ts';
import { hasDatabase, type Destination } from './survey.ts';

export interface RedisLoadOptions {
  /** What messages call the file, if `path` is a temporary copy of it. */
  readonly name?: string;
  /** Load what kvraft can represent, instead of refusing data that has more. */
  readonly skipUnsupported?: boolean;
  readonly databases?: DatabaseMap;
  readonly signal?: AbortSignal;
  readonly reporter?: Reporter;
  /** Receives all that the files contain, once. */
  readonly onItems?: (items: readonly RdbItem[]) => void;
}

export interface RedisLoadResult {
  /** The snapshot, manifest or append-only file that was loaded. */
  readonly name: string;
  readonly keys: number;
  /** The number of keys that were skipped because they had expired. */
  readonly expired: number;
}

/**
 * `path` is a data directory, its `appendonlydir`, a manifest, an append-only file or an RDB file. Rejects with `NOT_FOUND` if a
 * directory has none of these.
 */
export async function loadRedisData(
  client: Client,
  path: string,
  options: RedisLoadOptions = {},
): Promise<RedisLoadResult> {
  const { name: given = path, skipUnsupported = false, databases = new DatabaseMap() } = options;
  const { signal = new AbortController().signal, reporter = silentReporter } = options;
  const { name, files: sources } = await selectFiles({ path, name: given }, reporter);
  const files: DataFile[] = [];
  const nowMs = Date.now();
  let isWriting = false;
  try {
    for (const source of sources) files.push(await DataFile.open(source));
    const destination = { map: databases, count: await databaseCount(client, { signal }) };
    await using keys = await openKeys(files, { nowMs, destination, signal, reporter });
    for (const warning of keys.survey.check(skipUnsupported)) reporter.warn(warning);
    reporter.notice(await describeAge(files, given === path, nowMs));
    isWriting = true;
    const { send, write } = redisOf(client, signal);
    for (const line of Losses.linesOf(await loadLibraries({ send, write }, keys.survey.libraries))) {
      if (!skipUnsupported) throw invalid(`cannot load ${line}; use --skip-unsupported to load the rest`);
      reporter.warn(`not supported: ${line}`);
    }
    return {
      name,
      ...(await writeKeys(keys, write, destination, nowMs, options.onItems)),
    };
  } catch (error) {
    if (!(error instanceof KvraftError)) throw error;
    const message = isWriting
      ? `${error.message}; ${name} may be partly loaded, and loading it again is safe`
      : `nothing was loaded from ${name}: ${error.message}`;
    throw new KvraftError(error.code, message, { outcome: error.outcome, cause: error });
  } finally {
    for (const file of files) await file[Symbol.asyncDispose]();
  }
}

async function writeKeys(
  source: KeySource,
  write: Send,
  destination: Destination,
  nowMs: number,
  onItems: RedisLoadOptions['onItems'],
): Promise<Omit<RedisLoadResult, 'name'>> {
  await using loader = new KeyLoader((database, commands) =>
    write(destination.map.targetOf(database), commands),
  );
  let expired = source.omittedCount;
  const isLoaded = (item: RdbItem): boolean => {
    if (item.kind !== 'key') return true;
    if ((item.expiresAtMs ?? Infinity) > nowMs) return hasDatabase(destination, item);
    if (item.isFirst) expired++;
    return false;
  };
  for await (const items of source.items()) {
    onItems?.(items);
    await loader.add(items.filter(isLoaded));
  }
  await loader.finish();
  return { keys: loader.keys, expired };
}

/** Call this after the files have been read. The modification time counts only for `areOriginals`, and only if the contents have none. */
async function describeAge(
  files: readonly DataFile[],
  areOriginals: boolean,
  nowMs: number,
): Promise<string> {
  const file = files.findLast(({ size }, at) => size > 0 || at === 0) as DataFile;
  const ownMs = file.hasCommands ? file.timestampMs : await file.savedMs();
  if (ownMs === null && !areOriginals) return 'the age of the data is unknown, because it has no timestamp';
  const timeMs = ownMs ?? file.modifiedMs;
  const time = new Date(timeMs).toISOString().replace(/\.\d+/, '');
  const event =
    ownMs === null ? 'its file was last modified' : file.hasCommands ? 'its last write was' : 'it was saved';
  return `the data is ${ageText(Math.max(0, nowMs - timeMs))} old: ${event} at ${time}`;
}
