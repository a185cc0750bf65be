/**
 * Summarizes the keys in Redis's files, independent of their order and encoding, so that two servers can compare them.
 *
 * Keys expire between the two readings, and Redis can have deleted those from one server's files. Rows are therefore summed in buckets by
 * the time at which they expire, and a comparison can leave out buckets in which all rows have expired, but no others.
 */
import type { Row } from '../../../api/collections/read.ts';
import type { KeyPart, Loss, RdbItem } from '../../../api/redis/rdb/items.ts';

/**
 * The numbers of a bucket. `lastMs` is the time at which the last of its rows expires, and the others are sums of 32 bits. `rows` adds up
 * the hashes of the rows, and `times` those of their expiry times. `keys` counts the keys with a TTL. The sums from `weighted` on add up
 * their times with different random weights, so that a small change of many times differs from a large change of one.
 */
const AT = { lastMs: 0, rows: 1, times: 2, keys: 3, weighted: 4, end: 8 } as const;
type Bucket = readonly number[];

export interface Digest {
  /** Rows that have expired by this time are left out. */
  readonly startMs: number;
  /** In the order of their times. The last has the rows that do not expire. Absent before release 7. */
  readonly buckets?: readonly Bucket[];
  /** The digest of release 6: sum n has the rows that expire from 2^n - 1 seconds after `startMs` on, without their times. */
  readonly sums: readonly number[];
}

const NEVER_MS = Number.MAX_SAFE_INTEGER;
const BUCKETS_MAX = 128;
const RELEASE_6_SUMS = 32;
/** Weights are odd numbers of either sign, up to this one. */
const WEIGHT_MAX = 15;

/** How far one time can differ unnoticed between two servers of Redis 6. The drift of the other keys adds up like noise. */
const driftMsMax = (keys: number): number => 1_000 + 100 * Math.sqrt(keys);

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

const withTime = (hash: number, timeMs: number): number => mix(mix(hash, timeMs), timeMs / 2 ** 32);

const newBucket = (lastMs: number): number[] =>
  Array.from({ length: AT.end }, (_, at) => (at === AT.lastMs ? lastMs : 0));

function addTo(sums: number[], at: number, value: number): void {
  sums[at] = ((sums[at] as number) + value) >>> 0;
}

const merged = (a: Bucket, b: Bucket): number[] =>
  a.map((own, at) => (at === AT.lastMs ? Math.max(own, b[at] as number) : (own + (b[at] as number)) >>> 0));

/** The leading columns of a stream's rows that Redis replicates exactly. A replica has its own times and counters, and lacks idle consumers. */
const STREAM_COLUMNS: Readonly<Record<string, number>> = { stream: 2, group: 3, consumer: 0, delivered: 4 };

export class DigestBuilder {
  readonly #startMs: number;
  readonly #release6Sums = Array.from({ length: RELEASE_6_SUMS }, () => 0);
  readonly #permanent = newBucket(NEVER_MS);
  #expiring = new Map<number, number[]>();
  /** The number of buckets for each doubling of the lifetime. It is halved whenever there are too many. */
  #resolution = 2 ** 24;
  /** The index of the next row in the current key. */
  #index = 0;

  constructor(startMs: number) {
    this.#startMs = startMs;
  }

  get digest(): Digest {
    const expiring = [...this.#expiring].sort(([a], [b]) => a - b).map(([, bucket]) => bucket);
    const buckets = [...expiring, this.#permanent];
    return structuredClone({ startMs: this.#startMs, buckets, sums: this.#release6Sums });
  }

  add(items: readonly RdbItem[]): void {
    for (const item of items)
      if (item.kind === 'key') this.#addPart(item);
      else if (item.kind === 'library') this.#addRow(hashOf(0, [item.code]));
      else if (item.kind === 'loss') this.#addLoss(item);
  }

  /** Of what kvraft cannot represent, only the name is known. A module saves its global data even without a write. */
  #addLoss({ what, database, name, isSkipped }: Loss): void {
    if (what !== 'moduleData') this.#addRow(hashOf(database ?? 0, [name, isSkipped ? '' : what]));
  }

  #addPart({ database, name, type, expiresAtMs, rows, isFirst }: KeyPart): void {
    const keyMs = expiresAtMs ?? Infinity;
    if (keyMs < this.#startMs) return;
    const seed = hashOf(database, [name, type]);
    if (isFirst) this.#index = 0;
    if (isFirst && expiresAtMs !== null) this.#addExpiry(seed, expiresAtMs);
    for (const row of rows)
      if (type === 'list') this.#addRow(hashOf(seed, [String(this.#index++), ...row]), keyMs);
      else if (type === 'hash' && row.length > 2)
        this.#addRow(hashOf(seed, row.slice(0, 2)), keyMs, Number(row[2]));
      else if (type !== 'stream') this.#addRow(hashOf(seed, row), keyMs);
      else {
        const columns = row.slice(0, STREAM_COLUMNS[row[0] ?? '']);
        if (columns.length > 0) this.#addRow(hashOf(seed, columns), keyMs);
      }
  }

  #addExpiry(seed: number, keyMs: number): void {
    const bucket = this.#bucketAt(keyMs);
    addTo(bucket, AT.keys, 1);
    for (let at = AT.weighted; at < AT.end; at++)
      addTo(
        bucket,
        at,
        Math.imul(2 * ((seed >>> (4 * (at - AT.weighted))) & WEIGHT_MAX) - WEIGHT_MAX, keyMs),
      );
  }

  #addRow(hash: number, keyMs = Infinity, fieldMs = Infinity): void {
    const rowMs = Math.min(keyMs, fieldMs);
    if (rowMs < this.#startMs) return;
    const isPermanent = rowMs === Infinity;
    const bucket = isPermanent ? this.#permanent : this.#bucketAt(rowMs);
    addTo(bucket, AT.rows, hash);
    if (!isPermanent) addTo(bucket, AT.times, withTime(withTime(hash, keyMs), fieldMs));
    const doublings = isPermanent ? Infinity : Math.floor(this.#doublingsUntil(rowMs));
    addTo(this.#release6Sums, Math.min(RELEASE_6_SUMS - 1, doublings), hash);
  }

  #doublingsUntil(timeMs: number): number {
    return Math.log2(1 + (timeMs - this.#startMs) / 1_000);
  }

  #bucketAt(timeMs: number): number[] {
    const number = Math.floor(this.#doublingsUntil(timeMs) * this.#resolution);
    let bucket = this.#expiring.get(number);
    if (bucket === undefined && this.#expiring.size === BUCKETS_MAX) {
      this.#mergeNeighbors();
      return this.#bucketAt(timeMs);
    }
    if (bucket === undefined) this.#expiring.set(number, (bucket = newBucket(timeMs)));
    bucket[AT.lastMs] = Math.max(bucket[AT.lastMs] as number, timeMs);
    return bucket;
  }

  #mergeNeighbors(): void {
    const before = this.#expiring;
    this.#expiring = new Map();
    this.#resolution /= 2;
    for (const [number, bucket] of before)
      this.#expiring.set(number >> 1, merged(bucket, this.#expiring.get(number >> 1) ?? newBucket(0)));
  }
}

/** Release 6 has no times, so its rows that expire match no others. */
const bucketsOf = ({ startMs, buckets, sums }: Digest): readonly Bucket[] =>
  buckets ??
  sums.flatMap((sum, at) => {
    if (at === RELEASE_6_SUMS - 1) return [newBucket(NEVER_MS).with(AT.rows, sum)];
    const bucket = newBucket(startMs + 1_000 * (2 ** (at + 1) - 1));
    return sum === 0 ? [] : [bucket.with(AT.rows, sum).with(AT.times, 1)];
  });

/** The totals of the buckets from any one on, as far as they include every row that has not expired. The smallest is the first. */
function totalsOf(digest: Digest, nowMs: number): Bucket[] {
  const totals: Bucket[] = [];
  let total = newBucket(0);
  for (const bucket of bucketsOf(digest).toReversed()) {
    if ((bucket[AT.lastMs] as number) <= nowMs) totals.push(total);
    total = merged(total, bucket);
  }
  return [...totals, total];
}

export const isEmpty = (digest: Digest, nowMs: number): boolean =>
  totalsOf(digest, nowMs)[0]?.[AT.rows] === 0;

function hasSimilarTimes(a: Bucket, b: Bucket): boolean {
  const limit = WEIGHT_MAX * driftMsMax(a[AT.keys] as number);
  const isNear = (sum: number, at: number): boolean => Math.abs((sum - (b[at] as number)) | 0) <= limit;
  return a[AT.keys] === b[AT.keys] && a.every((sum, at) => at < AT.weighted || isNear(sum, at));
}

/**
 * Whether the digests prove that the keys which have not expired by `nowMs` are the same, with the same TTLs. With `allowsDrift`, expiry
 * times can differ a little. If only one side has lost expired rows that share a bucket with others, there is no proof until those expire.
 */
export function hasSameKeys(a: Digest, b: Digest, nowMs: number, allowsDrift: boolean): boolean {
  const others = totalsOf(b, nowMs);
  const matches = (own: Bucket, other: Bucket): boolean =>
    own[AT.rows] === other[AT.rows] &&
    (own[AT.times] === other[AT.times] || (allowsDrift && hasSimilarTimes(own, other)));
  return totalsOf(a, nowMs).some((own) => others.some((other) => matches(own, other)));
}
