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

/** The limits on batches and operations in flight, well below the number of replies that a session can record. */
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
 * Executes the writes of sessionless clients in the server's own session. Writes that arrive in one
 * event-loop iteration form one numbered batch, and a batch that is resent after a leader change executes
 * only once.
 */
export class ServerSession {
  readonly #host: SessionHost;
  readonly #machine: KvStateMachine;
  readonly #clock: Clock;
  readonly #waiting = new WaitingCalls();
  readonly #pace: BatchPace;
  #session: SessionState = { state: 'none' };
  #nextNumber = 1;
  /** The numbers of the batches in flight, in ascending order. */
  readonly #inFlight = new Set<number>();
  #opsInFlight = 0;
  /** The highest number of a batch that failed with an unknown outcome and may still execute. */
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

  /** Removes from the batch the calls whose permission was revoked after they were authorized. */
  #checked(batch: Batch): Batch {
    const { version } = this.#machine.access;
    if (batch.calls.every(({ checkedAt }) => checkedAt === version)) return batch;
    const calls = batch.calls.flatMap((call) =>
      this.#host.recheck(call) ? { ...call, checkedAt: version } : [],
    );
    return { ...batch, calls };
  }

  /**
   * True if another batch can be sent. A batch with an unknown outcome must not execute after a newer one. So
   * the newer one waits until its `lowest` field is above that batch's number, which makes the state machine
   * refuse the older batch.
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
      // Some clients send their next request from inside the callback.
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
      return this.#waiting.proceed(answer(batch.calls, outcome.result.results, stampMs));
    }
    const isExpired = outcome.ok && outcome.result.status === 'session-expired';
    if (isExpired && this.#session.state === 'open' && this.#session.id === session)
      this.#session = { state: 'none' };
    // The batch was not executed and never will be, so retry its calls under a new number or in a new session.
    const isUndone = outcome.ok && outcome.result.status === 'access-changed';
    if (isUndone || (isExpired && outcome.mayBeRepeat !== true)) return this.#waiting.takeBack(batch);
    const error = outcome.ok ? refusal(outcome.result) : outcome.error;
    for (const call of batch.calls) fail(call, error);
  }

  #register(): void {
    if (this.#session.state === 'registering') return;
    this.#session = { state: 'registering' };
    const deadlineMs = this.#waiting.peek()?.deadlineMs ?? this.#clock.monotonicMs();
    // There are few servers and each session serves many clients, so registration can always evict another session.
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

  /** Earlier releases do not know session owners. */
  #owner(): { readonly user?: number } {
    return this.#machine.access.version === 0 ? {} : { user: SERVER };
  }

  /**
   * Handles a failed registration; none of the waiting calls was sent. After a timeout, calls with time left try again.
   */
  #failWaiting(outcome: ProposeOutcome<Reply>): void {
    if (!outcome.ok && outcome.error.code === 'TIMEOUT') return;
    this.#waiting.failAll(
      outcome.ok
        ? new KvraftError('OVERLOADED', `the server could not open its session: ${outcome.result.status}`)
        : new KvraftError(outcome.error.code, outcome.error.message, {
            retryable: true,
            cause: outcome.error,
          }),
    );
  }
}

/** The error for a batch that the state machine refused now, but may have executed earlier. */
function refusal(reply: Reply): KvraftError {
  const message = `the server's own session refused a batch: ${reply.status}`;
  return new KvraftError('SESSION_EXPIRED', message, { outcome: 'unknown', retryable: true });
}
