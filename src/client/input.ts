/** Validates arguments and converts them to wire format. All functions throw `INVALID_ARGUMENT`. */
import { decodeUtf8 } from '../base/byte-strings.ts';
import { invalid } from '../common/errors.ts';
import { countOp, type Fence, type Op } from '../api/rpc/rpc-requests.ts';
import type { Bytes, BatchOperation } from './options.ts';
import { rpcLimits } from '../api/rpc/rpc-limits.ts';

// eslint-disable-next-line no-control-regex
const ascii = /^[\0-\x7f]*$/;

/** Matches unpaired surrogates, which UTF-8 cannot encode: different strings would map to the same bytes. */
const half = /\p{Surrogate}/u;

/** Converts a string or byte array to a latin1 string with one character per byte. */
export function bytesText(bytes: unknown, what: string): string {
  if (bytes instanceof Uint8Array) return viewOf(bytes).toString('latin1');
  if (typeof bytes !== 'string')
    throw invalid(`${what} must be a string or a Uint8Array, not ${describe(bytes)}`);
  if (ascii.test(bytes)) return bytes;
  if (half.test(bytes)) throw invalid(`${what} contains an unpaired surrogate: ${JSON.stringify(bytes)}`);
  return Buffer.from(bytes, 'utf8').toString('latin1');
}

/** Validates a key and converts it to wire format. */
export function keyText(key: unknown): string {
  const text = bytesText(key, 'a key');
  if (text === '') throw invalid('a key must not be empty');
  return text;
}

/** Returns a copy of the value, so that the caller can reuse the buffer. */
export function valueBytes(value: unknown, what = 'a value'): Uint8Array {
  const bytes = givenBytes(value, what);
  return bytes === value ? Buffer.from(bytes) : bytes;
}

/** Returns the caller's byte array without copying it, or the UTF-8 encoding of a string. */
export function givenBytes(given: unknown, what: string): Uint8Array {
  if (typeof given === 'string') return Buffer.from(given, 'utf8');
  if (given instanceof Uint8Array) return given;
  throw invalid(
    `${what} must be a string or a Uint8Array, not ${describe(given)}: serialize it first, for example with JSON.stringify`,
  );
}

/** Converts a TTL to wire format: whole milliseconds, or 0 for no expiry. */
export function ttlMs(ttl: unknown): number {
  if (ttl === undefined) return 0;
  if (typeof ttl === 'number' && ttl > 0 && ttl <= Number.MAX_SAFE_INTEGER) return Math.ceil(ttl);
  throw invalid(`ttl must be a positive number of milliseconds, not ${describe(ttl)}`);
}

/** Like `ttlMs`, but the TTL is required, and no expiry must be requested explicitly with `null`. */
export function lastingTtlMs(ttl: unknown): number {
  if (ttl === undefined) throw invalid('ttl is required: pass milliseconds, or null for no expiry');
  return ttl === null ? 0 : ttlMs(ttl);
}

/** Validates a value's flags, which default to 0. */
export function flagBits(flags: unknown): number {
  if (flags === undefined) return 0;
  if (typeof flags === 'number' && flags >>> 0 === flags) return flags;
  throw invalid(`flags must be an unsigned 32-bit integer, not ${describe(flags)}`);
}

/** Returns the ID of a lease from `Client.lease`. */
export function leaseId(lease: unknown): number {
  const id = typeof lease === 'object' && lease !== null ? (lease as { id?: unknown }).id : undefined;
  if (Number.isSafeInteger(id) && (id as number) > 0) return id as number;
  throw invalid(`lease must be an object returned by client.lease(), not ${describe(lease)}`);
}

export function versionNumber(version: unknown, what: string): number {
  if (Number.isSafeInteger(version) && (version as number) > 0) return version as number;
  throw invalid(`${what} must be a version returned by the store, not ${describe(version)}`);
}

export function positiveInteger(value: unknown, what: string): number {
  if (Number.isSafeInteger(value) && (value as number) > 0) return value as number;
  throw invalid(`${what} must be a positive integer, not ${describe(value)}`);
}

/** Validates a timeout in milliseconds. `Infinity` is allowed. */
export function timeoutMs(timeout: unknown, what: string): number {
  if (typeof timeout === 'number' && timeout > 0) return timeout;
  throw invalid(`${what} must be a positive number of milliseconds, not ${describe(timeout)}`);
}

export function fenceOf(fence: unknown): Fence | null {
  if (fence === undefined) return null;
  if (typeof fence !== 'object' || fence === null) throw invalid('fence must be { lock, token }');
  const { lock, token } = fence as { lock?: unknown; token?: unknown };
  return { lock: keyText(lock), token: versionNumber(token, 'fence.token') };
}

/** Rejects unknown options, because a misspelled option would otherwise be silently ignored. */
export function checkNames(options: unknown, names: ReadonlySet<string>): void {
  if (typeof options !== 'object' || options === null)
    throw invalid(`options must be an object, not ${describe(options)}`);
  for (const name of Object.keys(options)) {
    if (!names.has(name)) throw invalid(`unknown option ${name}; valid options are ${[...names].join(', ')}`);
  }
}

/** Validates a call's `signal`, and its option names against `names`. */
export function checkOptions(options: unknown, names: ReadonlySet<string>): void {
  checkNames(options, names);
  const { signal } = options as { signal?: unknown };
  if (signal === undefined || isSignal(signal)) return;
  throw invalid(`signal must be an AbortSignal, not ${describe(signal)}`);
}

/** Checks the shape instead of using `instanceof`, because a signal can come from another realm. */
const isSignal = (value: unknown): boolean =>
  typeof value === 'object' && value !== null && 'aborted' in value && 'addEventListener' in value;

/** Decodes the result of `bytesText` as UTF-8. */
export const textOf = (key: string): string => (ascii.test(key) ? key : decodeUtf8(key));

export const bytesOf = (key: string): Uint8Array => Uint8Array.from(Buffer.from(key, 'latin1'));

/** Returns a string if the bytes are valid UTF-8, and a byte array otherwise, so that the result round-trips. */
export function shownBytes(bytes: string): Bytes {
  const text = textOf(bytes);
  return Buffer.from(text, 'utf8').toString('latin1') === bytes ? text : bytesOf(bytes);
}

export const viewOf = (bytes: Uint8Array): Buffer =>
  Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength);

export type { Bytes };

function describe(value: unknown): string {
  if (value === null || value === undefined || typeof value === 'number' || typeof value === 'boolean') {
    return String(value);
  }
  if (typeof value === 'string') return JSON.stringify(value);
  return `a value of type ${typeof value}`;
}

interface LifetimeFields {
  readonly ttl?: unknown;
  readonly lease?: unknown;
}

interface PutFields extends LifetimeFields {
  readonly flags?: unknown;
  readonly ifVersion?: unknown;
  readonly ifAbsent?: unknown;
}

export function putOp(key: Bytes, value: Bytes, fields: PutFields): Op {
  const { ifVersion, ifAbsent } = fields;
  if (ifAbsent !== undefined && typeof ifAbsent !== 'boolean')
    throw invalid('ifAbsent must be true or omitted');
  if (ifVersion === undefined) {
    return {
      op: 'set',
      key: keyText(key),
      value: valueBytes(value),
      flags: flagBits(fields.flags),
      ...lifetime(fields),
      when: ifAbsent === true ? 'absent' : 'always',
    };
  }
  if (ifAbsent === true) throw invalid('ifVersion and ifAbsent cannot be used together');
  return casOp(key, ifVersion, value, fields);
}

export const casOp = (key: Bytes, version: unknown, value: Bytes, fields: PutFields): Op => ({
  op: 'cas',
  key: keyText(key),
  value: valueBytes(value),
  flags: flagBits(fields.flags),
  ...lifetime(fields),
  version: versionNumber(version, 'the version'),
});

const lifetime = ({ ttl, lease }: LifetimeFields): { ttlMs: number; lease?: number } =>
  lease === undefined ? { ttlMs: ttlMs(ttl) } : { ttlMs: ttlMs(ttl), lease: leaseId(lease) };

export const deleteOp = (key: Bytes, ifVersion: unknown): Op => ({
  op: 'delete',
  key: keyText(key),
  version: ifVersion === undefined ? 0 : versionNumber(ifVersion, 'ifVersion'),
});

export const incrementOp = (key: Bytes, by: unknown, ttl: unknown): Op =>
  countOp(keyText(key), by === undefined ? 1 : by, ttlMs(ttl));

const stepNames = {
  put: new Set(['op', 'key', 'value', 'ttl', 'lease', 'flags', 'ifVersion', 'ifAbsent']),
  append: new Set(['op', 'key', 'value']),
  increment: new Set(['op', 'key', 'by', 'ttl']),
  delete: new Set(['op', 'key', 'ifVersion']),
  check: new Set(['op', 'key', 'version']),
} as const satisfies Record<BatchOperation['op'], ReadonlySet<string>>;

export function batchOps(operations: readonly BatchOperation[]): Op[] {
  if (!Array.isArray(operations)) throw invalid('a batch must be an array of operations');
  if (operations.length > rpcLimits.opsMax) {
    throw invalid(`a batch can have at most ${rpcLimits.opsMax} operations, not ${operations.length}`);
  }
  return (operations as readonly BatchOperation[]).map((step, at) => {
    try {
      return stepOp(step);
    } catch (error) {
      throw error instanceof Error ? invalid(`operations[${at}]: ${error.message}`) : error;
    }
  });
}

function stepOp(step: BatchOperation): Op {
  if (typeof step !== 'object' || step === null) throw invalid('an operation must be an object');
  const name: string = step.op;
  if (!Object.hasOwn(stepNames, name)) throw invalid(`unknown operation: ${name}`);
  checkNames(step, stepNames[step.op]);
  switch (step.op) {
    case 'put':
      return putOp(step.key, step.value, step);
    case 'append':
      return { op: 'append', key: keyText(step.key), value: valueBytes(step.value), when: 'always' };
    case 'increment':
      return incrementOp(step.key, step.by, step.ttl);
    case 'delete':
      return deleteOp(step.key, step.ifVersion);
    case 'check': {
      const version = step.version === null ? null : versionNumber(step.version, 'the version');
      return { op: 'check', key: keyText(step.key), version };
    }
  }
}
