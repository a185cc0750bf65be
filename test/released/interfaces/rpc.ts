import { fieldsOf, shapeOf, statusShapeOf, type Interface } from './interface.ts';
import { RpcConnection } from './rpc-connection.ts';
import { roundTime, Versions } from './versions.ts';

type Row = readonly unknown[];

/**
 * The type and fields of a request, without its ID. Strings are sent as byte strings, except in `{ text }`
 * and in a `hello`, which opens a new connection. `$session`, `$lease`, `$range`, `$next` and `$backup` are placeholders
 * for the numbers that the server returned last.
 */
export type Message = readonly [type: number | 'hello', ...fields: Row];

const BATCH = 4;
const CANCEL = 12;
const DESCRIBE = 13;
const ACCESS = 16;
const BACKUP = 17;
const BACKUP_NEXT = 18;
const HISTORY = 25;
const BACKUP_SNAPSHOT = 29;
const BACKUP_LOG = 30;
const ADMIN = 32;
const BACKUP_NOTE = 33;
const RESTORE_PREPARE = 35;
/** The features of a client that accepts every reply format. */
const ALL_FEATURES = 127;

export const batch = (
  number: number,
  ops: readonly Row[],
  atomic = false,
  fence: Row | null = null,
): Message => [BATCH, '$session', number, number, atomic, ops, fence];

/** A `set` operation with default options. */
const set = (key: string): Row => [1, key, 'x', 0, 0, 0];

const requests: readonly Message[] = [
  ['hello', 99, 0, ''],
  ['hello', 1, 0, '0'.repeat(32)],
  ['hello', 1, 0, ''],
  [11],
  [1],
  [2, '$session'],
  batch(1, [
    [1, 'a', 'one', 5, 0, 0],
    [1, 'a', 'two', 0, 0, 1],
    [1, 'none', 'x', 0, 0, 2],
  ]),
  batch(2, [
    [2, 'a', 'two', 0, 300_000, '#1'],
    [2, 'a', 'x', 0, 0, '#1'],
    [2, 'none', 'x', 0, 0, 1],
  ]),
  batch(3, [
    [4, 'a', '!'],
    [5, 'a', '!', 1],
    [4, 'none', 'x', 1],
    [7, 'a', 0],
    [7, 'none', 0],
  ]),
  batch(4, [
    [6, 'n', 5, false, 41, 0],
    [6, 'n', 1, false, null, 0],
    [6, 'n', 9, true, null, 0],
    [6, 'a', 1, false, null, 0],
  ]),
  batch(5, [
    [8, 'h', 'a'],
    [8, 'h', 'b'],
  ]),
  batch(6, [
    [11, null, 60_000],
    [12, null, 999_999],
    [...set('l'), 999_999],
  ]),
  batch(7, [
    [...set('l'), '$lease'],
    [12, null, '$lease'],
    [13, null, '$lease'],
  ]),
  batch(8, [[9, 'a', null], set('b')], true),
  batch(9, [[9, 'none', null], set('b'), [3, 'none']], true),
  batch(10, [set('c')], false, ['none', 1]),
  // A retried batch, an abandoned batch, and a batch of an unknown session.
  batch(10, [set('c')]),
  batch(9, [set('c')]),
  [BATCH, 999_999, 1, 1, true, [set('b')], null],
  [5, false, ['a', 'none', 'n']],
  [5, true, ['h']],
  [6, false, 'a', 'i', false, 2],
  [7, '$range', 2],
  [6, false, 'a', null, true, 1],
  [8, '$range'],
  [7, '$range', 1],
  [9, 'a', '#1'],
  [9, 'a', 0],
  // Cancel a waiting watch.
  [CANCEL, 9, 'a', '$next'],
  batch(11, [
    [3, 'a', 1],
    [3, 'a'],
    [3, 'a'],
  ]),
  [9, 'a', '#2'],
  batch(12, [[10, null]]),
  [9, 'b', '#1'],
  [14, 'none'],
  batch(13, [
    [14, 'g', 'one'],
    [14, 'g', 'two'],
  ]),
  [HISTORY, 'g', 0, 2],
  [5, false, ['g', 'a'], '#14', false],
  [6, false, 'g', 'h', false, 5, true],
  [6, false, 'g', 'h', false, 5, false, '#14', false],
  [9, 'g', '#14', 0, true],
  [ACCESS, { text: '' }],
  [BACKUP, false],
  [BACKUP_NEXT, '$backup'],
  [19, '$backup'],
  [20, 1_700_000_000_000],
  [21, { text: '0'.repeat(32) }, 1, 1, 1],
  [23, { text: '0'.repeat(32) }, 0],
  [24],
  [26, 1],
  [10],
  [5, false, 'a'],
  [DESCRIBE],
  [99],
  [3, '$session'],
  [2, '$session'],
  [28, { text: 'mailer' }],
  [ADMIN, { text: 'cluster-disks' }, { text: '{}' }],
  [ADMIN, { text: 'unknown' }, { text: '{}' }],
  ['hello', 1, ALL_FEATURES, ''],
  // The times to live of earlier values, and a read with `variant`.
  [1],
  batch(1, [[1, 't', 'one', 0, 300_000, 0], set('t')]),
  [HISTORY, 't', 0, 2],
  [5, false, ['g'], '#14', false, true],
  [BACKUP, false],
  [19, '$backup'],
  // An acknowledged reply is no longer recorded.
  [2, '$session', 2],
  batch(1, [set('t')]),
  // A restore that names the cluster of its backup, into a store that is not empty.
  [21, { text: '0'.repeat(32) }, 1, 1, 1, 1_700_000_000_000, { text: '1'.repeat(32) }],
  // A continuous backup. The last request clears its progress, its notes and the schedule.
  [BACKUP_SNAPSHOT],
  [BACKUP_NEXT, '$backup'],
  [19, '$backup'],
  [BACKUP_LOG],
  [20, 1_700_000_000_000, 3_600_000],
  [BACKUP_NOTE, 0, 1_700_000_000_000, { text: 's3://bucket/kvraft/' }],
  [BACKUP_NOTE, 99, 0, { text: '' }],
  [31, 0, 0],
  // A restore holds the cluster, and releases it.
  [RESTORE_PREPARE, 0, 5, 0, { text: 'a note' }],
  [5, false, ['t']],
  [RESTORE_PREPARE, 1, 5, 0, { text: '' }],
];

export const rpc: Interface<Message> = {
  name: 'rpc',
  users: 'typed clients and other RPC clients',
  requests: () => requests,
  async open(subject) {
    const port = subject.port('rpc');
    let connection = new RpcConnection(port);
    const versions = new Versions();
    const given = new Map<unknown, unknown>();
    const filled = (value: unknown): unknown => {
      if (Array.isArray(value)) return value.map(filled);
      if (typeof value === 'object' && value !== null && 'text' in value) return value.text;
      return typeof value === 'string' ? (given.get(value) ?? Buffer.from(value)) : value;
    };
    let id = 0;
    return {
      async answer(message) {
        const [type, ...fields] = versions.fill(message);
        if (type === 'hello') {
          connection.close();
          connection = new RpcConnection(port);
          return greeting(await connection.ask([1, ...fields]));
        }
        id++;
        const all = fields.map(filled);
        if (type === CANCEL) connection.send([all[0], id, ...all.slice(1)]);
        const [kind, , ...reply] = await connection.ask([type, id, ...(type === CANCEL ? [] : all)]);
        // Of an error, omit the message after the code and the leader hint at the end.
        if (kind === 1) return { code: reply[0], mayHaveHappened: reply[2], retryable: reply[3] };
        return maskReply(type, reply, versions, given);
      },
      close: () => connection.close(),
    };
  },
};

/** A welcome, or a refusal without its message. */
const greeting = ([kind, version, ...fields]: Row): unknown =>
  kind === 2 ? [kind, version, ...fields.map(shapeOf)] : [kind, version, fields[0], fields[2]];

/** A reply's fields, by request type, with placeholders for versions and server-assigned numbers. */
function maskReply(type: number, fields: Row, versions: Versions, given: Map<unknown, unknown>): unknown {
  const named = (version: unknown): unknown => (version === 0 ? 0 : versions.nameOf(version as number));
  const record = ([version, ttl, ...others]: Row): Row => [
    named(version),
    roundTime(ttl as number, 100_000),
    ...others,
  ];
  const recordIn = (field: unknown): unknown => (Array.isArray(field) ? record(field) : field);
  const give = (name: string, value: unknown): unknown => {
    if (value !== 0) given.set(name, value);
    return value === 0 ? 0 : name;
  };
  const [first, second] = fields as readonly [unknown, readonly Row[]];
  switch (type) {
    case 1:
      return [give('$session', first), shapeOf(second)];
    case 4:
      return texts([
        first,
        second.map(([status, version, value, flags, lease, ...others]) => [
          status,
          named(version),
          ...(value === undefined ? [] : [value, flags]),
          ...(lease === undefined ? [] : [lease === null ? null : give('$lease', lease)]),
          ...others,
        ]),
      ]);
    case 5:
      return texts((first as readonly (Row | null)[]).map((row) => row && record(row)));
    case 6:
    case 7: {
      const entries = (fields[2] as readonly Row[]).map(([key, ...row]) => [key, ...record(row)]);
      return texts([give('$range', first), named(second), entries]);
    }
    case 9: {
      const events = second.map(([version, event, key, ...row]) => [
        named(version),
        event,
        key,
        ...(row.length > 0 ? record(row).map(recordIn) : []),
      ]);
      return texts([give('$next', first), events, ...fields.slice(2).map(shapeOf)]);
    }
    case HISTORY:
      return texts(
        (first as readonly Row[]).map(([version, event, ago, ...records]) => [
          named(version),
          event,
          shapeOf(ago),
          ...records.map(recordIn),
        ]),
      );
    case ACCESS:
    case ADMIN:
      return fieldsOf(JSON.parse(first as string));
    case BACKUP:
    case BACKUP_SNAPSHOT:
      return [give('$backup', first), ...fields.slice(1).map(shapeOf)];
    case BACKUP_NEXT:
      return first instanceof Uint8Array;
    case BACKUP_LOG:
      return fields.map(shapeOf);
    case 10:
    case 11:
      return shapeOf(fields);
    case DESCRIBE:
      return statusShapeOf(first as string);
    default:
      return texts(fields);
  }
}

/** Converts byte strings to strings. */
function texts(value: unknown): unknown {
  if (Array.isArray(value)) return value.map(texts);
  return value instanceof Uint8Array ? Buffer.from(value).toString('latin1') : value;
}
