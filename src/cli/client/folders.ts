import type { Client, ReadOptions } from '../../client/index.ts';
import { isHidden } from '../../api/export/own-keys.ts';

const SLASH = '/';
/** The character that sorts directly after the slash. */
const BEHIND_SLASH = '0';
/** After skipping this many keys of one folder, start a new range request after that folder. */
const PASSED_MAX = 100;

/** A key, or a folder, which represents all keys with its name as their prefix. */
export interface Item {
  /** The full name. A folder's name ends with a slash. */
  readonly name: Buffer;
  readonly isFolder: boolean;
}

/**
 * Lists the keys and folders with a prefix, up to the next slash, like a directory listing. With
 * `isRecursive`, lists all keys with the prefix.
 */
export async function* itemsOf(
  client: Client,
  begin: string,
  options: ReadOptions,
  isRecursive = false,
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
      const slash = isRecursive ? -1 : name.indexOf(SLASH, prefix.length);
      folder = slash === -1 ? null : name.slice(0, slash + 1);
      passed = 0;
      yield { name: Buffer.from(folder ?? name, 'latin1'), isFolder: folder !== null };
    }
    if (passed < PASSED_MAX) return;
    start = `${folder?.slice(0, -1)}${BEHIND_SLASH}`;
  } while (true);
}
