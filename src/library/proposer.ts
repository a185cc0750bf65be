import type { Clock } from '../base/clock.ts';
import { KvraftError } from '../base/errors.ts';
import { limits } from '../base/limits.ts';
import { RingQueue } from '../base/ring-queue.ts';
import type { ProposeOutcome, Replicator } from '../replica/replicator.ts';
import { encodeCommand, type Run } from './command.ts';
import type { Execution } from './replicated-machine.ts';

/** Commands may be as large as the values of the key-value store. */
const COMMAND_BYTES_MAX = limits.valueBytesCeiling;
/** From the lowest number under way on; what comes later waits. */
const DISTANCE_MAX = 4_096;
/** Of all commands without an answer, and what each costs beside its bytes. */
const PENDING_BYTES_MAX = limits.uncommittedBytesMax;
const PENDING_OVERHEAD_BYTES = 512;

/** How a command ended: `error` is what the machine threw, or a `KvraftError` that says whether it may have been executed. */
export type Answer<Result> =
  { readonly ok: true; readonly result: Result } | { readonly ok: false; readonly error: unknown };

interface Call<Result> {
  readonly data: Uint8Array;
  readonly deadlineMs: number;
  readonly done: (answer: Answer<Result>) => void;
}

export interface ProposerOptions<Result> {
  readonly replicator: Replicator<Execution<Result>>;
  readonly run: Run;
  readonly clock: Clock;
  /** The same for all commands: so whatever one waits for ends before its own time is over. */
  readonly timeoutMs: number;
}

/**
 * Numbers the commands of this run of a replica, so that each is executed once however often it is sent. A command that
 * its caller gave up on is not executed after one that he proposed later.
 */
export class Proposer<Result> {
  readonly #options: ProposerOptions<Result>;
  readonly #waiting = new RingQueue<Call<Result>>();
  readonly #underWay = new Set<number>();
  /** The lowest number under way, or the next one to be given. */
  #lowest = 1;
  /** The highest number that failed and may still be executed. */
  #openNumber = 0;
  #lastNumber = 0;
  #pendingBytes = 0;

  constructor(options: ProposerOptions<Result>) {
    this.#options = options;
  }

  /** `done` is called once and never inside this call. The bytes are not to be changed any more. */
  propose(data: Uint8Array, done: (answer: Answer<Result>) => void): void {
    const { clock, timeoutMs } = this.#options;
    const bytes = data.length + PENDING_OVERHEAD_BYTES;
    const refusal = refusalOf(data, this.#pendingBytes + bytes);
    if (refusal !== null) return clock.defer(() => done({ ok: false, error: refusal }));
    this.#pendingBytes += bytes;
    const end = (answer: Answer<Result>): void => {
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
   * A command says which numbers are still awaited: the open one is refused from then on, if it is below all of them.
   * So nothing goes out before it is.
   */
  #hasCapacity(): boolean {
    return this.#openNumber < this.#lowest && this.#lastNumber + 1 - this.#lowest < DISTANCE_MAX;
  }

  #submit({ data, deadlineMs, done }: Call<Result>): void {
    const { replicator, run } = this.#options;
    const number = ++this.#lastNumber;
    this.#underWay.add(number);
    const command = encodeCommand({ ...run, number, lowest: this.#lowest, data });
    replicator.propose(command, deadlineMs, (outcome) => {
      this.#underWay.delete(number);
      while (this.#lowest <= this.#lastNumber && !this.#underWay.has(this.#lowest)) this.#lowest++;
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
      `a command has at most ${COMMAND_BYTES_MAX} bytes, this one has ${data.length}`,
    );
  if (pendingBytes <= PENDING_BYTES_MAX) return null;
  const message = 'too many commands wait for their answers: await some before you propose more';
  return new KvraftError('OVERLOADED', message, { retryable: true });
}

function answerOf<Result>(outcome: ProposeOutcome<Execution<Result>>): Answer<Result> {
  if (!outcome.ok) return outcome;
  const execution = outcome.result;
  switch (execution.status) {
    case 'executed':
      return { ok: true, result: execution.result };
    case 'threw':
      return { ok: false, error: execution.error };
    case 'repeated': {
      const message = 'the command was executed, but its result is lost: this replica was far behind then';
      return { ok: false, error: new KvraftError('COMPACTED', message, { outcome: 'unknown' }) };
    }
    case 'outlived': {
      const message =
        'the cluster knows a later start of this replica: its data folder is an old copy, rebuild it from the others';
      return { ok: false, error: new KvraftError('WRONG_INCARNATION', message, { outcome: 'unknown' }) };
    }
  }
}
