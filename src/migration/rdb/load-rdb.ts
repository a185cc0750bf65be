/** `kvraft load` for the snapshot of a Redis or Valkey server. It reads the file twice: to check it, and then to write its keys. */
import { open, type FileHandle } from 'node:fs/promises';
import { RdbReader } from '../../api/redis/rdb/file-reader.ts';
import { damaged } from '../../api/redis/rdb/format.ts';
import type { RdbItem } from '../../api/redis/rdb/items.ts';
import { textOf } from '../../base/byte-strings.ts';
import type { Send } from '../../api/collections/commands.ts';
import { KvraftError } from '../../common/errors.ts';
import type { SourceFile } from '../../common/source-file.ts';
import { counted } from '../../base/counted.ts';
import { KeyLoader } from './key-loader.ts';
import { Losses } from './losses.ts';
import { APPEND_ONLY, isAppendOnly } from './recognize.ts';

const CHUNK_BYTES = 64 * 1024;

/** `redis-cli --rdb -` keeps the random mark with which a diskless transfer ends. */
const TRAILER = /^(?:[\da-f]{40})?\s*$/;

export interface RdbLoadOptions {
  /** Load what kvraft can represent, instead of refusing a file that has more. */
  readonly skipUnsupported: boolean;
  readonly signal: AbortSignal;
  /** Receives the number of bytes loaded and the size of the file. */
  readonly onProgress: (bytes: number, total: number) => void;
  readonly warn: (message: string) => void;
}

/** Returns a summary. */
export async function loadRdb(
  send: Send,
  { path, name }: SourceFile,
  options: RdbLoadOptions,
): Promise<string> {
  // Both passes use one handle, because a running Redis can replace the file.
  await using file = await open(path);
  const nowMs = Date.now();
  await check(itemsOf(file, nowMs, { ...options, onProgress: () => undefined }), options).catch(
    (error: unknown) => {
      throw explained(error, (message) => `nothing was loaded from ${name}: ${message}`);
    },
  );
  await using loader = new KeyLoader(send);
  let expired = 0;
  const isLive = (item: RdbItem): boolean => {
    if (item.kind !== 'key' || (item.expiresAtMs ?? Infinity) > nowMs) return true;
    if (item.isFirst) expired++;
    return false;
  };
  try {
    for await (const items of itemsOf(file, nowMs, options)) await loader.add(items.filter(isLive));
    await loader.finish();
  } catch (error) {
    throw explained(
      error,
      (message) => `${message}; ${name} may be partly loaded, and loading it again is safe`,
    );
  }
  return `loaded ${counted(loader.keys, 'Redis key')} of ${name}${expired === 0 ? '' : `, and skipped ${expired} that had expired`}`;
}

async function check(
  chunks: AsyncIterable<RdbItem[]>,
  { skipUnsupported, warn }: RdbLoadOptions,
): Promise<void> {
  const losses = new Losses();
  for await (const items of chunks)
    for (const item of items) {
      if (item.kind === 'loss') losses.add(item);
      else if (item.kind === 'aux' && item.name === 'aof-base' && item.value === '1')
        warn('this is the base of an append-only file, so it lacks the writes in the .incr.aof files');
    }
  const lines = losses.lines();
  if (lines.length > 0 && !skipUnsupported) {
    const head = 'kvraft cannot represent the following; use --skip-unsupported to load the rest';
    throw new KvraftError('INVALID_ARGUMENT', [head, ...lines].join('\n  '));
  }
  for (const line of lines) warn(`not supported: ${line}`);
}

async function* itemsOf(
  file: FileHandle,
  nowMs: number,
  { signal, onProgress }: RdbLoadOptions,
): AsyncGenerator<RdbItem[], void> {
  const reader = new RdbReader(nowMs);
  const { size } = await file.stat();
  for (let position = 0; !reader.isDone || reader.rest.length < CHUNK_BYTES;) {
    if (signal.aborted) throw new KvraftError('ABORTED', 'interrupted');
    const { buffer, bytesRead } = await file.read({ buffer: Buffer.allocUnsafe(CHUNK_BYTES), position });
    if (bytesRead === 0) break;
    yield reader.push(buffer.subarray(0, bytesRead));
    onProgress((position += bytesRead), size);
  }
  reader.end();
  const rest = textOf(reader.rest);
  if (isAppendOnly(rest)) throw new KvraftError('INVALID_ARGUMENT', APPEND_ONLY);
  if (!TRAILER.test(rest)) damaged('other data follows its end');
}

const explained = (error: unknown, explain: (message: string) => string): unknown =>
  error instanceof KvraftError
    ? new KvraftError(error.code, explain(error.message), { outcome: error.outcome, cause: error })
    : error;
