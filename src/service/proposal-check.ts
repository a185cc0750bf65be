import type { KvraftError } from '../base/errors.ts';
import type { KvStateMachine } from '../kv/machine.ts';
import { tooNew } from '../kv/operations.ts';
import { isKeyOp, type CheckedAccess, type Op } from '../kv/ops.ts';
import type { Reply } from '../kv/replies.ts';
import { halfRestored } from '../kv/restore.ts';
import { touchedBy, type Transaction } from '../kv/transactions/transaction.ts';
import type { ReadOutcome, ReadRefusal, Replicator } from '../replica/replicator.ts';
import type { Caller } from './access/caller.ts';

/** What a server knows of the cluster, as of the last entry that was applied here. */
export interface ClusterFacts {
  readonly machine: Pick<KvStateMachine, 'release' | 'access'>;
  readBarrier(deadlineMs: number, done: (outcome: ReadOutcome) => void): void;
}

/** Why this caller may not have these operations proposed, as far as this server knows; null: he may. */
export const refusalOf = (
  ops: readonly Op[],
  caller: Caller,
  { machine }: ClusterFacts,
): KvraftError | null => tooNew(ops, machine.release) ?? caller.refusalOf(ops);

/**
 * Calls back with why not; null: he may. To be asked where `refusalOf` has refused: a server that is behind does not know yet what has
 * changed.
 */
export function confirmRefusal(
  ops: readonly Op[],
  caller: Caller,
  facts: ClusterFacts,
  deadlineMs: number,
  done: (refusal: KvraftError | null) => void,
): void {
  facts.readBarrier(deadlineMs, (outcome) =>
    done(outcome.ok ? refusalOf(ops, caller, facts) : outcome.error),
  );
}

/** The keys of which operations ask more than whether a condition holds, one by one: mostly nobody counts them. */
export function* keysOf(ops: readonly Op[]): Generator<string, undefined> {
  for (const op of ops) {
    if (op.op === 'transaction') yield* keysTouchedBy(op.transaction);
    else if (isKeyOp(op) && op.op !== 'check') yield op.key;
  }
}

/** Of a range: where it begins. */
function* keysTouchedBy(transaction: Transaction | null): Generator<string, undefined> {
  if (transaction !== null) for (const { range } of touchedBy(transaction)) yield range.start;
  return undefined;
}

/** What goes into the log with a batch that was looked at just now; empty as long as there were never any users. */
export const checkedNow = (
  { userId }: Caller,
  { machine }: ClusterFacts,
): { readonly access?: CheckedAccess } => {
  const { version } = machine.access;
  return version === 0 ? {} : { access: { user: userId, version } };
};

/** Leases belong to who makes them, whatever he says. */
export function withOwner(ops: readonly Op[], { userId }: Caller): readonly Op[] {
  if (!ops.some(makesLease)) return ops;
  return ops.map((op) => {
    if (!makesLease(op)) return op;
    const { owner: _said, ...grant } = op;
    return userId === 0 ? grant : { ...grant, owner: userId };
  });
}

const makesLease = (op: Op): op is Extract<Op, { readonly op: 'lease-grant' | 'lease-open' }> =>
  op.op === 'lease-grant' || op.op === 'lease-open';

/** What tells how far the state is whole. */
export interface Restorable {
  /** Whether there is only a part of a backup as yet. */
  readonly isHalfRestored: boolean;
}

/** The same replicator, which refuses clients as long as they would take a part of a backup for the whole. */
export const unlessHalfRestored = (
  replicator: Replicator<Reply>,
  machine: Restorable,
  // One for all reads: there are many.
  refusal: ReadRefusal = () => (machine.isHalfRestored ? halfRestored() : null),
): Replicator<Reply> => ({
  propose(command, deadlineMs, done, beganMs) {
    const answer: typeof done = (outcome) => {
      const isRefused = outcome.ok && outcome.result.status === 'half-restored';
      done(isRefused ? { ok: false, error: halfRestored() } : outcome);
    };
    replicator.propose(command, deadlineMs, answer, beganMs);
  },
  readBarrier(deadlineMs, done) {
    replicator.readBarrier(deadlineMs, done, refusal);
  },
  leaderServer: () => replicator.leaderServer(),
});
