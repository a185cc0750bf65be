/**
 * Protocol Buffers message definitions as data. They drive the binary codec (`protobuf.ts`), the JSON codec
 * and the TypeScript types. Field names, numbers and kinds are etcd's.
 */

interface Scalars {
  readonly bytes: Uint8Array;
  readonly string: string;
  readonly bool: boolean;
  /** A quantity, such as a revision, a limit or a TTL. It is decoded as a number: see `saturated`. */
  readonly int64: number;
  readonly uint64: number;
  readonly uint32: number;
  /** An int64 that needs all 64 bits, such as a lease id, which clients can choose. */
  readonly id: bigint;
}

export type Scalar = keyof Scalars;

/** An enum. Each name's value is its index. */
export interface Enum<Name extends string = string> {
  readonly names: readonly Name[];
}

/** `T` is the type of the decoded message. */
export interface Message<T = unknown> {
  readonly name: string;
  readonly fields: readonly MessageField[];
  /** The default values of all fields. */
  readonly empty: Readonly<Record<string, unknown>>;
  /** Exists only for type inference. */
  readonly type?: T;
}

export interface MessageField {
  readonly name: string;
  readonly number: number;
  readonly isRepeated: boolean;
  /** A function is used for recursive messages. */
  readonly kind: Scalar | Enum | Message | (() => Message);
}

type Kind = MessageField['kind'];
type Fields = Readonly<Record<string, readonly [number, Kind] | readonly [number, Kind, 'repeated']>>;

type ReadAs<K> = K extends Scalar
  ? Scalars[K]
  : K extends Enum<infer Name>
    ? Name
    : K extends Message<infer T>
      ? T
      : K extends () => Message<infer T>
        ? T
        : never;

type IsMessage<K> = K extends Message | (() => Message) ? true : false;

/**
 * The type of a decoded message. Absent scalars have their protobuf default (zero, empty or the first enum
 * value), and absent messages are omitted.
 */
export type ReadFields<F extends Fields> = {
  readonly [
    N in keyof F as F[N][2] extends 'repeated' ? N : IsMessage<F[N][1]> extends true ? never : N
  ]: F[N][2] extends 'repeated' ? readonly ReadAs<F[N][1]>[] : ReadAs<F[N][1]>;
} & {
  readonly [
    N in keyof F as F[N][2] extends 'repeated' ? never : IsMessage<F[N][1]> extends true ? N : never
  ]?: ReadAs<F[N][1]>;
};

/** The decoded type of a message. */
export type ValueOf<M> = M extends Message<infer T> ? T : never;

/**
 * The input for encoding a message. Fields with their default value can be omitted. Bytes can be given as a string with one character
 * for each, as the store has its keys.
 */
export type Draft<T> = unknown extends T
  ? unknown
  : T extends Uint8Array
    ? T | string
    : T extends string | number | bigint | boolean
      ? T
      : T extends readonly (infer Item)[]
        ? readonly Draft<Item>[]
        : { readonly [Name in keyof T]?: Draft<T[Name]> | undefined };

const zeros: Scalars = {
  bytes: Buffer.alloc(0),
  string: '',
  bool: false,
  int64: 0,
  uint64: 0,
  uint32: 0,
  id: 0n,
};

const none: readonly never[] = Object.freeze([]);

/**
 * Limits a decoded int64 to the safe integers. No revision, count or TTL of a store comes near them, so a request with a larger value has
 * the same result.
 */
export const saturated = (value: number): number =>
  Math.max(Number.MIN_SAFE_INTEGER, Math.min(value, Number.MAX_SAFE_INTEGER));

export const choice = <const Name extends string>(...names: readonly Name[]): Enum<Name> => ({ names });

export function message<const F extends Fields>(name: string, fields: F): Message<ReadFields<F>> {
  const list = Object.entries(fields).map(([name, [number, kind, repeated]]) => ({
    ...{ name, number, kind, isRepeated: repeated === 'repeated' },
  }));
  const empty: Record<string, unknown> = {};
  for (const { name, kind, isRepeated } of list) {
    if (isRepeated) empty[name] = none;
    else if (typeof kind === 'string') empty[name] = zeros[kind];
    else if (isEnum(kind)) empty[name] = kind.names[0];
  }
  return { name, fields: list, empty };
}

export const isEnum = (kind: Kind): kind is Enum => typeof kind === 'object' && 'names' in kind;

/** The message type of a field, or null if it is a scalar or enum. */
export function messageIn({ kind }: MessageField): Message | null {
  if (typeof kind === 'function') return kind();
  return typeof kind === 'string' || isEnum(kind) ? null : kind;
}
