/** Loads the files of a Redis or Valkey server, which it only reads, into a cluster or into an empty state. */
import { ageText } from '../../base/age-text.ts';
import { redisOf } from '../../client/collections.ts';
import { databaseCount } from '../../client/databases.ts';
import type { Client } from '../../client/index.ts';
import { KvraftError } from '../../common/errors.ts';
import { silentReporter } from '../../common/reporter.ts';
import type { DirectRedis } from '../aof/direct-redis.ts';
import { DatabaseMap } from '../database-map.ts';
import { DataFile } from './data-file.ts';
import { checkKeys, type KeyCounts, type Setup, type Sink } from './key-source.ts';
import { selectFiles } from './select-files.ts';

type Target = Pick<Setup, 'destination' | 'state'> & { readonly sink: Sink };

interface LoadOptions extends Partial<Omit<Setup, 'destination' | 'state'>> {
  /** What messages call the file, if `path` is a temporary copy of it. */
  readonly name?: string;
}

export interface RedisLoadOptions extends LoadOptions {
  readonly databases?: DatabaseMap;
}

export interface RedisLoadResult extends KeyCounts {
  /** The snapshot, manifest or append-only file that was loaded. */
  readonly name: string;
}

/** Computes and checks all keys before it writes one. Each replaces its key in the cluster, so a load can be repeated. */
export function loadRedisData(
  client: Client,
  path: string,
  { databases: map = new DatabaseMap(), ...options }: RedisLoadOptions = {},
): Promise<RedisLoadResult> {
  return load(path, options, async (signal) => ({
    sink: redisOf(client, signal),
    destination: { map, count: await databaseCount(client, { signal }) },
  }));
}

/** Finds damage and unsupported data only after it has written keys, so the caller must discard the state if this fails. */
export function loadDirectly(
  state: DirectRedis,
  path: string,
  options: LoadOptions,
): Promise<RedisLoadResult> {
  const destination = { map: new DatabaseMap(), count: state.databaseCount };
  return load(path, options, () => ({ sink: { send: state.read, write: state.write }, destination, state }));
}

/**
 * `path` is a data directory, its `appendonlydir`, a manifest, an append-only file or an RDB file. Rejects with `NOT_FOUND` if a
 * directory has none of these.
 */
async function load(
  path: string,
  options: LoadOptions,
  open: (signal: AbortSignal) => Target | Promise<Target>,
): Promise<RedisLoadResult> {
  const { name: given = path, skipUnsupported = false, nowMs = Date.now() } = options;
  const { signal = new AbortController().signal, reporter = silentReporter } = options;
  const { name, files: sources } = await selectFiles({ path, name: given }, reporter);
  await using resources = new AsyncDisposableStack();
  let leavesKeys = false;
  try {
    const files: DataFile[] = [];
    for (const each of sources) files.push(resources.use(await DataFile.open(each)));
    const { sink, ...target } = await open(signal);
    const setup = { ...options, ...target, nowMs, signal, reporter, skipUnsupported };
    const keys = await checkKeys(files, setup, resources);
    for (const warning of keys.survey.check(skipUnsupported)) reporter.warn(warning);
    reporter.notice(await describeAge(files, given === path, Date.now()));
    leavesKeys = target.state === undefined;
    return { name, ...(await keys.finish(sink)) };
  } catch (error) {
    if (!(error instanceof KvraftError)) throw error;
    const message = leavesKeys
      ? `${error.message}; ${name} may be partly loaded, and loading it again is safe`
      : `nothing was loaded from ${name}: ${error.message}`;
    throw new KvraftError(error.code, message, { outcome: error.outcome, cause: error });
  }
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
