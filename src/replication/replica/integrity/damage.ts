import { isDamage } from '../../../common/damage.ts';
import { KvraftError } from '../../../common/errors.ts';
import type { Logger } from '../../../base/logger.ts';
import type { Store } from '../../store/store.ts';

interface DamageParts {
  readonly store: Pick<Store, 'fail' | 'onFatal'>;
  readonly logger: Logger;
}

/**
 * What a replica knows about damage to its own data (docs/adr/0046-damage-and-repair.md). A damaged replica gives up
 * leadership. If its state can no longer be trusted, it is also *quarantined*: it applies nothing, serves nothing and
 * sends no snapshot, but still votes and stores entries, because the others may need it for their quorum.
 */
export class Damage {
  /** The most serious damage so far, or null. */
  error: KvraftError | null = null;
  isQuarantined = false;
  /** Whether a quarantine can end in a repair. Otherwise, damage to the state is fatal. */
  mayQuarantine: () => boolean = () => false;
  /** Called when `error` has changed, possibly in the middle of a read. */
  onChange: () => void = () => undefined;
  readonly #parts: DamageParts;
  readonly #schedule: () => void;

  /** `schedule` schedules a turn of the replica loop. */
  constructor(parts: DamageParts, schedule: () => void) {
    this.#parts = parts;
    this.#schedule = schedule;
    const { onFatal } = parts.store;
    parts.store.onFatal = (error) => {
      if (!this.contain(error)) onFatal(error);
    };
  }

  /** The error for clients during a quarantine. It omits the details, which can name a key. */
  get refusal(): KvraftError | null {
    if (!this.isQuarantined) return null;
    const message = 'the data of this server is damaged and awaits repair; try another server';
    return new KvraftError('NOT_LEADER', message, { retryable: true });
  }

  /** Records damage that cannot cause a wrong result, so that the replica continues to serve. */
  report(error: KvraftError): void {
    if (this.error === null) this.#record(error);
  }

  /** Quarantines the replica if the error is about damage. Returns false if the caller must treat the error as fatal. */
  contain(error: unknown): boolean {
    if (!isDamage(error) || !this.mayQuarantine()) return false;
    if (this.isQuarantined) return true;
    this.isQuarantined = true;
    // An entry may be half applied, so no checkpoint must follow.
    this.#parts.store.fail(error);
    this.#record(error);
    return true;
  }

  /** Runs work that the replica cannot survive being interrupted. */
  withoutQuarantine(work: () => void): void {
    const { mayQuarantine } = this;
    this.mayQuarantine = () => false;
    work();
    this.mayQuarantine = mayQuarantine;
  }

  #record(error: KvraftError): void {
    this.error = error;
    const { isQuarantined } = this;
    this.#parts.logger.error({ isQuarantined }, `the data of this server is damaged: ${error.message}`);
    this.#schedule();
    this.onChange();
  }
}
