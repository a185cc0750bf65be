import type { Clock, Timer } from '../../../base/clock.ts';
import { damageOfRead, type Scrub } from '../../../common/damage.ts';
import { messageOf, type KvraftError } from '../../../common/errors.ts';
import { FailureLog } from '../../../common/failure-log.ts';
import type { Logger } from '../../../base/logger.ts';
import type { Prng } from '../../../base/prng.ts';
import type { Store } from '../../../storage/store/store.ts';
import type { Wal } from '../../../storage/wal/wal-types.ts';
import type { Identity } from '../members/identity.ts';
import type { Damage } from './damage.ts';

/** About 8 MB per second. */
const BYTES_PER_MS = 8_000;
/** A slice of work ends after this many bytes or this long, because requests wait for it. */
const SLICE_BYTES = 512 * 1024;
const SLICE_MS = 1;
/** The pause after a slice is at least this many times its duration, so a scrub takes at most 2% of the event loop. */
const PAUSE_PER_WORK = 49;
/** Without this limit, a slice during which the process was suspended would stop the scrub for days. */
const PAUSE_MS_MAX = 5_000;
/** The first pass starts early, so that a server that restarts often is scrubbed too. */
const FIRST_DELAY_MS_MAX = 10 * 60_000;
/** The longest pause after a pass that could not read a file. */
const RETRY_MS_MAX = 20_000;

/** A `Scrub` that returns whether it has verified everything. */
type Pass = Generator<number, boolean>;

export interface ScrubberParts {
  readonly identity: Pick<Identity, 'verify'>;
  readonly wal: Pick<Wal, 'scrub'>;
  readonly store: Pick<Store, 'scrubEntries' | 'scrubFiles' | 'fail'>;
  readonly damage: Pick<Damage, 'report'> & Partial<Pick<Damage, 'fatalRequest'>>;
  readonly clock: Clock;
  readonly prng: Prng;
  readonly logger: Logger;
  /** The longest pause between two passes. */
  readonly intervalMs: number;
}

/** Verifies all files of a data directory again and again, in the background and at a bounded rate. */
export class Scrubber {
  /** The number of bytes verified so far. */
  bytes = 0;
  /** The wall-clock time at which the last pass ended that verified everything, or null. */
  completedAtMs: number | null = null;
  /** Called at the end of such a pass. */
  onComplete: () => void = () => undefined;
  readonly #parts: ScrubberParts;
  readonly #failures: FailureLog;
  /** Whether the current pass has failed for a reason other than damage. */
  #hasFailed = false;
  #pass: Pass | null = null;
  #timer: Timer | null = null;

  constructor(parts: ScrubberParts) {
    this.#parts = parts;
    this.#failures = FailureLog.of(parts.logger, parts.clock);
  }

  start(): void {
    this.#rest(Math.min(this.#parts.intervalMs, FIRST_DELAY_MS_MAX));
  }

  stop(): void {
    this.#timer?.cancel();
    this.#pass?.return(false);
  }

  /** The pause is random, so that the servers of a cluster do not scrub at the same time. */
  #rest(msMax: number): void {
    const { clock, prng } = this.#parts;
    this.#pass = null;
    this.#timer = clock.setTimer((msMax * (1 + prng.float())) / 2, this.#slice);
  }

  readonly #slice = (): void => {
    const { clock, intervalMs } = this.#parts;
    const pass = (this.#pass ??= this.verifyAll());
    const startMs = clock.monotonicMs();
    let bytes = 0;
    let tookMs = 0;
    while (bytes < SLICE_BYTES && tookMs < SLICE_MS) {
      const step = pass.next();
      if (step.done === true)
        return this.#rest(Math.min(intervalMs, this.#hasFailed ? RETRY_MS_MAX : Infinity));
      bytes += step.value;
      this.bytes += step.value;
      tookMs = clock.monotonicMs() - startMs;
    }
    const pauseMs = Math.max(bytes / BYTES_PER_MS, Math.min(PAUSE_PER_WORK * tookMs, PAUSE_MS_MAX));
    this.#timer = clock.setTimer(pauseMs, this.#slice);
  };

  /** One pass, at the caller's pace. It reports damage instead of throwing. */
  *verifyAll(): Pass {
    const { store, damage, clock } = this.#parts;
    this.#hasFailed = false;
    // Damage among the entries can hide a key from reads, so the state must not be used any more.
    // After a fatal request, it is not used anyway, and the store reports no further failure.
    const hasEntries = yield* this.#attempt(store.scrubEntries(), (error) =>
      damage.fatalRequest == null ? store.fail(error) : damage.report(error),
    );
    const hasFiles = yield* this.#attempt(this.#verifyFiles(), (error) => damage.report(error));
    if (!this.#hasFailed) this.#failures.succeeded('scrub');
    if (!hasEntries || !hasFiles) return false;
    this.completedAtMs = clock.wallMs();
    this.onComplete();
    return true;
  }

  *#verifyFiles(): Scrub {
    const { identity, wal, store } = this.#parts;
    identity.verify();
    yield* wal.scrub();
    yield* store.scrubFiles();
  }

  *#attempt(scrub: Scrub, onDamage: (error: KvraftError) => void): Pass {
    try {
      yield* scrub;
      return true;
    } catch (error) {
      const damage = damageOfRead(error);
      this.#hasFailed ||= damage === null;
      if (damage === null) this.#failures.failed('scrub', `cannot scrub the data: ${messageOf(error)}`);
      else onDamage(damage);
      return false;
    }
  }
}
