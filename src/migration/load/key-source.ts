/** Provides the keys in the files of Redis: directly from a snapshot, or by a replay if there are commands. */
import { basename } from 'node:path';
import type { RdbItem } from '../../api/redis/rdb/items.ts';
import { counted } from '../../base/counted.ts';
import { invalid, KvraftError } from '../../common/errors.ts';
import type { Reporter } from '../../common/reporter.ts';
import type { AofReplay, TemporaryRedis } from '../aof/replay.ts';
import { SourceProgress } from '../progress.ts';
import type { DataFile } from './data-file.ts';
import { Survey, type Destination } from './survey.ts';

export interface KeySource extends AsyncDisposable {
  readonly survey: Survey;
  /** The number of expired keys that `items` omits. It can include others. */
  readonly omittedCount: number;
  /** The sum of what `items` passes to `onRead`. */
  readonly size: { readonly unit: 'bytes' | 'keys'; readonly total: number };
  items(onRead?: (count: number) => void): AsyncIterable<readonly RdbItem[]>;
}

export interface Setup {
  readonly nowMs: number;
  readonly destination: Destination;
  readonly signal: AbortSignal;
  readonly reporter: Reporter;
  /** Fails if the last append-only file ends within a command. By default that is a warning, as in Redis. */
  readonly refusesTruncated?: boolean;
}

/** Reads all files, and rejects if one is damaged. */
export async function openKeys(files: readonly DataFile[], setup: Setup): Promise<KeySource> {
  const single = singleFileOf(files);
  const snapshot = single && (await inFile(single, files, () => openSnapshot(single, setup)));
  return snapshot ?? openReplay(files, setup);
}

/** The first file, if the others are empty. */
export const singleFileOf = ([first, ...later]: readonly DataFile[]): DataFile | null =>
  first !== undefined && later.every(({ size }) => size === 0) ? first : null;

/** Returns null if the file has commands. */
async function openSnapshot(file: DataFile, setup: Setup): Promise<KeySource | null> {
  const survey = new Survey(setup.nowMs, setup.destination);
  for await (const { items, commands } of file.read(setup)) {
    if (commands.length > 0) return null;
    survey.add(items);
  }
  if (file.tornBytes > 0) return null;
  async function* items(onRead?: (bytes: number) => void): AsyncGenerator<readonly RdbItem[], void> {
    for await (const chunk of file.read({ ...setup, onRead })) yield chunk.items;
  }
  const size = { unit: 'bytes', total: file.size } as const;
  return { survey, omittedCount: 0, size, items, [Symbol.asyncDispose]: () => Promise.resolve() };
}

interface Replaying {
  readonly AofReplay: typeof AofReplay;
  readonly TemporaryRedis: typeof TemporaryRedis;
}

async function openReplay(files: readonly DataFile[], setup: Setup): Promise<KeySource> {
  const module: Partial<Replaying> = await import('../aof/replay.ts');
  if (module.AofReplay === undefined || module.TemporaryRedis === undefined)
    throw new KvraftError(
      'INVALID_CONFIG',
      'an append-only file needs the kvraft package, instead of kvraft-client',
    );
  const redis = new module.TemporaryRedis(setup.signal, setup.nowMs);
  const replay = new module.AofReplay(redis);
  const survey = new Survey(setup.nowMs, setup.destination);
  let total = 0;
  try {
    await replayFiles(replay, files, setup);
    for await (const items of replay.items()) {
      survey.add(items);
      total += keysIn(items);
    }
  } catch (error) {
    await redis[Symbol.asyncDispose]();
    throw error;
  }
  async function* items(onRead?: (keys: number) => void): AsyncGenerator<readonly RdbItem[], void> {
    for await (const each of replay.items()) {
      yield each;
      onRead?.(keysIn(each));
    }
  }
  return {
    survey,
    omittedCount: replay.expiredCount,
    size: { unit: 'keys', total },
    items,
    [Symbol.asyncDispose]: () => redis[Symbol.asyncDispose](),
  };
}

export async function replayFiles(
  replay: AofReplay,
  files: readonly DataFile[],
  setup: Setup,
): Promise<void> {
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
export async function inFile<T>(
  file: DataFile,
  files: readonly DataFile[],
  read: () => Promise<T>,
): Promise<T> {
  try {
    return await read();
  } catch (error) {
    if (!(error instanceof KvraftError && error.code === 'INVALID_ARGUMENT' && files.length > 1)) throw error;
    throw new KvraftError(error.code, `${basename(file.name)}: ${error.message}`, { cause: error });
  }
}

const keysIn = (items: readonly RdbItem[]): number =>
  items.filter((item) => item.kind === 'key' && item.isFirst).length;
