import type { CommandDescription } from '../../base/state-machine.ts';
import { serverOf, type MemberId } from '../../raft/types.ts';
import type { Contribution } from './log-times.ts';
import type { SlowRequest, Step, StepName } from './slow-request.ts';

/** How long a trace stays open for a follower that has not responded. */
const OPEN_MS_MAX = 10_000;

/**
 * One of the sequential stages of a request, with its end time and server. All times here are on the monotonic clock.
 */
export interface Stage {
  readonly name: StepName;
  readonly endMs: number;
  readonly server?: number;
}

export interface TraceSetup extends Pick<SlowRequest, 'at' | 'server' | 'kind'> {
  /** The log index of a write, or the read index context of a read. */
  readonly index: number;
  readonly beganMs: number;
  readonly stages: readonly Stage[];
  /** The command of a write, or null for a read. */
  readonly command: Uint8Array | null;
  /** The leader at the time of the request. */
  readonly leader: MemberId;
  /** Looks up each member's contribution. Null unless this server was the leader. */
  readonly contributions: (() => readonly Contribution[]) | null;
}

/** A retained request, with the times of all steps that it waited for. */
export class Trace {
  readonly #setup: TraceSetup;
  readonly #stages: Stage[];
  #contributions: readonly Contribution[];
  /** Released once it is described, because a command can be large. */
  #command: Uint8Array | null;
  #description: CommandDescription | null = null;

  constructor(setup: TraceSetup) {
    this.#setup = setup;
    this.#stages = [...setup.stages];
    this.#contributions = setup.contributions?.() ?? [];
    this.#command = setup.command;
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
  settle(nowMs: number, describe: (command: Uint8Array) => CommandDescription | null): boolean {
    if (this.#command !== null) this.#description = describe(this.#command);
    this.#command = null;
    if (this.#contributions.every(({ heardMs }) => heardMs !== null)) return true;
    const seen = this.#setup.contributions?.() ?? [];
    this.#contributions = this.#contributions.map(
      (known) => (known.heardMs === null && seen.find(({ member }) => member === known.member)) || known,
    );
    return nowMs > this.#setup.beganMs + this.totalMs + OPEN_MS_MAX;
  }

  get request(): SlowRequest {
    const { at, server, kind, index, beganMs } = this.#setup;
    const steps: Step[] = [];
    let endMs = beganMs;
    for (const stage of this.#stages) {
      if (stage.name === 'quorum') steps.push(...this.#contributions.flatMap((one) => this.#stepsOf(one)));
      const { name, server } = stage;
      const toMs = Math.max(endMs, stage.endMs);
      steps.push(this.#step(name, server, endMs, toMs));
      endMs = toMs;
    }
    const request = { at, server, kind, ...this.#description, totalMs: rounded(endMs - beganMs), steps };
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

/** Rounds milliseconds to whole microseconds. */
const rounded = (ms: number): number => Math.round(ms * 1_000) / 1_000;
