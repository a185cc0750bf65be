/** The field types of commands: validators for decoded values, and the log encoding of operation fields. */
import { bufferOf } from '../base/buffer-of.ts';
import { isClientName } from '../common/client-name.ts';
import { limits } from '../common/limits.ts';

/** An integer from 0 to 2^53 − 1. */
export const isUint = (field: unknown): field is number =>
  Number.isSafeInteger(field) && (field as number) >= 0;

/** A TTL is in milliseconds, with 0 for none and `EXPIRED` for one that has already elapsed. */
export const EXPIRED = -1;

const isTtl = (field: unknown): field is number => isUint(field) || field === EXPIRED;

export const isUint32 = (field: unknown): field is number => isUint(field) && field <= 0xffff_ffff;

/** A bigint from 0 to 2^64 − 1. */
const isUint64 = (field: unknown): field is bigint =>
  typeof field === 'bigint' && BigInt.asUintN(64, field) === field;

export const isBytes = (field: unknown): field is Uint8Array => field instanceof Uint8Array;

/** Encodes a key for use in a command. */
export const encodeKey = (key: string): Uint8Array => Buffer.from(key, 'latin1');

/**
 * Decodes a key, or returns null if it is invalid. The length is checked against the fixed ceiling. The
 * configured limit is enforced by the listeners, because changing it must not change the effect of old log
 * entries.
 */
export function decodeKey(field: unknown): string | null {
  if (!isBytes(field) || field.length === 0 || field.length > limits.keyBytesCeiling) return null;
  return bufferOf(field).toString('latin1');
}

/** The kind of a field, which tells random generators what values are sensible. */
export type FieldKind =
  | 'value'
  | 'change'
  | 'transaction'
  | 'redis'
  | 'flags'
  | 'ttl'
  | 'duration'
  | 'version'
  | 'lease'
  | 'clientName'
  | 'number'
  | 'boolean'
  | 'choice';

export interface Field<T> {
  readonly kind: FieldKind;
  encode(value: T): unknown;
  /** Returns undefined if `encode` cannot have produced this value. */
  decode(encoded: unknown): T | undefined;
  /** All possible values, or null if there are too many to list. */
  readonly choices: readonly T[] | null;
  readonly isNullable: boolean;
  /**
   * The default value. A trailing field with this value is omitted from the log. Undefined if the field is
   * always written.
   */
  readonly usual: T | undefined;
  /** True if the operation object also omits the field when it has its default value. */
  readonly isOptional: boolean;
  /** True if the field is written whenever the preceding field is. */
  readonly isPaired: boolean;
}

/** A field that is present in every operation of its type. */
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

/** A field that is written to the log unchanged. */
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
/** An unsigned 64-bit integer. */
export const number = plain('number', isUint64);
export const boolean = plain('boolean', (encoded) => typeof encoded === 'boolean');
/** A duration of 0 or more milliseconds. */
export const span = plain('duration', isUint);
/** A duration of 1 or more milliseconds. */
export const duration = plain('duration', (encoded): encoded is number => isUint(encoded) && encoded > 0);

export const clientName = field<string>('clientName', {
  encode: encodeKey,
  decode(encoded) {
    const name = decodeKey(encoded);
    return isClientName(name) ? name : undefined;
  },
});

/** An enumeration, written to the log as an index into `choices`. Add new choices at the end. */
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

/** A field that is always present in the operation, but omitted from the log when it has its default value. */
export const usually = <T>(field: Needed<T>, usual: T): Needed<T> => ({ ...field, usual });

export const optional = <T>(field: Needed<T>, usual: T): Optional<T> => ({
  ...field,
  usual,
  isOptional: true,
});

/** An optional field that is written to the log together with the preceding field, or not at all. */
export const paired = <T>(field: Needed<T>, usual: T): Optional<T> => ({
  ...optional(field, usual),
  isPaired: true,
});
