import { isSystemError, KvraftError, type ErrorCode } from './errors.ts';

/** The exit codes that all commands share. */
export const exitCodes = {
  done: 0,
  /** The key does not exist, a condition was not met, or the command failed locally. */
  failed: 1,
  /** Invalid arguments, an invalid configuration, or missing credentials or permissions. */
  usage: 2,
  /** The log or the state on disk is damaged. */
  damaged: 3,
  /** The cluster is unavailable: no server responds, or there is no quorum. */
  unreachable: 4,
  /** A write was sent, but its outcome is unknown. It may still be applied. */
  unknown: 5,
} as const;

/** Errors that say nothing about a key or condition. A script must not mistake them for a negative result. */
const noAnswer: ReadonlySet<ErrorCode> = new Set<ErrorCode>([
  'CLOSED',
  'INTERNAL',
  'NOT_LEADER',
  'NO_SPACE',
  'OVERLOADED',
  'PROTOCOL',
  'RESTORING',
  'SESSION_EXPIRED',
  'SNAPSHOT_EXPIRED',
  'STOPPED',
  'TIMEOUT',
  'UNSUPPORTED_VERSION',
]);

/** Returns the exit code for a command that failed with this error. */
export function exitCodeOf(error: unknown): number {
  if (!(error instanceof KvraftError)) return exitCodes.failed;
  switch (error.code) {
    case 'INVALID_CONFIG':
      // A supervisor should restart a server after a transient failure, such as a port in use.
      return error.retryable ? exitCodes.failed : exitCodes.usage;
    case 'INVALID_ARGUMENT':
    case 'UNAUTHENTICATED':
    case 'PERMISSION_DENIED':
    case 'WRONG_CLUSTER':
    case 'WRONG_INCARNATION':
      return exitCodes.usage;
    case 'COMPACTED':
      // A version that is no longer available says nothing about its keys.
      return error.outcome === 'unknown' ? exitCodes.unknown : exitCodes.usage;
    case 'LOG_DAMAGED':
    case 'STORE_DAMAGED':
      return exitCodes.damaged;
    case 'LOCK_LOST':
      // The lock was lost, but the command has exited and no write has an unknown outcome.
      return exitCodes.failed;
    case 'QUOTA_EXCEEDED':
      // A rate limit clears by itself. A storage quota stays exceeded until keys are deleted.
      return error.retryable ? exitCodes.unreachable : exitCodes.usage;
    case 'UNREACHABLE':
      return exitCodes.unreachable;
    default:
      if (error.outcome === 'unknown') return exitCodes.unknown;
      // A system error, such as a server's own disk being full, is a local failure and not an outage.
      return noAnswer.has(error.code) && !isSystemError(error.cause)
        ? exitCodes.unreachable
        : exitCodes.failed;
  }
}
