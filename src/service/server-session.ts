import { assert } from '../base/assert.ts';
import type { Clock } from '../base/clock.ts';
import { KvraftError } from '../base/errors.ts';
import { SERVER, type Command } from '../kv/commands.ts';
import type { KvStateMachine } from '../kv/machine.ts';
import type { Reply } from '../kv/replies.ts';
import type { ProposeOutcome } from '../replica/replicator.ts';
import { BatchPace } from './batch-pace.ts';
import { answer, fail, opsOf, type Call } from './calls.ts';
import { WaitingCalls, type Batch } from './waiting-calls.ts';

/** Batches and operations whose replies are awaited at once: well below what a session may keep recorded. */
const BATCHES_IN_FLIGHT_MAX = 256;
const OPS_IN_FLIGHT_MAX = 64 * 1024;

export interface SessionHost {
  propose(
    command: Command,
    deadlineMs: number,
    done: (outcome: ProposeOutcome<Reply>) => void,
    beganMs?: number,
  ): void;
  /** Whether a call is still allowed after users or roles have changed. If it is not, the host takes the call back. */
  recheck(call: Call): boolean;
}

type SessionState =
  { readonly state: 'none' | 'registering' } | { readonly state: 'open'; readonly id: number };

/**
 * Executes what connections want on their behalf, under a session of this server's own: what arrives in one turn
 * goes out as one batch under one number, and a batch that is sent again after a leader change executes once.
 */
export class ServerSession {
  readonly #host: SessionHost;
  readonly #machine: KvStateMachine;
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

  constructor(machine: KvStateMachine, clock: Clock, host: SessionHost) {
    this.#host = host;
    this.#machine = machine;
    this.#clock = clock;
    this.#pace = new BatchPace(clock, () => this.#scheduleSend());
  }

  enqueue(call: Call): void {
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
    const { version } = this.#machine.access;
    if (batch.calls.every(({ checkedAt }) => checkedAt === version)) return batch;
    const calls = batch.calls.flatMap((call) =>
      this.#host.recheck(call) ? { ...call, checkedAt: version } : [],
    );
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
    const { version } = this.#machine.access;
    const { isAtomic = false, fence } = calls[0]?.terms ?? {};
    const command: Command = {
      command: 'batch',
      session,
      number,
      lowest,
      atomic: isAtomic,
      ops,
      ...(fence !== undefined && { fence }),
      ...(version > 0 && { access: { user: SERVER, version } }),
    };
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
    this.#host.propose(command, deadlineMs, ended, calls[0]?.beganMs);
  }

  #ended(session: number, batch: Batch, outcome: ProposeOutcome<Reply>): void {
    this.#waiting.ended(batch);
    if (outcome.ok && outcome.result.status === 'ok') {
      const { stampMs } = this.#machine;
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
    const command: Command = { command: 'register', sparedMs: 0, ...this.#owner() };
    this.#host.propose(command, deadlineMs, (outcome) => {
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
    return this.#machine.access.version === 0 ? {} : { user: SERVER };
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
