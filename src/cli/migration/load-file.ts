import { createHash } from 'node:crypto';
import { CollectionLoader, type CollectionLine } from '../../api/export/collection-lines.ts';
import { hasCode, KvraftError } from '../../common/errors.ts';
import { checkSource, type CheckedSource, type LoadFormat } from '../../api/export/load-formats.ts';
import type { Line } from '../../common/input/text.ts';
import type { BatchOperation, Client } from '../../client/index.ts';
import { KvClient } from '../../client/kv-client.ts';
import { REDIS_PREFIX } from '../../api/redis/request.ts';
import { redisOf } from '../../client/collections.ts';
import { batchOperation, keyOf, loadSource } from './line-reader.ts';
import { LOAD_PREFIX } from '../../api/export/own-keys.ts';
import type { SourceFile } from '../../common/source-file.ts';

/** The limits of one batch. A single operation may exceed the byte limit. */
const BATCH_OPERATIONS_MAX = 500;
const BATCH_BYTES_MAX = 512 * 1024;

/** A load that is not resumed within this time starts from the beginning. */
const MARK_TTL_MS = 7 * 86_400_000;

export interface LoadOptions {
  /** Start from the first line, even if an earlier load was interrupted. */
  readonly again: boolean;
  /** Default: detected from the file. */
  readonly format?: LoadFormat | undefined;
  /** The prefix that each key of the file gets. */
  readonly base?: string;
  readonly signal: AbortSignal;
  /** Receives the number of bytes loaded and the size of the file. */
  readonly onProgress: (bytes: number, total: number) => void;
}

export interface LoadResult extends Omit<CheckedSource, 'entries'> {
  /** The number of lines that this run applied, or of entries if they are not lines. */
  readonly lines: number;
  /** The line at which this run started: 1, unless it resumed an interrupted load. */
  readonly firstLine: number;
  /** True if the progress marker was removed. Otherwise the next load of this file would resume this one. */
  readonly isClosed: boolean;
}

/** A line and its operation, which is null for a blank line. */
interface Step {
  readonly line: Line;
  readonly operation: BatchOperation | CollectionLine | null;
}

/** The progress marker of a load. It is stored in the cluster and updated atomically with each batch. */
interface Mark {
  readonly offset: number;
  readonly lines: number;
  /** Earlier versions kept the marker of a completed load and set this flag. */
  readonly done?: boolean;
}

const START: Mark = { offset: 0, lines: 0 };

interface CheckedFile extends CheckedSource {
  /** The key of the progress marker, derived from the file's content and not its name. */
  readonly markKey: string;
  readonly bytes: number;
}

/**
 * Applies the lines of a file in atomic batches. Each batch also updates the progress marker, so a load that
 * is interrupted at any point resumes after the last applied batch. The marker is deleted once all batches
 * are acknowledged.
 *
 * The collections of a batch are written before it. Each replaces its key, so writing one again is harmless.
 */
export async function loadFile(client: Client, file: SourceFile, options: LoadOptions): Promise<LoadResult> {
  const checked = await checkFile(file, options);
  const { markKey, bytes, format, isLines, warnings } = checked;
  const entry = await client.get(markKey, { signal: options.signal });
  const known = entry === null || options.again ? START : entry.json<Mark>();
  const from = known.done === true ? START : known;
  const writer = KvClient.bringingBack(client);
  let version = entry?.version ?? null;
  let last = from;
  let lines = 0;
  const execute = async (steps: readonly Step[]): Promise<void> => {
    const { endOffset = 0, number = 0 } = steps.at(-1)?.line ?? {};
    const mark: Mark = { offset: endOffset, lines: number };
    try {
      version = await executeBatch(
        writer,
        steps,
        { markKey, mark, version, file: file.name },
        options.signal,
      );
    } catch (error) {
      if (steps.length === 1 || !hasCode(error, 'TOO_LARGE')) throw error;
      // Each append rewrites the whole value, and a batch may write only a limited number of bytes. Split the batch.
      const half = steps.length >> 1;
      await execute(steps.slice(0, half));
      return execute(steps.slice(half));
    }
    last = mark;
    options.onProgress(mark.offset, bytes);
  };
  options.onProgress(from.offset, bytes);
  const collections = new CollectionLoader(redisOf(client, options.signal).write);
  try {
    for await (const steps of batches(checked, from)) {
      await loadCollections(collections, steps, file.name);
      // The marker never points into a collection.
      const complete = steps.filter(({ operation }) => operation?.op !== 'collection' || !operation.hasMore);
      if (complete.length > 0) await execute(complete);
      lines += steps.length;
    }
  } catch (error) {
    await collections.discard();
    if (!(error instanceof KvraftError) || last.lines === 0) throw error;
    const { code, outcome, message } = error;
    const position = isLines ? `line ${last.lines}` : `byte ${last.offset}`;
    throw new KvraftError(code, `${message}; the file was loaded up to ${position}`, {
      outcome,
      cause: error,
    });
  }
  return {
    format,
    isLines,
    warnings,
    lines,
    firstLine: from.lines + 1,
    isClosed: version === null || (await isRemoved(client, markKey, version)),
  };
}

async function loadCollections(
  loader: CollectionLoader,
  steps: readonly Step[],
  file: string,
): Promise<void> {
  const writes = steps.flatMap(({ line, operation }) =>
    operation?.op === 'collection'
      ? loader.apply(operation).catch((error: unknown) => {
          throw explained(error, -1, `${file}:${line.number}`, file);
        })
      : [],
  );
  await Promise.all(writes);
}

/** Tries to delete the progress marker. A failure does not affect the loaded data. */
async function isRemoved(client: Client, markKey: string, version: number): Promise<boolean> {
  try {
    await client.delete(markKey, { ifVersion: version });
    return true;
  } catch (error) {
    if (error instanceof KvraftError) return false;
    throw error;
  }
}

/** Validates and hashes the whole file first, so that nothing is loaded from a file with an invalid line. */
async function checkFile(file: SourceFile, { format, base = '', signal }: LoadOptions): Promise<CheckedFile> {
  const source = loadSource(file);
  async function* read(offset: number): AsyncGenerator<Uint8Array> {
    for await (const chunk of source.read(offset)) {
      if (signal.aborted) throw new KvraftError('ABORTED', `interrupted while reading ${file.name}`);
      yield chunk;
    }
  }
  const checked = await checkSource({ ...source, read }, format, base).catch((error: unknown) => {
    if (!(error instanceof KvraftError && error.code === 'INVALID_ARGUMENT')) throw error;
    throw new KvraftError(error.code, `${error.message}; nothing was loaded`, { cause: error });
  });
  // A load in one format or database must not resume a load of the same file in another.
  const hash = createHash('sha256')
    .update(checked.format === 'kvraft' ? '' : checked.format)
    .update(base);
  let bytes = 0;
  for await (const chunk of read(0)) {
    hash.update(chunk);
    bytes += chunk.length;
  }
  return { ...checked, markKey: `${LOAD_PREFIX}${hash.digest('hex').slice(0, 32)}`, bytes };
}

async function* batches(file: CheckedSource, from: Mark): AsyncGenerator<Step[], undefined> {
  let steps: Step[] = [];
  let bytes = 0;
  // Collections are written concurrently and first, so a key that can hold one appears only once in a batch.
  const redisKeys = new Set<string>();
  for await (const entry of file.entries({ endOffset: from.offset, number: from.lines })) {
    const { line } = entry;
    const operation = batchOperation(entry.operation);
    const key = operation === null ? '' : keyOf(operation);
    const isFull = steps.length >= BATCH_OPERATIONS_MAX || bytes + line.text.length > BATCH_BYTES_MAX;
    if (steps.length > 0 && (isFull || redisKeys.has(key))) {
      yield steps;
      steps = [];
      bytes = 0;
      redisKeys.clear();
    }
    if (key.startsWith(REDIS_PREFIX)) redisKeys.add(key);
    steps.push({ line, operation });
    bytes += line.text.length;
  }
  if (steps.length > 0) yield steps;
  return undefined;
}

interface MarkedBatch {
  readonly markKey: string;
  readonly mark: Mark;
  /** The version of the previous marker, or null if there is none. */
  readonly version: number | null;
  readonly file: string;
}

/** Applies a batch and returns the version of the new marker. */
async function executeBatch(
  client: Client,
  steps: readonly Step[],
  { markKey, mark, version, file }: MarkedBatch,
  signal: AbortSignal,
): Promise<number> {
  const condition = version === null ? { ifAbsent: true as const } : { ifVersion: version };
  const value = JSON.stringify(mark);
  const marking: BatchOperation = { op: 'put', key: markKey, value, ttl: MARK_TTL_MS, ...condition };
  const operations = steps.flatMap(({ operation }) =>
    operation === null || operation.op === 'collection' ? [] : operation,
  );
  try {
    const { versions } = await client.batch([...operations, marking], { signal });
    return versions.at(-1) ?? 0;
  } catch (error) {
    const location = steps.length === 1 ? `${file}:${mark.lines}` : `${file}: up to line ${mark.lines}`;
    throw explained(error, operations.length, location, file);
  }
}

function explained(error: unknown, markIndex: number, location: string, file: string): unknown {
  if (!(error instanceof KvraftError)) return error;
  const { code, outcome, index } = error;
  if (index === markIndex) {
    const message = `another client is loading ${file} at the same time; no line is applied twice`;
    return new KvraftError(code, message, { outcome, cause: error });
  }
  // A value that grew through appends in the source cluster can exceed the limit for a single put.
  const when = code === 'TOO_LARGE' ? 'raise the limit on the servers, then ' : '';
  const message = `${location}: ${error.message}; ${when}run the same command again to resume`;
  return new KvraftError(code, message, { outcome, cause: error });
}
