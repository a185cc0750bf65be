import type { Client, ReadOptions } from '../../client/index.ts';
import { isHidden } from '../../api/export/own-keys.ts';
import { prefixEnd } from '../../api/transaction.ts';

/** The characters that end the name of a folder. Redis applications use colons. */
export const SEPARATORS = { store: ['/'], redis: ['/', ':'] } as const;
/** After skipping this many keys of one folder, start a new range request after that folder. */
const PASSED_MAX = 100;

/** A key, or a folder, which represents all keys with its name as their prefix. */
export interface Item {
  /** The full name. A folder's name ends with a separator. */
  readonly name: Uint8Array;
  readonly isFolder: boolean;
}

/** Lists the keys and folders with a prefix, up to the next separator, like a directory listing. Without separators, lists all keys. */
export async function* itemsOf(
  client: Client,
  begin: string,
  options: ReadOptions,
  separators: readonly string[],
): AsyncGenerator<Item, void> {
  // The store compares bytes, so use latin1 strings, which hold one byte per character.
  const prefix = Buffer.from(begin).toString('latin1');
  let start = prefix;
  let folder: string | null = null;
  do {
    let passed = 0;
    const from = start === '' ? {} : { start: Buffer.from(start, 'latin1') };
    for await (const { key, keyBytes } of client.keys({ ...from, ...options })) {
      const name = Buffer.from(keyBytes).toString('latin1');
      if (!name.startsWith(prefix)) return;
      if (isHidden(key, begin)) continue;
      if (folder !== null && name.startsWith(folder)) {
        if (++passed === PASSED_MAX) break;
        continue;
      }
      const ends = separators.map((separator) => name.indexOf(separator, prefix.length) + 1).filter(Boolean);
      folder = ends.length === 0 ? null : name.slice(0, Math.min(...ends));
      passed = 0;
      yield { name: Buffer.from(folder ?? name, 'latin1'), isFolder: folder !== null };
    }
    if (passed < PASSED_MAX) return;
    start = prefixEnd(folder as string) as string;
  } while (true);
}
