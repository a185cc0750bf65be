import type { Clock } from '../../base/clock.ts';
import { KvraftError } from '../../common/errors.ts';
import { limits } from '../../common/limits.ts';
import { RingQueue } from '../../base/ring-queue.ts';
import type { ProposeOutcome, Replicator } from '../../replication/replica/replicator.ts';
import { encodeCommand, type Run } from './command.ts';
import type { Execution } from './replicated-machine.ts';

/** Commands may be as large as the values of the key-value store. */
const COMMAND_BYTES_MAX = limits.valueBytesCeiling;
/** The maximum distance between the lowest and highest sequence numbers in flight. Later commands are queued. */
const DISTANCE_MAX = 4_096;
/** The limit on the total size of unanswered commands, and the overhead charged for each one. */
const PENDING_BYTES_MAX = limits.uncommittedBytesMax;
const PENDING_OVERHEAD_BYTES = 512;

/**
 * The outcome of a command. `error` is what the state machine threw, or a `KvraftError` that says whether the
 * command may have been executed.
 */
export type ProposalResult<Result> =
  | { readonly ok: true; readonly result: Result }
  | { readonly ok: false; readonly error: unknown };

interface Call<Result> {
  readonly data: Uint8Array;
  readonly deadlineMs: number;
  readonly done: (answer: ProposalResult<Result>) => void;
}

export interface ProposerOptions<Result> {
  readonly replicator: Replicator<Execution<Result>>;
  readonly run: Run;
  readonly clock: Clock;
  /** All commands share one timeout, so a queued command never expires before the commands that it waits for. */
  readonly timeoutMs: number;
}

/**
 * Assigns sequence numbers to the commands of one replica run, so that each executes once however often it is
 * sent. A command that its caller gave up on never executes after one that the caller proposed later.
 */
export class Proposer<Result> {
  readonly #options: ProposerOptions<Result>;
  readonly #waiting = new RingQueue<Call<Result>>();
  readonly #inFlight = new Set<number>();
  /** The lowest sequence number in flight, or the next one to assign. */
  #lowest = 1;
  /** The highest sequence number that failed with an unknown outcome and may still be executed. */
  #openNumber = 0;
  #lastNumber = 0;
  #pendingBytes = 0;

  constructor(options: ProposerOptions<Result>) {
    this.#options = options;
  }

  /** Calls `done` exactly once, asynchronously. The caller must not modify `data` afterwards. */
  propose(data: Uint8Array, done: (answer: ProposalResult<Result>) => void): void {
    const { clock, timeoutMs } = this.#options;
    const bytes = data.length + PENDING_OVERHEAD_BYTES;
    const refusal = refusalOf(data, this.#pendingBytes + bytes);
    if (refusal !== null) return clock.defer(() => done({ ok: false, error: refusal }));
    this.#pendingBytes += bytes;
    const end = (answer: ProposalResult<Result>): void => {
      this.#pendingBytes -= bytes;
      done(answer);
    };
    this.#waiting.push({ data, deadlineMs: clock.monotonicMs() + timeoutMs, done: end });
    this.#send();
  }

  #send(): void {
    while (this.#waiting.length > 0 && this.#hasCapacity()) {
      const call = this.#waiting.shift();
      if (call !== undefined) this.#submit(call);
    }
  }

  /**
   * Each command carries `lowest`, which fences off all lower sequence numbers. After an unknown outcome,
   * nothing is sent until `lowest` has passed the failed command.
   */
  #hasCapacity(): boolean {
    return this.#openNumber < this.#lowest && this.#lastNumber + 1 - this.#lowest < DISTANCE_MAX;
  }

  #submit({ data, deadlineMs, done }: Call<Result>): void {
    const { replicator, run } = this.#options;
    const number = ++this.#lastNumber;
    this.#inFlight.add(number);
    const command = encodeCommand({ ...run, number, lowest: this.#lowest, data });
    replicator.propose(command, deadlineMs, (outcome) => {
      this.#inFlight.delete(number);
      while (this.#lowest <= this.#lastNumber && !this.#inFlight.has(this.#lowest)) this.#lowest++;
      if (!outcome.ok && outcome.error.outcome === 'unknown')
        this.#openNumber = Math.max(this.#openNumber, number);
      done(answerOf(outcome));
      this.#send();
    });
  }
}

function refusalOf(data: Uint8Array, pendingBytes: number): KvraftError | null {
  if (data.length > COMMAND_BYTES_MAX)
    return new KvraftError(
      'TOO_LARGE',
      `the command is ${data.length} bytes; the limit is ${COMMAND_BYTES_MAX}`,
    );
  if (pendingBytes <= PENDING_BYTES_MAX) return null;
  const message = 'too many pending commands: await some before proposing more';
  return new KvraftError('OVERLOADED', message, { retryable: true });
}

function answerOf<Result>(outcome: ProposeOutcome<Execution<Result>>): ProposalResult<Result> {
  if (!outcome.ok) return outcome;
  const execution = outcome.result;
  switch (execution.status) {
    case 'executed':
      return { ok: true, result: execution.result };
    case 'threw':
      return { ok: false, error: execution.error };
    case 'repeated': {
      const message =
        'the command was executed, but its result is unavailable because this replica had fallen too far behind';
      return { ok: false, error: new KvraftError('COMPACTED', message, { outcome: 'unknown' }) };
    }
    case 'outlived': {
      const message =
        'the cluster has seen a later start of this replica, so its data directory is an old copy; rebuild it from the other replicas';
      return { ok: false, error: new KvraftError('WRONG_INCARNATION', message, { outcome: 'unknown' }) };
    }
  }
}
