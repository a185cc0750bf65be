/** Reads a stored value as the rows of the RDB codec (`api/redis/rdb/items.ts`). */
import { VERSION } from '../../api/redis/rdb/format.ts';
import type { Outline } from '../../api/redis/rdb/items.ts';
import type { PendingGroup } from '../../api/redis/rdb/value-writer.ts';
import { scoreText, type Row } from '../../api/collections/read.ts';
import type { Collection } from './collection.ts';
import { Dictionary } from './dictionary.ts';
import { ExpiringHash, type FieldClock } from './expiring-hash.ts';
import { SortedSet } from './sorted-set.ts';
import { formatId, ID_MAX, ID_MIN, nextId, type StreamId } from './stream-id.ts';
import { Stream, type Consumer, type Delivery, type Group } from './stream.ts';

/** The number of elements that are read at once, and their size if all are of average size. */
const CHUNK = { rows: 256, bytes: 256 * 1024 } as const;
/** A smaller collection fits into memory whatever the sizes of its elements. */
const SKEWED_BYTES_MIN = 16 * 1024 * 1024;

/** For an older reader, a stream's version is lowered as far as that loses nothing. */
export function outlineOf(value: string | Collection, clock: FieldClock, readerVersion?: number): Outline {
  if (typeof value === 'string')
    return { type: 'string', length: 1, bytes: value.length, version: VERSION.streams };
  const { type, length, trees } = value;
  if (value.fieldTimes !== null) {
    const { size, nextExpiryMs } = new ExpiringHash(value, clock);
    const outline = { type, length: size, bytes: trees[0].bytes, version: VERSION.streams };
    return nextExpiryMs === null
      ? outline
      : { ...outline, version: VERSION.fieldTtls, firstExpiryMs: nextExpiryMs };
  }
  return {
    type,
    length,
    bytes: trees[0].bytes,
    version: type === 'stream' ? versionFor(new Stream(value), readerVersion) : VERSION.streams,
  };
}

function versionFor(stream: Stream, readerVersion = Infinity): number {
  const version = versionWithAllFields(stream);
  return version <= readerVersion ? version : Math.max(readerVersion, oldestLosslessVersion(stream));
}

/** The oldest version that lacks only fields which a load derives again, as `stream-reader.ts` does. */
function oldestLosslessVersion(stream: Stream): number {
  const groups = stream.groups();
  for (const group of groups)
    for (const { activeMs, seenMs } of stream.consumers(group))
      if (activeMs !== seenMs) return VERSION.activeTimes;
  const { length } = stream;
  const entriesThrough = (id: StreamId): number => {
    if (length === 0 || id === stream.lastId) return length;
    const firstId = stream.idAt(0);
    return id > firstId ? -1 : Number(id === firstId);
  };
  const isDerived =
    stream.entriesAdded === length &&
    stream.maxDeletedId === ID_MIN &&
    groups.every(({ entriesRead, lastId }) => entriesRead === -1 || entriesRead === entriesThrough(lastId));
  return isDerived ? VERSION.streams : VERSION.streamCounters;
}

function versionWithAllFields(stream: Stream): number {
  if (stream.groups().some((group) => stream.consumerCount(group) > 0)) return VERSION.activeTimes;
  const hasCounters =
    stream.groupCount > 0 || stream.entriesAdded !== stream.length || stream.maxDeletedId > ID_MIN;
  return hasCounters ? VERSION.streamCounters : VERSION.streams;
}

/** The end of the elements from `from` on that fill a chunk, even if they are far above the average size. */
export function measuredEnd({ trees: [tree], bytes }: Collection, from: number, to: number): number {
  if (bytes <= SKEWED_BYTES_MIN) return to;
  let [end, left] = [from, CHUNK.bytes];
  tree.scan(from, to, false, (key, value) => (end++, (left -= key.length + value.length) > 0));
  return end;
}

/** `endOf` can shorten a chunk. A command passes none, because its work is charged. */
export function* rowsOf(
  value: string | Collection,
  clock: FieldClock,
  endOf?: typeof measuredEnd,
): Generator<Row, void> {
  if (typeof value === 'string') return yield [value];
  const { length, bytes } = value;
  const count = Math.min(CHUNK.rows, Math.ceil((CHUNK.bytes * length) / (bytes + 1)));
  if (value.fieldTimes !== null) return yield* new ExpiringHash(value, clock).rows(count);
  for (let from = 0, to: number; from < length; from = to) {
    to = Math.min(length, from + count);
    to = endOf?.(value, from, to) ?? to;
    yield* elementRows(value, from, to);
  }
  if (value.type === 'stream') yield* streamRows(new Stream(value));
}

function elementRows(collection: Collection, from: number, to: number): Row[] {
  const rows: Row[] = [];
  const { type } = collection;
  if (type === 'stream') {
    const stream = new Stream(collection);
    for (const { id, fields } of stream.range(stream.idAt(from), ID_MAX, to - from))
      rows.push(['entry', formatId(id)].concat(fields ?? []));
  } else if (type === 'list')
    collection.trees[0].scan(from, to, false, (_key, element) => rows.push([element]));
  else if (type === 'zset')
    new SortedSet(collection).scan(from, to, false, (member, score) => rows.push([member, scoreText(score)]));
  else
    new Dictionary(collection).scan(from, to, (key, value) =>
      rows.push(type === 'hash' ? [key, value] : [key]),
    );
  return rows;
}

function* streamRows(stream: Stream): Generator<Row, void> {
  yield ['stream', formatId(stream.lastId), String(stream.entriesAdded), formatId(stream.maxDeletedId)];
  for (const group of stream.groups()) {
    yield groupRow(group);
    for (const consumer of stream.consumers(group)) {
      yield consumerRow(group, consumer);
      for (const { id, atMs, count } of deliveries(stream, group, consumer))
        yield ['delivered', group.name, consumer.name, formatId(id), String(atMs), String(count)];
    }
  }
}

/** The groups of a stream. Their pending entries are read as they are needed. */
export function groupsOf(stream: Stream): PendingGroup[] {
  const pendingOf = (group: Group, consumer?: Consumer): PendingGroup['pending'] => ({
    length: stream.pendingCount(group, consumer),
    [Symbol.iterator]: () => deliveries(stream, group, consumer),
  });
  return stream.groups().map((group) => ({
    row: groupRow(group),
    pending: pendingOf(group),
    consumers: {
      length: stream.consumerCount(group),
      *[Symbol.iterator]() {
        for (const consumer of stream.consumers(group))
          yield { row: consumerRow(group, consumer), pending: pendingOf(group, consumer) };
      },
    },
  }));
}

const groupRow = ({ name, lastId, entriesRead }: Group): Row => [
  'group',
  name,
  formatId(lastId),
  String(entriesRead),
];

const consumerRow = (group: Group, { name, seenMs, activeMs }: Consumer): Row => [
  'consumer',
  group.name,
  name,
  String(seenMs),
  String(activeMs),
];

function* deliveries(
  stream: Stream,
  group: Group,
  consumer: Consumer | undefined,
): Generator<Delivery, void> {
  for (let next = ID_MIN, hasMore = true; hasMore;) {
    const chunk = stream.pending(group, consumer, next, ID_MAX, CHUNK.rows);
    for (const delivery of chunk) {
      yield delivery;
      next = nextId(delivery.id);
    }
    hasMore = chunk.length === CHUNK.rows;
  }
}
