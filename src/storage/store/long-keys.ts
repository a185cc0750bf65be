/**
 * Stores keys that are too long for LMDB, in their order.
 *
 * A long key is cut into chunks, and takes one LMDB entry for each. The entries form a trie:
 *
 *                    LMDB key                                                        value
 *     first chunk    chunk, SHA-256 of the key                                       empty
 *     middle chunk   `m`, SHA-256 of the chunks before, chunk, SHA-256 of the key    empty
 *     last chunk     `m`, SHA-256 of the chunks before, chunk                        the key's value
 *
 * All entries but the last are links. They sort where their key belongs, and make a scan continue with the next chunk. Every key
 * has its own links, so a write reads nothing, and a lookup reads only the last entry.
 */
import { createHash } from 'node:crypto';
import type { StoredRecord } from './batch-format.ts';
import { LAST_KEY } from './keys.ts';
import { namespaces, type RangeOptions, type StateKey } from './store.ts';

/** Release 3 stores keys of up to 1,909 bytes as they are. LMDB accepts 1,978 bytes, which must hold a middle chunk and a range bound. */
export const CHUNK_BYTES = 1_910;
const DIGEST_BYTES = 32;

/** Sorts after the digests of all links with one chunk. */
const AFTER_LINKS = '\xff'.repeat(DIGEST_BYTES + 1);
const AFTER_CHUNKS = '\xff'.repeat(CHUNK_BYTES) + AFTER_LINKS;
const AFTER_NAMESPACE = String.fromCharCode(namespaces.store.charCodeAt(0) + 1);
const LINK_VALUE = new Uint8Array(0);

type Entries = Generator<[StateKey, Uint8Array], undefined>;
type Range = Pick<RangeOptions, 'start' | 'end' | 'reverse'>;

const digestOf = (text: string): string => createHash('sha256').update(text, 'latin1').digest('binary');

/** What the entries of the chunks that follow `before` start with. */
const levelOf = (before: string): string => (before === '' ? '' : namespaces.store + digestOf(before));

const lastChunkAt = (key: StateKey): number => Math.floor((key.length - 1) / CHUNK_BYTES) * CHUNK_BYTES;

/** The LMDB key that holds the value of a key. */
export function valueKeyOf(key: StateKey): StateKey {
  if (key.length <= CHUNK_BYTES) return key;
  const at = lastChunkAt(key);
  return levelOf(key.slice(0, at)) + key.slice(at);
}

/** Converts writes to those of LMDB entries, which must be committed together. */
export function withLinks(records: readonly StoredRecord[]): readonly StoredRecord[] {
  if (records.every(({ key }) => key.length <= CHUNK_BYTES)) return records;
  return records.flatMap(({ key, value }) => {
    const entries: StoredRecord[] = [{ key: valueKeyOf(key), value }];
    const digest = key.length > CHUNK_BYTES ? digestOf(key) : '';
    for (let at = 0; at < lastChunkAt(key); at += CHUNK_BYTES) {
      const link = levelOf(key.slice(0, at)) + key.slice(at, at + CHUNK_BYTES) + digest;
      entries.push({ key: link, value: value && LINK_VALUE });
    }
    return entries;
  });
}

/**
 * Scans keys of any length, given a scan of LMDB entries. It omits the store's own namespace. `before` is the chunks that all keys
 * start with; the bounds are without them.
 */
export function* scanKeys(scan: (range: Range) => Entries, range: Range, before = ''): Entries {
  const { start, end, reverse = false } = range;
  const level = levelOf(before);
  let from = level + (start.length > CHUNK_BYTES ? `${start.slice(0, CHUNK_BYTES)}\0` : start);
  let to = level + (end.length > CHUNK_BYTES ? end.slice(0, CHUNK_BYTES) + AFTER_LINKS : end);
  if (end === LAST_KEY && before !== '') to = level + AFTER_CHUNKS;
  for (;;) {
    let other: StateKey | null = null;
    for (const entry of scan({ start: from, end: to, reverse })) {
      const key = entry[0];
      if (key.length > level.length + CHUNK_BYTES || (before === '' && key[0] === namespaces.store)) {
        other = key;
        break;
      }
      yield before === '' ? entry : [before + key.slice(level.length), entry[1]];
    }
    if (other === null) return undefined;
    const isLink = before !== '' || other[0] !== namespaces.store;
    const chunk = other.slice(level.length, level.length + CHUNK_BYTES);
    if (isLink) {
      const rest = {
        start: start.startsWith(chunk) ? start.slice(CHUNK_BYTES) : '',
        end: end.startsWith(chunk) ? end.slice(CHUNK_BYTES) : LAST_KEY,
      };
      yield* scanKeys(scan, { ...rest, reverse }, before + chunk);
    }
    // Skip the other links with this chunk, or the rest of the store's namespace.
    if (reverse) to = isLink ? `${level}${chunk}\0` : namespaces.store;
    else from = isLink ? level + chunk + AFTER_LINKS : AFTER_NAMESPACE;
  }
}
