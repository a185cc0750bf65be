/** Requests as trees of values: generators build plausible trees, `mutated` damages them, and each format has an encoder. */
import { pack, arrayHead } from '#dist/common/msgpack.js';
import type { Prng } from '#dist/base/prng.js';
import { pick, pickWeighted } from '../choices.ts';

/** Empty arrays or objects inside each other, deeper than a recursive encoder could write them. */
export class Nested {
  readonly depth: number;
  readonly isObject: boolean;

  constructor(depth: number, isObject: boolean) {
    this.depth = depth;
    this.isObject = isObject;
  }
}

/** A list of one item, repeated as often as fits into `REPEATED_BYTES_MAX`, up to `count` times. */
export class Repeated {
  readonly count: number;
  readonly item: unknown;

  constructor(count: number, item: unknown) {
    this.count = count;
    this.item = item;
  }

  countOf(itemBytes: number): number {
    return Math.min(this.count, Math.ceil(REPEATED_BYTES_MAX / Math.max(1, itemBytes)));
  }
}

/** A value that is encoded by itself, and stored in a field of bytes. */
export class Embedded {
  readonly format: 'json' | 'msgpack';
  readonly value: unknown;

  constructor(format: 'json' | 'msgpack', value: unknown) {
    this.format = format;
    this.value = value;
  }
}

const REPEATED_BYTES_MAX = 1_400_000;

/** Picks from a small set of names, so that requests refer to objects that earlier requests created. */
export const word = (prng: Prng): string => pick(prng, ['a', 'b', 'a/1', 'a/2', 'lock', '1']);
export const smallNumber = (prng: Prng): number => pick(prng, [0, 0, 1, 1, 2, 3, 10, 1_000]);

const extremeNumbers: readonly (number | bigint)[] = [
  ...[-1, 0.5, NaN, Infinity, -Infinity, 1e300, 65_536, 2 ** 31 - 1, 2 ** 31, 2 ** 32, 1e14, 9e12],
  ...[Number.MAX_SAFE_INTEGER - 1, Number.MAX_SAFE_INTEGER, 2 ** 53, Number.MIN_SAFE_INTEGER],
  ...[2n ** 63n - 1n, -(2n ** 63n), 2n ** 64n - 1n],
];

const oddTexts: readonly string[] = [
  ...['', ' ', '\0', '\r\n', '%', '%zz', '%00', '%ff%fe', '%0d%0a', '\xff', '\ud800', '😀', '../..', '*'],
  ...['__proto__', 'constructor', 'toString', 'null', '1e999', '99999999999999999999w', '0x10', '1ms', '-'],
];

/** Prefers the largest valid number, because it passes the parsers and reaches the handlers. */
export const extremeNumber = (prng: Prng): number | bigint =>
  prng.chance(0.25) ? Number.MAX_SAFE_INTEGER : pick(prng, extremeNumbers);

export function oddText(prng: Prng): string {
  if (prng.chance(0.6)) return pick(prng, oddTexts);
  const length = pick(prng, [251, 1_024, 1_025, 2_000, 15_000, 60_000, 1_000_000]);
  // A long run of one character that ends in another makes a regular expression backtrack.
  return pick(prng, ['a', '=', ' ', '9', '%', '/', ',']).repeat(length - 1) + pick(prng, ['a', '!']);
}

/** A replacement for a value: mostly an extreme one of its type, otherwise one of any type. */
function hostile(prng: Prng, original: unknown): unknown {
  const count = pick(prng, [2, 128, 129, 1_000, 4_097, 30_000, 700_000]);
  if (prng.chance(0.7)) {
    if (typeof original === 'number' || typeof original === 'bigint') return extremeNumber(prng);
    if (typeof original === 'string') return oddText(prng);
    if (original instanceof Uint8Array) return Buffer.from(oddText(prng), 'latin1');
    if (Array.isArray(original)) return new Repeated(count, original[0] ?? {});
  }
  return pickWeighted<unknown>(prng, [
    [3, pick<unknown>(prng, [null, true, [], {}, Buffer.alloc(1), { toString: 1, valueOf: 1, length: 1e9 }])],
    [1, extremeNumber(prng)],
    [1, pick(prng, oddTexts)],
    [3, new Nested(pick(prng, [30, 33, 250, 5_000, 30_000]), prng.chance(0.5))],
    [1, new Repeated(count, pick<unknown>(prng, [0, {}, []]))],
  ]);
}

/**
 * A server connects to the addresses that member requests name. Fields with these names therefore hold an address that the fuzzer owns, or
 * a value that is no address at all. They are never left out, because a default would take their place.
 */
export const isAddressField = (name: string): boolean => /host|port|url|place|address/i.test(name);

const isTree = (value: unknown): value is Readonly<Record<string, unknown>> =>
  typeof value === 'object' && value !== null && Object.getPrototypeOf(value) === Object.prototype;

export const hasAddress = (value: unknown): boolean =>
  isTree(value) && Object.entries(value).some(([name, field]) => isAddressField(name) || hasAddress(field));

/** A copy in which one value is replaced, removed or added. */
export function mutated(prng: Prng, value: unknown): unknown {
  if (value instanceof Embedded && prng.chance(0.9))
    return new Embedded(value.format, mutated(prng, value.value));
  if (Array.isArray(value) && value.length > 0 && prng.chance(0.85)) {
    // Mostly pick later items, because the first items of a tuple identify its type.
    const at = Math.max(prng.below(value.length), prng.below(value.length));
    if (prng.chance(0.1)) return prng.chance(0.5) ? value.slice(0, at) : [...(value as unknown[]), value[at]];
    return value.with(at, mutated(prng, value[at]));
  }
  if (isTree(value) && Object.keys(value).length > 0 && prng.chance(0.9)) {
    const name = pick(prng, Object.keys(value));
    if (isAddressField(name))
      return { ...value, [name]: pick<unknown>(prng, [[[]], new Nested(5_000, false)]) };
    return { ...value, [name]: prng.chance(0.1) ? undefined : mutated(prng, value[name]) };
  }
  return hostile(prng, value);
}

/** The tree itself, or with one or two mutations. */
export function variantOf(prng: Prng, value: unknown): unknown {
  if (prng.chance(0.2)) return value;
  return prng.chance(0.8) ? mutated(prng, value) : mutated(prng, mutated(prng, value));
}

/** Sometimes cuts the bytes short. */
export const perhapsTruncated = (prng: Prng, bytes: Buffer): Buffer =>
  prng.chance(0.06) ? bytes.subarray(0, prng.below(bytes.length + 1)) : bytes;

const definedEntries = (tree: object): [string, unknown][] =>
  Object.entries(tree).filter(([, field]) => field !== undefined);

/** Encodes bytes as base64 and bigints as decimal strings, as etcd's JSON gateway does. */
export function toJson(value: unknown): string {
  if (value instanceof Nested) {
    const [open, close] = value.isObject ? ['{"a":', '}'] : ['[', ']'];
    return `${open.repeat(value.depth)}0${close.repeat(value.depth)}`;
  }
  if (value instanceof Repeated) {
    const item = toJson(value.item);
    return `[${item}${`,${item}`.repeat(value.countOf(item.length + 1) - 1)}]`;
  }
  if (value instanceof Uint8Array) return `"${Buffer.from(value).toString('base64')}"`;
  if (Array.isArray(value)) return `[${value.map(toJson).join()}]`;
  if (isTree(value))
    return `{${definedEntries(value)
      .map(([name, field]) => `"${name}":${toJson(field)}`)
      .join()}}`;
  if (typeof value === 'bigint') return `"${value}"`;
  return value === Infinity ? '1e999' : (JSON.stringify(value) ?? 'null');
}

export const timesOver = (bytes: Buffer, count: number): Buffer => Buffer.alloc(bytes.length * count, bytes);

export function toMsgpack(value: unknown): Buffer {
  if (value instanceof Nested) {
    const level = value.isObject ? Buffer.of(0x81, 0xa1, 0x61) : Buffer.of(0x91);
    return Buffer.concat([timesOver(level, value.depth), Buffer.of(0)]);
  }
  if (value instanceof Repeated) {
    const item = toMsgpack(value.item);
    const count = value.countOf(item.length);
    return Buffer.concat([arrayHead(count), timesOver(item, count)]);
  }
  if (value instanceof Embedded)
    return toMsgpack(value.format === 'json' ? Buffer.from(toJson(value.value)) : toMsgpack(value.value));
  if (Array.isArray(value)) return Buffer.concat([arrayHead(value.length), ...value.map(toMsgpack)]);
  if (!isTree(value)) return Buffer.from(pack(value, 0));
  const entries = definedEntries(value);
  return Buffer.concat([Buffer.of(0xde, 0, entries.length), ...entries.flat().map(toMsgpack)]);
}
