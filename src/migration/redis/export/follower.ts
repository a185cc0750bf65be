/** `kvraft export redis --follow`: keeps Redis equal to a recent state of kvraft, through failures of both. */
import { retry, type Attempt } from '../../../base/retry.ts';
import { ReplyError } from '../../../api/collections/commands.ts';
import { KvraftError } from '../../../common/errors.ts';
import { asksToSwitch } from '../../stop-signal.ts';
import { ChangeTracker } from './changes/change-tracker.ts';
import { ComparisonNeeded, Refusal, replacedCluster, TargetFailure } from './failures.ts';
import { copyAll, type CopyOptions } from './full-copy.ts';
import { Mirror, type MirrorOptions } from './mirror.ts';
import { checkDatabases } from './safeguards.ts';
import { Status } from './status.ts';
import type { Target } from './target.ts';

const RETRY_MS = 1_000;
const RETRY_MS_MAX = 60_000;
/** Without changes, the checkpoint is written at this interval, which detects a failure of Redis and other writers. */
const HEARTBEAT_MS = 500;
/** While Redis is unavailable, this much of the log is kept. */
const SPOOLED_BYTES_MAX = 1024 * 1024 * 1024;
/** The export gives up if its first copy turns out wrong this often. */
const FIRST_COPIES_MAX = 3;
/** A switch fails if writes continue for this long after Redis has caught up. */
const LAST_WRITES_MS_MAX = 3_000;
/** Errors of kvraft that waiting does not fix. */
const FINAL = ['INVALID_CONFIG', 'UNSUPPORTED_VERSION', 'PERMISSION_DENIED', 'UNAUTHENTICATED'];

export interface FollowOptions extends MirrorOptions, CopyOptions {
  /** Removes the time limit that follows the stop signal. */
  readonly cancelDeadline: () => void;
}

export class ExportFollower {
  readonly #target: Target;
  readonly #options: FollowOptions;
  readonly #status: Status;
  #hasCopied = false;
  #appliedMs = 0;

  constructor(target: Target, options: FollowOptions) {
    this.#target = target;
    this.#options = options;
    this.#status = new Status(options.reporter);
  }

  /** Resolves after Ctrl-C, once the writers have stopped and Redis has all their changes. `check` precedes the first write. */
  async run(check: (mirror: Mirror) => Promise<void>): Promise<void> {
    using status = this.#status;
    for (let source: string | null = null; ;) {
      await using mirror = await this.#open();
      if (source === null) await this.#retrying(mirror, () => check(mirror));
      source ??= mirror.position.source;
      if (source !== mirror.position.source) throw replacedCluster();
      try {
        return await this.#follow(mirror);
      } catch (error) {
        if (!(error instanceof KvraftError && error.code === 'COMPACTED')) throw error;
        status.fail(`${error.message}; reading a new snapshot`);
      }
    }
  }

  #open(): Promise<Mirror> {
    const { stopped } = this.#options;
    return retry(() => Mirror.open(this.#options), {
      signal: stopped,
      delayMs: RETRY_MS,
      faultOf: (error) =>
        error instanceof KvraftError &&
        !(stopped.aborted || error instanceof Refusal || FINAL.includes(error.code))
          ? `kvraft: ${error.message}`
          : null,
      onFault: this.#onFault,
    });
  }

  #follow(mirror: Mirror): Promise<void> {
    const changes = new ChangeTracker(mirror.machine, this.#target.isExported);
    let copies = 0;
    const follow = async ({ failures, recovered }: Attempt): Promise<void> => {
      if (failures > 0) await this.#target.reconnect();
      copies++;
      await this.#retrying(mirror, () => this.#copy(mirror, changes));
      recovered();
      do await this.#step(mirror, changes);
      while (!this.#options.stopped.aborted);
      return this.#finish(mirror, changes);
    };
    return retry(follow, {
      signal: this.#options.stopped,
      delayMs: (failures) => Math.min(RETRY_MS * (2 ** (failures - 1) - 1), RETRY_MS_MAX),
      faultOf: (error) =>
        error instanceof ComparisonNeeded && (this.#hasCopied || copies < FIRST_COPIES_MAX)
          ? `${error.message}; comparing all keys again`
          : null,
      onFault: this.#onFault,
    });
  }

  /** Throws the stop signal, and keeps the checkpoint, unless the operator has asked to switch and the writers have stopped. */
  async #finish(mirror: Mirror, changes: ChangeTracker): Promise<void> {
    const [{ stopped, cancelDeadline }, status] = [this.#options, this.#status];
    if (!asksToSwitch(stopped)) stopped.throwIfAborted();
    // A switch waits through a failover. During a reported outage, Ctrl-C more likely means that the operator is falling back.
    if (status.isInSync) cancelDeadline();
    this.#options.reporter.info('waiting for the last changes: press Ctrl-C again to give up');
    const stoppedMs = performance.now();
    while (status.syncedMs <= stoppedMs) await this.#step(mirror, changes);
    const caughtUpMs = performance.now();
    while (!status.isSafe) {
      if (status.writtenMs > caughtUpMs + LAST_WRITES_MS_MAX) stopped.throwIfAborted();
      await this.#step(mirror, changes);
    }
    await this.#target.finish();
  }

  async #copy(mirror: Mirror, changes: ChangeTracker): Promise<void> {
    // The copy includes the changes so far, so they need not be sent.
    const startMs = performance.now();
    while ((mirror.spool?.bytes ?? 0) > 0 && mirror.syncedMs < startMs) {
      await mirror.advance(changes);
      if (mirror.fault !== null) this.#status.fail(mirror.fault);
    }
    this.#status.writtenMs = performance.now();
    await checkDatabases(mirror, this.#target);
    if (this.#hasCopied) this.#status.fault = 'Redis may be inconsistent while all keys are compared';
    await copyAll(mirror, this.#target, this.#options);
    if (!this.#hasCopied)
      this.#options.reporter.info(
        'following kvraft: to move to Redis, stop the writers, wait until it is safe, then press Ctrl-C',
      );
    this.#hasCopied = true;
  }

  /** Copies one batch of changes. */
  async #step(mirror: Mirror, changes: ChangeTracker): Promise<void> {
    const status = this.#status;
    await mirror.advance(changes);
    await checkDatabases(mirror, this.#target);
    if (changes.hasWrites) status.writtenMs = performance.now();
    if (
      changes.keys.size > 0 ||
      changes.hasWrites ||
      changes.hasOverflowed ||
      performance.now() - this.#appliedMs >= HEARTBEAT_MS
    ) {
      await this.#retrying(mirror, () => this.#target.apply(mirror.position, changes));
      this.#appliedMs = performance.now();
    }
    status.changes += changes.keys.size;
    status.syncedMs = mirror.syncedMs;
    status.fault = changes.hasBacklog
      ? "updating expiry times, because the cluster's clock has moved"
      : mirror.fault;
    status.start();
  }

  /** Repeats an action while Redis fails. A mistake in the setup ends the export only before its first copy is complete. */
  #retrying(mirror: Mirror, action: () => Promise<void>): Promise<void> {
    const attempt = async ({ failures }: Attempt): Promise<void> => {
      if (failures > 0) await this.#target.reconnect();
      await action().catch((error: unknown) => {
        throw error instanceof ReplyError ? new TargetFailure(error, `Redis: ${error.message}`) : error;
      });
    };
    const faultOf = (error: unknown): string | null => {
      if (!(error instanceof TargetFailure && (error.isTransient || this.#hasCopied))) return null;
      if ((mirror.spool?.bytes ?? 0) <= SPOOLED_BYTES_MAX) return error.message;
      this.#status.fail(error.message);
      throw new ComparisonNeeded('too many changes are waiting for Redis');
    };
    return retry(attempt, {
      signal: this.#options.closed,
      delayMs: RETRY_MS,
      faultOf,
      onFault: this.#onFault,
    });
  }

  /** Only `#step` ends a fault, because Redis is not in sync before the next batch. */
  readonly #onFault = (fault: string | null): void => {
    if (fault !== null) this.#status.fail(fault);
  };
}
