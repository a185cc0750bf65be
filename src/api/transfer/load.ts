/** Loads a file of keys, for `kvraft load` and the console's import. */
import { counted } from '../../base/counted.ts';
import { hasCode, KvraftError } from '../../common/errors.ts';
import type { Line } from '../../common/input/text.ts';
import { fromJson, redisKeyOf } from '../collections/commands.ts';
import { rowBytes } from '../collections/read.ts';
import { CollectionLoader, type CollectionLine } from '../export/collection-lines.ts';
import { checkSource, type CheckedSource, type LoadFormat, type LoadSource } from '../export/load-formats.ts';
import type { LineOperation } from '../export/load-line.ts';
import { LOAD_PREFIX } from '../export/own-keys.ts';
import { evictingQuotas, evictionsFor, sizeOf } from './evictions.ts';
import { quotedKey, type KeyStore, type KeyWrite } from './key-store.ts';

/** The limits of one batch. A single operation may exceed the byte limit. */
const BATCH_OPERATIONS_MAX = 500;
const BATCH_BYTES_MAX = 512 * 1024;

/** A load that is not resumed within this time starts from the beginning. */
const MARK_TTL_MS = 7 * 86_400_000;

export interface CheckOptions {
  /** Default: detected from the file. */
  readonly format?: LoadFormat | undefined;
  /** The prefix that each key of the file gets. */
  readonly base?: string;
  /** A new SHA-256 hash. Browsers have none that takes a stream. */
  readonly hash: { update(bytes: Uint8Array): unknown; digest(): Uint8Array };
  readonly signal: { readonly aborted: boolean };
}

export interface CheckedFile extends CheckedSource {
  readonly name: string;
  /** The key of the progress marker, derived from the file's content and not its name. */
  readonly markKey: string;
  readonly bytes: number;
}

export interface LoadOptions {
  /** Start from the first line, even if an earlier load was interrupted. */
  readonly again: boolean;
  /** How the user repeats the load, as an imperative phrase. */
  readonly repeat: string;
  /** Receives the number of bytes loaded and the size of the file. */
  readonly onProgress: (bytes: number, total: number) => void;
}

export interface LoadResult extends Omit<CheckedSource, 'entries' | 'hasAppends'> {
  /** The number of lines that this run applied, or of entries if they are not lines. */
  readonly lines: number;
  /** The line at which this run started: 1, unless it resumed an interrupted load. */
  readonly firstLine: number;
  /** True if no progress marker remains. Otherwise the next load of this file would resume this one. */
  readonly isClosed: boolean;
}

/** A line and its operation, which is null for a blank line. */
interface Step {
  readonly line: Line;
  readonly operation: KeyWrite | CollectionLine | null;
}

/** The progress marker of a load. It is stored in the cluster and updated atomically with each batch. */
interface Mark {
  readonly offset: number;
  readonly lines: number;
  /** Earlier versions kept the marker of a completed load and set this flag. */
  readonly done?: boolean;
}

const START: Mark = { offset: 0, lines: 0 };

/** Validates and hashes the whole file, so that nothing is loaded from a file with an invalid line. */
export async function checkFile(source: LoadSource, options: CheckOptions): Promise<CheckedFile> {
  const { format, base = '', hash, signal } = options;
  const { name } = source;
  async function* read(offset: number): AsyncGenerator<Uint8Array> {
    for await (const chunk of source.read(offset)) {
      if (signal.aborted) throw new KvraftError('ABORTED', `interrupted while reading ${name}`);
      yield chunk;
    }
  }
  const checked = await checkSource({ name, read }, format, base).catch((error: unknown) => {
    if (!(error instanceof KvraftError && error.code === 'INVALID_ARGUMENT')) throw error;
    throw new KvraftError(error.code, `${error.message}; nothing was loaded`, { cause: error });
  });
  // A load in one format or database must not resume a load of the same file in another.
  hash.update(new TextEncoder().encode((checked.format === 'kvraft' ? '' : checked.format) + base));
  let bytes = 0;
  for await (const chunk of read(0)) {
    hash.update(chunk);
    bytes += chunk.length;
  }
  const id = Array.from(hash.digest().subarray(0, 16), (byte) => byte.toString(16).padStart(2, '0'));
  return { ...checked, name, markKey: LOAD_PREFIX + id.join(''), bytes };
}

/** A warning for each quota that would evict keys to make space for the file's, if those are all new. */
export async function expectedEvictions(store: KeyStore, file: CheckedFile): Promise<string[]> {
  const tallies = (await evictingQuotas(store)).map((quota) => ({ quota, keys: 0, bytes: 0 }));
  if (tallies.length === 0) return [];
  for await (const entry of file.entries()) {
    const operation = writeOf(entry.operation);
    if (operation === null || operation.op === 'delete') continue;
    const isCollection = operation.op === 'collection';
    const isNew = isCollection ? operation.part === 1 : operation.op === 'put';
    const bytes = isCollection
      ? operation.rows.reduce((sum, row) => sum + rowBytes(row), 0)
      : sizeOf(operation.value);
    for (const tally of tallies.filter(({ quota }) => operation.key.startsWith(quota.prefix))) {
      tally.keys += isNew ? 1 : 0;
      tally.bytes += bytes + (isNew ? operation.key.length : 0);
    }
  }
  return tallies.flatMap(({ quota, ...added }) => {
    const lost = added.bytes > 0 ? evictionsFor(quota, added) : 0;
    return lost > 0
      ? `the quota on ${quotedKey(quota.prefix)} can evict about ${counted(lost, 'key')} to make space for ${file.name}`
      : [];
  });
}

/**
 * Applies the lines of a file in atomic batches. Each batch also updates the progress marker, so a load that
 * is interrupted at any point resumes after the last applied batch. The marker is deleted once all batches
 * are acknowledged.
 *
 * The collections of a batch are written before it. Each replaces its key, so writing one again is harmless.
 */
export async function loadFile(
  store: KeyStore,
  file: CheckedFile,
  options: LoadOptions,
): Promise<LoadResult> {
  const { name, bytes, format, isLines, warnings } = file;
  const marker = new Marker(store, file);
  const known = await marker.read();
  const from = options.again || known.done === true ? START : known;
  let last = from;
  let lines = 0;
  const explained = (error: unknown, location: string): unknown => {
    if (!(error instanceof KvraftError) || error instanceof MarkerRequired) return error;
    // A value that grew through appends in the source cluster can exceed the limit for a single put.
    const when = error.code === 'TOO_LARGE' ? 'raise the limit on the servers, then ' : '';
    const effect = marker.isAllowed ? 'to resume' : 'to start from the first line';
    return reworded(error, `${location}: ${error.message}; ${when}${options.repeat} ${effect}`);
  };
  const execute = async (steps: readonly Step[]): Promise<void> => {
    const { endOffset = 0, number = 0 } = steps.at(-1)?.line ?? {};
    const mark: Mark = { offset: endOffset, lines: number };
    const writes = steps.flatMap(({ operation }) =>
      operation === null || operation.op === 'collection' ? [] : operation,
    );
    try {
      await marker.advanceWith(writes, mark);
    } catch (error) {
      if (error instanceof KvraftError && error.index === writes.length && isConflict(error))
        throw reworded(error, `another client is loading ${name} at the same time; no line is applied twice`);
      if (steps.length === 1 || !mayFitInParts(error))
        throw explained(error, steps.length === 1 ? `${name}:${number}` : `${name}: up to line ${number}`);
      const half = steps.length >> 1;
      await execute(steps.slice(0, half));
      return execute(steps.slice(half));
    }
    last = mark;
    options.onProgress(mark.offset, bytes);
  };
  options.onProgress(from.offset, bytes);
  const collections = new CollectionLoader(store.redisWriter());
  const loadCollection = async ({ line, operation }: Step): Promise<void> => {
    if (operation?.op !== 'collection') return;
    await collections.apply(operation).catch((error: unknown) => {
      throw explained(error, `${name}:${line.number}`);
    });
  };
  try {
    for await (const steps of batches(file, from)) {
      // A file that is refused for lack of a marker must not have replaced any collections.
      if (file.hasAppends && lines === 0 && steps.some(({ operation }) => operation?.op === 'collection'))
        await marker.advanceWith([], from);
      await Promise.all(steps.map(loadCollection));
      // The marker never points into a collection.
      const complete = steps.filter(({ operation }) => operation?.op !== 'collection' || !operation.hasMore);
      if (complete.length > 0) await execute(complete);
      lines += steps.length;
    }
  } catch (error) {
    await collections.discard();
    if (!(error instanceof KvraftError) || last.lines === 0) throw error;
    const position = isLines ? `line ${last.lines}` : `byte ${last.offset}`;
    throw reworded(error, `${error.message}; the file was loaded up to ${position}`);
  }
  return { format, isLines, warnings, lines, firstLine: from.lines + 1, isClosed: await marker.remove() };
}

const ORIGINS = { kvraft: '', consul: ' as a Consul export', etcd: ' as an etcd dump' };

/** For example, "loaded 3 lines of keys.jsonl". */
export function loadSummary(name: string, { lines, firstLine, format, isLines }: LoadResult): string {
  const count = isLines ? counted(lines, 'line') : `${lines} ${lines === 1 ? 'entry' : 'entries'}`;
  const resumed = isLines ? `, resuming at line ${firstLine}` : ', resuming an earlier load';
  return `loaded ${count} of ${name}${ORIGINS[format]}${firstLine === 1 ? '' : resumed}`;
}

const reworded = (cause: KvraftError, message: string): KvraftError =>
  new KvraftError(cause.code, message, { outcome: cause.outcome, cause });

const isConflict = ({ code }: KvraftError): boolean =>
  ['VERSION_MISMATCH', 'EXISTS', 'NOT_FOUND'].includes(code);

/** Each append rewrites the whole value, and a batch may write only so many bytes. A cache refuses a batch that exceeds all of it. */
const mayFitInParts = (error: unknown): boolean =>
  error instanceof KvraftError &&
  (error.code === 'TOO_LARGE' || (error.code === 'QUOTA_EXCEEDED' && !error.retryable));

class MarkerRequired extends KvraftError {
  constructor(name: string) {
    super(
      'PERMISSION_DENIED',
      `${name} has append lines, which need permission to read and write ${LOAD_PREFIX}: without a progress marker there, an interrupted load would have to start again and append twice`,
    );
  }
}

/** The progress marker in the cluster. A user who is not allowed to use its key loads without one, unless the file has appends. */
class Marker {
  isAllowed = true;
  readonly #store: KeyStore;
  readonly #key: string;
  readonly #file: CheckedFile;
  /** Null while there is no marker. */
  #version: number | null = null;

  constructor(store: KeyStore, file: CheckedFile) {
    this.#store = store;
    this.#key = file.markKey;
    this.#file = file;
  }

  #continueWithout(): void {
    if (this.#file.hasAppends) throw new MarkerRequired(this.#file.name);
    this.isAllowed = false;
  }

  async read(): Promise<Mark> {
    const stored = await this.#store.get(this.#key).catch((error: unknown) => {
      if (!hasCode(error, 'PERMISSION_DENIED')) throw error;
      this.#continueWithout();
      return null;
    });
    this.#version = stored?.version ?? null;
    return stored === null ? START : (JSON.parse(fromJson(stored.value)) as Mark);
  }

  /** Applies the writes together with the new mark. The marker's write is the last of the batch. */
  async advanceWith(writes: readonly KeyWrite[], mark: Mark): Promise<void> {
    if (this.isAllowed) {
      const put = { op: 'put', key: this.#key, value: JSON.stringify(mark), ttl: MARK_TTL_MS } as const;
      try {
        const versions = await this.#store.batch([...writes, { ...put, ifVersion: this.#version }]);
        this.#version = versions.at(-1) ?? 0;
        return;
      } catch (error) {
        if (!hasCode(error, 'PERMISSION_DENIED') || (error as KvraftError).index !== writes.length)
          throw error;
        this.#continueWithout();
      }
    }
    if (writes.length > 0) await this.#store.batch(writes);
  }

  /** Resolves with false if the marker remains. That does not affect the loaded data. */
  async remove(): Promise<boolean> {
    try {
      if (this.#version !== null)
        await this.#store.write({ op: 'delete', key: this.#key, ifVersion: this.#version });
      return true;
    } catch (error) {
      if (error instanceof KvraftError) return false;
      throw error;
    }
  }
}

/** The operation of a line, whose key has one byte per character. */
export const writeOf = (operation: LineOperation | null): KeyWrite | CollectionLine | null =>
  operation === null || operation.op === 'collection'
    ? operation
    : { ...operation, key: fromJson(operation.key) };

async function* batches(file: CheckedSource, from: Mark): AsyncGenerator<Step[], undefined> {
  let steps: Step[] = [];
  let bytes = 0;
  // Collections are written concurrently and first, so a key that can hold one appears only once in a batch.
  const redisKeys = new Set<string>();
  for await (const entry of file.entries({ endOffset: from.offset, number: from.lines })) {
    const { line } = entry;
    const operation = writeOf(entry.operation);
    const key = operation?.key ?? '';
    const isFull = steps.length >= BATCH_OPERATIONS_MAX || bytes + line.text.length > BATCH_BYTES_MAX;
    if (steps.length > 0 && (isFull || redisKeys.has(key))) {
      yield steps;
      steps = [];
      bytes = 0;
      redisKeys.clear();
    }
    if (redisKeyOf(key) !== null) redisKeys.add(key);
    steps.push({ line, operation });
    bytes += line.text.length;
  }
  if (steps.length > 0) yield steps;
  return undefined;
}
