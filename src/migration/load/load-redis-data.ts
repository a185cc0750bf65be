/**
 * Loads the files of a Redis or Valkey server, which it only reads. It first computes and checks all keys, and then writes them.
 * Each replaces its key in the cluster, so a load can be repeated.
 */
import type { Send } from '../../api/collections/commands.ts';
import type { LibraryItem, RdbItem } from '../../api/redis/rdb/items.ts';
import { ageText } from '../../base/age-text.ts';
import { redisOf } from '../../client/collections.ts';
import { databaseCount } from '../../client/databases.ts';
import type { Client } from '../../client/index.ts';
import { invalid, KvraftError } from '../../common/errors.ts';
import { silentReporter, type Reporter } from '../../common/reporter.ts';
import type { SourceFile } from '../../common/source-file.ts';
import { DatabaseMap } from '../database-map.ts';
import { loadLibraries } from '../libraries.ts';
import { SourceProgress } from '../progress.ts';
import { KeyLoader } from '../rdb/key-loader.ts';
import { Losses } from '../rdb/losses.ts';
import { DataFile } from './data-file.ts';
import { openKeys } from './key-source.ts';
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
export function loadRedisData(
  client: Client,
  path: string,
  options: RedisLoadOptions = {},
): Promise<RedisLoadResult> {
  const { name: given = path, skipUnsupported = false, databases = new DatabaseMap() } = options;
  const { signal = new AbortController().signal, reporter = silentReporter } = options;
  return withDataFiles({ path, name: given }, reporter, async (files, load) => {
    const nowMs = Date.now();
    const destination = { map: databases, count: await databaseCount(client, { signal }) };
    await using keys = await openKeys(files, { nowMs, destination, signal, reporter });
    for (const warning of keys.survey.check(skipUnsupported)) reporter.warn(warning);
    reporter.notice(await describeAge(files, given === path, nowMs));
    load.leavesKeys = true;
    const { send, write } = redisOf(client, signal);
    await writeLibraries({ send, write }, keys.survey.libraries, { skipUnsupported, reporter });
    using progress = new SourceProgress(reporter, 'loading', keys.size.unit, keys.size.total);
    const writeMapped: Send = (database, ...rest) => write(databases.targetOf(database), ...rest);
    await using loader = new KeyLoader(writeMapped, progress);
    const filter = new KeyFilter(destination, nowMs);
    for await (const items of keys.items(progress.add)) await loader.add(items.filter(filter.isLoaded));
    await loader.finish();
    return { name: load.name, keys: loader.keys, expired: keys.omittedCount + filter.expired };
  });
}

/** Opens the files for a load, and adds to its error whether it `leavesKeys`. */
export async function withDataFiles<Result>(
  source: SourceFile,
  reporter: Reporter,
  run: (files: readonly DataFile[], load: { readonly name: string; leavesKeys: boolean }) => Promise<Result>,
): Promise<Result> {
  const { name, files: sources } = await selectFiles(source, reporter);
  const files: DataFile[] = [];
  const load = { name, leavesKeys: false };
  try {
    for (const each of sources) files.push(await DataFile.open(each));
    return await run(files, load);
  } catch (error) {
    if (!(error instanceof KvraftError)) throw error;
    const message = load.leavesKeys
      ? `${error.message}; ${name} may be partly loaded, and loading it again is safe`
      : `nothing was loaded from ${name}: ${error.message}`;
    throw new KvraftError(error.code, message, { outcome: error.outcome, cause: error });
  } finally {
    for (const file of files) await file[Symbol.asyncDispose]();
  }
}

export async function writeLibraries(
  server: { readonly send: Send; readonly write: Send },
  libraries: readonly LibraryItem[],
  { skipUnsupported, reporter }: Required<Pick<RedisLoadOptions, 'skipUnsupported' | 'reporter'>>,
): Promise<void> {
  for (const line of Losses.linesOf(await loadLibraries(server, libraries))) {
    if (!skipUnsupported) throw invalid(`cannot load ${line}; use --skip-unsupported to load the rest`);
    reporter.warn(`not supported: ${line}`);
  }
}

/** Leaves out the keys that have expired, and those without a database. */
export class KeyFilter {
  expired = 0;
  readonly #destination: Destination;
  readonly #nowMs: number;

  constructor(destination: Destination, nowMs: number) {
    this.#destination = destination;
    this.#nowMs = nowMs;
  }

  readonly isLoaded = (item: RdbItem): boolean => {
    if (item.kind !== 'key') return true;
    if ((item.expiresAtMs ?? Infinity) > this.#nowMs) return hasDatabase(this.#destination, item);
    if (item.isFirst) this.expired++;
    return false;
  };
}

/** Call this after the files have been read. The modification time counts only for `areOriginals`, and only if the contents have none. */
export async function describeAge(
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
