/** Reads a stored value as the rows of the RDB codec (`api/redis/rdb/items.ts`). */
import { VERSION } from '../../api/redis/rdb/format.ts';
import type { Outline } from '../../api/redis/rdb/items.ts';
import { scoreText, type Row } from '../../api/collections/read.ts';
import type { Collection } from './collection.ts';
import { Dictionary } from './dictionary.ts';
import { SortedSet } from './sorted-set.ts';
import { formatId, ID_MAX, Stream, type Consumer, type Group } from './stream.ts';

/** The number of elements that are read at once, and their size if all are of average size. */
const CHUNK = { rows: 256, bytes: 256 * 1024 } as const;

export function outlineOf(value: string | Collection): Outline {
  if (typeof value === 'string')
    return { type: 'string', length: 1, bytes: value.length, version: VERSION.streams };
  const { type, length, trees } = value;
  return {
    type,
    length,
    bytes: trees[0].bytes,
    version: type === 'stream' ? versionFor(new Stream(value)) : VERSION.streams,
  };
}

function versionFor(stream: Stream): number {
  if (stream.groups().some((group) => stream.consumerCount(group) > 0)) return VERSION.activeTimes;
  const hasCounters =
    stream.groupCount > 0 || stream.entriesAdded !== stream.length || stream.maxDeletedId > 0n;
  return hasCounters ? VERSION.streamCounters : VERSION.streams;
}

export function* rowsOf(value: string | Collection): Generator<Row, void> {
  if (typeof value === 'string') return yield [value];
  const { length, bytes } = value;
  const count = Math.min(CHUNK.rows, Math.ceil((CHUNK.bytes * length) / (bytes + 1)));
  for (let from = 0; from < length; from += count)
    yield* elementRows(value, from, Math.min(length, from + count));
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
    yield ['group', group.name, formatId(group.lastId), String(group.entriesRead)];
    for (const consumer of stream.consumers(group)) yield* consumerRows(stream, group, consumer);
  }
}

function* consumerRows(stream: Stream, group: Group, consumer: Consumer): Generator<Row, void> {
  yield ['consumer', group.name, consumer.name, String(consumer.seenMs), String(consumer.activeMs)];
  for (let next = 0n, hasMore = true; hasMore;) {
    const deliveries = stream.pending(group, consumer, next, ID_MAX, CHUNK.rows);
    for (const { id, atMs, count } of deliveries) {
      yield ['delivered', group.name, consumer.name, formatId(id), String(atMs), String(count)];
      next = id + 1n;
    }
    hasMore = deliveries.length === CHUNK.rows;
  }
}
