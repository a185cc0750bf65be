/** The failures of an export, by how it reacts to them. */
import { KvraftError } from '../../../common/errors.ts';
import { isOutOfMemory, isTransient } from '../transient.ts';

/** Continuing could destroy data in Redis, so the export ends. */
export class Refusal extends KvraftError {
  constructor(message: string) {
    super('VERSION_MISMATCH', message);
  }
}

/** A failover has replaced the server that the export has written to, or may have. */
export class DeposedTarget extends Refusal {}

/** Changes alone cannot bring Redis up to date, so the export compares all keys again. */
export class ComparisonNeeded extends KvraftError {
  constructor(message: string) {
    super('VERSION_MISMATCH', message);
  }
}

/** Redis has refused or not answered a request, which the export can repeat. */
export class TargetFailure extends KvraftError {
  /** False if the cause is probably a mistake in the setup, such as a missing permission. */
  readonly isTransient: boolean;

  constructor(cause: KvraftError, message: string) {
    // `PERMISSION_DENIED` would refer the user to the credentials for kvraft.
    super(cause.code === 'UNREACHABLE' ? cause.code : 'INVALID_ARGUMENT', message, { cause });
    this.isTransient = isTransient(cause);
  }
}

export const isTargetFull = (error: unknown): boolean =>
  error instanceof TargetFailure && isOutOfMemory(error.cause);

export const mayBeFailover = (error: unknown): boolean =>
  error instanceof DeposedTarget ||
  (error instanceof TargetFailure && error.isTransient && !isTargetFull(error));

export const missingFieldExpiry = (): Refusal =>
  new Refusal(
    'hash fields in kvraft have expiry times, which this server cannot store: use Redis 7.4, Valkey 9 or later, or remove them with HPERSIST',
  );

export const replacedCluster = (): Refusal =>
  new Refusal(
    'the cluster has been restored or replaced, so Redis may have newer data: to replace that, run the export again with --force',
  );
