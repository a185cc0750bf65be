import { isDamage } from '../../../common/damage.ts';
import { KvraftError } from '../../../common/errors.ts';
import { FatalRequestError, type FatalRequest } from '../../../common/fatal-request.ts';
import type { Logger } from '../../../base/logger.ts';
import type { CoreNode } from '../../raft/core-node.ts';
import type { Store } from '../../../storage/store/store.ts';
import { excludes, type Verdict, type Verdicts } from './verdicts.ts';

interface DamageParts {
  readonly store: Pick<Store, 'fail' | 'onFatal'>;
  readonly node: Pick<CoreNode, 'logFault'>;
  readonly verdicts: Verdicts;
  readonly logger: Logger;
}

interface DamageLoop {
  /** Schedules a turn of the replica loop. */
  readonly schedule: () => void;
  /** Halts the replica loop for good. */
  readonly exclude: () => void;
}

/**
 * What a replica knows about damage to its own data (docs/adr/0046-damage-and-repair.md). A damaged replica gives up
 * leadership. If its state can no longer be trusted, it is also *quarantined*: it applies nothing, serves nothing and
 * sends no snapshot, but still votes and stores entries, because the others may need it for their quorum. If its log
 * cannot be trusted, it is also *excluded*: it takes no part in replication at all. `Verdicts` keeps both across restarts.
 *
 * A fatal request also quarantines a replica, but only until it restarts, because its files are intact.
 */
export class Damage {
  /** The most serious damage so far, or null. */
  error: KvraftError | null = null;
  isQuarantined = false;
  /** Whether the state must not be read. That of a replica that is only excluded is intact. */
  isStateDamaged = false;
  /** Whether fatal damage leaves a verdict too. The owner must then check for it before the next start. */
  recordsFatal = false;
  /** Whether a quarantine can end in a repair. Otherwise, damage to the state is fatal. */
  mayQuarantine: () => boolean = () => false;
  /** Called when `error` has changed, possibly in the middle of a read. */
  onChange: () => void = () => undefined;
  readonly #parts: DamageParts;
  readonly #loop: DamageLoop;

  constructor(parts: DamageParts, loop: DamageLoop) {
    this.#parts = parts;
    this.#loop = loop;
    const { onFatal } = parts.store;
    parts.store.onFatal = (error) => {
      if (!this.contain(error)) onFatal(error);
    };
  }

  /** The error for clients during a quarantine. It omits the details, which can name a key. */
  get refusal(): KvraftError | null {
    if (!this.isQuarantined) return null;
    return new KvraftError('NOT_LEADER', `${this.#refusalReason}; try another server`, { retryable: true });
  }

  get #refusalReason(): string {
    if (this.isClone) return 'this server is a clone';
    return this.fatalRequest === null
      ? 'the data of this server is damaged and awaits repair'
      : 'this server cannot apply a log entry: see kvraft status';
  }

  /** The request at which the replica has stopped applying the log, unless it has found worse since. */
  get fatalRequest(): FatalRequest | null {
    return this.error instanceof FatalRequestError ? this.error.request : null;
  }

  get isClone(): boolean {
    return this.#parts.verdicts.get('cloned') !== undefined;
  }

  /** What an excluded replica is waiting for, or an empty string. */
  get waiting(): string {
    const verdict = this.#parts.verdicts.exclusion;
    if (verdict === undefined) return '';
    if (verdict.kind === 'cloned') return `to be stopped, because it is a clone: ${verdict.reason}`;
    return `to be rebuilt ${verdict.kind === 'stale' ? 'from the others' : 'or recovered'}: ${verdict.reason}`;
  }

  /** Enforces the verdicts of earlier runs. */
  start(): void {
    for (const verdict of this.#parts.verdicts.all) {
      if (excludes(verdict.kind)) this.#exclude(verdict);
      else this.#quarantine(new KvraftError('STORE_DAMAGED', verdict.reason));
    }
  }

  /** Excludes the replica and returns false if its core has found a fault in the log. Call this before the core's output is used. */
  checkLog(): boolean {
    const { logFault } = this.#parts.node;
    if (logFault !== null) this.#exclude(logFault);
    return logFault === null;
  }

  excludeClone(reason: string): void {
    if (!this.isClone) this.#exclude({ kind: 'cloned', reason });
  }

  /** Excludes the replica, because the leader on this server lacks an entry that is committed here. */
  excludeDiverged(leaderServer: number): void {
    if (this.#parts.verdicts.get('diverged') !== undefined) return;
    const reason =
      `its committed entries contradict those of the leader, server ${leaderServer}, so one of them has returned from an older ` +
      'copy of its data; this server may have the only copy of acknowledged writes';
    this.#exclude({ kind: 'diverged', reason });
  }

  /** Records damage that cannot cause a wrong result, so that the replica continues to serve. */
  report(error: KvraftError): void {
    if (this.error === null || this.fatalRequest !== null) this.#record(error);
  }

  /** Quarantines the replica if the error is about damage or a fatal request. Returns false if the caller must treat the error as fatal. */
  contain(error: unknown): boolean {
    if (!(error instanceof FatalRequestError) && !isDamage(error)) return false;
    if (this.isStateDamaged) return true;
    if (error instanceof FatalRequestError) {
      this.#quarantine(error, `this server ${error.message}; see kvraft status`);
      return true;
    }
    const isContained = this.mayQuarantine();
    if (isContained || this.recordsFatal)
      this.#parts.verdicts.record({ kind: 'damaged', reason: error.message });
    if (isContained) this.#quarantine(error);
    return isContained;
  }

  /** Runs work that the replica cannot survive being interrupted. */
  withoutQuarantine(work: () => void): void {
    const { mayQuarantine } = this;
    this.mayQuarantine = () => false;
    work();
    this.mayQuarantine = mayQuarantine;
  }

  #quarantine(error: KvraftError, message?: string): void {
    this.isStateDamaged = true;
    this.isQuarantined = true;
    // An entry may be half applied, so no checkpoint must follow.
    this.#parts.store.fail(error);
    this.#record(error, message);
  }

  #exclude(verdict: Verdict): void {
    this.isQuarantined = true;
    this.#parts.verdicts.record(verdict);
    this.#loop.exclude();
    this.#record(new KvraftError('LOG_DAMAGED', verdict.reason), `this server is waiting ${this.waiting}`);
  }

  #record(error: KvraftError, message = `the data of this server is damaged: ${error.message}`): void {
    this.error = error;
    const { isQuarantined } = this;
    const bug = error instanceof FatalRequestError && error.cause instanceof Error ? error.cause : null;
    this.#parts.logger.error({ isQuarantined, ...(bug && { stack: bug.stack }) }, message);
    this.#loop.schedule();
    this.onChange();
  }
}
