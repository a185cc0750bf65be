import { fnv1a } from '../../../base/fnv1a.ts';
import type { KeyInvocation } from '../history.ts';
import { bytesOfText, joinTexts, type Text } from '../text.ts';

/** The new value that an update stores, and the value that it returns. */
export interface Updated {
  readonly made: Text;
  readonly answer?: Text;
  /** True if nothing of the old record is kept, including its TTL. */
  readonly isFresh?: true;
}

/** Computes an update from the old value (undefined for a missing key). Returns undefined if the update would fail. */
export type Update = (asked: KeyInvocation, old: Text | undefined) => Updated | undefined;

const UINT64_END = 2n ** 64n;
/** Ignores leading zeros and trailing spaces. Memcached pads with spaces when a number gets shorter. */
const NUMBER = /^0*(0|[1-9]\d{0,19}) *$/;
const NUMBER_LENGTH_MAX = 64;

/** Parses a value as an unsigned 64-bit integer. Returns undefined if it is not one. */
export function numberOf(text: Text): bigint | undefined {
  const digits = text.length <= NUMBER_LENGTH_MAX ? NUMBER.exec(text)?.[1] : undefined;
  const number = digits === undefined ? undefined : BigInt(digits);
  return number !== undefined && number < UINT64_END ? number : undefined;
}

const adding =
  (join: (old: Text, value: Text) => Text): Update =>
  ({ value = '', when }, old) => {
    if (old !== undefined) return { made: join(old, value) };
    return when === 'present' ? undefined : { made: value };
  };

export const append: Update = adding(joinTexts);
export const prepend: Update = adding((old, value) => joinTexts(value, old));

const counting =
  (next: (number: bigint, by: bigint) => bigint): Update =>
  ({ by = '0', initial }, old) => {
    if (old === undefined) return initial === undefined ? undefined : { made: initial, answer: initial };
    const number = numberOf(old);
    if (number === undefined) return undefined;
    const made = String(next(number, BigInt(by)));
    return { made, answer: made };
  };

export const increment: Update = counting((number, by) => (number + by) % UINT64_END);
export const decrement: Update = counting((number, by) => (number > by ? number - by : 0n));

// A missing key is reported as an empty value.

export const putHash: Update = ({ value = '' }, old = '') => ({
  made: String(fnv1a(bytesOfText(old), bytesOfText(value))),
  answer: old,
  isFresh: true,
});

export const getset: Update = ({ value = '' }, old = '') => ({ made: value, answer: old, isFresh: true });
