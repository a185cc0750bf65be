import { asText } from '../../../base/byte-strings.ts';
import { KvraftError } from '../../../common/errors.ts';
import { limits } from '../../../common/limits.ts';
import type { Message } from '../../../state/redis/pubsub.ts';
import { NULL_ARRAY } from '../../../api/redis/reply.ts';
import type { Blocked } from '../../../api/redis/request.ts';
import { longAnswerBytes } from '../../listeners/admission.ts';
import type { ClientConnection, ConnectionStream } from '../../listeners/client-connection.ts';
import { FlowControl, type FlowLimits } from '../../listeners/flow-control.ts';
import type { Principal } from '../../service/access/principal.ts';
import {
  describeRedisStart,
  type CommandStatistics,
  type Monitor,
  type PlannedRead,
  type ReadOutcome,
  type ReadView,
  type WriteOp,
  type WriteOutcome,
  type WriteResult,
} from '../../service/kv-service.ts';
import type { ListedClient } from '../../service/redis/clients.ts';
import type { Subscriber } from '../../service/redis/subscriptions.ts';
import type { Tracker } from '../../service/redis/tracker.ts';
import { RedisReads } from '../redis-reads.ts';
import { describeClient } from './commands/clients.ts';
import { commandBytesMax, commandLimit, commandLimitName } from './command-limit.ts';
import { encodeMessage, unsubscribeAll } from './commands/subscribe.ts';
import { encodeBrokenRedirect, encodeInvalidation, stopTracking } from './commands/tracking.ts';
import { DataRequest, type Wait } from './data-request.ts';
import { logIfDenied } from './denials.ts';
import { plan, type Step } from './dispatch.ts';
import { EagerStep } from './eager-step.ts';
import { readWith, RedisClient, type ResultOrTask, type RedisSetup, type Result } from './redis-client.ts';
import { messageFor } from './sentinel/events.ts';
import { RespParser } from './wire/resp-parser.ts';
import { error, Confirmations, RespOutput } from './wire/resp-replies.ts';

const KIB = 1_024;
const FLOW_LIMITS: FlowLimits = {
  inFlightBytesMax: limits.connectionInFlightBytesMax,
  unsentBytesMax: limits.redisUnsentBytesMax,
};
/** The input and the output that a connection can buffer before it has authenticated. */
const ANONYMOUS_BYTES_MAX = 128 * KIB;
/** The limits of a group of pipelined commands. A single command always fits. */
const GROUP_STEPS_MAX = 1_024;
const GROUP_BYTES_MAX = 1_024 * KIB;
/** A connection that has executed commands for this long lets the other clients go first. */
const TURN_MS_MAX = 2;
/** Output up to this size can wait for the end of the turn, during which the memory limits do not count it. */
const DEFERRED_BYTES_MAX = 4 * KIB;
/** A smaller reply to a write is always sent. */
const DROPPED_BYTES_MIN = 1_024 * KIB;

const UNBLOCKED = error('UNBLOCKED client unblocked via CLIENT UNBLOCK');
const REPLY_DROPPED = error(
  "ERR the command was executed, but its reply was dropped: unread replies fill this server's memory",
);
const OVER_QUOTA = error('OOM command not allowed: it would exceed a storage quota');

/**
 * One Redis connection. Commands become steps, which complete strictly in order, and each step gives exactly one reply.
 * Consecutive data commands form a group: one write if any of them writes, and otherwise one read barrier. A poll that
 * finds nothing does not write. A port command or a blocking command waits for the group before it, and nothing after it is
 * parsed until it has completed. Changes of subscriptions are the exception: the group stays open while they are in flight.
 */
export class RedisConnection implements ClientConnection, ListedClient, Subscriber, Monitor {
  readonly principal: Principal;
  readonly #setup: RedisSetup;
  readonly #stream: ConnectionStream;
  readonly #state: RedisClient;
  readonly #flow: FlowControl;
  readonly #parser: RespParser;
  readonly #reads: RedisReads;
  readonly #output = new RespOutput();
  /** The planned steps, of which those before `#next` have been answered. */
  #steps: Step[] = [];
  #next = 0;
  /** The statistics of each step's command. */
  readonly #commands: (CommandStatistics | null)[] = [];
  /** When the steps were planned, or the blocked one was last woken. */
  #startMs = 0;
  #stepsBytes = 0;
  /** True if the group has only finished replies and started `EagerStep`s, so that later commands can join it. */
  #isGroupOpen = true;
  /** The version of the store when the current group was submitted. */
  #submittedAt = 0;
  /** True if blocked clients follow the current group in its batch. They get their results first. */
  #isFollowed = false;
  /** True while waiting for a callback that will continue with the next step. */
  #isBusy = false;
  #isRunning = false;
  /** True if all complete commands have been parsed. */
  #needsInput = true;
  #hasInputEnded = false;
  /** True once no more steps run and no more output is sent. */
  #hasEnded = false;
  /** When `closeIfIdle` last found the connection in use. Null if it has had traffic since. */
  #quietSinceMs: number | null = null;
  #wait: Wait | null = null;
  #unregister: (() => void) | null = null;

  constructor(setup: RedisSetup, stream: ConnectionStream) {
    this.#setup = setup;
    this.#stream = stream;
    setup.service.redis.statistics.totals.connections++;
    this.principal = setup.service.gate.principal(stream.peer, 'redis');
    this.#state = new RedisClient(setup, this.principal, this);
    this.#reads = new RedisReads(setup.admission.longAnswers);
    this.#flow = new FlowControl(stream, setup, FLOW_LIMITS);
    this.#flow.onOverflow = ({ message }) => {
      this.principal.refused('requestSize', { command: 'pipeline' });
      this.#output.add(`-ERR ${message}\r\n`);
      this.#end();
    };
    this.#parser = new RespParser({
      argumentBytesMax: () => Math.max(setup.settings.redisValueBytesMax, limits.keyBytesCeiling),
      commandBytesMax: () => commandBytesMax(setup),
      commandLimitName: () => commandLimitName(setup),
      onExceeded: (limit, args) =>
        this.principal.refused(
          limit === 'valueBytesMax' ? limit : commandLimit(setup),
          describeRedisStart(this.#state.db, args),
        ),
    });
  }

  /** Called once the connection is admitted. A server without a majority closes it, so that the client tries another server. */
  opened(): void {
    const { leader, redis } = this.#setup.service;
    redis.clients.connected.add(this);
    redis.statistics.totals.admitted++;
    // Waiting for the next tick would leave time to answer a health check, or to name this server as the master.
    if (leader.isLost) this.#end();
    else this.#unregister = leader.onLost(this.principal.guard, () => this.#end());
  }

  // The ClientConnection interface.

  get client(): Principal {
    return this.principal;
  }

  received(chunk: Buffer): void {
    if (this.#hasInputEnded) return;
    this.#quietSinceMs = null;
    this.#flow.received(chunk.length);
    this.#setup.service.redis.statistics.countInput(chunk.length);
    this.#parser.push(chunk);
    this.#needsInput = false;
    this.#run();
  }

  /** The commands that have arrived still execute, but none of them blocks. */
  ended(): void {
    this.#hasInputEnded = true;
    if (this.#wait?.isRetrying === false) this.#end();
    else this.#run();
  }

  drained(): void {
    if (this.#flow.unsentBytes === 0) return;
    this.#flow.clientActed();
    this.#run();
  }

  closed(): void {
    this.#flow.gone();
    this.#state.isGone = true;
    this.#unregister?.();
    this.#leave();
    if (this.#wait === null) this.ended();
    else this.#end();
  }

  stop(): void {
    this.ended();
  }

  pressureChanged(): void {
    this.#flow.pressureChanged();
  }

  onCapacity(): void {
    this.#run();
  }

  shed(sinceMs: number): boolean {
    return this.#flow.shed(sinceMs);
  }

  // The ListedClient interface.

  get id(): number {
    return this.#state.id;
  }

  get type(): ListedClient['type'] {
    return this.#state.isSubscribed ? 'pubsub' : 'normal';
  }

  get isWatching(): boolean {
    return this.#state.watched !== null;
  }

  get address(): string {
    return this.#state.address;
  }

  closeIfIdle(sinceMs: number): void {
    const nowMs = this.#setup.clock.monotonicMs();
    const isWaiting = this.#isBusy || this.#next < this.#steps.length || this.#stream.unsentBytes > 0;
    const isListening = this.#state.isSubscribed || this.#setup.service.activity.monitors.has(this);
    if (isWaiting || isListening || this.#quietSinceMs === null) this.#quietSinceMs = nowMs;
    else if (this.#quietSinceMs < sinceMs) this.kill();
  }

  describe(): string {
    const output = this.#stream.unsentBytes;
    return describeClient(this.#state, {
      input: this.#parser.bufferedBytes,
      commands: this.#stepsBytes,
      output,
    });
  }

  kill(): void {
    this.#end();
    this.#stream.destroy();
  }

  unblock(withError: boolean): boolean {
    const wait = this.#wait;
    const step = this.#next < this.#steps.length && !this.#hasEnded ? this.#steps.at(-1) : undefined;
    if (!(step instanceof DataRequest) || !step.wouldWait || step.unblockedBy !== null) return false;
    // An attempt in flight may take an element, which the client must then get.
    if (wait === null || wait.isRetrying) step.unblockedBy = withError ? 'error' : 'timeout';
    else {
      this.#startMs = this.#setup.clock.monotonicMs();
      this.#answerUnblocked(withError);
      this.#resume();
    }
    return true;
  }

  // The CacheOwner interface.

  get isOpen(): boolean {
    return !this.#hasEnded && !this.#flow.isGone;
  }

  get isBehind(): boolean {
    return this.#stream.unsentBytes > 0 && !this.#flow.hasCapacity(this.#output.length, 0);
  }

  invalidate(names: readonly string[] | null, isRedirected: boolean): void {
    if (this.isOpen) this.#output.add(encodeInvalidation(this.#state, names, isRedirected));
  }

  reportBrokenRedirect(id: number): void {
    if (this.isOpen) this.#output.add(encodeBrokenRedirect(this.#state, id));
  }

  // The Monitor interface.

  /** A monitor that falls too far behind is closed, like a subscriber. */
  show(lines: readonly string[]): void {
    if (lines.length === 0 || !this.isOpen) return;
    if (this.isBehind) return this.kill();
    this.#output.add(`+${lines.join('\r\n+')}\r\n`);
    this.flush();
  }

  // The Subscriber interface.

  /** As in Redis, a subscriber that falls too far behind is closed. */
  deliver(published: Message, pattern: string | null): void {
    const message = messageFor(this.#state, published);
    if (message === null || !this.isOpen) return;
    const bytes = encodeMessage(this.#state.resp, message, pattern);
    const isBehind = this.#stream.unsentBytes > 0;
    if (isBehind && !this.#flow.hasCapacity(this.#output.length, bytes.length)) return this.kill();
    if (this.#output.length + bytes.length < longAnswerBytes) return this.#output.add(bytes);
    this.#send();
    this.#transmit(bytes);
    this.flush();
  }

  /** Sends the output, and reports the connection's memory. */
  flush(): void {
    this.#send();
    const parser = this.#parser;
    const state = this.#state;
    const isPartial = this.#needsInput && !this.#hasInputEnded;
    const held =
      this.#hasEnded || this.#flow.isGone ? 0 : (state.transaction?.bytes ?? 0) + state.watchedBytes;
    const started = parser.startedBytes + (isPartial ? parser.bufferedBytes : 0) + held;
    this.#flow.count(started, this.#stepsBytes + (isPartial ? 0 : parser.bufferedBytes), 0);
    const isFlooding = parser.bufferedBytes > ANONYMOUS_BYTES_MAX && !this.principal.isAuthenticated;
    const awaitsServer = this.#stepsBytes > 0 && this.#wait === null;
    this.#flow.regulate(!this.#hasInputEnded && !isFlooding, isPartial && parser.isInBulk, awaitsServer);
  }

  /** Adds to the output. A large buffer is sent as it is, because a copy would double its memory. */
  #enqueue(reply: string | Uint8Array): void {
    if (typeof reply === 'string' || reply.length < longAnswerBytes) return this.#output.add(reply);
    this.#send();
    this.#setup.admission.longAnswers.spent();
    if (!this.#flow.isGone) this.#transmit(reply);
  }

  #send(): void {
    if (this.#output.length === 0) return;
    const bytes = this.#output.take();
    if (bytes.length >= longAnswerBytes) this.#setup.admission.longAnswers.spent();
    if (!this.#flow.isGone) this.#transmit(bytes);
  }

  #transmit(bytes: Uint8Array): void {
    this.#quietSinceMs = null;
    this.#setup.service.redis.statistics.countOutput(bytes.length);
    this.#stream.write(bytes);
  }

  /** Drops all remaining commands, and closes the connection after the replies so far. */
  #end(): void {
    this.#hasEnded = this.#hasInputEnded = true;
    this.#leave();
    this.#endWait();
    this.#parser.close();
    this.#stepsBytes = 0;
    this.flush();
    this.#flow.end();
  }

  /** Removes the client from what the server lists, counts and notifies. Its socket can stay half open for longer. */
  #leave(): void {
    this.#setup.service.redis.clients.connected.delete(this);
    this.#setup.service.activity.monitors.remove(this);
    unsubscribeAll(this.#state, () => undefined);
    stopTracking(this.#state);
    for (const step of this.#steps) this.#untrack(step);
  }

  /** Executes steps until one has to wait. With `sharesTurn`, the replies to other clients are being built in the same loop. */
  #run(sharesTurn = false): void {
    if (this.#isRunning) return;
    this.#isRunning = true;
    try {
      this.#state.tracker?.deliver();
      this.#runSteps();
    } finally {
      this.#isRunning = false;
    }
    const isIdle = !this.#isBusy && this.#needsInput && this.#next === this.#steps.length;
    if (isIdle && this.#hasInputEnded) this.#end();
    else if (sharesTurn) this.#flushAfterOthers();
    else this.flush();
  }

  /**
   * A write to a socket evicts the server's code from the processor's caches, so it is faster to build all replies first. A reply
   * that the client caches cannot wait, because its invalidation could overtake it on another connection.
   */
  #flushAfterOthers(): void {
    if (this.#output.length > DEFERRED_BYTES_MAX || this.#state.tracker !== null) this.flush();
    else this.#setup.clock.defer(this.#guardedFlush);
  }

  readonly #flush = (): void => this.flush();
  readonly #guardedFlush = (): void => this.principal.guard.run(this.#flush);

  #runSteps(): void {
    const { clock } = this.#setup;
    let endMs = Infinity;
    while (!this.#isBusy && !this.#hasEnded) {
      if (this.#next === this.#steps.length && !this.#planGroup()) return;
      const step = this.#steps[this.#next] as Step;
      if (step instanceof EagerStep && step.isStarted) {
        if (step.result !== undefined) this.#answerEager();
        else if (!this.#isGroupOpen || !this.#planGroup()) return;
        continue;
      }
      if (!this.#hasCapacity(0)) return;
      if (step instanceof DataRequest) return this.#submit();
      if (step instanceof EagerStep) {
        this.#isGroupOpen = true;
        step.start(this.#onEagerResult);
      } else if (typeof step === 'function') {
        const nowMs = clock.monotonicMs();
        if (nowMs >= endMs) return this.#yield(this.#resume);
        endMs = Math.min(endMs, nowMs + TURN_MS_MAX);
        this.#complete(step());
      } else this.#answer(step);
    }
  }

  readonly #onEagerResult = (): void => {
    if (this.#isRunning) return;
    this.#answerEager();
    this.#run();
  };

  /** Sends the replies that are ready, whatever the capacity, because messages can follow a confirmation at once. */
  #answerEager(): void {
    for (;;) {
      const step = this.#steps[this.#next];
      if (typeof step === 'string') this.#answer(step);
      else if (step instanceof EagerStep && step.result !== undefined) this.#complete(step.result);
      else return;
    }
  }

  readonly #resume = (): void => {
    this.#isBusy = false;
    this.#run();
  };

  /** Continues after the long-running work of other clients. */
  #yield(next: () => void): void {
    const { longAnswers } = this.#setup.admission;
    this.#isBusy = true;
    longAnswers.spent();
    longAnswers.add(() => {
      this.principal.guard.run(next);
      return false;
    });
  }

  /** True if a reply of this size can be built. Otherwise `drained` or `onCapacity` will follow. */
  #hasCapacity(replyBytes: number): boolean {
    if (this.#output.length >= longAnswerBytes) this.flush();
    const isBehind = this.#stream.unsentBytes > ANONYMOUS_BYTES_MAX;
    if (isBehind && !this.principal.isAuthenticated && !this.#flow.isGone) return false;
    return this.#flow.hasCapacity(0, replyBytes);
  }

  /** Parses the next group of commands, or more commands of an open group. Returns false if there are none. */
  #planGroup(): boolean {
    const state = this.#state;
    const steps = this.#steps;
    this.#dropAnswered();
    const known = steps.length;
    this.#isGroupOpen = true;
    while (!this.#needsInput && steps.length < GROUP_STEPS_MAX && this.#stepsBytes < GROUP_BYTES_MAX) {
      if (state.isAuthorizing) break;
      const command = this.#parser.next(this.principal.isAuthenticated);
      this.#needsInput = command === null;
      if (command === null) break;
      const step = plan(state, command);
      this.#commands[steps.length] = state.planned;
      steps.push(step);
      this.#stepsBytes += bytesOf(step);
      if (typeof step === 'string') continue;
      if (step instanceof EagerStep && this.#isGroupOpen) step.start(this.#onEagerResult);
      else {
        this.#isGroupOpen = false;
        if (!(step instanceof DataRequest) || step.endsGroup) break;
      }
    }
    if (steps.length === known) return false;
    state.activeMs = this.#startMs = this.#setup.clock.monotonicMs();
    this.#flow.clientActed();
    return true;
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
  #complete(answer: ResultOrTask): void {
    if (typeof answer !== 'function')
      return this.#answer(this.#state.encode(answer), answer instanceof Confirmations);
    this.#isBusy = true;
    answer((result) => {
      this.#answer(this.#state.encode(result), result instanceof Confirmations);
      this.#resume();
    });
  }

  /** Sends the encoded reply of the next step, or closes the connection if it is null. */
  #answer(reply: string | Uint8Array | null, isPushed = false): void {
    const state = this.#state;
    const { service, clock } = this.#setup;
    const step = this.#steps[this.#next];
    const command = this.#commands[this.#next++] ?? null;
    if (this.#hasEnded) return;
    if (
      reply !== null &&
      service.redis.statistics.countReply(command, reply, clock.monotonicMs() - this.#startMs)
    )
      logIfDenied(state, step instanceof DataRequest ? step.request : null, asText(reply));
    state.tracker?.deliver();
    if (reply !== null && (state.mutedCommands === 0 || isPushed)) this.#enqueue(reply);
    this.#untrack(step);
    if (state.mutedCommands > 0) state.mutedCommands--;
    if (reply === null || state.isQuitting) this.#end();
  }

  /** Tags a request, so that the invalidations that follow its execution also follow its reply. */
  #track(step: DataRequest, tracker: Tracker): void {
    this.#untrack(step);
    step.tracked = this.#setup.service.redis.tracking.submitting(tracker, step.isCached);
    step.request = { ...step.request, tag: step.tracked.tag };
  }

  #untrack(step: Step | undefined): void {
    if (!(step instanceof DataRequest) || step.tracked === null) return;
    this.#setup.service.redis.tracking.answered(step.tracked);
    step.tracked = null;
  }

  /** Submits the remaining data commands of the group. Blocked clients go before a blocking command or a read of their keys. */
  #submit(): void {
    const { service, clock, settings } = this.#setup;
    const { waiters, subscriptions } = service.redis;
    const { tracker } = this.#state;
    if (this.#prepare()) return;
    const ops: WriteOp[] = [];
    let writes = false;
    let isHeld = false;
    for (let at = this.#next; at < this.#steps.length; at++) {
      const step = this.#steps[at];
      if (!(step instanceof DataRequest)) continue;
      // A pop for a client that has disconnected would lose the element.
      if (step.mayBlock && this.#flow.isGone) {
        this.#parser.close();
        this.#steps.length = at;
        break;
      }
      if (waiters.count > 0 && this.#wait === null && (step.mayBlock || (step.isRead && !writes))) {
        const others = waiters.wakeBefore(step.request);
        // The writes before this command may be for the blocked clients, so it is submitted after they have completed.
        if (others !== null && writes) break;
        // A read barrier would not wait for the commands of the woken clients. The log does.
        writes ||= others === 'taking';
      }
      if (tracker !== null) this.#track(step, tracker);
      ops.push({ op: 'redis', request: step.request });
      writes ||= this.#needsLog(step);
      isHeld ||= subscriptions.wouldOvertake(step.request);
    }
    if (ops.length === 0) return this.#end();
    const deadlineMs = clock.monotonicMs() + settings.requestTimeoutMs;
    this.#isBusy = true;
    this.#submittedAt = service.store.version;
    if (!writes) this.#awaitBarrier(deadlineMs);
    else if (isHeld)
      subscriptions.holdWrite(deadlineMs, (failure) =>
        this.principal.guard.run(() =>
          failure === null ? this.#write(ops, deadlineMs) : this.#onWritten({ ok: false, error: failure }),
        ),
      );
    else this.#write(ops, deadlineMs);
  }

  /** For a poll, the answer holds only for the current local state. */
  #needsLog(step: DataRequest): boolean {
    return (
      step.needsLog &&
      !(step.isPoll && this.#setup.service.redis.polls.findsNothing(step.request, step.mayBlock))
    );
  }

  /** A blocking poll, which ends its group, gives up the barrier if a later write names one of its keys. */
  #awaitBarrier(deadlineMs: number): void {
    const { service } = this.#setup;
    const { principal } = this;
    const step = this.#steps[this.#steps.length - 1];
    if (!(step instanceof DataRequest && step.isPoll && step.mayBlock))
      return service.read(principal, deadlineMs, this.#onBarrier, false, this.#plannedReads);
    const remove = service.redis.polls.addBlocking(step.request, this.#startMs, () => {
      step.isPoll = false;
      if (!this.#hasEnded) principal.guard.run(() => this.#submit());
    });
    const done = (outcome: ReadOutcome): void => {
      remove();
      if (step.isPoll) this.#read(outcome);
    };
    service.read(principal, deadlineMs, done, false, this.#plannedReads);
  }

  /** Returns true if the group has to wait for `DataRequest.prepare`, which only its last step can have. */
  #prepare(): boolean {
    const step = this.#steps[this.#steps.length - 1];
    if (!(step instanceof DataRequest) || step.prepare === null) return false;
    this.#isBusy = true;
    step.prepare(this.#resume);
    step.prepare = null;
    return true;
  }

  #write(ops: readonly WriteOp[], deadlineMs: number): void {
    const { service } = this.#setup;
    const { waiters, polls } = service.redis;
    polls.logBefore(ops, this.#wait?.arrivedMs ?? this.#startMs);
    const last = this.#steps[this.#steps.length - 1];
    if (last instanceof DataRequest && last.mayBlock) {
      const { request } = last;
      polls.countLogged(request, 1);
      const done = (outcome: WriteOutcome): void => {
        polls.countLogged(request, -1);
        this.#onWritten(outcome);
      };
      service.write(ops, deadlineMs, done, this.principal);
    } else service.write(ops, deadlineMs, this.#onWritten, this.principal);
    this.#isFollowed = waiters.count > 0 && waiters.wakeAfter(ops);
  }

  readonly #onWritten = (outcome: WriteOutcome): void => {
    this.#isBusy = false;
    for (let at = 0; this.#hasDataStep(); at++) {
      const step = this.#steps[this.#next] as DataRequest;
      const result = outcome.ok ? (outcome.refusals?.get(at) ?? outcome.results[at]) : outcome.error;
      if (result instanceof KvraftError) this.#fail(result);
      else if (result === undefined || mustRepeat(result)) break;
      else if (this.#mustDrop(result.value)) {
        // The rest of the step, such as a SELECT in a block, needs the reply. Without it, the connection's state would be wrong.
        if (step.finish !== null) return this.#end();
        this.#fail(REPLY_DROPPED);
      } else if (result.value !== undefined) this.#finish(step, result.value, result.blocked ?? null);
      else if (result.status === 'quota-exceeded') this.#fail(OVER_QUOTA);
      else this.#fail(error(`ERR the command was not executed: ${result.status}`));
    }
    if (this.#isFollowed) this.#setup.clock.defer(() => this.principal.guard.run(() => this.#run()));
    else this.#run();
  };

  #mustDrop(reply: Uint8Array | undefined): boolean {
    const bytes = reply?.length ?? 0;
    const isDropped = bytes > DROPPED_BYTES_MIN && this.#setup.service.memory.isOverrunBy(bytes);
    if (isDropped) this.principal.refused('replySize', {});
    return isDropped;
  }

  readonly #plannedReads = (): PlannedRead[] =>
    this.#steps.slice(this.#next).flatMap((step) => (step instanceof DataRequest ? step.request : []));

  readonly #onBarrier = (outcome: ReadOutcome): void => this.#read(outcome);

  /** Answers reads while there is time and capacity. The remaining ones are submitted again, as is a poll that has found a key. */
  #read(outcome: ReadOutcome): void {
    const { clock, admission } = this.#setup;
    const endMs = this.#steps.length - this.#next > 1 ? clock.monotonicMs() + TURN_MS_MAX : Infinity;
    this.#isBusy = false;
    // The other clients behind the same barrier may have taken the capacity.
    while (this.#hasDataStep() && (admission.hasCapacityFor(0) || this.#flow.isGone)) {
      const step = this.#steps[this.#next] as DataRequest;
      if (outcome.ok && this.#needsLog(step)) break;
      const answer =
        this.#flow.isGone && step.isRead
          ? ''
          : readWith(outcome, (view) => this.#reads.run(view, step.request));
      if (answer === null) return this.#yield(() => this.#read(outcome));
      if (answer === '') this.#answer(answer);
      else if (answer instanceof KvraftError) this.#fail(answer);
      else this.#finishRead(step, answer);
      if (this.#next === this.#steps.length || this.#isBusy || !this.#hasCapacity(Infinity)) break;
      if (clock.monotonicMs() >= endMs) return this.#yield(() => this.#read(outcome));
    }
    this.#run(true);
  }

  /** This is not part of `#read`, whose other closures would then keep the reply in memory while the connection waits for its turn. */
  #finishRead(step: DataRequest, { encoded, blocked, scripts }: ReturnType<ReadView['redis']>): void {
    if (scripts === null) return this.#finish(step, encoded, blocked);
    this.#isBusy = true;
    this.#setup.service.redis.scripts.keep(scripts, this.principal, () => {
      this.#isBusy = false;
      this.#finish(step, encoded, blocked);
      this.#run();
    });
  }

  /** Sends the finished replies before the group's next data command. Returns false if there is no such command. */
  #hasDataStep(): boolean {
    while (!this.#hasEnded && !this.#isBusy) {
      const step = this.#steps[this.#next];
      if (typeof step !== 'string') return step instanceof DataRequest;
      this.#answer(step);
    }
    return false;
  }

  #finish(step: DataRequest, reply: string | Uint8Array, blocked: Blocked | null): void {
    if (blocked !== null) return this.#block(step, blocked);
    if (this.#wait?.isEarly === true && asText(reply).startsWith('-WRONGTYPE '))
      return this.#block(step, { keys: this.#wait.keys, timeoutMs: 0 });
    this.#endWait();
    if (step.finish === null) this.#answer(reply);
    else this.#complete(step.finish(asText(reply)));
  }

  #fail(failure: Result): void {
    const command = this.#commands[this.#next];
    if (command) command.rejected++;
    this.#commands[this.#next] = null;
    this.#endWait();
    this.#complete(failure);
  }

  /** Waits until a key of the next step changes, and then submits the step again. */
  #block(step: DataRequest, { keys, timeoutMs, retry }: Blocked): void {
    const { service, clock } = this.#setup;
    const { principal } = this;
    if (step.unblockedBy !== null) return this.#answerUnblocked(step.unblockedBy === 'error');
    this.#untrack(step);
    if (this.#hasInputEnded) return this.#end();
    const wait: Wait = this.#wait ?? {
      ...{ ...step.waitsFor, keys, principal, arrivedMs: this.#startMs, isRetrying: false, isEarly: false },
      timer:
        timeoutMs === 0
          ? null
          : clock.setTimer(timeoutMs, () => principal.guard.run(() => this.unblock(false))),
      retry: (isEarly) => {
        wait.isRetrying = true;
        wait.isEarly = isEarly;
        this.#startMs = clock.monotonicMs();
        this.#submit();
      },
    };
    this.#wait = wait;
    wait.isRetrying = false;
    // An early attempt must follow the write that it expects into the log.
    step.isPoll = false;
    if (retry !== undefined) step.request = { ...step.request, commands: [retry] };
    const refusal = service.redis.waiters.wait(wait, this.#submittedAt);
    if (refusal !== null) return this.#fail(refusal);
    this.#isBusy = this.#state.isBlocked = true;
  }

  /** As in Redis, a timeout gives a null array, even for a command that otherwise returns a string. */
  #answerUnblocked(withError: boolean): void {
    this.#endWait();
    this.#complete(withError ? UNBLOCKED : NULL_ARRAY);
  }

  #endWait(): void {
    const wait = this.#wait;
    if (wait === null) return;
    this.#wait = null;
    this.#state.isBlocked = false;
    wait.timer?.cancel();
    this.#setup.service.redis.waiters.remove(wait);
  }
}

/**
 * True if a command has had no effect and must be submitted again, with all after it: its log entry was full, or it would block
 * and its result was recorded without the keys to wait for.
 */
const mustRepeat = ({ status, blocked }: WriteResult): boolean =>
  status === 'deferred' || (status === 'not-found' && blocked === undefined);

const bytesOf = (step: Step): number =>
  typeof step === 'string' ? step.length : typeof step === 'function' ? 0 : step.bytes;
