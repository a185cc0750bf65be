/** OBJECT. ENCODING names the encoding that Redis 7.2, with its default settings, chooses for a new key with the same contents. */
import { parseInteger } from '../../../api/redis/numbers.ts';
import type { Reply } from '../../../api/redis/reply.ts';
import { fail } from '../arguments.ts';
import type { Collection } from '../collection.ts';
import { read, type Command } from '../command.ts';
import type { Database } from '../database.ts';
import type { KeyType } from '../slot.ts';
import { subcommandKey } from '../key-spec.ts';
import { Dictionary } from '../dictionary.ts';
import type { StringView } from '../paged-string.ts';

const EMBEDDED_BYTES_MAX = 44;
const INTSET_ENTRIES_MAX = 512;
const LISTPACK_ENTRIES_MAX = { hash: 512, set: 128, zset: 128 } as const;
const LISTPACK_ELEMENT_BYTES_MAX = 64;
const LIST_NODE_BYTES_MAX = 8_192;
const EMPTY_LISTPACK_BYTES = 7;

const subcommand = (name: string, describe: (db: Database, key: string, type: KeyType) => Reply): Command =>
  read(`object|${name}`, 3, 'slow random', subcommandKey('RO'), (db, [, , key]) => {
    const type = db.typeOf(key);
    return type === null ? null : describe(db, key, type);
  });

const untracked = (what: string) => (): never =>
  fail(`kvraft does not replicate reads, ${what} not tracked.`);

export const objectCommands: readonly Command[] = [
  subcommand('encoding', encodingOf),
  subcommand('refcount', () => 1),
  // Reads are not replicated, and programs delete keys by these numbers. Redis also refuses whichever of the two it does not track.
  subcommand('idletime', untracked('idle time')),
  subcommand('freq', untracked('access frequency')),
];

const isInteger = (text: string): boolean => parseInteger(text) !== null;
const isShort = (text: string): boolean => text.length <= LISTPACK_ELEMENT_BYTES_MAX;

function encodingOf(db: Database, key: string, type: KeyType): string {
  if (type === 'stream') return 'stream';
  if (type === 'string') return stringEncoding(db.stringView(key));
  const collection = db.collection(key, type);
  if (collection.fieldTimes !== null) return 'hashtable';
  if (type === 'list') return fitsOneNode(collection) ? 'listpack' : 'quicklist';
  if (type === 'set' && isCompact(collection, INTSET_ENTRIES_MAX, isInteger)) return 'intset';
  if (isCompact(collection, LISTPACK_ENTRIES_MAX[type], isShort)) return 'listpack';
  return type === 'zset' ? 'skiplist' : 'hashtable';
}

function stringEncoding(value: StringView): string {
  if (value.length > EMBEDDED_BYTES_MAX) return 'raw';
  return isInteger(value.slice(0, value.length)) ? 'int' : 'embstr';
}

function isCompact(collection: Collection, entriesMax: number, fits: (key: string) => boolean): boolean {
  const { length, trees } = collection;
  // An entry has a hash, a key and a value. The total size rules out large elements without reading them.
  if (length > entriesMax || trees[0].bytes > 3 * LISTPACK_ELEMENT_BYTES_MAX * length) return false;
  return new Dictionary(collection).entries().every(([key, value]) => fits(key) && isShort(value));
}

function fitsOneNode({ trees: [list] }: Collection): boolean {
  let bytes = EMPTY_LISTPACK_BYTES;
  list.scan(
    0,
    list.count,
    false,
    (_key, element) => (bytes += listpackBytesOf(element)) <= LIST_NODE_BYTES_MAX,
  );
  return bytes <= LIST_NODE_BYTES_MAX;
}

/** The size of an element of a listpack, with its tag and its trailing length. */
function listpackBytesOf(element: string): number {
  const integer = parseInteger(element);
  if (integer === null) {
    const bytes = element.length + (element.length < 64 ? 1 : element.length < 4_096 ? 2 : 5);
    return bytes + (bytes < 128 ? 1 : 2);
  }
  if (integer >= 0 && integer < 128) return 2;
  const width = [2 ** 12, 2 ** 15, 2 ** 23, 2 ** 31].findIndex(
    (limit) => integer >= -limit && integer < limit,
  );
  return width < 0 ? 10 : 3 + width;
}
