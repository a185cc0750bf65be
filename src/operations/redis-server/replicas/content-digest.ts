/**
 * Summarizes the keys in Redis's files, independent of their order and encoding, so that two servers can compare them.
 *
 * The servers read their files at different times, and keys expire in between. Rows are therefore summed by their remaining lifetime, in
 * buckets that double in length, and a comparison leaves out the buckets in which a row can have expired.
 */
import type { Row } from '../../../api/collections/read.ts';
import type { KeyPart, RdbItem } from '../../../api/redis/rdb/items.ts';

export interface Digest {
  /** Lifetimes count from this time. */
  readonly startMs: number;
  /** The sum of the rows' hashes in each bucket. The last bucket has the rows that do not expire. */
  readonly sums: readonly number[];
}

const BUCKETS = 32;

/** Bucket n starts 2^n - 1 seconds after `startMs`. Earlier times have negative numbers. */
function bucketOf(startMs: number, timeMs: number): number {
  if (timeMs < startMs) return -1;
  if (timeMs === Infinity) return BUCKETS - 1;
  return Math.min(BUCKETS - 1, Math.floor(Math.log2(1 + (timeMs - startMs) / 1_000)));
}

function mix(hash: number, word: number): number {
  const product = Math.imul(hash ^ word, 0x5bd1e995);
  return product ^ (product >>> 15);
}

/** From this length on, copying a text to bytes and reading words is faster than reading its characters. */
const COPIED_CHARS_MIN = 16;
const scratch = Buffer.alloc(4_096);
const words = new Int32Array(scratch.buffer, scratch.byteOffset, scratch.length / 4);

function hashOf(seed: number, texts: Row): number {
  let hash = seed;
  for (const text of texts) {
    let at = 0;
    while (text.length - at >= COPIED_CHARS_MIN) {
      const count = scratch.write(at === 0 ? text : text.slice(at), 'latin1') >> 2;
      for (let word = 0; word < count; word++) hash = mix(hash, words[word] as number);
      at += 4 * count;
    }
    for (; at < text.length; at++) hash = mix(hash, text.charCodeAt(at));
    hash = mix(hash, text.length);
  }
  return hash;
}

/** The leading columns of a stream's rows that Redis replicates exactly. A replica has its own times and counters. */
const STREAM_COLUMNS: Readonly<Record<string, number>> = { stream: 2, group: 3, consumer: 0, delivered: 4 };

export class DigestBuilder {
  readonly #startMs: number;
  readonly #sums = Array.from({ length: BUCKETS }, () => 0);
  /** The index of the next row in the current key. */
  #index = 0;

  constructor(startMs: number) {
    this.#startMs = startMs;
  }

  get digest(): Digest {
    return { startMs: this.#startMs, sums: [...this.#sums] };
  }

  add(items: readonly RdbItem[]): void {
    for (const item of items)
      if (item.kind === 'key') this.#addPart(item);
      else if (item.kind === 'library') this.#addHash(hashOf(0, [item.code]), Infinity);
  }

  /** The exact time of an expiry is left out, because the replicas of Redis 6 compute their own. */
  #addPart({ database, name, type, expiresAtMs, rows, isFirst }: KeyPart): void {
    if (isFirst) this.#index = 0;
    const seed = hashOf(database, [name, type]);
    const keyMs = expiresAtMs ?? Infinity;
    for (const row of rows)
      if (type === 'list') this.#addHash(hashOf(seed, [String(this.#index++), ...row]), keyMs);
      else if (type === 'hash' && row.length > 2)
        this.#addHash(hashOf(seed, row.slice(0, 2)), Math.min(keyMs, Number(row[2])));
      else if (type !== 'stream') this.#addHash(hashOf(seed, row), keyMs);
      else {
        const columns = row.slice(0, STREAM_COLUMNS[row[0] ?? '']);
        if (columns.length > 0) this.#addHash(hashOf(seed, columns), keyMs);
      }
  }

  #addHash(hash: number, expiresAtMs: number): void {
    const bucket = bucketOf(this.#startMs, expiresAtMs);
    if (bucket >= 0) this.#sums[bucket] = ((this.#sums[bucket] as number) + hash) >>> 0;
  }
}

/** The sums of the buckets in which nothing has expired by `nowMs`. Digests with the same start and the same keys give the same result. */
export const lastingSums = ({ startMs, sums }: Digest, nowMs: number): readonly number[] =>
  sums.slice(Math.min(BUCKETS - 1, bucketOf(startMs, Math.max(startMs, nowMs)) + 1));
