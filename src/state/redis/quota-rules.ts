/**
 * Which Redis requests a storage quota or a nearly full disk can refuse. A consumer often stores more than it removes, for example a pending entry, so
 * refusing all growth would keep a full queue full. The rules follow those of Redis at `maxmemory`.
 */
import type { QuotaRule } from '../keys/quotas.ts';

/** Commands that Redis runs at `maxmemory`, because they lack the flag `denyoom`. */
// prettier-ignore
const WAIVED = new Set([
  'del', 'unlink', 'flushdb', 'flushall', 'expire', 'pexpire', 'expireat', 'pexpireat', 'persist', 'getdel', 'getex', 'hdel',
  'lpop', 'rpop', 'lmpop', 'blpop', 'brpop', 'blmpop', 'lrem', 'ltrim', 'spop', 'srem',
  'zpopmin', 'zpopmax', 'zmpop', 'bzpopmin', 'bzpopmax', 'bzmpop', 'zrem', 'zremrangebylex', 'zremrangebyrank', 'zremrangebyscore',
  'xreadgroup', 'xack', 'xclaim', 'xautoclaim', 'xdel', 'xtrim', 'xgroup|setid', 'xgroup|destroy', 'xgroup|delconsumer',
]);

/** Commands that move data, possibly from under another quota. Redis refuses those for lists, with which workers take their jobs. */
const MOVING = new Set(['rename', 'renamenx', 'move', 'smove', 'lmove', 'blmove', 'rpoplpush', 'brpoplpush']);

/** The rule for a write command. */
export const quotaRuleOf = (name: string): QuotaRule =>
  WAIVED.has(name) ? 'waived' : MOVING.has(name) ? 'moving' : 'enforced';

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
