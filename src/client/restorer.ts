import type { Clock } from '../base/clock.ts';
import { KvraftError } from '../common/errors.ts';
import { MARGIN } from '../api/version-margin.ts';
import { parseReply, type RpcRestore } from '../api/rpc/rpc-replies.ts';
import type { RestoreRequest } from '../api/rpc/rpc-requests.ts';
import type { ClientCore } from './core.ts';
import type { CallOutcome } from './pending-call.ts';

/** The delay before resending a block that arrived out of order. */
const RETRY_MS = 5;

export { versionAfter } from '../api/version-margin.ts';

/**
 * True if a cluster at `version` could reuse a version that another cluster issued after its backup at `backupVersion`.
 */
export const mayRepeat = (version: number, backupVersion: number): boolean =>
  version < backupVersion + MARGIN;

/** The backup's metadata, which a restore needs before the first block. */
export interface RestoredBackup {
  /** The backup's ID, as 32 hexadecimal digits. */
  readonly id: string;
  /** The restored cluster issues versions above this one. See `versionAfter`. */
  readonly version: number;
  readonly logTimeMs: number;
  /** The wall-clock time at `logTimeMs`. */
  readonly takenAtMs: number;
  /** The ID of the backup's cluster. */
  readonly source?: string;
}

/**
 * Restores a backup into an empty cluster, block by block. Every step is idempotent, so this or another
 * client can resume an interrupted restore. Each callback is called once.
 */
export class Restorer {
  readonly #core: ClientCore;
  readonly #clock: Clock;
  readonly #timeoutMs: number;
  readonly #backup: RestoredBackup;

  /** `timeoutMs` applies to each step. */
  constructor(core: ClientCore, clock: Clock, timeoutMs: number, backup: RestoredBackup) {
    this.#core = core;
    this.#clock = clock;
    this.#timeoutMs = timeoutMs;
    this.#backup = backup;
  }

  /** Starts or resumes the restore, and reports the next block to send. `attempt` is a random number. */
  begin(attempt: number, done: (outcome: CallOutcome<RpcRestore>) => void): void {
    const { id: backup, ...fields } = this.#backup;
    this.#ask({ type: 'restore-begin', backup, attempt, ...fields }, done);
  }

  /** Sends a block; several can be in flight. Success means that the cluster has this block and all earlier ones. */
  send(number: number, block: Uint8Array, done: (outcome: CallOutcome<null>) => void): void {
    this.#ask({ type: 'restore-block', backup: this.#backup.id, number, block }, (outcome) => {
      if (!outcome.ok) return done(outcome);
      if (outcome.value.isOver) return done({ ok: false, error: aborted() });
      if (outcome.value.next > number) return done({ ok: true, value: null });
      this.#clock.setTimer(RETRY_MS, () => this.send(number, block, done));
    });
  }

  /** Completes the restore after `blocks` blocks, so that the cluster starts serving requests. */
  end(blocks: number, done: (outcome: CallOutcome<null>) => void): void {
    this.#ask({ type: 'restore-end', backup: this.#backup.id, blocks }, (outcome) => {
      if (!outcome.ok) return done(outcome);
      const { next, isOver } = outcome.value;
      done(isOver && next === blocks ? { ok: true, value: null } : { ok: false, error: aborted() });
    });
  }

  #ask(request: RestoreRequest, done: (outcome: CallOutcome<RpcRestore>) => void): void {
    const deadlineMs = this.#clock.monotonicMs() + this.#timeoutMs;
    this.#core.call({ request, parse: parseReply.restore, deadlineMs, waits: false, only: null }, done);
  }
}

const aborted = (): KvraftError =>
  new KvraftError(
    'NOT_FOUND',
    'another client aborted this restore, and the data restored so far was removed',
  );
