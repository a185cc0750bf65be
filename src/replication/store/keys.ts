import { assert } from '../../base/assert.ts';
import { namespaces, type StateKey } from './store.ts';

/** The maximum key length, including the namespace. LMDB's 4,096-byte pages allow keys of up to 1,978 bytes, and a range bound takes one more. */
export const KEY_BYTES_MAX = 1_977;

/** Sorts after every key, because keys contain no character above U+00FF. */
export const LAST_KEY: StateKey = '\u0100';

/** Shortens a range bound to a length that LMDB accepts. No key sorts between the original bound and the result. */
export const storableBound = (bound: StateKey): StateKey =>
  bound.length <= KEY_BYTES_MAX ? bound : `${bound.slice(0, KEY_BYTES_MAX)}\0`;

/** The key under which backends store the position. It is hidden from users of the store. */
export const POSITION_KEY: StateKey = `${namespaces.store}position`;

/** Callers validate client input, so an invalid key here is a bug. */
export function assertKey(key: StateKey): void {
  assert(
    key.length > 0 && key.length <= KEY_BYTES_MAX && key[0] !== namespaces.store,
    "a state key has 1 to 1,977 bytes and is outside the store's own namespace",
  );
}
