import type { Op } from '../../../api/ops.ts';
import type { Clock } from '../../../base/clock.ts';
import { KvraftError } from '../../../common/errors.ts';
import type { KvStateMachine } from '../../../state/machine/machine.ts';
import type { Authorizer } from '../access/authorizer.ts';
import type { Gate } from '../access/gate.ts';
import type { Policy } from '../access/policy.ts';
import type { Principal } from '../access/principal.ts';
import type { Activity } from '../activity/activity.ts';
import type { WriteOutcome, WriteResult, WriteTerms } from '../requests.ts';
import { callOf, fail, withSpaceErrors, type Call } from './calls.ts';
import { PendingRenewals } from './pending-renewals.ts';
import { isRedis, noteFullDisk, type Proposer } from './proposer.ts';
import { mayUseReserve } from './removals.ts';
import { ServerSession } from './server-session.ts';
import type { MemoryAccount } from '../../../common/memory-account.ts';

export interface SessionlessParts {
  readonly machine: KvStateMachine;
  readonly clock: Clock;
  readonly memory: MemoryAccount;
  readonly gate: Pick<Gate, 'auditor' | 'refusals'>;
  readonly policy: Policy;
  readonly authorizer: Authorizer;
  readonly proposer: Proposer;
  readonly activity: Activity;
  /** The server itself. */
  readonly self: Principal;
  readonly leaseTtlMs: (lease: number) => number;
  /** The clock that deadlines are compared with. It falls behind while the cluster is stalled or the disk is slow. */
  readonly timeoutClockMs: () => number;
  /** Lets a test take the admitted writes in place of the server's session. */
  readonly enqueue?: ((call: Call) => void) | undefined;
}

const NOT_APPLIED: WriteResult = { status: 'not-applied', version: 0 };

/** Admits the writes of clients that have no session, and queues them in the server's own. */
export class SessionlessWrites {
  readonly #parts: SessionlessParts;
  readonly #renewals: PendingRenewals;
  readonly #session: ServerSession;
  /** The size of the unanswered writes. */
  #bytes = 0;

  constructor(parts: SessionlessParts) {
    const { machine, clock, memory, policy, proposer, activity, self, leaseTtlMs, timeoutClockMs } = parts;
    this.#parts = parts;
    this.#renewals = new PendingRenewals(clock, { leaseTtlMs, repeat: (call) => this.#repeat(call) });
    this.#session = new ServerSession(machine, clock, {
      memory,
      timeoutClockMs,
      propose: (...proposal) => proposer.propose(...proposal),
      executed: (calls, results) => {
        activity.begin();
        let first = 0;
        for (const { principal, ops } of calls) {
          if (principal !== self) activity.wrote(principal, ops, results, first);
          first += ops.length;
        }
      },
      recheck: (call) => {
        const current = this.#withCurrentUser(call);
        const isAllowed = current === call && policy.denial(call.principal, call) === null;
        if (!isAllowed) this.#admit(current);
        return isAllowed;
      },
    });
  }

  /** See `Service.write`. */
  write(
    ops: readonly Op[],
    deadlineMs: number,
    done: (outcome: WriteOutcome) => void,
    principal: Principal,
    terms?: WriteTerms,
  ): void {
    const { machine, clock, gate, policy, authorizer, proposer } = this.#parts;
    const refusal = proposer.spaceRefusal(ops);
    if (refusal !== null && isDivisible({ ops, terms }) && ops.some(mayUseReserve))
      return this.#writeRemovals(ops, refusal, deadlineMs, done, principal);
    // Fast path: most writes only change keys.
    const reportsAccesses = gate.auditor !== null || machine.quotas.limitsRates;
    const isPlain = ops.every(isPlainWrite) && !(reportsAccesses && ops.some(isRedis));
    const answer = (outcome: WriteOutcome): void => {
      this.#bytes -= call.bytes;
      if (outcome.ok) this.#parts.gate.refusals.recordResults(ops, outcome.results, principal);
      else noteFullDisk(outcome.error, ops, principal);
      const completed = isPlain ? outcome : this.#completed(ops, outcome, principal);
      done(withSpaceErrors(completed, ops.length === 1 || terms?.isAtomic === true));
    };
    const origin = { principal, checkedAt: machine.access.version, beganMs: clock.monotonicMs(), terms };
    const call = callOf(proposer.signed(ops, principal), deadlineMs, answer, origin);
    const failure = refusal ?? this.#memoryRefusal(principal);
    this.#bytes += call.bytes;
    if (failure !== null) return this.#failLater(call, failure);
    if (!policy.hasUnknownLease(ops)) return this.#admit(call);
    authorizer.catchUp(deadlineMs, (error) => (error === null ? this.#admit(call) : fail(call, error)));
  }

  /** Runs only the removals of a pipeline, so that its other requests cannot keep a full disk full. */
  #writeRemovals(
    ops: readonly Op[],
    refusal: KvraftError,
    deadlineMs: number,
    done: (outcome: WriteOutcome) => void,
    principal: Principal,
  ): void {
    const refusals = new Map<number, KvraftError>();
    const removals = ops.filter((op, at) => {
      if (mayUseReserve(op)) return true;
      refusals.set(at, refusal);
      noteFullDisk(refusal, [op], principal);
      return false;
    });
    const answer = (outcome: WriteOutcome): void =>
      done(outcome.ok ? withRefused(outcome, ops, refusals) : outcome);
    this.write(removals, deadlineMs, answer, principal);
  }

  #memoryRefusal(principal: Principal): KvraftError | null {
    if (this.#bytes <= this.#parts.memory.shareOf('writes') || principal === this.#parts.self) return null;
    const message = 'too many writes are waiting for the log: retry later';
    return new KvraftError('OVERLOADED', message, { retryable: true });
  }

  #failLater(call: Call, error: KvraftError): void {
    this.#parts.clock.defer(() => fail(call, error));
  }

  #admit(call: Call): void {
    const refusal = this.#parts.proposer.runOn(call.ops, () =>
      this.#parts.policy.decide(call.principal, call, false),
    );
    if (refusal === null) return this.#enqueue(call);
    this.#parts.authorizer.confirm(refusal, call.deadlineMs, (error) =>
      error === null ? this.#admitAgain(call) : fail(call, error),
    );
  }

  /** Decides on a refused call, now that a refusal is final. */
  #admitAgain(call: Call): void {
    const { machine, policy, authorizer } = this.#parts;
    const current = this.#withCurrentUser(call);
    if (current !== call) return this.#admit(current);
    const { principal } = call;
    const denial = policy.denial(principal, call);
    if (
      isDivisible(call) &&
      (denial === null || denial.code === 'PERMISSION_DENIED' || denial.code === 'TOO_LARGE')
    )
      return this.#admitEach(call);
    const confirmed = authorizer.check(principal, call);
    if (confirmed === null) this.#enqueue({ ...call, checkedAt: machine.access.version });
    else fail(call, confirmed);
  }

  /** The pipelined requests of a connection form one call, and one refusal is no reason to refuse the others. */
  #admitEach(call: Call): void {
    const { ops, results: earlier, deadlineMs, done, principal, beganMs } = call;
    const refusals = new Map<number, KvraftError>();
    const admitted = ops.filter((op, at) => {
      const refusal = this.#parts.authorizer.check(principal, { type: 'write', ops: [op] });
      if (refusal !== null) refusals.set(earlier.length + at, refusal);
      return refusal === null;
    });
    const answer = (outcome: WriteOutcome): void => {
      if (!outcome.ok) return fail(call, outcome.error);
      done(withRefused(outcome, ops, refusals, earlier));
    };
    const { stampMs, access } = this.#parts.machine;
    if (admitted.length === 0) return principal.guard.run(answer, { ok: true, results: [], stampMs });
    this.#enqueue(callOf(admitted, deadlineMs, answer, { principal, checkedAt: access.version, beganMs }));
  }

  /** Authentication can start while a call waits, and a connection with a certificate then becomes a user. */
  #withCurrentUser(call: Call): Call {
    const { ops, principal } = call;
    const isStale = (op: Op): boolean =>
      op.op === 'redis' && op.request !== null && op.request.origin?.user !== principal.user;
    return ops.some(isStale) ? { ...call, ops: this.#parts.proposer.withOrigin(ops, principal) } : call;
  }

  /** Queues an admitted write for the next batch. */
  #enqueue(call: Call): void {
    const { policy, enqueue } = this.#parts;
    if (enqueue !== undefined) return enqueue(call);
    const ops = policy.withoutUnknownLeases(call.ops);
    this.#session.enqueue(this.#renewals.track(ops === call.ops ? call : { ...call, ops }));
  }

  /** Queues a call again. It was counted and audited, so only its permissions are checked. */
  #repeat(call: Call): void {
    const denial = this.#parts.policy.denial(call.principal, call);
    if (denial === null) this.#session.enqueue({ ...call, principal: this.#parts.self });
    else call.done({ ok: false, error: denial });
  }

  /** Observes a write, and adds the records that its `visit` operations read back. */
  #completed(ops: readonly Op[], outcome: WriteOutcome, principal: Principal): WriteOutcome {
    if (!outcome.ok) return outcome;
    const { machine, proposer, self } = this.#parts;
    if (principal !== self) proposer.observe(ops, outcome.results, principal);
    const results = outcome.results.map((result, at) => {
      const op = ops[at];
      const isVisited = op?.op === 'visit' && (result.status === 'ok' || result.status === 'won');
      return isVisited ? { ...result, record: machine.stored(op.key) } : result;
    });
    return { ...outcome, results };
  }
}

/** Whether the operations of a call are independent. A `check` operation counts as part of the write that follows it. */
const isDivisible = ({ ops, terms }: Pick<Call, 'ops' | 'terms'>): boolean =>
  ops.length > 1 && terms === undefined && !ops.some(({ op }) => op === 'check');

/** Extends the outcome of the admitted operations to all of `ops`. The indexes of `refusals` count the `earlier` results too. */
function withRefused(
  outcome: Extract<WriteOutcome, { readonly ok: true }>,
  ops: readonly Op[],
  refusals: Map<number, KvraftError>,
  earlier: readonly WriteResult[] = [],
): WriteOutcome {
  let next = 0;
  const results = ops.map((_op, at) => {
    if (refusals.has(earlier.length + at)) return NOT_APPLIED;
    // The principal may have lost more permissions while the call waited.
    const refusal = outcome.refusals?.get(next);
    if (refusal !== undefined) refusals.set(earlier.length + at, refusal);
    return outcome.results[next++] as WriteResult;
  });
  return { ...outcome, results: [...earlier, ...results], refusals };
}

const isPlainWrite = ({ op }: Op): boolean =>
  op !== 'visit' && op !== 'lease-grant' && op !== 'lease-open' && op !== 'lease-keep-alive';
