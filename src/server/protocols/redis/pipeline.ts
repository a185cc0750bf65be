import { asText } from '../../../base/byte-strings.ts';
import { limits } from '../../../common/limits.ts';
import { longAnswerBytes } from '../../listeners/admission.ts';
import type { FlowControl } from '../../listeners/flow-control.ts';
import { describeRedisStart, type CommandStatistics } from '../../service/kv-service.ts';
import { commandBytesMax, commandLimit, commandLimitName } from './command-limit.ts';
import { DataRequest } from './data-request.ts';
import { logIfDenied } from './denials.ts';
import { delayOf, plan, type Step } from './dispatch.ts';
import { EagerStep } from './eager-step.ts';
import type { Output } from './output.ts';
import type { RedisClient, Result, ResultOrTask } from './redis-client.ts';
import { commandBytes, RespFault, RespParser } from './wire/resp-parser.ts';
import { Confirmations, isErrorReply } from './wire/resp-replies.ts';

const KIB = 1_024;
/** The input and the output that a connection can buffer before it has authenticated. */
const ANONYMOUS_BYTES_MAX = 128 * KIB;
/** The limits of a group of pipelined commands. A single command always fits. */
const GROUP_STEPS_MAX = 1_024;
const GROUP_BYTES_MAX = 1_024 * KIB;
/** The approximate memory of the objects around the arguments of a planned command, and of one in a MULTI block. */
const STEP_OVERHEAD_BYTES = 384;
const QUEUED_OVERHEAD_BYTES = 128;
/** A connection that has executed commands for this long lets the other clients go first. */
export const TURN_MS_MAX = 2;

/** The loop that advances a pipeline. A step that completes later restarts it. */
export interface Driver {
  readonly isRunning: boolean;
  /** With `sharesTurn`, more replies to this or other clients may follow in the same turn, so small ones can wait for its end. */
  run(sharesTurn?: boolean): void;
  /** Drops all remaining commands, and closes the connection after the replies so far. */
  end(): void;
}

/**
 * The commands of one connection, from its input to its output. Commands become steps, which complete strictly in order, and each step
 * gives exactly one reply. Consecutive data commands form a group. A port command or a blocking command waits for the group before it,
 * and nothing after it is parsed until it has completed. Changes of subscriptions are the exception: the group stays open while they
 * are in flight.
 */
export class Pipeline {
  /** True while waiting for a callback that will continue with the next step. */
  isBusy = false;
  hasInputEnded = false;
  /** When the steps were planned, or the blocked one was last woken. */
  startMs = 0;
  /** When the last step was answered. */
  answeredMs = 0;
  readonly #client: RedisClient;
  readonly #flow: FlowControl;
  readonly #output: Output;
  readonly #driver: Driver;
  readonly #parser: RespParser;
  /** The planned steps, of which those before `#next` have been answered. */
  readonly #steps: Step[] = [];
  #next = 0;
  /** The statistics of each step's command. */
  readonly #commands: (CommandStatistics | null)[] = [];
  #stepsBytes = 0;
  /** True if the group has only finished replies and started `EagerStep`s, so that later commands can join it. */
  #isGroupOpen = true;
  /** True if all complete commands have been parsed. */
  #needsInput = true;
  #hasEnded = false;
  /** The next command, if it has been parsed and waits; see `delayOf`. */
  #delayed: readonly string[] | null = null;
  #awaitsDelay = false;

  constructor(client: RedisClient, flow: FlowControl, output: Output, driver: Driver) {
    const { setup, principal } = client;
    this.#client = client;
    this.#flow = flow;
    this.#output = output;
    this.#driver = driver;
    this.#parser = new RespParser({
      argumentBytesMax: () => Math.max(setup.settings.redisValueBytesMax, limits.keyBytesCeiling),
      commandBytesMax: () => commandBytesMax(setup),
      commandLimitName: () => commandLimitName(setup),
      onExceeded: (limit, args) =>
        principal.refused(
          limit === 'valueBytesMax' ? limit : commandLimit(setup),
          describeRedisStart(client.db, args),
        ),
    });
  }

  /** The number of planned steps that have not been answered. */
  get length(): number {
    return this.#steps.length - this.#next;
  }

  /** True once no more steps run and no more output is sent. */
  get hasEnded(): boolean {
    return this.#hasEnded;
  }

  /** True if every complete command of the input has been answered. */
  get isIdle(): boolean {
    return !this.isBusy && this.#needsInput && this.length === 0;
  }

  /** The bytes of the input that has not been parsed, and of the planned commands. */
  get memory(): { readonly input: number; readonly commands: number } {
    return { input: this.#parser.bufferedBytes, commands: this.#stepsBytes };
  }

  /** The step at this offset from the next one, if it is a data command. */
  requestAt(offset: number): DataRequest | null {
    const step = this.#steps[this.#next + offset];
    return step instanceof DataRequest ? step : null;
  }

  /** The last step of the group, if it is a data command. No other step can block, or need preparation. */
  get lastRequest(): DataRequest | null {
    return this.requestAt(this.length - 1);
  }

  push(chunk: Buffer): void {
    this.#parser.push(chunk);
    this.#needsInput = false;
  }

  /** Drops the step at this offset from the next one, and all commands after it. */
  dropFrom(offset: number): void {
    this.#parser.close();
    this.#delayed = null;
    this.#steps.length = this.#next + offset;
  }

  /** Executes steps until one has to wait. Returns true if that is a data command, which the caller must submit. */
  advance(): boolean {
    const { clock } = this.#client.setup;
    let endMs = Infinity;
    while (!this.isBusy && !this.#hasEnded) {
      if (this.#next === this.#steps.length && !this.#planGroup()) return false;
      const step = this.#steps[this.#next] as Step;
      if (step instanceof EagerStep && step.isStarted) {
        if (step.result !== undefined) this.#answerEager();
        else if (!this.#isGroupOpen || !this.#planGroup()) return false;
        continue;
      }
      if (!this.hasCapacity(0)) return false;
      if (step instanceof DataRequest) return true;
      if (step instanceof EagerStep) {
        this.#isGroupOpen = true;
        step.start(this.#onEagerResult);
      } else if (typeof step === 'function') {
        const nowMs = clock.monotonicMs();
        if (nowMs >= endMs) {
          this.yield(this.resume);
          break;
        }
        endMs = Math.min(endMs, nowMs + TURN_MS_MAX);
        this.complete(step());
      } else this.answer(step);
    }
    return false;
  }

  readonly #onEagerResult = (): void => {
    if (this.#driver.isRunning) return;
    this.#answerEager();
    this.#driver.run(true);
  };

  /** Sends the replies that are ready, whatever the capacity, because messages can follow a confirmation at once. */
  #answerEager(): void {
    for (;;) {
      const step = this.#steps[this.#next];
      if (typeof step === 'string') this.answer(step);
      else if (step instanceof EagerStep && step.result !== undefined) this.complete(step.result);
      else return;
    }
  }

  readonly resume = (): void => this.#resume(false);

  #resume(sharesTurn: boolean): void {
    this.isBusy = false;
    this.#driver.run(sharesTurn);
  }

  /** Continues after the long-running work of other clients. */
  yield(next: () => void): void {
    const { longAnswers } = this.#client.setup.admission;
    this.isBusy = true;
    longAnswers.spent();
    longAnswers.add(() => {
      this.#client.principal.guard.run(next);
      return false;
    });
  }

  /** True if a reply of this size can be built. Otherwise the connection's `drained` or `onCapacity` will follow. */
  hasCapacity(replyBytes: number): boolean {
    if (this.#output.length >= longAnswerBytes) this.flush();
    const isBehind = this.#output.unsentBytes > ANONYMOUS_BYTES_MAX;
    if (isBehind && !this.#client.principal.isAuthenticated && !this.#flow.isGone) return false;
    return this.#flow.hasCapacity(0, replyBytes);
  }

  /** Parses the next group of commands, or more commands of an open group. Returns false if there are none. */
  #planGroup(): boolean {
    const client = this.#client;
    const steps = this.#steps;
    this.#dropAnswered();
    const known = steps.length;
    this.#isGroupOpen = true;
    while (!this.#needsInput && steps.length < GROUP_STEPS_MAX && this.#stepsBytes < GROUP_BYTES_MAX) {
      if (client.isAuthorizing) break;
      const command = this.#delayed ?? this.#parser.next(client.principal.isAuthenticated);
      this.#delayed = null;
      this.#needsInput = command === null;
      if (command === null) break;
      const delay = command instanceof RespFault ? null : delayOf(client, command);
      if (delay !== null) {
        this.#delayed = command as readonly string[];
        this.#runAfter(delay);
        break;
      }
      const step = plan(client, command);
      this.#commands[steps.length] = client.planned;
      steps.push(step);
      // A function holds its arguments. It ends its group, so it is never dropped before the others.
      this.#stepsBytes +=
        typeof step === 'function' && Array.isArray(command) ? commandBytes(command) : bytesOf(step);
      if (typeof step === 'string') continue;
      if (step instanceof EagerStep && this.#isGroupOpen) step.start(this.#onEagerResult);
      else {
        this.#isGroupOpen = false;
        if (!(step instanceof DataRequest) || step.endsGroup) break;
      }
    }
    if (steps.length === known) return false;
    client.activeMs = this.startMs = client.setup.clock.monotonicMs();
    this.#flow.clientActed();
    return true;
  }

  #runAfter(delay: Promise<void>): void {
    if (this.#awaitsDelay) return;
    this.#awaitsDelay = true;
    const { setup, principal } = this.#client;
    const run = (): void => {
      this.#awaitsDelay = false;
      this.#driver.run();
    };
    void delay.then(() => setup.clock.defer(() => principal.guard.run(run)));
  }

  #dropAnswered(): void {
    if (this.#next === this.#steps.length) this.#steps.length = this.#stepsBytes = 0;
    else {
      for (const step of this.#steps.splice(0, this.#next)) this.#stepsBytes -= bytesOf(step);
      this.#commands.splice(0, this.#next);
    }
    this.#next = 0;
  }

  /** Completes the next step, now or later. */
  complete(answer: ResultOrTask): void {
    if (typeof answer !== 'function') return this.#answerWith(answer);
    this.isBusy = true;
    answer((result) => {
      this.#answerWith(result);
      this.#resume(true);
    });
  }

  #answerWith(result: Result): void {
    const reply = this.#client.encode(result);
    if (reply === null) this.#close();
    else this.answer(reply, result instanceof Confirmations);
  }

  /** Sends the encoded reply of the next step. */
  answer(reply: string | Uint8Array, isPushed = false): void {
    this.answerAt(this.#client.setup.clock.monotonicMs(), reply, isErrorReply(reply), isPushed);
  }

  /** Like `answer`, for a caller that knows the time and the kind of reply. Reading the kind from the text would flatten it. */
  answerAt(nowMs: number, reply: string | Uint8Array, isError: boolean, isPushed = false): void {
    const client = this.#client;
    const { statistics, tracking } = client.setup.service.redis;
    const request = this.requestAt(0);
    const command = this.#commands[this.#next++] ?? null;
    if (this.#hasEnded) return;
    this.answeredMs = nowMs;
    statistics.countReply(command, nowMs - this.startMs);
    if (isError) {
      const text = asText(reply);
      statistics.countError(command, text);
      logIfDenied(client, request?.request ?? null, text);
    }
    client.tracker?.deliver();
    if (client.mutedCommands === 0 || isPushed) this.#output.addReply(reply);
    request?.untrack(tracking);
    if (client.mutedCommands > 0) client.mutedCommands--;
    if (client.isQuitting) this.#driver.end();
  }

  /** Closes the connection instead of answering the next step. */
  #close(): void {
    this.#next++;
    if (this.#hasEnded) return;
    this.#client.tracker?.deliver();
    this.#driver.end();
  }

  /** Completes the next step as one that was not executed. */
  reject(failure: Result): void {
    const command = this.#commands[this.#next];
    if (command) command.rejected++;
    this.#commands[this.#next] = null;
    this.complete(failure);
  }

  /** Sends the finished replies before the group's next data command, and returns that command. Null if there is none. */
  skipToRequest(): DataRequest | null {
    while (!this.#hasEnded && !this.isBusy) {
      const step = this.#steps[this.#next];
      if (typeof step !== 'string') return step instanceof DataRequest ? step : null;
      this.answer(step);
    }
    return null;
  }

  /** Sends the output, and reports the connection's memory. */
  flush(): void {
    this.#output.send();
    const parser = this.#parser;
    const client = this.#client;
    const isPartial = this.#needsInput && !this.hasInputEnded;
    const { transaction } = client;
    const queued =
      transaction === null ? 0 : transaction.bytes + transaction.commands.length * QUEUED_OVERHEAD_BYTES;
    const held = this.#hasEnded || this.#flow.isGone ? 0 : queued + client.watchedBytes;
    const steps = this.#hasEnded ? 0 : this.#stepsBytes + this.length * STEP_OVERHEAD_BYTES;
    const { memory } = this.#flow;
    memory.missing = parser.missingBytes;
    memory.started = parser.startedBytes - memory.missing + (isPartial ? parser.bufferedBytes : 0) + held;
    memory.requests = steps + (isPartial ? 0 : parser.bufferedBytes);
    memory.isBlocked = client.isBlocked;
    const isFlooding = parser.bufferedBytes > ANONYMOUS_BYTES_MAX && !client.principal.isAuthenticated;
    this.#flow.count(!this.hasInputEnded && !isFlooding);
  }

  /** Stops holding back invalidations for the requests in flight. */
  untrackAll(): void {
    const { tracking } = this.#client.setup.service.redis;
    for (const step of this.#steps) if (step instanceof DataRequest) step.untrack(tracking);
  }

  /** Drops all remaining commands. */
  end(): void {
    this.#hasEnded = this.hasInputEnded = true;
    this.#parser.close();
    this.#stepsBytes = 0;
  }
}

const bytesOf = (step: Step): number =>
  typeof step === 'string' ? step.length : typeof step === 'function' ? 0 : step.bytes;
