import { createHash } from 'node:crypto';
import { KvraftError } from '../../base/errors.ts';
import type { Line } from '../../base/text-lines.ts';
import type { BatchOperation, Client } from '../../client/index.ts';
import { KvClient } from '../../client/kv-client.ts';
import { operationOf, readLines } from './line-reader.ts';
import { LOAD_PREFIX } from './own-keys.ts';
import type { SourceFile } from './source-file.ts';

/** Operations and bytes of one batch; a single operation always fits. */
const BATCH_OPERATIONS_MAX = 500;
const BATCH_BYTES_MAX = 512 * 1024;

/** A load that is not gone on with for so long begins anew. */
const MARK_TTL_MS = 7 * 86_400_000;

export interface LoadOptions {
  /** Begin with the first line, though an earlier load was interrupted. */
  readonly again: boolean;
  readonly signal: AbortSignal;
  /** Told how much of the file is loaded, in bytes, of how many. */
  readonly onProgress: (bytes: number, total: number) => void;
}

export interface LoadResult {
  /** Lines that this load has executed. */
  readonly lines: number;
  /** The line that it went on with after an interruption; 1 if it began. */
  readonly firstLine: number;
  /** Whether the cluster could be told that the load is complete: else it takes the next one for a part of this. */
  readonly isClosed: boolean;
}

/** A line, and what it asks for: null where it is empty. */
interface Step {
  readonly line: Line;
  readonly operation: BatchOperation | null;
}

/** How far a load has come: it stands in the cluster until the load is complete, and changes with what it speaks of. */
interface Mark {
  readonly offset: number;
  readonly lines: number;
  /** Earlier versions kept the mark of a load that was complete. */
  readonly done?: boolean;
}

const START: Mark = { offset: 0, lines: 0 };

interface CheckedFile {
  /** Names the content, whatever the file is called. */
  readonly markKey: string;
  readonly bytes: number;
}

/**
 * Executes the lines of a file, batch by batch. A batch is atomic, and the mark of how far the load has come is a part
 * of it: a load that is interrupted at any moment, and started again, goes on behind the last batch that happened. The
 * mark goes when all was acknowledged.
 */
export async function loadFile(client: Client, file: SourceFile, options: LoadOptions): Promise<LoadResult> {
  const { markKey, bytes } = await checkFile(file, options.signal);
  const entry = await client.get(markKey, { signal: options.signal });
  const known = entry === null || options.again ? START : entry.json<Mark>();
  const from = known.done === true ? START : known;
  const writer = KvClient.bringingBack(client);
  let version = entry?.version ?? null;
  let last = from;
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
      if (steps.length === 1 || !isTooLarge(error)) throw error;
      // Each append to a long value writes it anew, of which a batch may do only so much.
      const half = steps.length >> 1;
      await execute(steps.slice(0, half));
      return execute(steps.slice(half));
    }
    last = mark;
    options.onProgress(mark.offset, bytes);
  };
  options.onProgress(from.offset, bytes);
  try {
    for await (const steps of batches(file, from)) await execute(steps);
  } catch (error) {
    if (!(error instanceof KvraftError) || last.lines === 0) throw error;
    const { code, outcome, message } = error;
    throw new KvraftError(code, `${message}; the file is loaded up to line ${last.lines}`, {
      outcome,
      cause: error,
    });
  }
  return {
    lines: last.lines - from.lines,
    firstLine: from.lines + 1,
    isClosed: version === null || (await isRemoved(client, markKey, version)),
  };
}

/** What is loaded stays loaded, whether or not the mark can be removed. */
async function isRemoved(client: Client, markKey: string, version: number): Promise<boolean> {
  try {
    await client.delete(markKey, { ifVersion: version });
    return true;
  } catch (error) {
    if (error instanceof KvraftError) return false;
    throw error;
  }
}

/** Reads the file once, so that nothing is loaded from one that has a fault anywhere. */
async function checkFile(file: SourceFile, signal: AbortSignal): Promise<CheckedFile> {
  const hash = createHash('sha256');
  let bytes = 0;
  const onChunk = (chunk: Buffer): void => {
    hash.update(chunk);
    bytes += chunk.length;
  };
  try {
    for await (const line of readLines(file, 0, 1, { onChunk })) {
      if (signal.aborted) throw new KvraftError('ABORTED', `interrupted while ${file.name} was checked`);
      operationOf(line, file.name);
    }
  } catch (error) {
    if (!(error instanceof KvraftError && error.code === 'INVALID_ARGUMENT')) throw error;
    throw new KvraftError(error.code, `${error.message}; nothing of it was loaded`, { cause: error });
  }
  return { markKey: `${LOAD_PREFIX}${hash.digest('hex').slice(0, 32)}`, bytes };
}

async function* batches(file: SourceFile, from: Mark): AsyncGenerator<Step[], undefined> {
  let steps: Step[] = [];
  let bytes = 0;
  for await (const line of readLines(file, from.offset, from.lines + 1)) {
    const isFull = steps.length >= BATCH_OPERATIONS_MAX || bytes + line.text.length > BATCH_BYTES_MAX;
    if (steps.length > 0 && isFull) {
      yield steps;
      steps = [];
      bytes = 0;
    }
    steps.push({ line, operation: operationOf(line, file.name) });
    bytes += line.text.length;
  }
  if (steps.length > 0) yield steps;
  return undefined;
}

interface MarkedBatch {
  readonly markKey: string;
  readonly mark: Mark;
  /** Of the mark before; null where there is none. */
  readonly version: number | null;
  readonly file: string;
}

/** Returns the version of the new mark. */
async function executeBatch(
  client: Client,
  steps: readonly Step[],
  { markKey, mark, version, file }: MarkedBatch,
  signal: AbortSignal,
): Promise<number> {
  const condition = version === null ? { ifAbsent: true as const } : { ifVersion: version };
  const value = JSON.stringify(mark);
  const marking: BatchOperation = { op: 'put', key: markKey, value, ttl: MARK_TTL_MS, ...condition };
  const operations = steps.flatMap(({ operation }) => operation ?? []);
  try {
    const { versions } = await client.batch([...operations, marking], { signal });
    return versions.at(-1) ?? 0;
  } catch (error) {
    const place = steps.length === 1 ? `${file}:${mark.lines}` : `${file}: up to line ${mark.lines}`;
    throw explained(error, operations.length, place, file);
  }
}

const isTooLarge = (error: unknown): boolean => error instanceof KvraftError && error.code === 'TOO_LARGE';

function explained(error: unknown, markIndex: number, place: string, file: string): unknown {
  if (!(error instanceof KvraftError)) return error;
  const { code, outcome, index } = error;
  if (index === markIndex) {
    const message = `${file} is being loaded by somebody else at the same time; what that load does is not done twice`;
    return new KvraftError(code, message, { outcome, cause: error });
  }
  // A value that was lengthened in its cluster may be longer than what may be put at once.
  const when = code === 'TOO_LARGE' ? 'once the servers allow more, ' : '';
  const message = `${place}: ${error.message}; ${when}the same command goes on where this one stopped`;
  return new KvraftError(code, message, { outcome, cause: error });
}
