import type { RangeOptions, StateKey, namespaces as all } from '../../storage/store/store.ts';

/** The namespaces of the key-value state. The compiler checks them against the store's list. */
export const namespaces: Omit<typeof all, 'store' | 'replica' | 'file'> = {
  record: 'k',
  expiry: 'x',
  elapsedExpiry: 'X',
  wallExpiry: 'W',
  importedExpiry: 'I',
  fieldExpiry: 'f',
  session: 's',
  change: 'c',
  lease: 'l',
  leaseKey: 'L',
  leaseExpiry: 'y',
  user: 'u',
  role: 'g',
  quota: 'q',
  page: 'p',
  discarded: 'd',
  redis: 'R',
  pubsub: 'P',
  machine: 'v',
};

/** Returns the range of keys with this prefix, whose last character must not be `\xff`. */
export function prefixRange(prefix: StateKey): RangeOptions {
  const last = prefix.length - 1;
  return { start: prefix, end: prefix.slice(0, last) + String.fromCharCode(prefix.charCodeAt(last) + 1) };
}
