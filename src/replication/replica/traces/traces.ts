import type { Clock } from '../../../base/clock.ts';
import type { CommandDescription, StateMachine } from '../../../common/state-machine.ts';
import { NO_MEMBER, serverOf, type MemberId } from '../../raft/types.ts';
import type { Sender } from '../replicator.ts';
import { LogTimes, type Contribution } from './log-times.ts';
import { LONG_RUNNING_MS, type SlowRequest, type Step, type StepName } from './slow-request.ts';

/** The length of a time span. A few requests are kept for each span. */
const SPAN_MS = 10_000;
const SPANS_MAX = 60;
const SLOWEST = 4;

/** How long a trace stays open for a follower that has not responded. */
const OPEN_MS_MAX = 10_000;

interface Kept {
  readonly totalMs: number;
  /** Requests with the same index waited for the same entry or read round. */
  readonly index: number;
}

interface Span<T> {
  readonly endMs: number;
  /** The first request that ended in the span, regardless of its duration. */
  readonly ordinary: T;
  /** Sorted by ascending duration. */
  readonly slowest: T[];
}

/** Keeps the slowest requests of the last ten minutes, and some ordinary ones to compare them with. */
export class Slowest<T extends Kept> {
  readonly #spans: Span<T>[] = [];
  #endMs = -Infinity;
  /** The duration that a request must exceed to be kept. */
  #floorMs = 0;

  /** Whether a request that has just ended after `totalMs` is a candidate for being kept. */
  wants(totalMs: number, nowMs: number): boolean {
    return totalMs > this.#floorMs || nowMs >= this.#endMs;
  }

  add(request: T, nowMs: number): void {
    if (nowMs >= this.#endMs) {
      this.#endMs = nowMs + SPAN_MS;
      this.#floorMs = 0;
      this.#spans.push({ endMs: this.#endMs, ordinary: request, slowest: [] });
      if (this.#spans.length > SPANS_MAX) this.#spans.shift();
      return;
    }
    const slowest = this.#spans.at(-1)?.slowest ?? [];
    const same = slowest.findIndex(({ index }) => index === request.index);
    if (same !== -1) {
      if ((slowest[same]?.totalMs ?? 0) >= request.totalMs) return;
      slowest.splice(same, 1);
    }
    const at = slowest.findIndex(({ totalMs }) => totalMs > request.totalMs);
    slowest.splice(at === -1 ? slowest.length : at, 0, request);
    if (slowest.length > SLOWEST) slowest.shift();
    if (slowest.length === SLOWEST) this.#floorMs = slowest[0]?.totalMs ?? 0;
  }

  has(request: T): boolean {
    return this.#spans.some(({ ordinary, slowest }) => ordinary === request || slowest.includes(request));
  }

  /** The kept requests of the last ten minutes. */
  all(nowMs: number): T[] {
    const sinceMs = nowMs - SPANS_MAX * SPAN_MS;
    return this.#spans
      .filter(({ endMs }) => endMs >= sinceMs)
      .flatMap(({ ordinary, slowest }) => [ordinary, ...slowest]);
  }
}

/** The operation that a trace is named after. */
export interface Subject extends CommandDescription, Required<Pick<SlowRequest, 'executionMs' | 'client'>> {}

/** Knows what ran for the request that has just been answered. */
export interface Subjects {
  /** The duration of its slowest operation. */
  readonly executionMs: number;
  /** The index of the slowest operation of the command that was applied last, whichever server proposed it. */
  readonly slowestAt: number;
  /** Must be called once for each request. Returns null unless the subject is wanted and known. */
  take(isWanted: boolean): Subject | null;
}

const NO_SUBJECTS: Subjects = { executionMs: 0, slowestAt: 0, take: () => null };

interface TracesParts {
  readonly clock: Clock;
  readonly node: { readonly id: MemberId; readonly leaderId: MemberId };
  readonly machine: Pick<StateMachine, 'describe'>;
}

/** An applied proposal of this server. All times here are on the monotonic clock. */
interface ExecutedProposal {
  readonly command: Uint8Array;
  /** When the caller started waiting. */
  readonly beganMs: number;
  /** When the proposal was last sent to a leader. */
  readonly sentMs: number | null;
  readonly sender?: Sender | undefined;
}

/** Reads of this server that share one read index request. */
export interface AnsweredReads {
  /** The id of the read index request. */
  readonly context: number;
  readonly askedMs: number;
  readonly confirmedMs: number;
}

/**
 * Traces slow requests. Each request costs one comparison when it ends. Only for those that are kept are the
 * steps reconstructed from `times`, which remembers recent events.
 */
export class Traces {
  readonly times: LogTimes;
  subjects = NO_SUBJECTS;
  readonly #parts: TracesParts;
  readonly #writes = new Slowest<Trace>();
  readonly #reads = new Slowest<Trace>();
  /** Writes that followers forwarded to this leader. */
  readonly #led = new Slowest<Trace>();
  readonly #longRunning = new Slowest<Trace>();
  readonly #kept = [this.#writes, this.#reads, this.#led, this.#longRunning];
  /** Reads without a barrier get negative indexes, so that each has its own. */
  #lastLocalIndex = 0;
  /** The traces that may still receive information. */
  #open: Trace[] = [];

  constructor(parts: TracesParts) {
    this.#parts = parts;
    this.times = new LogTimes(parts.node.id, parts.clock);
  }

  /** Traces an applied write. Call this after the callback that answers it. */
  wrote({ command, beganMs, sentMs, sender }: ExecutedProposal, index: number, executedMs: number): void {
    const kept = this.subjects.executionMs >= LONG_RUNNING_MS ? this.#longRunning : this.#writes;
    const isWanted = kept.wants(executedMs - beganMs, executedMs);
    const subject = this.subjects.take(isWanted);
    if (!isWanted) return;
    const { times } = this;
    const appendedMs = this.#leads ? times.appendedMs(index) : sentMs;
    const trace = this.#trace({
      ...{
        kind: 'write',
        index,
        beganMs,
        command: subject ? null : command,
        subject,
        client: clientOf(sender),
      },
      stages: [
        { name: 'queue', endMs: appendedMs ?? beganMs },
        { ...this.#decision, endMs: times.committedMs(index) ?? executedMs },
        { name: 'execution', endMs: executedMs },
      ],
      contributions: () => times.copies(index),
    });
    kept.add(trace, executedMs);
    this.#awaitReply(trace);
  }

  /** Traces an applied entry that a follower forwarded. Does nothing unless this server is the leader. */
  led(origin: MemberId, command: Uint8Array, index: number): void {
    const beganMs = this.#leads ? this.times.appendedMs(index) : null;
    if (beganMs === null) return;
    const executedMs = this.#parts.clock.monotonicMs();
    if (!this.#led.wants(executedMs - beganMs, executedMs)) return;
    const trace = this.#trace({
      ...{ kind: 'write', index, beganMs, command, subject: null, server: serverOf(origin) },
      stages: [
        { name: 'quorum', endMs: this.times.committedMs(index) ?? executedMs },
        { name: 'execution', endMs: executedMs },
      ],
      contributions: () => this.times.copies(index),
    });
    this.#led.add(trace, executedMs);
  }

  /** Traces an answered read. Call this after the callback that answers it. */
  read(
    beganMs: number,
    { context, askedMs, confirmedMs }: AnsweredReads,
    answeredMs: number,
    sender?: Sender,
  ): void {
    const { executionMs } = this.subjects;
    const endMs = answeredMs + executionMs;
    const kept = executionMs >= LONG_RUNNING_MS ? this.#longRunning : this.#reads;
    const isWanted = kept.wants(endMs - beganMs, endMs);
    const subject = this.subjects.take(isWanted);
    if (!isWanted) return;
    const trace = this.#trace({
      ...{ kind: 'read', index: context, beganMs, command: null, subject, client: clientOf(sender) },
      stages: [
        { name: 'queue', endMs: askedMs },
        { ...this.#decision, endMs: confirmedMs },
        { name: 'execution', endMs },
      ],
      contributions: () => this.times.confirmations(askedMs),
    });
    kept.add(trace, endMs);
    this.#awaitReply(trace);
  }

  /** Traces a read that ran outside the callback of a read barrier, and has just ended. */
  ran(subject: Subject, endMs: number): void {
    const { executionMs } = subject;
    const kept = executionMs >= LONG_RUNNING_MS ? this.#longRunning : this.#reads;
    if (!kept.wants(executionMs, endMs)) return;
    const trace = this.#trace({
      ...{
        kind: 'read',
        index: --this.#lastLocalIndex,
        beganMs: endMs - executionMs,
        command: null,
        subject,
      },
      stages: [{ name: 'execution', endMs }],
      contributions: () => [],
    });
    kept.add(trace, endMs);
  }

  tick(nowMs: number): void {
    if (this.#open.length === 0) return;
    this.#open = this.#open.filter(
      (trace) => this.#kept.some((slowest) => slowest.has(trace)) && !trace.settle(nowMs, this.#describe),
    );
  }

  /** The kept requests, slowest first. */
  get requests(): readonly SlowRequest[] {
    const nowMs = this.#parts.clock.monotonicMs();
    this.tick(nowMs);
    return this.#kept
      .flatMap((slowest) => slowest.all(nowMs))
      .map(({ request }) => request)
      .sort((a, b) => b.totalMs - a.totalMs);
  }

  get #leads(): boolean {
    const { id, leaderId } = this.#parts.node;
    return id === leaderId;
  }

  /** The name and server of the quorum stage, as seen by this server. */
  get #decision(): Pick<Stage, 'name' | 'server'> {
    const { leaderId } = this.#parts.node;
    if (this.#leads) return { name: 'quorum' };
    // The leader may have been lost since it responded.
    return leaderId === NO_MEMBER ? { name: 'leader' } : { name: 'leader', server: serverOf(leaderId) };
  }

  #trace(
    setup: Omit<TraceSetup, 'at' | 'server' | 'leader' | 'slowestAt'> & Partial<Pick<TraceSetup, 'server'>>,
  ): Trace {
    const { clock, node } = this.#parts;
    const { beganMs, stages, contributions } = setup;
    const { ledSinceMs } = this.times;
    const wasElected = ledSinceMs > beganMs && ledSinceMs <= (stages[0]?.endMs ?? 0);
    const trace = new Trace({
      server: serverOf(node.id),
      ...setup,
      at: Math.round(clock.wallMs() - (clock.monotonicMs() - beganMs)),
      stages: wasElected ? [{ name: 'election', endMs: ledSinceMs }, ...stages] : stages,
      leader: node.leaderId,
      slowestAt: this.subjects.slowestAt,
      contributions: this.#leads ? contributions : null,
    });
    this.#open.push(trace);
    return trace;
  }

  /** Records the reply time at the end of this turn, when its responses are sent. */
  #awaitReply(trace: Trace): void {
    const { clock } = this.#parts;
    clock.defer(() => trace.replied(clock.monotonicMs()));
  }

  readonly #describe = (command: Uint8Array, at: number): CommandDescription | null =>
    this.#parts.machine.describe?.(command, at) ?? null;
}

/**
 * One of the sequential stages of a request, with its end time and server. All times here are on the monotonic clock.
 */
interface Stage {
  readonly name: StepName;
  readonly endMs: number;
  readonly server?: number;
}

interface TraceSetup extends Pick<SlowRequest, 'at' | 'server' | 'kind'> {
  /** The log index of a write, or the read index context of a read. */
  readonly index: number;
  readonly beganMs: number;
  readonly stages: readonly Stage[];
  readonly subject: Subject | null;
  /** For a write without a subject: its command, and the index of the slowest operation. */
  readonly command: Uint8Array | null;
  readonly slowestAt: number;
  readonly client?: SlowRequest['client'];
  /** The leader at the time of the request. */
  readonly leader: MemberId;
  /** Looks up each member's contribution. Null unless this server was the leader. */
  readonly contributions: (() => readonly Contribution[]) | null;
}

/** A retained request, with the times of all steps that it waited for. */
class Trace {
  readonly #setup: Omit<TraceSetup, 'command'>;
  readonly #stages: Stage[];
  #contributions: readonly Contribution[];
  /** Released once it is described, because a command can be large. */
  #command: Uint8Array | null;
  #description: CommandDescription | null = null;

  constructor({ command, ...setup }: TraceSetup) {
    this.#setup = setup;
    this.#stages = [...setup.stages];
    this.#contributions = setup.contributions?.() ?? [];
    this.#command = command;
  }

  get index(): number {
    return this.#setup.index;
  }

  get totalMs(): number {
    return (this.#stages.at(-1)?.endMs ?? 0) - this.#setup.beganMs;
  }

  /** Records that the response has been sent. */
  replied(endMs: number): void {
    this.#stages.push({ name: 'reply', endMs });
  }

  /** Adds the information that has arrived since the last call. Returns true if the trace is final. */
  settle(nowMs: number, describe: (command: Uint8Array, at: number) => CommandDescription | null): boolean {
    if (this.#command !== null) this.#description = describe(this.#command, this.#setup.slowestAt);
    this.#command = null;
    if (this.#contributions.every(({ heardMs }) => heardMs !== null)) return true;
    const seen = this.#setup.contributions?.() ?? [];
    this.#contributions = this.#contributions.map(
      (known) => (known.heardMs === null && seen.find(({ member }) => member === known.member)) || known,
    );
    return nowMs > this.#setup.beganMs + this.totalMs + OPEN_MS_MAX;
  }

  get request(): SlowRequest {
    const { at, server, kind, index, beganMs, client, subject } = this.#setup;
    const steps: Step[] = [];
    let endMs = beganMs;
    for (const stage of this.#stages) {
      if (stage.name === 'quorum') steps.push(...this.#contributions.flatMap((one) => this.#stepsOf(one)));
      const { name, server } = stage;
      const toMs = Math.max(endMs, stage.endMs);
      steps.push(this.#step(name, server, endMs, toMs));
      endMs = toMs;
    }
    const request = {
      at,
      server,
      kind,
      ...this.#description,
      ...(client && { client }),
      ...(subject && { ...subject, executionMs: rounded(subject.executionMs) }),
      totalMs: rounded(endMs - beganMs),
      steps,
    };
    // The context of a read means nothing on other servers, so omit it.
    return kind === 'write' ? { ...request, index } : request;
  }

  #stepsOf({ member, sentMs, heardMs, syncMs }: Contribution): Step[] {
    const server = serverOf(member);
    if (member === this.#setup.leader) return [this.#step('log', server, sentMs, heardMs)];
    if (heardMs === null || syncMs === null) return [this.#step('answer', server, sentMs, heardMs)];
    // The clocks of two machines are not comparable, so assume that the network delay is symmetric.
    const networkMs = Math.max(0, heardMs - sentMs - syncMs) / 2;
    return [
      this.#step('send', server, sentMs, sentMs + networkMs),
      this.#step('sync', server, sentMs + networkMs, heardMs - networkMs),
      this.#step('answer', server, heardMs - networkMs, heardMs),
    ];
  }

  #step(name: StepName, server: number | undefined, fromMs: number, toMs: number | null): Step {
    const { beganMs } = this.#setup;
    return {
      name,
      ...(server !== undefined && { server }),
      fromMs: rounded(fromMs - beganMs),
      toMs: toMs === null ? null : rounded(toMs - beganMs),
    };
  }
}

/** Copies the fields, because a client can change its name or user. */
const clientOf = (sender: Sender | undefined): SlowRequest['client'] =>
  sender === undefined || sender.clientName === ''
    ? undefined
    : { name: sender.clientName, user: sender.user };

/** Rounds milliseconds to whole microseconds. */
const rounded = (ms: number): number => Math.round(ms * 1_000) / 1_000;
