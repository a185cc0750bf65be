import { assert } from '../../base/assert.ts';
import { namespaces, type StateKey } from './store.ts';

/** The maximum key length, including the namespace. */
export const KEY_BYTES_MAX = 16 * 1024;

/** Sorts after every key, because keys contain no character above U+00FF. */
export const LAST_KEY: StateKey = '\u0100';

/** The key under which backends store the position. It is hidden from users of the store. */
export const POSITION_KEY: StateKey = `${namespaces.store}position`;

/** Callers validate client input, so an invalid key here is a bug. */
export function assertKey(key: StateKey): void {
  assert(
    key.length > 0 && key.length <= KEY_BYTES_MAX && key[0] !== namespaces.store,
    "a state key has 1 byte to 16 KiB and is outside the store's own namespace",
  );
}
