/** How the console shows and changes the elements of each type of Redis collection. */
import { toJson, type CollectionType } from '../../../api/collections/commands.ts';
import { pairsOf, type Row } from '../../../api/collections/read.ts';
import { escapedOf, textOfKey } from '../keys/key-text.ts';
import type { Condition, ElementWrite } from './element-write.ts';
import { isJson, layOut, type JsonToken } from './kinds.ts';

/** An element on a page. `index` is meaningful only in a list or a sorted set. */
export interface Element {
  readonly row: Row;
  readonly index: number;
  /** Only for a field of a hash that expires. */
  readonly expiresAtMs?: number;
}

export const elementOf = (type: CollectionType, row: Row, index: number): Element =>
  type === 'hash' && row.length > 2
    ? { row: row.slice(0, 2), index, expiresAtMs: Number(row[2]) }
    : { row, index };

export interface Kind {
  readonly title: string;
  /** The titles of the items of a row. */
  readonly columns: readonly string[];
  /** The labels of the inputs for a new element. Default: the columns. */
  readonly inputs?: readonly string[];
  /** What a cursor is, if a user can enter one. */
  readonly cursor?: 'Index' | 'ID';
  /** True if the first item names the element, so that a change keeps it. */
  readonly isNamed?: true;
  readonly add: (key: string, row: Row) => ElementWrite;
  /** Absent if elements are immutable. */
  readonly change?: (key: string, old: Element, row: Row) => ElementWrite;
  readonly remove: (key: string, old: Element) => ElementWrite;
}

const removeBy =
  (command: string): Kind['remove'] =>
  (key, { row: [name = ''] }) => ({ conditions: [], commands: [[command, key, name]] });

const unchanged = (command: readonly string[], reply: string | number = ''): Condition => ({
  command,
  reply: String(reply),
  otherwise: 'another client has changed this element, so nothing was written',
});

const absent = (command: readonly string[], reply: string | null): Condition => ({
  command,
  reply,
  otherwise: 'this element already exists',
});

/** Adding to a key that is gone would create it without its TTL. */
const adding = (
  key: string,
  command: readonly string[],
  ...conditions: readonly Condition[]
): ElementWrite => ({
  conditions: [
    { command: ['EXISTS', key], reply: '1', otherwise: 'this key no longer exists, so nothing was written' },
    ...conditions,
  ],
  commands: [command],
});

export const kinds: Readonly<Record<CollectionType, Kind>> = {
  hash: {
    title: 'Hash',
    columns: ['Field', 'Value'],
    isNamed: true,
    add: (key, [field = '', value = '']) =>
      adding(key, ['HSET', key, field, value], absent(['HEXISTS', key, field], '0')),
    change(key, { row: [field = '', value], expiresAtMs }, row) {
      const sameValue = unchanged(['HGET', key, field], value);
      if (expiresAtMs !== undefined)
        return { conditions: [sameValue], commands: [['HSETEX', key, 'KEEPTTL', 'FIELDS', '1', ...row]] };
      // HSET would remove an expiry time that the field has got meanwhile.
      const lasting = unchanged(['HPEXPIRETIME', key, 'FIELDS', '1', field], -1);
      return { conditions: [sameValue, lasting], commands: [['HSET', key, ...row]] };
    },
    remove: removeBy('HDEL'),
  },
  list: {
    title: 'List',
    columns: ['Value'],
    cursor: 'Index',
    add: (key, row) => adding(key, ['RPUSH', key, ...row]),
    change: (key, { index }, row) => ({
      conditions: [],
      isByIndex: true,
      commands: [['LSET', key, String(index), ...row]],
    }),
    remove(key, { index }) {
      // Redis removes list elements only by value.
      const unique = crypto.getRandomValues(new Uint32Array(4)).join();
      return {
        conditions: [],
        isByIndex: true,
        commands: [
          ['LSET', key, String(index), unique],
          ['LREM', key, '1', unique],
        ],
      };
    },
  },
  set: {
    title: 'Set',
    columns: ['Member'],
    add: (key, row) => adding(key, ['SADD', key, ...row], absent(['SISMEMBER', key, ...row], '0')),
    change: (key, old, row) => ({
      conditions: [unchanged(['SISMEMBER', key, ...old.row], 1), absent(['SISMEMBER', key, ...row], '0')],
      // Adding first keeps the key and its TTL if this is the only member.
      commands: [
        ['SADD', key, ...row],
        ['SREM', key, ...old.row],
      ],
    }),
    remove: removeBy('SREM'),
  },
  zset: {
    title: 'Sorted set',
    columns: ['Member', 'Score'],
    cursor: 'Index',
    isNamed: true,
    add: (key, [member = '', score = '']) =>
      adding(key, ['ZADD', key, score, member], absent(['ZSCORE', key, member], null)),
    change: (key, { row: [member = '', score] }, row) => ({
      conditions: [unchanged(['ZSCORE', key, member], score)],
      commands: [['ZADD', key, ...row.toReversed()]],
    }),
    remove: removeBy('ZREM'),
  },
  stream: {
    title: 'Stream',
    columns: ['ID', 'Fields'],
    inputs: ['Field', 'Value'],
    cursor: 'ID',
    add: (key, row) => adding(key, ['XADD', key, '*', ...row]),
    remove: removeBy('XDEL'),
  },
};

/** Null for binary data. */
export function editableText(item: string): string | null {
  const text = toJson(item);
  return typeof text === 'string' ? text : null;
}

const SHOWN_CHARACTERS = 300;

export function shownText(item: string): string {
  const text = editableText(item) ?? textOfKey(escapedOf(item.slice(0, SHOWN_CHARACTERS + 1)));
  return text.length > SHOWN_CHARACTERS ? `${text.slice(0, SHOWN_CHARACTERS)}…` : text;
}

/** Larger JSON is not formatted, because a page has many elements. */
const FORMATTED_BYTES_MAX = 64 * 1_024;
const SHOWN_JSON_CHARACTERS = 600;

const plain = (text: string): JsonToken => ({ text, kind: 'sign' });

/** The start of an item, pretty-printed if it is a JSON object or array. */
function tokensOf(item: string): JsonToken[] {
  const text = item.length <= FORMATTED_BYTES_MAX && /^\s*[[{]/.test(item) ? editableText(item) : null;
  if (text === null || !isJson(text)) return [plain(shownText(item))];
  const shown: JsonToken[] = [];
  let left = SHOWN_JSON_CHARACTERS;
  for (const token of layOut(text)) {
    if (token.text.length > left) return [...shown, { ...token, text: `${token.text.slice(0, left)}…` }];
    shown.push(token);
    left -= token.text.length;
  }
  return shown;
}

export function cellsOf(type: CollectionType, row: Row): readonly (readonly JsonToken[])[] {
  if (type !== 'stream') return row.map(tokensOf);
  const fields = pairsOf(row.slice(1)).flatMap(([field, value], at) => [
    plain(`${at === 0 ? '' : '\n'}${shownText(field)}: `),
    ...tokensOf(value),
  ]);
  return [[plain(row[0] as string)], fields];
}
