/** Reads the keys in the files of Redis, from a snapshot or by a replay if there are commands, and writes them to a sink. */
import { basename } from 'node:path';
import type { Send } from '../../api/collections/commands.ts';
import type { RdbItem } from '../../api/redis/rdb/items.ts';
import { counted } from '../../base/counted.ts';
import { invalid, KvraftError } from '../../common/errors.ts';
import type { Reporter } from '../../common/reporter.ts';
import type { DirectRedis } from '../aof/direct-redis.ts';
import type { AofReplay, TemporaryRedis } from '../aof/replay.ts';
import { loadLibraries } from '../libraries.ts';
import { SourceProgress } from '../progress.ts';
import { KeyLoader } from '../rdb/key-loader.ts';
import { Losses } from '../rdb/losses.ts';
import type { DataFile } from './data-file.ts';
import { hasDatabase, Survey, type Destination } from './survey.ts';

/** What a load writes to. */
export interface Sink {
  readonly send: Send;
  readonly write: Send;
}

export interface Setup {
  readonly destination: Destination;
  /**
   * Present if the sink is an empty state that the caller discards after a failure. It gets the keys while they are checked, which
   * saves a second pass and a temporary copy.
   */
  readonly state?: DirectRedis;
  readonly nowMs: number;
  readonly signal: AbortSignal;
  readonly reporter: Reporter;
  readonly skipUnsupported: boolean;
  /** Fails if the last append-only file ends within a command. By default that is a warning, as in Redis. */
  readonly refusesTruncated?: boolean;
  /** Creates a receiver of all that the files contain. Only the last one counts, because a load can start over. */
  readonly newSummary?: () => { add(items: readonly RdbItem[]): void };
}

export interface KeyCounts {
  readonly keys: number;
  /** The number of keys that were skipped because they had expired. */
  readonly expired: number;
}

interface CheckedKeys {
  readonly survey: Survey;
  /** Writes what the sink still lacks. */
  finish(sink: Sink): Promise<KeyCounts>;
}

type Reader = (
  add: (items: readonly RdbItem[]) => Promise<void> | void,
  onRead?: (count: number) => void,
) => Promise<void>;

/** Reads all files, and rejects if one is damaged. `resources` must last until `finish` has settled. */
export async function checkKeys(
  files: readonly DataFile[],
  setup: Setup,
  resources: AsyncDisposableStack,
): Promise<CheckedKeys> {
  const [first, ...later] = files;
  const isSingle = first !== undefined && later.every(({ size }) => size === 0);
  const snapshot = isSingle ? await inFile(first, files, () => checkSnapshot(first, setup)) : null;
  return snapshot ?? checkReplay(files, setup, resources);
}

/** Returns null, and leaves no key, if the file has commands. They can renew the keys that a snapshot skips as expired. */
async function checkSnapshot(file: DataFile, setup: Setup): Promise<CheckedKeys | null> {
  const { destination, state } = setup;
  if (state !== undefined && !(await file.looksLikeSnapshot())) return null;
  const [survey, summary] = [new Survey(setup.nowMs, destination), setup.newSummary?.()];
  let hasCommands = false;
  const read: Reader = async (add, onRead) => {
    for await (const { items, commands } of file.read({ ...setup, onRead })) {
      if ((hasCommands = commands.length > 0)) return;
      await add(items);
    }
  };
  const check: Reader = (add, onRead) =>
    read(async (items) => {
      survey.add(items);
      await state?.keepPace();
      // The rest of the file only completes the list of what is unsupported.
      if (survey.hasLosses && !setup.skipUnsupported) return;
      summary?.add(items);
      await add(items);
    }, onRead);
  let written: KeyCounts | undefined;
  if (state === undefined) await check(() => undefined);
  else written = await writeKeys(state.write, check, 'bytes', file.size, setup);
  if (hasCommands || file.tornBytes > 0) {
    await state?.write(0, [['FLUSHALL']]);
    return null;
  }
  const finish = async (sink: Sink): Promise<KeyCounts> => {
    await writeLibraries(sink, survey, setup);
    return written ?? writeKeys(sink.write, read, 'bytes', file.size, setup);
  };
  return { survey, finish };
}

async function checkReplay(
  files: readonly DataFile[],
  setup: Setup,
  resources: AsyncDisposableStack,
): Promise<CheckedKeys> {
  const module: { readonly AofReplay?: typeof AofReplay; readonly TemporaryRedis?: typeof TemporaryRedis } =
    await import('../aof/replay.ts');
  if (module.AofReplay === undefined || module.TemporaryRedis === undefined)
    throw new KvraftError(
      'INVALID_CONFIG',
      'an append-only file needs the kvraft package, instead of kvraft-client',
    );
  const { destination, state } = setup;
  const replay = new module.AofReplay(
    state ?? resources.use(new module.TemporaryRedis(setup.signal, setup.nowMs)),
  );
  const [survey, summary] = [new Survey(setup.nowMs, destination), setup.newSummary?.()];
  await replayFiles(replay, files, setup);
  let total = 0;
  for await (const items of replay.items()) {
    survey.add(items);
    summary?.add(items);
    total += keysIn(items);
  }
  const omitted = replay.expiredCount;
  const read: Reader = async (add, onRead) => {
    for await (const items of replay.items()) {
      await add(items);
      onRead?.(keysIn(items));
    }
  };
  const finish = async (sink: Sink): Promise<KeyCounts> => {
    if (state !== undefined) {
      await replay.renumber();
      return { keys: state.keyCount - omitted, expired: omitted };
    }
    await writeLibraries(sink, survey, setup);
    const { keys, expired } = await writeKeys(sink.write, read, 'keys', total, setup);
    return { keys, expired: omitted + expired };
  };
  return { survey, finish };
}

/** Leaves out the keys that have expired, and those without a database. `total` is the sum of what `read` passes to `onRead`. */
async function writeKeys(
  write: Send,
  read: Reader,
  unit: 'bytes' | 'keys',
  total: number,
  { destination, state, nowMs, reporter }: Setup,
): Promise<KeyCounts> {
  let expired = 0;
  const isLoaded = (item: RdbItem): boolean => {
    if (item.kind !== 'key') return true;
    if ((item.expiresAtMs ?? Infinity) > nowMs) return hasDatabase(destination, item);
    if (item.isFirst) expired++;
    return false;
  };
  const writeMapped: Send = (database, ...rest) => write(destination.map.targetOf(database), ...rest);
  using progress = new SourceProgress(reporter, 'loading', unit, total);
  await using loader = new KeyLoader(writeMapped, progress, state);
  await read((items) => loader.add(items.filter(isLoaded)), progress.add);
  await loader.finish();
  return { keys: loader.keys, expired };
}

async function writeLibraries(
  sink: Sink,
  { libraries }: Survey,
  { skipUnsupported, reporter }: Setup,
): Promise<void> {
  for (const line of Losses.linesOf(await loadLibraries(sink, libraries))) {
    if (!skipUnsupported) throw invalid(`cannot load ${line}; use --skip-unsupported to load the rest`);
    reporter.warn(`not supported: ${line}`);
  }
}

async function replayFiles(replay: AofReplay, files: readonly DataFile[], setup: Setup): Promise<void> {
  const bytes = files.reduce((sum, { size }) => sum + size, 0);
  using progress = new SourceProgress(setup.reporter, 'replaying', 'bytes', bytes);
  for (const file of files) {
    // A later command can renew a hash field that has expired by now.
    const chunks = file.read({ ...setup, nowMs: 0, onRead: progress.add });
    await inFile(file, files, () => replay.addFile(chunks, progress));
    if (file.tornBytes === 0) continue;
    const fault = `${file.name} ends with an incomplete command or transaction`;
    if (file !== files.at(-1)) throw invalid(`${fault}, but is not the last file`);
    if (setup.refusesTruncated === true)
      throw invalid(`${fault}; if a crash of Redis has caused that, add --allow-truncated`);
    setup.reporter.warn(`${fault}; like Redis, the load ignores its last ${counted(file.tornBytes, 'byte')}`);
  }
  const { count, text } = replay.skippedCommands;
  if (count > 0)
    setup.reporter.warn(
      `like Redis, the load skips ${counted(count, 'command')} that failed because SORT with BY and ALPHA orders ties differently in each replay: ${text}; for the exact data, run BGREWRITEAOF in the Redis that wrote the file, if it still runs`,
    );
}

/** Adds the name of the file to an error, if there are several. */
async function inFile<T>(file: DataFile, files: readonly DataFile[], read: () => Promise<T>): Promise<T> {
  try {
    return await read();
  } catch (error) {
    if (!(error instanceof KvraftError && error.code === 'INVALID_ARGUMENT' && files.length > 1)) throw error;
    throw new KvraftError(error.code, `${basename(file.name)}: ${error.message}`, { cause: error });
  }
}

const keysIn = (items: readonly RdbItem[]): number =>
  items.filter((item) => item.kind === 'key' && item.isFirst).length;
