import { isRoleChange, withoutConsent } from '../../../api/access-change.ts';
import { SHARED_OWNER, type Op } from '../../../api/ops.ts';
import { hasManyArguments, type RequestOrigin } from '../../../api/redis/request.ts';
import type { OpResult, Reply } from '../../../api/replies.ts';
import type { KvraftError } from '../../../common/errors.ts';
import type { ProposeOutcome, Replicator } from '../../../replication/replica/replicator.ts';
import { halfRestored } from '../../../state/backup/restore.ts';
import { encodeCommand, type Command } from '../../../state/commands.ts';
import { describeOp } from '../../../state/machine/describe.ts';
import type { KvStateMachine } from '../../../state/machine/machine.ts';
import { usesScripts } from '../../../state/redis/table.ts';
import type { Gate } from '../access/gate.ts';
import type { Policy } from '../access/policy.ts';
import type { Principal } from '../access/principal.ts';
import { fullDiskError, mayUseReserve } from './removals.ts';

export interface ProposerParts {
  readonly replica: Pick<Replicator<Reply>, 'propose'> & {
    readonly reserve: { readonly acceptsOnlyRemovals: boolean; readonly refusal: string };
    runLong<T>(work: () => T, isLarge: boolean): T;
  };
  readonly machine: KvStateMachine;
  readonly gate: Pick<Gate, 'auditor' | 'leaseHolders'>;
  readonly policy: Policy;
  readonly originOf: (principal: Principal) => RequestOrigin;
}

/** The steps that all writes share, whether they are in a client's session (`client-commands.ts`) or not (`sessionless-writes.ts`). */
export class Proposer {
  readonly #parts: ProposerParts;

  constructor(parts: ProposerParts) {
    this.#parts = parts;
  }

  /** While no checkpoint fits, the log cannot be compacted, so even a refused write would take the space that removals need. */
  spaceRefusal(ops: readonly Op[]): KvraftError | null {
    const { reserve } = this.#parts.replica;
    const isRefused = reserve.acceptsOnlyRemovals && !ops.every(mayUseReserve);
    return isRefused ? fullDiskError(ops, reserve.refusal) : null;
  }

  /** Names the principal in Redis requests and in new leases, whatever the client has sent. */
  signed(ops: readonly Op[], principal: Principal): readonly Op[] {
    return withOwner(ops.some(isRedis) ? this.withOrigin(ops, principal) : ops, principal);
  }

  /** A batch of the server's session has one user, the server, so a Redis request names its own. */
  withOrigin(ops: readonly Op[], principal: Principal): Op[] {
    const { quotas, redis } = this.#parts.machine;
    const origin = this.#parts.originOf(principal);
    // Clients of other protocols encode their own requests, and must not pose as a Redis client.
    const hasTags = principal.protocol === 'redis';
    return ops.map((op) => {
      if (op.op !== 'redis' || op.request === null) return op;
      const { database, resp, commands, watched, tag } = op.request;
      // Rate quotas need to learn which keys a script uses.
      if (quotas.limitsRates && usesScripts(op.request)) redis.reportAccesses();
      const request = { database, resp, commands, watched, origin, tag: hasTags ? tag : undefined };
      return { op: 'redis', request };
    });
  }

  /** Every write of every client is encoded and proposed here. */
  propose(
    command: Command,
    deadlineMs: number,
    done: (outcome: ProposeOutcome<Reply>) => void,
    beganMs?: number,
    sender?: Principal,
  ): void {
    const answer: typeof done = (outcome) =>
      done(
        outcome.ok && outcome.result.status === 'half-restored'
          ? { ok: false, error: halfRestored() }
          : outcome,
      );
    const bytes = this.runOn(command.command === 'batch' ? command.ops : [], () =>
      encodeCommand(forLog(command), this.#parts.machine.release),
    );
    this.#parts.replica.propose(bytes, deadlineMs, answer, beganMs, sender);
  }

  /** Runs work that visits every argument of these operations. */
  runOn<T>(ops: readonly Op[], work: () => T): T {
    return ops.some(isLargeRedis) ? this.#parts.replica.runLong(work, true) : work();
  }

  /** Records who holds the leases of a write, and audits and counts the keys that its Redis requests have used. */
  observe(ops: readonly Op[], results: readonly OpResult[], principal: Principal): void {
    const { gate, policy } = this.#parts;
    gate.leaseHolders.saw(ops, results, principal);
    for (const [at, { accesses }] of results.entries()) {
      const op = ops[at];
      if (op?.op !== 'redis' || op.request === null || accesses === undefined) continue;
      gate.auditor?.recordAccesses(principal, op.request, accesses);
      policy.countUndeclared(principal, op.request, accesses);
    }
  }
}

/**
 * A full disk refuses a write before it reaches the state machine, so there is no result to record. If it has refused only a
 * repetition, the write may have been executed.
 */
export function noteFullDisk(
  { code, outcome }: KvraftError,
  [first]: readonly Op[],
  principal: Principal,
): void {
  if (code === 'NO_SPACE' && outcome !== 'unknown' && first !== undefined)
    principal.refused('diskSpace', describeOp(first));
}

/** Servers of earlier releases cannot decode `liftRestrictions`, and the state machine does not need it. */
function forLog(command: Command): Command {
  if (command.command !== 'batch' || !command.ops.some(({ op }) => op === 'access')) return command;
  const ops = command.ops.map((op) =>
    op.op === 'access' && isRoleChange(op.change) ? { ...op, change: withoutConsent(op.change) } : op,
  );
  return { ...command, ops };
}

const isLargeRedis = (op: Op): boolean =>
  op.op === 'redis' && op.request !== null && hasManyArguments(op.request);

export const isRedis = ({ op }: Op): boolean => op === 'redis';

/** A lease gets the user and the name of the client that creates it, whatever the request says. */
function withOwner(ops: readonly Op[], { userId, clientName }: Principal): readonly Op[] {
  if (!ops.some(createsLease)) return ops;
  return ops.map((op) => {
    if (!createsLease(op) || (op.op === 'lease-open' && op.owner === SHARED_OWNER)) return op;
    const { owner: _owner, clientName: _clientName, ...grant } = op;
    const owned = userId === 0 ? grant : { ...grant, owner: userId };
    return clientName === '' ? owned : { ...owned, clientName };
  });
}

const createsLease = (op: Op): op is Extract<Op, { readonly op: 'lease-grant' | 'lease-open' }> =>
  op.op === 'lease-grant' || op.op === 'lease-open';
