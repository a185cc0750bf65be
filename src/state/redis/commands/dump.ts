/** DUMP and RESTORE, which exchange values with Redis and Valkey in the RDB format. */
import { damaged, RdbError } from '../../../api/redis/rdb/format.ts';
import { limitedBytes, LOSSES, type LossKind, type StreamRow } from '../../../api/redis/rdb/items.ts';
import { decodePayload, encodePayload, type Payload } from '../../../api/redis/rdb/payload.ts';
import { OK, RedisError, type Reply } from '../../../api/redis/reply.ts';
import { bytesOf } from '../../../base/byte-strings.ts';
import { rowBytes, scoreOf, type Row } from '../../../api/collections/read.ts';
import { fail, integer, option, syntaxError, type Args } from '../arguments.ts';
import { fillDictionary, fillSortedSet } from '../bulk.ts';
import { appendAll, Collection } from '../collection.ts';
import { read, write, type Command } from '../command.ts';
import type { Database } from '../database.ts';
import { ExpiringHash } from '../expiring-hash.ts';
import { oneKey } from '../key-spec.ts';
import { Dictionary } from '../dictionary.ts';
import { listpackFormFor, readerOf, versionToWrite } from '../rdb-encoder.ts';
import { strictId } from '../stream-id.ts';
import { Stream, type Consumer, type Group } from '../stream.ts';
import { outlineOf, rowsOf } from '../value-rows.ts';
import { COST, costOfBytes, OVERHEAD_BYTES } from '../work.ts';
import { deadlineAt } from './hash-expiry.ts';

export const dumpCommands: readonly Command[] = [
  read('dump', 2, 'slow random', oneKey('RO access'), dump),
  write('restore', -4, 'slow @dangerous', 'enforced', oneKey('OW update'), restore),
];

/** The work of converting one row. Scores and stream ids pass through text. */
const ROW_COST = { string: 30, list: 30, set: 30, hash: 40, zset: 100, stream: 300 } as const;

/** A function that passes each row of a value to `add`. */
type Rows = (add: (row: Row) => void) => void;

function dump(db: Database, [, key]: Args): Reply {
  const { work } = db;
  const stored = db.value(key);
  if (stored === undefined) return null;
  const value = stored instanceof Collection ? stored : (db.string(key) as string);
  const readerVersion = readerOf(work.settings.redisRdbVersion);
  const own = outlineOf(value, db.context, readerVersion);
  const outline = { ...own, version: versionToWrite(own.version, { readerVersion }) };
  function* chargedRows(): Generator<Row, void> {
    for (const row of rowsOf(value, db.context)) {
      work.charge(ROW_COST[outline.type] + 2 * costOfBytes(rowBytes(row)));
      yield row;
    }
  }
  const { collected } = work;
  // Only the payload counts towards the reply, not the entries that a stream has decoded for it.
  const count = (bytes: number): void => {
    work.collected = collected;
    work.memory.release();
    work.collect(bytes);
    // The parts of the payload are joined at the end.
    work.memory.use(bytes);
  };
  const onProgress = (bytes: number): void => {
    count(bytes);
    work.pulse();
  };
  const payload = encodePayload(outline, chargedRows(), onProgress, listpackFormFor(readerVersion));
  count(payload.length);
  return payload;
}

function restore(db: Database, args: Args): Reply {
  const [, key, ttl, payload] = args;
  const options = restoreOptions(args);
  if (db.typeOf(key) !== null && !options.has('replace'))
    throw new RedisError('BUSYKEY Target key name already exists.');
  const ttlMs = integer(ttl);
  if (ttlMs < 0) fail('Invalid TTL value, must be >= 0');
  const value = decode(db, payload);
  const isAbsolute = options.has('absttl');
  const isExpired = value === null || (isAbsolute && ttlMs > 0 && ttlMs <= db.nowMs && !db.isImport);
  db.delete(key, isExpired ? 'del' : null);
  if (isExpired) return OK;
  db.set(key, value);
  if (ttlMs > 0) db.setExpiry(key, isAbsolute ? ttlMs : db.nowMs + ttlMs, isAbsolute);
  db.notify('g', 'restore', key);
  return OK;
}

/** IDLETIME and FREQ only matter for eviction, so their values are checked and dropped. */
function restoreOptions(args: Args): ReadonlySet<string> {
  const options = new Set<string>();
  for (let at = 4; at < args.length; at++) {
    const name = option(args[at]);
    if (name === 'idletime' && !options.has('freq')) {
      if (integer(args[++at]) < 0) fail('Invalid IDLETIME value, must be >= 0');
    } else if (name === 'freq' && !options.has('idletime')) {
      const frequency = integer(args[++at]);
      if (frequency < 0 || frequency > 255) fail('Invalid FREQ value, must be >= 0 and <= 255');
    } else if (name !== 'replace' && name !== 'absttl') syntaxError();
    options.add(name);
  }
  return options;
}

/** No key refers to the result yet, so a payload that turns out to be invalid changes nothing. Null if all fields have expired. */
function decode(db: Database, text: string): string | Collection | null {
  try {
    const payload = decodePayload(bytesOf(text)) ?? fail('DUMP payload version or checksum are wrong');
    const rows = chargedRowsOf(db, payload, text.length);
    if (payload.type === 'hash') return fillHash(db, rows);
    if (payload.type !== 'string') return fill(db.newCollection(payload.type), rows);
    let value = '';
    rows((row) => (value = row[0] as string));
    return value;
  } catch (error) {
    if (error instanceof RdbError) fail('Bad data format');
    throw error;
  }
}

const unsupported = (what: LossKind): never => fail(`Bad data format: ${LOSSES[what]} are not supported`);

/**
 * Each row earns work like an argument, but at most one for each byte of the payload, so that compression cannot multiply the budget. In
 * a script, which could restore one payload forever, rows earn nothing.
 */
function chargedRowsOf(db: Database, payload: Payload, bytes: number): Rows {
  const { work } = db;
  let earning = db.isInScript ? 0 : bytes;
  const step = (): void => {
    work.charge(COST.element);
    work.hold(OVERHEAD_BYTES.element, 0);
  };
  return (visit) => {
    const add = (row: Row): void => {
      if (earning-- > 0) work.earnData(1, 0);
      work.charge(ROW_COST[payload.type]);
      db.checkSize(limitedBytes(payload.type, row), rowBytes(row));
      visit(row);
    };
    const sink = { nowMs: 0, step, add, lose: unsupported, skip: unsupported };
    payload.read(sink, (expanded) => work.charge(COST.element + costOfBytes(expanded)));
  };
}

/** Leaves out the fields that have expired, and returns null if no others remain. */
function fillHash(db: Database, rows: Rows): Collection | null {
  const collection = db.newCollection('hash');
  let hash: ExpiringHash | undefined;
  let hasExpired = false;
  fillDistinct(collection, (add) =>
    rows((row) => {
      if (row[2] === undefined) return add(row);
      const { atMs, base, hasPassed } = deadlineAt(db, Number(row[2]), true);
      if (hasPassed) return void (hasExpired = true);
      add(row);
      (hash ??= new ExpiringHash(collection, db.context)).expire(row[0] as string, atMs, base);
    }),
  );
  if (collection.length > 0) return collection;
  return hasExpired ? null : damaged('a collection is empty');
}

function fill(collection: Collection, rows: Rows): Collection {
  const { type, trees } = collection;
  if (type === 'stream') fillStream(new Stream(collection), rows);
  else if (type === 'list') appendAll(trees[0], (add) => rows(([element = '']) => add('', element)));
  else fillDistinct(collection, rows);
  return collection.length > 0 || type === 'stream' ? collection : damaged('a collection is empty');
}

function fillDistinct(collection: Collection, rows: Rows): void {
  let count = 0;
  const each = (add: (key: string, value: string) => void): void =>
    rows(([key = '', value = '']) => {
      count++;
      add(key, value);
    });
  if (collection.type === 'zset')
    fillSortedSet(collection, (add) => each((member, score) => add(member, scoreOf(score))));
  else fillDictionary(collection, each);
  // A small dictionary has merged equal keys, and a large one has them side by side.
  let previous: string | undefined;
  new Dictionary(collection).scan(0, collection.length, (key) => {
    if (key !== previous) count--;
    previous = key;
  });
  if (count > 0) damaged('a member or field is repeated');
}

function fillStream(stream: Stream, rows: Rows): void {
  let group: Group;
  let consumer: Consumer;
  const handlers: Readonly<Record<string, (row: StreamRow) => void>> = {
    entry: (row) => stream.add(strictId(row[1]), row.slice(2)),
    stream([, lastId, added, maxDeletedId]) {
      stream.lastId = strictId(lastId);
      stream.entriesAdded = Number(added);
      stream.maxDeletedId = strictId(maxDeletedId);
      stream.save();
    },
    group([, name, lastId, entriesRead]) {
      group = {
        name,
        number: stream.nextNumber(),
        lastId: strictId(lastId),
        entriesRead: Number(entriesRead),
      };
      stream.saveGroup(group);
    },
    consumer([, , name, seenMs, activeMs]) {
      consumer = { name, number: stream.nextNumber(), seenMs: Number(seenMs), activeMs: Number(activeMs) };
      stream.saveConsumer(group, consumer);
    },
    delivered: ([, , , id, atMs, count]) =>
      stream.deliver(group, consumer, strictId(id), Number(atMs), Number(count)),
  };
  rows((row) => handlers[row[0] as string]?.(row as StreamRow));
}
