/**
 * A stream and its consumer groups, in five trees:
 *
 *     entries      id                     → the fields and values
 *     groups       name                   → number, last delivered id, entries read + 1
 *     consumers    group number, name     → number, time last seen, time last active + 1
 *     pending      group number, id       → consumer name, delivery time, deliveries
 *     owned        consumer number, id    → nothing
 *
 * `meta` holds the last id, the highest deleted id, the number of entries ever added, and the last number of a group or consumer.
 */
import type { Collection } from './collection.ts';
import { encodeNumber, encodeText, Reader, sortable32 } from '../../api/redis/encoding.ts';
import type { Reply } from '../../api/redis/reply.ts';
import { MEMORY } from './request-memory.ts';
import { formatId, ID_BYTES, ID_MAX, ID_MIN, idOfKey, nextId, type StreamId } from './stream-id.ts';
import type { Tree } from './tree.ts';
import { costOfSorting } from './work.ts';

/** Examining this many entries in order takes about as long as looking up one. */
const FILTERED_PER_LOOKUP = 16;

/** A trim that concerns pending entries examines at most this many at a time. */
const TRIMMED_CHUNK_MAX = 4_096;

/** The indexes of the keys from `prefix` + `first` to `prefix` + `last`, as a half-open range. */
function span(tree: Tree, prefix: string, first: StreamId, last: StreamId): [from: number, to: number] {
  if (first > last) return [0, 0];
  return [tree.rank(prefix + first), tree.rank(`${prefix}${last}\0`)];
}

/** Times and counts from clients are capped at what `encodeNumber` holds. */
const encodeCapped = (value: number): string => encodeNumber(Math.min(value, Number.MAX_SAFE_INTEGER));

export interface Entry {
  readonly id: StreamId;
  /** Null for a pending entry that has been deleted. */
  readonly fields: readonly string[] | null;
  /** For XREADGROUP CLAIM: the time since the last delivery, and the number of earlier ones. */
  readonly history?: readonly [idleMs: number, deliveries: number];
}

export const entryReply = ({ id, fields, history }: Entry): Reply =>
  history === undefined
    ? [formatId(id), fields ?? { type: 'null-array' }]
    : [formatId(id), fields, ...history];

export interface Group {
  readonly name: string;
  readonly number: number;
  lastId: StreamId;
  /** −1 if unknown. */
  entriesRead: number;
}

export interface Consumer {
  readonly name: string;
  readonly number: number;
  seenMs: number;
  /** −1 if it has never read or claimed an entry. */
  activeMs: number;
}

export interface Delivery {
  readonly id: StreamId;
  readonly consumer: string;
  readonly atMs: number;
  readonly count: number;
}

export class Stream {
  lastId = ID_MIN;
  maxDeletedId = ID_MIN;
  entriesAdded = 0;
  #lastNumber = 0;
  readonly #collection: Collection;
  readonly #entries: Tree;
  readonly #groups: Tree;
  readonly #consumers: Tree;
  readonly #pending: Tree;
  readonly #owned: Tree;

  constructor(collection: Collection) {
    this.#collection = collection;
    const trees = collection.trees as [Tree, Tree, Tree, Tree, Tree];
    [this.#entries, this.#groups, this.#consumers, this.#pending, this.#owned] = trees;
    if (collection.meta === '') return;
    const reader = new Reader(collection.meta);
    this.lastId = idOfKey(reader.text());
    this.maxDeletedId = idOfKey(reader.text());
    this.entriesAdded = reader.number();
    this.#lastNumber = reader.number();
  }

  /** Call this after changing the public fields. */
  save(): void {
    this.entriesAdded = Math.min(this.entriesAdded, Number.MAX_SAFE_INTEGER);
    const ids = encodeText(this.lastId) + encodeText(this.maxDeletedId);
    this.#collection.meta = ids + encodeNumber(this.entriesAdded) + encodeNumber(this.#lastNumber);
  }

  get length(): number {
    return this.#entries.count;
  }

  /** The total size of the entries, with their ids. */
  get entryBytes(): number {
    return this.#entries.bytes;
  }

  /** The id of the entry at an index; `ID_MIN` if there is none. */
  idAt(index: number): StreamId {
    return index >= 0 && index < this.length ? idOfKey(this.#entries.keyAt(index)) : ID_MIN;
  }

  countBelow(id: StreamId): number {
    return this.#entries.rank(id);
  }

  add(id: StreamId, fields: readonly string[]): void {
    let value = encodeNumber(fields.length);
    for (const field of fields) value += encodeText(field);
    this.#entries.insertAt(this.length, id, value);
    this.lastId = id;
    this.entriesAdded++;
    this.save();
  }

  /** With `isIdOnly`, the caller only needs to know whether the fields are null. */
  entry(id: StreamId, isIdOnly = false): Entry {
    const value = this.#entries.get(id);
    if (value === undefined) return { id, fields: null };
    return { id, fields: isIdOnly ? [] : this.#fieldsOf(value) };
  }

  range(first: StreamId, last: StreamId, count: number, isReverse = false): Entry[] {
    const [from, to] = span(this.#entries, '', first, last);
    const length = Math.min(count, to - from);
    const start = isReverse ? to - length : from;
    const found: Entry[] = [];
    this.#entries.scan(start, start + length, isReverse, (key, value) =>
      found.push({ id: idOfKey(key), fields: this.#fieldsOf(value) }),
    );
    return found;
  }

  delete(id: StreamId): boolean {
    if (this.#entries.delete(id) === undefined) return false;
    if (id > this.maxDeletedId) this.maxDeletedId = id;
    this.save();
    return true;
  }

  removeOldest(count: number): void {
    this.#entries.remove(0, count);
  }

  /** Removes up to `count` entries that all groups have read and acknowledged, oldest first, from those below an index. Returns their number. */
  removeAcknowledged(count: number, below: number): number {
    const groups = this.groups();
    let end = below;
    for (const { lastId } of groups) end = Math.min(end, span(this.#entries, '', ID_MIN, lastId)[1]);
    let removed = 0;
    for (let at = 0; at < end && removed < count;) {
      // The chunks grow with the number of entries that had to be skipped.
      const stop = Math.min(end, at + Math.min(count - removed + at, TRIMMED_CHUNK_MAX));
      const [first, last, before] = [this.idAt(at), this.idAt(stop - 1), this.length];
      const pending = new Set<string>();
      for (const group of groups)
        this.#pending.scan(...span(this.#pending, prefixOf(group), first, last), false, (key) =>
          pending.add(key.slice(-ID_BYTES)),
        );
      let left = count - removed;
      if (pending.size === 0) this.#entries.remove(at, Math.min(stop, at + left));
      else this.#entries.removeWhere(at, stop, (key) => !pending.has(key) && left-- > 0);
      const gone = before - this.length;
      [removed, at, end] = [removed + gone, stop - gone, end - gone];
    }
    return removed;
  }

  /** Acknowledges the oldest `count` entries in all groups. */
  acknowledgeOldest(count: number): void {
    if (count === 0) return;
    const [first, last] = [this.idAt(0), this.idAt(count - 1)];
    for (const group of this.groups())
      for (let from = first; from <= last;) {
        const chunk = this.pending(group, undefined, from, last, TRIMMED_CHUNK_MAX);
        for (const { id } of chunk) if (this.has(id)) this.acknowledge(group, id);
        from = nextId(chunk.at(-1)?.id ?? last);
        this.#collection.work.memory.release();
      }
  }

  has(id: StreamId): boolean {
    return this.#entries.get(id) !== undefined;
  }

  /** Whether entries from this id on may have been deleted, so that counting the remaining ones is not enough. */
  hasGapsFrom(id: StreamId): boolean {
    return this.length > 0 && this.maxDeletedId > ID_MIN && this.maxDeletedId >= id;
  }

  /** The number of entries ever added up to this id, or −1 if deletions have made that unknown. */
  addedThrough(id: StreamId): number {
    const { entriesAdded, length, lastId } = this;
    if (entriesAdded === 0) return 0;
    if (id > lastId) return -1;
    if (length === 0) return entriesAdded;
    if (id > ID_MIN && id < this.maxDeletedId) return -1;
    if (id === lastId) return entriesAdded;
    const firstId = this.idAt(0);
    if (this.maxDeletedId >= firstId || id > firstId) return -1;
    return entriesAdded - length + Number(id === firstId);
  }

  /** The number of entries that a group has yet to read, or null if deletions have made that unknown. */
  lagOf({ lastId, entriesRead }: Group): number | null {
    const firstId = this.idAt(0);
    if (this.length === 0 || (lastId < firstId && this.maxDeletedId < firstId)) return this.length;
    const read = entriesRead >= 0 && !this.hasGapsFrom(lastId) ? entriesRead : this.addedThrough(lastId);
    return read < 0 ? null : this.entriesAdded - read;
  }

  get groupCount(): number {
    return this.#groups.count;
  }

  groups(): Group[] {
    const groups: Group[] = [];
    this.#groups.scan(0, this.groupCount, false, (name, value) => groups.push(decodeGroup(name, value)));
    return groups;
  }

  group(name: string): Group | undefined {
    const value = this.#groups.get(name);
    return value === undefined ? undefined : decodeGroup(name, value);
  }

  /** A number for a new group or consumer. */
  nextNumber(): number {
    this.#lastNumber++;
    this.save();
    return this.#lastNumber;
  }

  saveGroup({ name, number, lastId, entriesRead }: Group): void {
    this.#groups.set(name, encodeNumber(number) + encodeText(lastId) + encodeCapped(entriesRead + 1));
  }

  deleteGroup(group: Group): void {
    for (const consumer of this.consumers(group))
      this.#owned.remove(...span(this.#owned, prefixOf(consumer), ID_MIN, ID_MAX));
    this.#consumers.remove(...this.#consumerSpan(group));
    this.#pending.remove(...span(this.#pending, prefixOf(group), ID_MIN, ID_MAX));
    this.#groups.delete(group.name);
  }

  consumerCount(group: Group): number {
    const [from, to] = this.#consumerSpan(group);
    return to - from;
  }

  consumers(group: Group): Consumer[] {
    const consumers: Consumer[] = [];
    const { length } = prefixOf(group);
    this.#consumers.scan(...this.#consumerSpan(group), false, (key, value) =>
      consumers.push(decodeConsumer(key.slice(length), value)),
    );
    return consumers;
  }

  consumer(group: Group, name: string): Consumer | undefined {
    const value = this.#consumers.get(prefixOf(group) + name);
    return value === undefined ? undefined : decodeConsumer(name, value);
  }

  saveConsumer(group: Group, { name, number, seenMs, activeMs }: Consumer): void {
    this.#consumers.set(
      prefixOf(group) + name,
      encodeNumber(number) + encodeCapped(seenMs) + encodeCapped(activeMs + 1),
    );
  }

  deleteConsumer(group: Group, consumer: Consumer): void {
    this.#removeOwned(group, consumer);
    this.#consumers.delete(prefixOf(group) + consumer.name);
  }

  /** The number of unacknowledged entries of a group, or of one of its consumers. */
  pendingCount(group: Group, consumer?: Consumer): number {
    const [from, to] = span(
      consumer ? this.#owned : this.#pending,
      prefixOf(consumer ?? group),
      ID_MIN,
      ID_MAX,
    );
    return to - from;
  }

  /** The highest unacknowledged id. The group must have one. */
  lastPendingId(group: Group): StreamId {
    return idOfKey(this.#pending.keyAt(span(this.#pending, prefixOf(group), ID_MIN, ID_MAX)[1] - 1));
  }

  /** Up to `count` unacknowledged entries of a group, or of one of its consumers, that were last delivered by `untilMs`. */
  pending(
    group: Group,
    consumer: Consumer | undefined,
    first: StreamId,
    last: StreamId,
    count: number,
    untilMs = Infinity,
  ): Delivery[] {
    const tree = consumer ? this.#owned : this.#pending;
    const found: Delivery[] = [];
    tree.scan(...span(tree, prefixOf(consumer ?? group), first, last), false, (key, value) => {
      const isAtHand = tree === this.#pending;
      const reader = new Reader(
        isAtHand ? value : (this.#pending.get(prefixOf(group) + key.slice(-ID_BYTES)) as string),
      );
      const consumer = reader.text();
      const atMs = reader.number();
      if (found.length < count && atMs <= untilMs) {
        this.#collection.work.memory.use(MEMORY.pendingEntry + consumer.length);
        found.push({ id: idOfKey(key), consumer, atMs, count: reader.number() });
      }
      return found.length < count;
    });
    return found;
  }

  /**
   * The `count` unacknowledged entries of a group that have been idle the longest, except deleted ones. They are not indexed by time,
   * so this reads all pending entries, and keeps at most twice `count`.
   */
  idlest(group: Group, count: number, untilMs = Infinity): Delivery[] {
    const { work } = this.#collection;
    let found: Delivery[] = [];
    let beforeMs = untilMs + 1;
    const sort = (): void => {
      work.charge(costOfSorting(found.length));
      found = found.sort(work.pulsing((a, b) => a.atMs - b.atMs)).slice(0, count);
      if (found.length === count) beforeMs = (found.at(-1) as Delivery).atMs;
    };
    let charged = 0;
    this.#pending.scan(...span(this.#pending, prefixOf(group), ID_MIN, ID_MAX), false, (key, value) => {
      const reader = new Reader(value);
      const consumer = reader.text();
      const atMs = reader.number();
      if (atMs >= beforeMs || !this.has(idOfKey(key))) return true;
      if (charged++ < 2 * count) work.memory.use(MEMORY.pendingEntry + consumer.length);
      if (found.push({ id: idOfKey(key), consumer, atMs, count: reader.number() }) === 2 * count) sort();
      return true;
    });
    sort();
    return found;
  }

  delivery(group: Group, id: StreamId): Delivery | undefined {
    const value = this.#pending.get(prefixOf(group) + id);
    const reader = value === undefined ? undefined : new Reader(value);
    return reader && { id, consumer: reader.text(), atMs: reader.number(), count: reader.number() };
  }

  /** Makes an entry pending for a consumer, even if another consumer had it. */
  deliver(group: Group, consumer: Consumer, id: StreamId, atMs: number, count: number): void {
    this.acknowledge(group, id);
    this.#pending.set(
      prefixOf(group) + id,
      encodeText(consumer.name) + encodeCapped(atMs) + encodeCapped(count),
    );
    this.#owned.set(prefixOf(consumer) + id, '');
  }

  /** Returns false if the entry is not pending. */
  acknowledge(group: Group, id: StreamId): boolean {
    const value = this.#pending.delete(prefixOf(group) + id);
    if (value === undefined) return false;
    const owner = this.consumer(group, new Reader(value).text()) as Consumer;
    this.#owned.delete(prefixOf(owner) + id);
    return true;
  }

  /** Removes the pending entries of a consumer. Those of its group are in the order of their ids, so they cannot be cut off at once. */
  #removeOwned(group: Group, consumer: Consumer): void {
    const prefix = prefixOf(group);
    const [from, to] = span(this.#owned, prefixOf(consumer), ID_MIN, ID_MAX);
    const [first, end] = span(this.#pending, prefix, ID_MIN, ID_MAX);
    const name = encodeText(consumer.name);
    if (to - from === end - first) this.#pending.remove(first, end);
    else if ((to - from) * FILTERED_PER_LOOKUP > end - first)
      this.#pending.removeWhere(first, end, (_key, value) => value.startsWith(name));
    else this.#owned.scan(from, to, false, (key) => this.#pending.delete(prefix + key.slice(-ID_BYTES)));
    this.#owned.remove(from, to);
  }

  /** Decodes the fields of an entry for a reply. */
  #fieldsOf(value: string): string[] {
    const { work } = this.#collection;
    work.collect(value.length, 5);
    const reader = new Reader(value);
    const fields = reader.list(() => reader.text());
    work.charge(50 + 10 * fields.length);
    work.memory.use(MEMORY.item * fields.length);
    return fields;
  }

  #consumerSpan({ number }: Group): [from: number, to: number] {
    return [
      this.#consumers.rank(prefixOf({ number })),
      this.#consumers.rank(prefixOf({ number: number + 1 })),
    ];
  }
}

/** How the keys of a group or consumer start in the trees. All prefixes have the same length. */
export const prefixOf = ({ number }: { readonly number: number }): string =>
  sortable32(Math.floor(number / 0x1_0000_0000)).slice(2) + sortable32(number);

function decodeGroup(name: string, value: string): Group {
  const reader = new Reader(value);
  return { name, number: reader.number(), lastId: idOfKey(reader.text()), entriesRead: reader.number() - 1 };
}

function decodeConsumer(name: string, value: string): Consumer {
  const reader = new Reader(value);
  return { name, number: reader.number(), seenMs: reader.number(), activeMs: reader.number() - 1 };
}
