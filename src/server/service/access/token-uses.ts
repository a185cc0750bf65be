import type { Clock } from '../../../base/clock.ts';
import type { KvStateMachine } from '../../../state/machine/machine.ts';

/** A use is recorded only if the recorded one is at least this old, which bounds the log entries for each token. */
export const USE_RESOLUTION_MS = 10 * 60_000;
/** How long a command waits for a majority. A first login can wait for two commands. */
const WRITE_MS_MAX = 1_000;
const COMMAND_TOKENS_MAX = 1_000;

export interface TokenUsesSetup {
  readonly machine: Pick<KvStateMachine, 'access' | 'epochMs'>;
  readonly clock: Clock;
  readonly logTimeMs: () => number;
  /** False while the cluster cannot take a write, or needs its remaining disk space for removals. */
  readonly canWrite: () => boolean;
  /** Proposes the command that records a use of these tokens, and calls back with whether it was applied. */
  readonly write: (tokens: readonly string[], deadlineMs: number, done: (isApplied: boolean) => void) => void;
}

/** Records in the replicated state when the clients of this server use their tokens, one command at a time. */
export class TokenUses {
  /** Incremented by `tick`. A connection reports its token with its first request in each period. */
  period = 0;
  readonly #setup: TokenUsesSetup;
  /** The tokens whose use has not been recorded yet, each with the logins that wait for it. */
  readonly #pending = new Map<string, (() => void)[]>();
  #isWriting = false;
  /** True from a failed command until one succeeds. Meanwhile, no login waits, and only `tick` retries. */
  #isFailing = false;

  constructor(setup: TokenUsesSetup) {
    this.#setup = setup;
  }

  /** Call this every few seconds. */
  tick(): void {
    this.period++;
    this.#write();
  }

  /** Whether a use of this token would be recorded now. */
  isDue(id: string): boolean {
    const { machine, logTimeMs } = this.#setup;
    const { epochMs } = machine;
    if (epochMs === null) return false;
    // The cluster's clock can be set back.
    return Math.abs(logTimeMs() + epochMs - (this.#usedAtMs(id) ?? Infinity)) >= USE_RESOLUTION_MS;
  }

  /**
   * Notes a use of a valid token. Calls back at once, except that the first use of a token waits until it is recorded, so that a crash
   * of this server cannot make the token look unused. It does not wait for a cluster that cannot record it.
   */
  note(id: string, done?: () => void): void {
    if (!this.isDue(id)) return done?.();
    const waiting = this.#pending.get(id) ?? [];
    if (!this.#pending.has(id) && !this.#isFailing) this.#setup.clock.defer(() => this.#write());
    this.#pending.set(id, waiting);
    if (done === undefined) return;
    if (this.#usedAtMs(id) === undefined && !this.#isFailing) waiting.push(done);
    else done();
  }

  #usedAtMs(id: string): number | undefined {
    const { access } = this.#setup.machine;
    return access.users.get(access.ownerOf(id) ?? '')?.tokens[id]?.usedAtMs;
  }

  #write(): void {
    if (this.#isWriting || this.#pending.size === 0) return;
    const { clock, canWrite, write } = this.#setup;
    if (!canWrite()) return this.#failed();
    const tokens = [...this.#pending.keys()].slice(0, COMMAND_TOKENS_MAX);
    this.#isWriting = true;
    write(tokens, clock.monotonicMs() + WRITE_MS_MAX, (isApplied) => {
      this.#isWriting = false;
      if (!isApplied) return this.#failed();
      this.#isFailing = false;
      for (const id of tokens) {
        const waiting = this.#pending.get(id) ?? [];
        this.#pending.delete(id);
        for (const done of waiting) done();
      }
      this.#write();
    });
  }

  #failed(): void {
    this.#isFailing = true;
    for (const waiting of this.#pending.values()) for (const done of waiting.splice(0)) done();
  }
}
