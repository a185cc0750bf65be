import type { Clock } from '../../../base/clock.ts';
import { KvraftError } from '../../../common/errors.ts';
import { limits } from '../../../common/limits.ts';
import type { MemoryAccount } from '../../../common/memory-account.ts';
import { RingQueue } from '../../../base/ring-queue.ts';
import { SERVER, type Command } from '../../../state/commands.ts';
import type { KvStateMachine } from '../../../state/machine/machine.ts';
import { isKeyOp, type BatchCommand } from '../../../api/ops.ts';
import type { OpResult, Reply } from '../../../api/replies.ts';
import { resultsLost } from '../../../api/wire/op-failures.ts';
import type { ProposeOutcome } from '../../../replication/replica/replicator.ts';
import { BatchPace } from './batch-pace.ts';
import { answer, fail, opsOf, type Call } from './calls.ts';
import type { WriteOp } from '../requests.ts';

/** The limits on batches and operations in flight, well below the number of replies that a session can record. */
const BATCHES_IN_FLIGHT_MAX = 256;
const OPS_IN_FLIGHT_MAX = 64 * 1024;

/**
 * The limits of one batch; a single write always fits. Several batches share a log entry. Batches stay small
 * because malloc gets larger buffers from the kernel, which takes longer than filling them.
 */
const BATCH_OPS_MAX = 4_096;
const BATCH_BYTES_MAX = 128 * 1024;

const MEMORY_WAIT_MS = 10;

export interface SessionHost {
  readonly memory: Pick<MemoryAccount, 'fits'>;
  propose(
    command: Command,
    deadlineMs: number,
    done: (outcome: ProposeOutcome<Reply>) => void,
    beganMs?: number,
    sender?: Call['principal'],
  ): void;
  /** Called right after a batch was applied, before its calls are answered. */
  executed(calls: readonly Call[], results: readonly OpResult[]): void;
  /** See `Stalls.timeoutClockMs`. */
  timeoutClockMs(): number;
  /** Whether a call is still allowed after users or roles have changed. If it is not, the host takes the call back. */
  recheck(call: Call): boolean;
}

type SessionState =
  | { readonly state: 'none' | 'registering' }
  | { readonly state: 'open'; readonly id: number };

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
    waiting.expire(this.#host.timeoutClockMs());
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
    return (
      this.#openNumber < this.#lowest &&
      this.#nextNumber < this.#lowest + limits.sessionRepliesMax &&
      this.#inFlight.size < BATCHES_IN_FLIGHT_MAX &&
      this.#opsInFlight < OPS_IN_FLIGHT_MAX
    );
  }

  /** The lowest number of a batch in flight. */
  get #lowest(): number {
    const [lowest = Infinity] = this.#inFlight;
    return lowest;
  }

  #submit(session: number, batch: Batch): void {
    const { calls } = batch;
    const number = this.#nextNumber++;
    this.#inFlight.add(number);
    const sentMs = this.#clock.monotonicMs();
    const ops = opsOf(calls);
    this.#opsInFlight += ops.length;
    const { version } = this.#machine.access;
    const { isAtomic = false, fence } = calls[0]?.terms ?? {};
    const command: BatchCommand = {
      command: 'batch',
      session,
      number,
      lowest: this.#lowest,
      atomic: isAtomic,
      ops,
      isServer: true,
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
    this.#host.propose(command, deadlineMs, ended, calls[0]?.beganMs, calls[0]?.principal);
  }

  #ended(session: number, batch: Batch, outcome: ProposeOutcome<Reply>): void {
    this.#waiting.ended(batch);
    if (outcome.ok && outcome.result.status === 'ok') {
      const { stampMs } = this.#machine;
      this.#host.executed(batch.calls, outcome.result.results);
      return this.#requeue(answer(batch.calls, outcome.result.results, stampMs));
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

  /** Redis requests are deferred behind a large reply, and may have one too. They wait until clients have read the earlier ones. */
  #requeue(deferred: readonly Call[]): void {
    if (deferred.length === 0 || this.#host.memory.fits(0)) return this.#waiting.proceed(deferred);
    const nowMs = this.#host.timeoutClockMs();
    const mustWait = ({ ops, deadlineMs }: Call): boolean => ops[0]?.op === 'redis' && deadlineMs > nowMs;
    this.#waiting.proceed(deferred.filter((call) => !mustWait(call)));
    this.#clock.setTimer(MEMORY_WAIT_MS, () => {
      this.#requeue(deferred.filter(mustWait));
      this.#scheduleSend();
    });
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

  /** Sessions have no owner until the users or roles have first changed. */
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
  if (reply.status === 'results-lost') return resultsLost();
  const message = `the server's own session refused a batch: ${reply.status}`;
  return new KvraftError('SESSION_EXPIRED', message, { outcome: 'unknown', retryable: true });
}

/** Calls that are proposed together. */
interface Batch {
  readonly calls: readonly Call[];
  /** True if the calls modify large values. */
  readonly isLong: boolean;
}

/**
 * The calls that wait for a batch. A log entry can modify only a few large values, so calls on large values
 * have their own queue and are sent one batch at a time, alongside the others. Keys with large values are
 * identified by their deferred operations, because looking up a large value is slow too.
 */
class WaitingCalls {
  readonly #short = new RingQueue<Call>();
  readonly #long = new RingQueue<Call>();
  readonly #longKeys = new Set<string>();
  /** True if a batch of large values is in flight. */
  #isLargeInFlight = false;

  /** The number of calls that can join an ordinary batch. */
  get shortCount(): number {
    return this.#short.length;
  }

  /** The queue to take from next. Large values go first, because the other calls could otherwise starve them. */
  get #next(): RingQueue<Call> {
    return this.#long.length > 0 && !this.#isLargeInFlight ? this.#long : this.#short;
  }

  /** The next call that can be sent, if any. */
  peek(): Call | undefined {
    return this.#next.peek();
  }

  get nextIsLong(): boolean {
    return this.#next === this.#long;
  }

  push(call: Call): void {
    this.#queueOf(call.ops).push(call);
  }

  takeBatch(): Batch {
    const isLong = this.nextIsLong;
    const queue = this.#next;
    const calls: Call[] = [];
    let ops = 0;
    let bytes = 0;
    for (let call = queue.peek(); call !== undefined; call = queue.peek()) {
      ops += call.ops.length;
      bytes += call.bytes;
      if (calls.length > 0 && (ops > BATCH_OPS_MAX || bytes > BATCH_BYTES_MAX)) break;
      if (calls[0] !== undefined && calls[0].readsBack !== call.readsBack) break;
      if (calls.length > 0 && call.terms !== undefined) break;
      queue.shift();
      calls.push(call);
      if (call.endsBatch || call.terms !== undefined) break;
    }
    this.#isLargeInFlight ||= isLong;
    return { calls, isLong };
  }

  /** Called when a batch has completed or failed. */
  ended({ isLong }: Batch): void {
    if (isLong) this.#isLargeInFlight = false;
  }

  /** Requeues a batch that was not executed. */
  takeBack({ calls, isLong }: Batch): void {
    for (const call of calls) (isLong ? this.#long : this.#short).push(call);
  }

  /** Requeues the operations that did not fit in their log entry, ahead of later calls. */
  proceed(deferred: readonly Call[]): void {
    const [cause] = deferred[0]?.ops ?? [];
    if (cause !== undefined && isKeyOp(cause)) this.#longKeys.add(cause.key);
    for (const call of deferred.toReversed()) this.#queueOf(call.ops).unshift(call);
    if (this.#longKeys.size > 0 && this.#long.length === 0 && !this.#isLargeInFlight) this.#longKeys.clear();
  }

  /** Fails the calls that timed out in the queue. They were never sent. */
  expire(nowMs: number): void {
    for (const queue of [this.#short, this.#long]) {
      for (let call = queue.peek(); call !== undefined && call.deadlineMs <= nowMs; call = queue.peek()) {
        queue.shift();
        fail(call, new KvraftError('TIMEOUT', 'the request timed out', { retryable: true }));
      }
    }
  }

  failAll(error: KvraftError): void {
    for (const queue of [this.#short, this.#long]) {
      for (let call = queue.shift(); call !== undefined; call = queue.shift()) fail(call, error);
    }
  }

  #queueOf(ops: readonly WriteOp[]): RingQueue<Call> {
    if (this.#longKeys.size === 0) return this.#short;
    const isLong = (op: WriteOp): boolean => isKeyOp(op) && this.#longKeys.has(op.key);
    return ops.some(isLong) ? this.#long : this.#short;
  }
}
