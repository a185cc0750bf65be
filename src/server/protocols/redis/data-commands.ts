import { NULL_ARRAY, OVER_MAXMEMORY, RedisError } from '../../../api/redis/reply.ts';
import type { Blocked } from '../../../api/redis/request.ts';
import { asText } from '../../../base/byte-strings.ts';
import { KvraftError } from '../../../common/errors.ts';
import type { FlowControl } from '../../listeners/flow-control.ts';
import type {
  PlannedRead,
  ReadOutcome,
  ReadView,
  WriteOp,
  WriteOutcome,
  WriteResult,
} from '../../service/kv-service.ts';
import { RedisReads } from '../redis-reads.ts';
import { BlockedCommand, type Submitter } from './blocked-command.ts';
import type { DataRequest } from './data-request.ts';
import { TURN_MS_MAX, type Driver, type Pipeline } from './pipeline.ts';
import { readWith, type RedisClient, type Result } from './redis-client.ts';
import { error, isErrorReply } from './wire/resp-replies.ts';

/** A smaller reply to a write is always sent. */
const DROPPED_BYTES_MIN = 1_024 * 1_024;

const UNBLOCKED = error('UNBLOCKED client unblocked via CLIENT UNBLOCK');
const REPLY_DROPPED = error(
  "ERR the command was executed, but its reply was dropped: unread replies fill this server's memory",
);
const OVER_QUOTA = error("OOM command not allowed: it would exceed a storage quota, or 'maxmemory'");

/**
 * Takes the data commands of one connection to the service, a group at a time: as one write if any of them writes, and otherwise
 * behind one read barrier. A poll that finds nothing does not write.
 */
export class DataCommands implements Submitter {
  readonly #client: RedisClient;
  readonly #flow: Pick<FlowControl, 'isGone'>;
  readonly #pipeline: Pipeline;
  readonly #driver: Driver;
  readonly #reads: RedisReads;
  /** The version of the store when the current group was submitted. */
  #submittedAt = 0;
  /** The number of its commands that were submitted. The others wait for these to complete. */
  #submittedCount = 0;
  /** True if blocked clients follow the current group in its batch. They get their results first. */
  #isFollowed = false;
  #blocked: BlockedCommand | null = null;

  constructor(client: RedisClient, flow: Pick<FlowControl, 'isGone'>, pipeline: Pipeline, driver: Driver) {
    this.#client = client;
    this.#flow = flow;
    this.#pipeline = pipeline;
    this.#driver = driver;
    this.#reads = new RedisReads(client.setup.admission.longAnswers);
  }

  /** True if a blocked command waits, and has no attempt in flight. */
  get isWaiting(): boolean {
    return this.#blocked?.isRetrying === false;
  }

  /**
   * Submits the remaining data commands of the group. Blocked clients go before a blocking command or a read of their keys. With
   * `mayAnswer`, reads can be answered before this returns.
   */
  submit(mayAnswer = false): void {
    const { setup, tracker } = this.#client;
    const { waiters, subscriptions, tracking } = setup.service.redis;
    const pipeline = this.#pipeline;
    if (this.#prepare()) return;
    const ops: WriteOp[] = [];
    let writes = false;
    let isHeld = false;
    for (let at = 0; at < pipeline.length; at++) {
      const step = pipeline.requestAt(at);
      if (step === null) continue;
      // A pop for a client that has disconnected would lose the element.
      if (step.mayBlock && this.#flow.isGone) {
        pipeline.dropFrom(at);
        break;
      }
      if (waiters.count > 0 && this.#blocked === null && (step.mayBlock || (step.isRead && !writes))) {
        const others = waiters.wakeBefore(step.request);
        // The writes before this command may be for the blocked clients, so it is submitted after they have completed.
        if (others !== null && writes) break;
        // A read barrier would not wait for the commands of the woken clients. The log does.
        writes ||= others === 'taking';
      }
      if (tracker !== null) step.track(tracking, tracker);
      ops.push({ op: 'redis', request: step.request });
      writes ||= this.#needsLog(step);
      isHeld ||= subscriptions.wouldOvertake(step.request);
    }
    if (ops.length === 0) return this.#driver.end();
    this.#submittedAt = setup.service.store.version;
    this.#submittedCount = ops.length;
    const isImmediate = mayAnswer && !writes && pipeline.lastRequest?.mayBlock !== true;
    const view = isImmediate ? setup.service.readAtOnce(this.#client.principal) : null;
    if (view !== null) return this.#read(view);
    const { deadlineMs } = this.#client;
    pipeline.isBusy = true;
    if (!writes) this.#awaitBarrier(deadlineMs);
    else if (isHeld)
      subscriptions.holdWrite(deadlineMs, (failure) =>
        this.#client.principal.guard.run(() =>
          failure === null ? this.#write(ops, deadlineMs) : this.#onWritten({ ok: false, error: failure }),
        ),
      );
    else this.#write(ops, deadlineMs);
  }

  /** Returns true if the group has to wait for `DataRequest.prepare`, which only its last step can have. */
  #prepare(): boolean {
    const step = this.#pipeline.lastRequest;
    if (step === null || step.prepare === null) return false;
    this.#pipeline.isBusy = true;
    step.prepare(this.#pipeline.resume);
    step.prepare = null;
    return true;
  }

  /** For a poll, the answer holds only for the current local state. */
  #needsLog(step: DataRequest): boolean {
    return (
      step.needsLog &&
      !(step.isPoll && this.#client.setup.service.redis.polls.findsNothing(step.request, step.mayBlock))
    );
  }

  // Writes.

  #write(ops: readonly WriteOp[], deadlineMs: number): void {
    const { principal } = this.#client;
    const { service } = this.#client.setup;
    const { waiters, polls } = service.redis;
    polls.logBefore(ops, this.#blocked?.arrivedMs ?? this.#pipeline.startMs);
    const last = this.#pipeline.lastRequest;
    if (last?.mayBlock === true) {
      const { request } = last;
      polls.countLogged(request, 1);
      const done = (outcome: WriteOutcome): void => {
        polls.countLogged(request, -1);
        this.#onWritten(outcome);
      };
      service.write(ops, deadlineMs, done, principal);
    } else service.write(ops, deadlineMs, this.#onWritten, principal);
    this.#isFollowed = waiters.count > 0 && waiters.wakeAfter(ops);
  }

  readonly #onWritten = (outcome: WriteOutcome): void => {
    this.#pipeline.isBusy = false;
    const nowMs = this.#client.setup.clock.monotonicMs();
    for (let at = 0, count = this.#submittedCount; at < count; at++) {
      const step = this.#pipeline.skipToRequest();
      if (step === null) break;
      const result = outcome.ok ? (outcome.refusals?.get(at) ?? outcome.results[at]) : outcome.error;
      if (result instanceof KvraftError) this.#fail(result);
      else if (result === undefined || mustRepeat(result)) break;
      else if (this.#mustDrop(result.value)) {
        // The rest of the step, such as a SELECT in a block, needs the reply. Without it, the connection's state would be wrong.
        if (step.finish !== null) return this.#driver.end();
        this.#fail(REPLY_DROPPED);
      } else if (result.value !== undefined)
        this.#finish(step, result.value, isErrorReply(result.value), result.blocked ?? null, nowMs);
      else if (result.status === 'quota-exceeded') this.#failOverQuota(step);
      else this.#fail(error(`ERR the command was not executed: ${result.status}`));
    }
    if (this.#isFollowed)
      this.#client.setup.clock.defer(() => this.#client.principal.guard.run(() => this.#driver.run()));
    else this.#driver.run();
  };

  #mustDrop(reply: Uint8Array | undefined): boolean {
    const bytes = reply?.length ?? 0;
    const isDropped = bytes > DROPPED_BYTES_MIN && this.#client.setup.service.memory.isOverrunBy(bytes);
    if (isDropped) this.#client.principal.refused('replySize', {});
    return isDropped;
  }

  // Reads.

  /** A blocking poll, which ends its group, gives up the barrier if a later write names one of its keys. */
  #awaitBarrier(deadlineMs: number): void {
    const { principal } = this.#client;
    const { service } = this.#client.setup;
    const step = this.#pipeline.lastRequest;
    if (step === null || !step.isPoll || !step.mayBlock)
      return service.read(principal, deadlineMs, this.#onBarrier, false, this.#plannedReads);
    const remove = service.redis.polls.addBlocking(step.request, this.#pipeline.startMs, () => {
      step.isPoll = false;
      if (!this.#pipeline.hasEnded) principal.guard.run(() => this.submit());
    });
    const done = (outcome: ReadOutcome): void => {
      remove();
      if (step.isPoll) this.#read(outcome);
    };
    service.read(principal, deadlineMs, done, false, this.#plannedReads);
  }

  readonly #plannedReads = (): PlannedRead[] =>
    Array.from({ length: this.#pipeline.length }).flatMap(
      (_, at) => this.#pipeline.requestAt(at)?.request ?? [],
    );

  readonly #onBarrier = (outcome: ReadOutcome): void => this.#read(outcome);

  #read(outcome: ReadOutcome): void {
    this.#pipeline.isBusy = false;
    const isPaused = outcome.ok
      ? outcome.redisGroup(() => this.#answerReads(outcome))
      : this.#answerReads(outcome);
    if (isPaused) this.#pipeline.yield(() => this.#read(outcome));
    else this.#driver.run(true);
  }

  /**
   * Answers reads while there is time and capacity. Returns true if the rest must wait for a later turn. Otherwise they are submitted
   * again, as is a poll that has found a key.
   */
  #answerReads(outcome: ReadOutcome): boolean {
    const { clock, admission } = this.#client.setup;
    const pipeline = this.#pipeline;
    const endMs = pipeline.length > 1 ? clock.monotonicMs() + TURN_MS_MAX : Infinity;
    for (;;) {
      const step = pipeline.skipToRequest();
      // The other clients behind the same barrier may have taken the capacity.
      if (step === null || !(admission.hasCapacityFor(0) || this.#flow.isGone)) return false;
      if (outcome.ok && this.#needsLog(step)) return false;
      const answer =
        this.#flow.isGone && step.isRead
          ? ''
          : readWith(outcome, (view) => this.#reads.run(view, step.request));
      if (answer === null) return true;
      if (answer === '') pipeline.answer(answer);
      else if (answer instanceof KvraftError) this.#fail(answer);
      else this.#finishRead(step, answer);
      // The port commands of a block can change the user.
      if (step.finish !== null) return false;
      if (pipeline.length === 0 || pipeline.isBusy || !pipeline.hasCapacity(Infinity)) return false;
      if (pipeline.answeredMs >= endMs) return true;
    }
  }

  /** Answers a read once the log has stored the scripts and cursors that its reply refers to. */
  #finishRead(step: DataRequest, { reply, encoded, blocked, scripts }: ReturnType<ReadView['redis']>): void {
    const { service, clock } = this.#client.setup;
    const isError = reply instanceof RedisError;
    if (scripts === null) return this.#finish(step, encoded, isError, blocked, service.activity.lastReadMs);
    this.#pipeline.isBusy = true;
    service.redis.scripts.keep(scripts, this.#client.principal, () => {
      this.#pipeline.isBusy = false;
      this.#finish(step, encoded, isError, blocked, clock.monotonicMs());
      this.#driver.run();
    });
  }

  // Results.

  #finish(
    step: DataRequest,
    reply: string | Uint8Array,
    isError: boolean,
    blocked: Blocked | null,
    nowMs: number,
  ): void {
    if (blocked !== null) return this.#block(step, blocked);
    if (this.#blocked?.isEarly === true && asText(reply).startsWith('-WRONGTYPE '))
      return this.#block(step, { keys: this.#blocked.keys, timeoutMs: 0 });
    this.endWait();
    if (step.finish === null) this.#pipeline.answerAt(nowMs, reply, isError);
    else this.#pipeline.complete(step.finish(asText(reply)));
  }

  #failOverQuota({ request }: DataRequest): void {
    this.#fail(
      this.#client.setup.service.redis.hasOnlyMaxmemory(request) ? error(OVER_MAXMEMORY) : OVER_QUOTA,
    );
  }

  #fail(failure: Result): void {
    this.endWait();
    this.#pipeline.reject(failure);
  }

  // Blocking.

  /** Waits until a key of the next step changes, and then submits the step again. */
  #block(step: DataRequest, blocked: Blocked): void {
    const pipeline = this.#pipeline;
    if (step.unblockedBy !== null) return this.#answerUnblocked(step.unblockedBy === 'error');
    step.untrack(this.#client.setup.service.redis.tracking);
    if (pipeline.hasInputEnded) return this.#driver.end();
    this.#blocked ??= new BlockedCommand(this.#client, this, step, blocked, pipeline.startMs);
    // An early attempt must follow the write that it expects into the log.
    step.isPoll = false;
    if (blocked.retry !== undefined) step.request = { ...step.request, commands: [blocked.retry] };
    const refusal = this.#blocked.wait(this.#submittedAt, blocked.retryMs);
    if (refusal === null) pipeline.isBusy = true;
    else this.#fail(refusal);
  }

  resubmit(): void {
    this.#pipeline.startMs = this.#client.setup.clock.monotonicMs();
    this.submit();
  }

  /** Ends a blocking command as if its timeout had passed, or with an error. Returns false if there is none. */
  unblock(withError: boolean): boolean {
    const pipeline = this.#pipeline;
    const step = pipeline.length > 0 && !pipeline.hasEnded ? pipeline.lastRequest : null;
    if (step === null || !step.wouldWait || step.unblockedBy !== null) return false;
    // An attempt in flight may take an element, which the client must then get.
    if (!this.isWaiting) step.unblockedBy = withError ? 'error' : 'timeout';
    else {
      pipeline.startMs = this.#client.setup.clock.monotonicMs();
      this.#answerUnblocked(withError);
      pipeline.resume();
    }
    return true;
  }

  /** As in Redis, a timeout gives a null array, even for a command that otherwise returns a string. */
  #answerUnblocked(withError: boolean): void {
    this.endWait();
    this.#pipeline.complete(withError ? UNBLOCKED : NULL_ARRAY);
  }

  endWait(): void {
    const blocked = this.#blocked;
    this.#blocked = null;
    blocked?.end();
  }
}

/**
 * True if a command has had no effect and must be submitted again, with all after it: its log entry was full, or it would block
 * and its result was recorded without the keys to wait for.
 */
const mustRepeat = ({ status, blocked }: WriteResult): boolean =>
  status === 'deferred' || (status === 'not-found' && blocked === undefined);
