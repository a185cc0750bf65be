/** What the fields of commands hold: checks of decoded ones, and how those of operations stand in the log. */
import { bufferOf } from '../base/buffer-of.ts';
import { limits } from '../base/limits.ts';

/** An integer from 0 to 2^53 − 1. */
export const isUint = (field: unknown): field is number =>
  Number.isSafeInteger(field) && (field as number) >= 0;

/** A time to live in milliseconds: 0 for none, `EXPIRED` for one that is over already. */
export const EXPIRED = -1;

export const isTtl = (field: unknown): field is number => isUint(field) || field === EXPIRED;

export const isUint32 = (field: unknown): field is number => isUint(field) && field <= 0xffff_ffff;

/** A bigint from 0 to 2^64 − 1. */
export const isUint64 = (field: unknown): field is bigint =>
  typeof field === 'bigint' && BigInt.asUintN(64, field) === field;

export const isBytes = (field: unknown): field is Uint8Array => field instanceof Uint8Array;

/** A key in its form for commands. */
export const encodeKey = (key: string): Uint8Array => Buffer.from(key, 'latin1');

/**
 * The key of a decoded command; null if it is none. Its length is checked against the ceiling, not the configured
 * limit: that one is for the listeners, and a change of it must not change what old entries did.
 */
export function decodeKey(field: unknown): string | null {
  if (!isBytes(field) || field.length === 0 || field.length > limits.keyBytesCeiling) return null;
  return bufferOf(field).toString('latin1');
}

/** What a sensible value is, for whoever makes operations by chance. */
export type FieldKind =
  | 'value'
  | 'change'
  | 'transaction'
  | 'flags'
  | 'ttl'
  | 'duration'
  | 'version'
  | 'lease'
  | 'number'
  | 'boolean'
  | 'choice';

export interface Field<T> {
  readonly kind: FieldKind;
  encode(value: T): unknown;
  /** Undefined if `encode` cannot have made this. */
  decode(encoded: unknown): T | undefined;
  /** All values that there are; null where they are too many. */
  readonly choices: readonly T[] | null;
  readonly isNullable: boolean;
  /** A field is left out of the log where it has this value and nothing stands behind it; undefined: it never is. */
  readonly usual: T | undefined;
  /** Whether operations leave the field out, too, where it has its usual value. */
  readonly isOptional: boolean;
  /** Whether the field stands in the log whenever the one before it does. */
  readonly isPaired: boolean;
}

/** A field that every operation of its name has. */
export interface Needed<T> extends Field<T> {
  readonly isOptional: false;
}

export interface Optional<T> extends Field<T> {
  readonly isOptional: true;
}

function field<T>(
  kind: FieldKind,
  { encode, decode }: Pick<Field<T>, 'encode' | 'decode'>,
  choices: readonly T[] | null = null,
): Needed<T> {
  return {
    ...{ kind, encode, decode, choices },
    ...{ isNullable: false, usual: undefined, isOptional: false, isPaired: false },
  };
}

/** A field that stands in the log as it is. */
const plain = <T>(kind: FieldKind, accepts: (encoded: unknown) => encoded is T): Needed<T> =>
  field(kind, {
    encode: (value) => value,
    decode: (encoded) => (accepts(encoded) ? encoded : undefined),
  });

const MALFORMED = new Uint8Array(0);

/**
 * A field that the log holds as a byte string with an encoding of its own. Malformed bytes decode to null: they fail their
 * operation, not the whole command.
 */
export const embedded = <T>(
  kind: FieldKind,
  encode: (value: T) => Uint8Array,
  decode: (bytes: Uint8Array) => T | null,
): Needed<T | null> =>
  field<T | null>(kind, {
    encode: (value) => (value === null ? MALFORMED : encode(value)),
    decode: (encoded) => (isBytes(encoded) ? decode(encoded) : undefined),
  });

export const value = plain('value', isBytes);
export const flags = plain('flags', isUint32);
export const ttl = plain('ttl', isTtl);
export const version = plain('version', isUint);
export const lease = plain('lease', isUint);
/** From 0 to 2^64 − 1. */
export const number = plain('number', isUint64);
export const boolean = plain('boolean', (encoded) => typeof encoded === 'boolean');
/** Milliseconds, from 0 on. */
export const span = plain('duration', isUint);
/** Milliseconds, from 1 on. */
export const duration = plain('duration', (encoded): encoded is number => isUint(encoded) && encoded > 0);

/** One of the choices, which stands in the log as its place among them: new ones go to the end. */
export function oneOf<T extends string>(...choices: readonly T[]): Needed<T> {
  const encode = (value: T): number => choices.indexOf(value);
  const decode = (encoded: unknown): T | undefined => (isUint(encoded) ? choices[encoded] : undefined);
  return field('choice', { encode, decode }, choices);
}

export const orNull = <T>(field: Needed<T>): Needed<T | null> => ({
  ...field,
  encode: (value) => (value === null ? null : field.encode(value)),
  decode: (encoded) => (encoded === null ? null : field.decode(encoded)),
  isNullable: true,
});

/** A field that is always there in the operation, but not in the log. */
export const usually = <T>(field: Needed<T>, usual: T): Needed<T> => ({ ...field, usual });

export const optional = <T>(field: Needed<T>, usual: T): Optional<T> => ({
  ...field,
  usual,
  isOptional: true,
});

/** An optional field that stands in the log with the one before it, or not at all. */
export const paired = <T>(field: Needed<T>, usual: T): Optional<T> => ({
  ...optional(field, usual),
  isPaired: true,
});
