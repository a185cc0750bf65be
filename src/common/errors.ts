/**
 * What is known about a failed operation. `not-applied` means that it did not and never will take effect.
 * `unknown` means that it may have taken effect, or may still do so.
 */
export type Outcome = 'not-applied' | 'unknown';

/** Stable error codes. Programs branch on these, never on messages. */
export const errorCodes = [
  'INVALID_ARGUMENT',
  'INVALID_CONFIG',
  'TIMEOUT',
  'NOT_LEADER',
  'OVERLOADED',
  'NO_SPACE',
  'QUOTA_EXCEEDED',
  'STOPPED',
  'RESTORING',
  'SESSION_EXPIRED',
  'WRONG_CLUSTER',
  'WRONG_INCARNATION',
  'DATA_LOCKED',
  'LOG_DAMAGED',
  'STORE_DAMAGED',
  'PROTOCOL',
  'UNREACHABLE',
  'UNSUPPORTED_VERSION',
  'UNAUTHENTICATED',
  'PERMISSION_DENIED',
  'VERSION_MISMATCH',
  'EXISTS',
  'NOT_FOUND',
  'NOT_A_NUMBER',
  'WRONG_TYPE',
  'TOO_LARGE',
  'FENCED',
  'LEASE_LOST',
  'LOCK_LOST',
  'COMPACTED',
  'SNAPSHOT_EXPIRED',
  'ABORTED',
  'CLOSED',
  'INTERNAL',
] as const;

export type ErrorCode = (typeof errorCodes)[number];

export interface KvraftErrorOptions {
  readonly outcome?: Outcome;
  readonly retryable?: boolean;
  readonly cause?: unknown;
  readonly version?: number;
  readonly index?: number;
}

/** The only error class that kvraft throws. Check `code` in programs; the message explains the problem to people. */
export class KvraftError extends Error {
  override readonly name = 'KvraftError';
  readonly code: ErrorCode;
  /** Whether the operation definitely did not take effect (`not-applied`) or may have (`unknown`). */
  readonly outcome: Outcome;
  /** Whether the same call may succeed later without any change by the caller. */
  readonly retryable: boolean;
  /** The key's current version, if a version condition failed. */
  readonly version?: number;
  /** The index of the failed operation, if the request was a batch. */
  readonly index?: number;

  constructor(code: ErrorCode, message: string, options: KvraftErrorOptions = {}) {
    super(message, options.cause === undefined ? undefined : { cause: options.cause });
    this.code = code;
    this.outcome = options.outcome ?? 'not-applied';
    this.retryable = options.retryable ?? false;
    if (options.version !== undefined) this.version = options.version;
    if (options.index !== undefined) this.index = options.index;
  }
}

/** The refusal of one server in protected mode. Its message names the remedy, so protocols pass it on instead of their own. */
export class ProtectedModeError extends KvraftError {
  constructor(message: string) {
    super('UNAUTHENTICATED', message);
  }
}

/** How the message of that refusal starts. A client of etcd's protocol has nothing else to recognize it by. */
export const PROTECTED_MODE_PREFIX = 'kvraft is running in protected mode';

/** Returns the message of any thrown value. */
export function messageOf(error: unknown): string {
  // When all addresses of a host fail, Node throws an AggregateError with an empty message.
  if (error instanceof AggregateError && error.message === '')
    return error.errors.map((each) => messageOf(each)).join(', ');
  return error instanceof Error ? error.message : String(error);
}

/** Whether the error comes from a system call (no permission, no space). Such errors need no stack trace. */
export function isSystemError(error: unknown): boolean {
  return error instanceof Error && 'syscall' in error;
}

/** Whether this is a `KvraftError` or a system error with this code. */
export const hasCode = (error: unknown, code: ErrorCode | `E${string}`): boolean =>
  (error as { readonly code?: unknown } | null)?.code === code;

/**
 * System errors that may clear without intervention, when another process exits, a network comes up or a disk recovers.
 */
const transient: ReadonlySet<unknown> = new Set([
  ...['EADDRINUSE', 'EADDRNOTAVAIL', 'EAI_AGAIN'],
  ...['EROFS', 'ENOSPC', 'EDQUOT', 'EMFILE', 'ENFILE'],
]);

/** Creates the error for an unavailable port or directory. It is `retryable` if the cause may be temporary. */
export function refusedBySystem(message: string, cause: unknown): KvraftError {
  const retryable = transient.has((cause as { readonly code?: unknown }).code);
  return new KvraftError('INVALID_CONFIG', message, { cause, retryable });
}

/** Creates the error for an invalid argument, option or request. */
export const invalid = (message: string): KvraftError => new KvraftError('INVALID_ARGUMENT', message);

/** Creates the error for an invalid setting, or for a file that one names. */
export const misconfigured = (message: string, cause?: unknown): KvraftError =>
  new KvraftError('INVALID_CONFIG', message, { cause });

/** Creates the error for invalid bytes from a socket. The caller must close that connection. */
export const protocolError = (message: string, cause?: unknown): KvraftError =>
  new KvraftError('PROTOCOL', message, { cause });

/** Runs a decoder, and returns a `PROTOCOL` error instead of throwing it. Other errors are rethrown. */
export function decoded<T>(decode: () => T): T | KvraftError {
  try {
    return decode();
  } catch (error) {
    if (error instanceof KvraftError && error.code === 'PROTOCOL') return error;
    throw error;
  }
}
