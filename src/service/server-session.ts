import { assert } from '../base/assert.ts';
import type { Clock } from '../base/clock.ts';
import { KvraftError } from '../base/errors.ts';
import { encodeCommand } from '../kv/commands.ts';
import type { KvStateMachine } from '../kv/machine.ts';
import type { Reply } from '../kv/replies.ts';
import type { ProposeOutcome, ReadOutcome, Replicator } from '../replica/replicator.ts';
import { insider, type Caller } from './access/caller.ts';
import type { Auditor } from './access/auditor.ts';
import { BatchPace } from './batch-pace.ts';
import { answer, callOf, fail, opsOf, type Call } from './calls.ts';
import type { KvService, ReadRecord, WriteOp, WriteOutcome, WriteResult, WriteTerms } from './kv-service.ts';
import {
  checkedNow,
  confirmRefusal,
  keysOf,
  refusalOf,
  unlessHalfRestored,
  withOwner,
  type ClusterFacts,
} from './proposal-check.ts';
import { WaitingCalls, type Batch } from './waiting-calls.ts';

/** Batches and operations whose replies are awaited at once: well below what a session may keep recorded. */
const BATCHES_IN_FLIGHT_MAX = 256;
const OPS_IN_FLIGHT_MAX = 64 * 1024;

const NOT_DONE: WriteResult = { status: 'not-applied', version: 0 };

type SessionState =
  { readonly state: 'none' | 'registering' } | { readonly state: 'open'; readonly id: number };

/**
 * Executes what connections want on their behalf, under a session of this server's own: what arrives in one turn
 * goes out as one batch under one number, and a batch that is sent again after a leader change executes once.
 */
export class ServerSession implements KvService, ClusterFacts {
  readonly #replicator: Replicator<Reply>;
  readonly machine: KvStateMachine;
  readonly #clock: Clock;
  readonly #waiting = new WaitingCalls();
  readonly #pace: BatchPace;
  #session: SessionState = { state: 'none' };
  #nextNumber = 1;
  /** Numbers of the batches whose reply is awaited, ascending. */
  readonly #inFlight = new Set<number>();
  #opsInFlight = 0;
  /** The highest number of a batch that failed and may still be executed. */
  #openNumber = 0;
  #sendIsDue = false;

  constructor(replicator: Replicator<Reply>, machine: KvStateMachine, clock: Clock) {
    this.#replicator = unlessHalfRestored(replicator, machine);
    this.machine = machine;
    this.#clock = clock;
    this.#pace = new BatchPace(clock, () => this.#scheduleSend());
  }

  write(
    ops: readonly WriteOp[],
    deadlineMs: number,
    done: (outcome: WriteOutcome) => void,
    caller = insider,
    terms?: WriteTerms,
  ): void {
    const checkedAt = this.machine.access.version;
    const { auditor = null } = caller;
    const told = isAboutLeases(ops) ? noted(caller, ops, done) : done;
    const answer = auditor === null ? told : witnessed(auditor, ops, told);
    const beganMs = this.#clock.monotonicMs();
    this.#check(callOf(withOwner(ops, caller), deadlineMs, answer, { caller, checkedAt, beganMs, terms }));
  }

  /** Has the call wait for a batch, if its caller may do that. */
  #check(call: Call): void {
    const { ops, caller, deadlineMs, terms } = call;
    if (this.#refusalOf(call) === null) return this.#count(call);
    confirmRefusal(ops, caller, this, deadlineMs, (confirmed) => {
      const refusal = confirmed ?? this.#refusalOf(call);
      const isWhole = ops.length === 1 || terms !== undefined;
      if (refusal === null) this.#count({ ...call, checkedAt: this.machine.access.version });
      else if (isWhole || refusal.code !== 'PERMISSION_DENIED') fail(call, refusal);
      else
        this.#doSome(
          call,
          (op) => refusalOf([op], caller, this),
          (some) => this.#count(some),
        );
    });
  }

  /** Why its caller may not do that, as far as this server knows; null: he may. */
  #refusalOf({ ops, caller, terms }: Call): KvraftError | null {
    const { fence } = terms ?? {};
    const refusal = refusalOf(ops, caller, this);
    return refusal ?? (fence === undefined ? null : caller.refusal('read', fence.lock));
  }

  /** Counts what its caller may do: who may not takes nothing from those who may. */
  #count(call: Call): void {
    const { ops, caller, terms } = call;
    const tooMany = caller.isFree ? null : caller.rateRefusal(keysOf(ops));
    if (tooMany === null) return this.#enqueue(call);
    if (terms !== undefined) return this.#clock.defer(() => fail(call, tooMany));
    const refuses = (op: WriteOp): KvraftError | null => caller.rateRefusal(keysOf([op]));
    this.#clock.defer(() => this.#doSome(call, refuses, (some) => this.#enqueue(some)));
  }

  /**
   * The requests of a connection go together, and one that is refused is no reason to refuse the others: `go` is given a call for
   * these.
   */
  #doSome(
    { ops, results: earlier, deadlineMs, done, caller, beganMs }: Call,
    refuses: (op: WriteOp) => KvraftError | null,
    go: (some: Call) => void,
  ): void {
    const refusals = new Map<number, KvraftError>();
    const allowed = ops.filter((op, at) => {
      const refusal = refuses(op);
      if (refusal !== null) refusals.set(earlier.length + at, refusal);
      return refusal === null;
    });
    const { stampMs } = this.machine;
    const answer = (outcome: WriteOutcome): void => {
      if (!outcome.ok) return done(outcome);
      let next = 0;
      const results = ops.map((_op, at) => {
        if (refusals.has(earlier.length + at)) return NOT_DONE;
        // Its caller may have lost the right to some while they waited.
        const refusal = outcome.refusals?.get(next);
        if (refusal !== undefined) refusals.set(earlier.length + at, refusal);
        return outcome.results[next++] as WriteResult;
      });
      done({ ...outcome, results: [...earlier, ...results], refusals });
    };
    if (allowed.length === 0) return answer({ ok: true, results: [], stampMs });
    const checkedAt = this.machine.access.version;
    go(callOf(allowed, deadlineMs, answer, { caller, checkedAt, beganMs }));
  }

  readBarrier(deadlineMs: number, done: (outcome: ReadOutcome) => void): void {
    this.#replicator.readBarrier(deadlineMs, done);
  }

  get(key: string): ReadRecord | undefined {
    const record = this.machine.get(key);
    if (record === undefined || record.lease === 0) return record;
    return { ...record, expiresAtMs: this.machine.endsAtMs(record) };
  }

  stored(key: string): ReadRecord | undefined {
    return this.machine.stored(key);
  }

  #enqueue(call: Call): void {
    this.#waiting.push(call);
    if (this.#waiting.nextIsLong || !this.#pace.holds(this.#waiting.shortCount)) this.#scheduleSend();
  }

  #scheduleSend(when: 'defer' | 'nextTurn' = 'defer'): void {
    if (this.#sendIsDue) return;
    this.#sendIsDue = true;
    this.#clock[when](this.#send);
  }

  readonly #send = (): void => {
    this.#sendIsDue = false;
    const waiting = this.#waiting;
    waiting.expire(this.#clock.monotonicMs());
    if (waiting.peek() === undefined || !this.#hasCapacity()) return;
    const traffic = {
      isInFlight: this.#inFlight.size > 0,
      waiting: waiting.nextIsLong ? null : waiting.shortCount,
    };
    if (!this.#pace.begins(traffic)) return;
    while (waiting.peek() !== undefined && this.#hasCapacity()) {
      if (this.#session.state !== 'open') return this.#register();
      const batch = this.#checked(waiting.takeBatch());
      if (batch.calls.length > 0) this.#submit(this.#session.id, batch);
      else waiting.ended(batch);
    }
  };

  /** The batch without calls of those who may have lost the right to them since somebody looked. */
  #checked(batch: Batch): Batch {
    const { version } = this.machine.access;
    if (batch.calls.every(({ checkedAt }) => checkedAt === version)) return batch;
    const calls: Call[] = [];
    for (const call of batch.calls) {
      if (this.#refusalOf(call) === null) calls.push({ ...call, checkedAt: version });
      else this.#check(call);
    }
    return { ...batch, calls };
  }

  /**
   * Whether another batch may go out. One whose fate is open must not be executed after it: the batch says that no
   * number below the lowest in flight is awaited, and from then on the open one is refused.
   */
  #hasCapacity(): boolean {
    const [lowest = Infinity] = this.#inFlight;
    return (
      this.#openNumber < lowest &&
      this.#inFlight.size < BATCHES_IN_FLIGHT_MAX &&
      this.#opsInFlight < OPS_IN_FLIGHT_MAX
    );
  }

  #submit(session: number, batch: Batch): void {
    const { calls } = batch;
    const number = this.#nextNumber++;
    this.#inFlight.add(number);
    const sentMs = this.#clock.monotonicMs();
    const [lowest] = this.#inFlight;
    assert(lowest !== undefined, 'the batch itself is in flight');
    const ops = opsOf(calls);
    this.#opsInFlight += ops.length;
    const access = checkedNow(insider, this);
    const { isAtomic = false, fence } = calls[0]?.terms ?? {};
    const command = encodeCommand({
      command: 'batch',
      session,
      number,
      lowest,
      atomic: isAtomic,
      ops,
      ...(fence !== undefined && { fence }),
      ...access,
    });
    let deadlineMs = 0;
    for (const call of calls) deadlineMs = Math.max(deadlineMs, call.deadlineMs);
    const ended = (outcome: ProposeOutcome<Reply>): void => {
      this.#inFlight.delete(number);
      this.#opsInFlight -= ops.length;
      if (!outcome.ok && outcome.error.outcome === 'unknown')
        this.#openNumber = Math.max(this.#openNumber, number);
      // Some clients send their next request within the call that answers them.
      const waiting = this.#waiting.shortCount;
      this.#ended(session, batch, outcome);
      if (!batch.isLong) this.#pace.answered(calls.length, waiting, sentMs);
      if (this.#waiting.peek() !== undefined) this.#scheduleSend('nextTurn');
    };
    this.#replicator.propose(command, deadlineMs, ended, calls[0]?.beganMs);
  }

  #ended(session: number, batch: Batch, outcome: ProposeOutcome<Reply>): void {
    this.#waiting.ended(batch);
    if (outcome.ok && outcome.result.status === 'ok') {
      const { stampMs } = this.machine;
      return this.#waiting.goOn(answer(batch.calls, outcome.result.results, stampMs));
    }
    const isExpired = outcome.ok && outcome.result.status === 'session-expired';
    if (isExpired && this.#session.state === 'open' && this.#session.id === session)
      this.#session = { state: 'none' };
    // Not executed, and never will be: the calls go on under another number, or in another session.
    const isUndone = outcome.ok && outcome.result.status === 'access-changed';
    if (isUndone || (isExpired && outcome.mayBeRepeat !== true)) return this.#waiting.takeBack(batch);
    const error = outcome.ok ? refusal(outcome.result) : outcome.error;
    for (const call of batch.calls) fail(call, error);
  }

  #register(): void {
    if (this.#session.state === 'registering') return;
    this.#session = { state: 'registering' };
    const deadlineMs = this.#waiting.peek()?.deadlineMs ?? this.#clock.monotonicMs();
    // There are few servers, and each serves many clients with its session: somebody else always makes room for it.
    const command = encodeCommand({ command: 'register', sparedMs: 0, ...this.#owner() });
    this.#replicator.propose(command, deadlineMs, (outcome) => {
      if (outcome.ok && outcome.result.status === 'registered') {
        this.#session = { state: 'open', id: outcome.result.session };
      } else {
        this.#session = { state: 'none' };
        this.#failWaiting(outcome);
      }
      this.#scheduleSend();
    });
  }

  /** Servers of earlier releases do not know that sessions belong to somebody. */
  #owner(): { readonly user?: number } {
    return this.machine.access.version === 0 ? {} : { user: insider.userId };
  }

  /** Nothing that waited was sent. What only ran out of time is tried again for those who still have some. */
  #failWaiting(outcome: ProposeOutcome<Reply>): void {
    if (!outcome.ok && outcome.error.code === 'TIMEOUT') return;
    this.#waiting.failAll(
      outcome.ok
        ? new KvraftError('OVERLOADED', `the cluster gave this server no session: ${outcome.result.status}`)
        : new KvraftError(outcome.error.code, outcome.error.message, {
            retryable: true,
            cause: outcome.error,
          }),
    );
  }
}

/** What the state machine says of a batch that it did not execute now, and perhaps did before. */
function refusal(reply: Reply): KvraftError {
  const message = `the server's own session refused a batch: ${reply.status}`;
  return new KvraftError('SESSION_EXPIRED', message, { outcome: 'unknown', retryable: true });
}

/** What has become of the operations is known in the end alone. */
const witnessed =
  (auditor: Auditor, ops: readonly WriteOp[], done: (outcome: WriteOutcome) => void) =>
  (outcome: WriteOutcome): void => {
    if (outcome.ok) for (const [at, op] of ops.entries()) auditor.sawOps([op], outcome.refusals?.get(at));
    // One whose fate is open may have been executed.
    else auditor.sawOps(ops, outcome.error.outcome === 'unknown' ? null : outcome.error);
    done(outcome);
  };

/** Those who ask for leases ask for nothing else in the same call. */
const isAboutLeases = ([first]: readonly WriteOp[]): boolean =>
  first?.op === 'lease-grant' || first?.op === 'lease-keep-alive';

const noted =
  (caller: Caller, ops: readonly WriteOp[], done: (outcome: WriteOutcome) => void) =>
  (outcome: WriteOutcome): void => {
    if (outcome.ok) caller.sawDone?.(ops, outcome.results);
    done(outcome);
  };
