import type { Clock } from '../../base/clock.ts';
import type { KvraftError } from '../../base/errors.ts';
import { type AccessChange } from '../../kv/access/access-change.ts';
import { rowOf } from '../../kv/operations.ts';
import { isKeyOp, type Op } from '../../kv/ops.ts';
import { onlyKeyOf, touchedBy, type Transaction } from '../../kv/transactions/transaction.ts';
import type { Audit } from './audit.ts';

/** Whom a witness watches. */
export interface Watched {
  /** Empty: nobody knows. */
  readonly user: string;
  readonly peer: { readonly address: string };
}

/** Has the audit log say what one visitor does, as far as that is to be known. */
export class Auditor {
  readonly #audit: Audit;
  readonly #clock: Clock;
  readonly #watched: Watched;
  readonly #protocol: string;

  constructor(audit: Audit, clock: Clock, watched: Watched, protocol: string) {
    this.#audit = audit;
    this.#clock = clock;
    this.#watched = watched;
    this.#protocol = protocol;
  }

  /** Operations that go into the log, or did not, for this reason. */
  sawOps(ops: readonly Op[], refusal: KvraftError | null = null): void {
    if (!isDecision(refusal)) return;
    for (const op of ops) {
      if (isKeyOp(op)) {
        const right = rowOf(op).right === 'read' ? 'read' : 'write';
        if (this.#audit.concerns(right, op.key)) this.#record(op.op, op.key, refusal);
      } else if (op.op === 'transaction') this.#sawTransaction(op.transaction, refusal);
      else if (op.op === 'access') this.#sawAccess(op.change, refusal);
      else if (op.op === 'flush' && this.#audit.concerns('write', null)) this.#record(op.op, '', refusal);
    }
  }

  #sawTransaction(transaction: Transaction | null, refusal: KvraftError | null): void {
    if (transaction === null) return;
    for (const { right, range } of touchedBy(transaction)) {
      const key = onlyKeyOf(range);
      if (this.#audit.concerns(right, key)) this.#record('transaction', range.start, refusal);
    }
  }

  sawRead(key: string, refusal: KvraftError | null = null): void {
    if (isDecision(refusal) && this.#audit.concerns('read', key)) this.#record('get', key, refusal);
  }

  /** Many keys at once, of which nobody counts the ones that are to be known. */
  sawReads(action: 'range' | 'watch', start: string): void {
    if (this.#audit.concerns('read', null)) this.#record(action, start, null);
  }

  /** What only who manages everything may do, such as a backup. */
  sawManager(action: string, refusal: KvraftError | null, target = ''): void {
    if (isDecision(refusal) && !steps.has(action)) this.#record(action, target, refusal);
  }

  /** He may not do that to any key, so nobody looked at which one it was about. */
  sawDenial(right = 'read'): void {
    this.#tell(right, '', this.#watched.user, false);
  }

  /** Somebody has tried to enter under this name, and may not. */
  sawIntruder(name: string): void {
    this.#tell('login', name, '', false);
  }

  #sawAccess(change: AccessChange | null, refusal: KvraftError | null): void {
    if (change === null) return;
    const { action } = change;
    // A prefix of keys is bytes already.
    if ('prefix' in change) return this.#record(action, change.prefix, refusal);
    const of =
      'user' in change ? change.user : 'role' in change ? change.role : 'token' in change ? change.token : '';
    this.#record(action === 'switch' ? `users-${change.on ? 'on' : 'off'}` : action, asBytes(of), refusal);
  }

  #record(action: string, target: string, refusal: KvraftError | null): void {
    this.#tell(action, target, this.#watched.user, refusal === null);
  }

  #tell(action: string, target: string, user: string, allowed: boolean): void {
    const { address: from } = this.#watched.peer;
    const atMs = this.#clock.wallMs();
    this.#audit.record({ atMs, user, from, protocol: this.#protocol, action, target, allowed });
  }
}

/** Of a backup or a restore, whose beginning and end are known. */
const steps: ReadonlySet<string> = new Set(['restore-block', 'backup-next', 'backup-taken']);

/** A request that failed for another reason than who sent it was neither allowed nor refused. */
const isDecision = (refusal: KvraftError | null): boolean =>
  refusal === null || refusal.code === 'PERMISSION_DENIED' || refusal.code === 'UNAUTHENTICATED';

/** Keys are bytes, one per character, and so are targets. */
const asBytes = (text: string): string => Buffer.from(text).toString('latin1');
