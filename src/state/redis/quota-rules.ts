/**
 * Which Redis requests a storage quota or a nearly full disk can refuse. A consumer often stores more than it removes, for example a pending entry, so
 * refusing all growth would keep a full queue full. The row of each write states its rule, which is replicated behavior:
 *
 * - `waived` if Redis runs the command at `maxmemory`, because it lacks the flag `denyoom`.
 * - `moving` if it moves data, possibly from under another quota. Redis refuses these for lists, with which workers take their jobs.
 * - `enforced` for all others.
 */
import type { QuotaRule } from '../keys/quotas.ts';

/** Finds the rule for a request: the strictest one among its commands and scripts. */
export class RequestQuotaRule {
  rule: QuotaRule = 'waived';
  /** `undecided` until the first write of a script without flags, which decides for the whole script. */
  #script: 'none' | 'undecided' | 'decided' = 'none';

  /** Call this before each write command, with its rule. */
  write(rule: QuotaRule): void {
    if (this.#script === 'decided') return;
    if (this.#script === 'undecided') this.#script = 'decided';
    if (this.rule !== 'enforced') this.#raise(rule);
  }

  /** `declared` is the rule that the script's flags give, or null if it has no shebang line. */
  beginScript(declared: QuotaRule | null): void {
    this.#script = declared === null ? 'undecided' : 'decided';
    if (declared !== null) this.#raise(declared);
  }

  endScript(): void {
    this.#script = 'none';
  }

  #raise(rule: QuotaRule): void {
    if (rule === 'enforced' || this.rule === 'waived') this.rule = rule;
  }
}
