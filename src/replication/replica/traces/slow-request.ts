import type { CommandDescription } from '../../../common/state-machine.ts';

const SECOND_MS = 1_000;

/** A request that itself ran this long is kept apart from those that only waited, which could otherwise displace it. */
export const LONG_RUNNING_MS = 5;

/** The steps in which a request spends its time. */
export type StepName =
  /** Waiting for a leader to be elected. */
  | 'election'
  /** Waiting behind earlier requests, or for a batch to fill. */
  | 'queue'
  /** Writing and syncing the leader's own log. */
  | 'log'
  /** `send`, `sync` and `answer`: the network path to a follower, its disk sync, and the path back. */
  | 'send'
  | 'sync'
  | 'answer'
  /** Waiting until a quorum has the entry or, for a read, has confirmed the leader. */
  | 'quorum'
  /** The `quorum` step as seen by a follower, including the round trip to the leader. */
  | 'leader'
  /** Waiting until this server has applied the log up to the request. */
  | 'execution'
  | 'reply';

export interface Step {
  readonly name: StepName;
  /** The server on which the step ran. Absent for the server that answered the client. */
  readonly server?: number;
  /** Milliseconds since the start of the request. */
  readonly fromMs: number;
  /** Null if the step had not ended when the trace was last updated. */
  readonly toMs: number | null;
}

/** The timing breakdown of a request. */
export interface SlowRequest extends Partial<CommandDescription> {
  /** When the request started, as Unix time in milliseconds on the reporting server's clock. */
  readonly at: number;
  /** The server that received the request from the client. */
  readonly server: number;
  readonly kind: 'write' | 'read';
  /** How long the operation itself ran. */
  readonly executionMs?: number;
  /** The client that sent the operation. `name` and `user` can be empty. */
  readonly client?: {
    readonly name: string;
    readonly user: string;
    readonly address?: string;
    readonly protocol?: string;
  };
  readonly totalMs: number;
  readonly steps: readonly Step[];
  /** The log index of a write, which links a follower's trace to the leader's. */
  readonly index?: number;
}

/** Formats a duration in seconds or milliseconds, rounded for display. */
export const durationText = (ms: number): string =>
  ms >= SECOND_MS ? `${Number((ms / SECOND_MS).toFixed(1))} s` : `${Number(ms.toPrecision(2))} ms`;

const lengthOf = ({ fromMs, toMs }: Step): number => (toMs ?? fromMs) - fromMs;

const longest = (steps: readonly Step[]): Step | undefined =>
  steps.toSorted((a, b) => lengthOf(b) - lengthOf(a))[0];

/** The steps by which individual members contribute to a quorum. They run in parallel. */
const contributions: ReadonlySet<StepName> = new Set(['log', 'send', 'sync', 'answer']);

/** Describes what a request spent most of its time waiting for. */
export function causeOf({
  server: asked,
  steps,
  executionMs = 0,
}: Pick<SlowRequest, 'server' | 'steps' | 'executionMs'>): string {
  const stage = longest(steps.filter(({ name }) => !contributions.has(name)));
  if (stage === undefined) return '';
  if (executionMs > lengthOf(stage) / 2) return `it ran for ${durationText(executionMs)}`;
  const took = durationText(lengthOf(stage));
  switch (stage.name) {
    case 'election':
      return `there was no leader for ${took}`;
    case 'queue':
      return `it waited ${took} behind earlier requests`;
    case 'execution':
      return `server ${asked} took ${took} to apply the log up to this request`;
    case 'reply':
      return `the response waited ${took} because server ${asked} was busy`;
    case 'leader': {
      const decision = steps.find(({ name }) => name === 'quorum');
      const wasSlow = decision !== undefined && lengthOf(decision) >= lengthOf(stage) / 2;
      return wasSlow ? majorityText(steps, decision) : `the round trip to the leader took ${took}`;
    }
    default:
      return majorityText(steps, stage);
  }
}

/** Describes what delayed the member that completed the quorum. */
function majorityText(steps: readonly Step[], decision: Step): string {
  const decidedMs = decision.toMs ?? Infinity;
  const ends = steps.filter(
    ({ name, toMs }) => (name === 'log' || name === 'answer') && (toMs ?? Infinity) <= decidedMs,
  );
  const last = ends.toSorted((a, b) => (b.toMs ?? 0) - (a.toMs ?? 0))[0];
  if (last?.server === undefined) return `reaching a quorum took ${durationText(lengthOf(decision))}`;
  const own = steps.filter(({ name, server }) => contributions.has(name) && server === last.server);
  const disk = own.find(({ name }) => name === 'log' || name === 'sync');
  const diskMs = disk === undefined ? 0 : lengthOf(disk);
  const networkMs = own.reduce((sum, step) => sum + lengthOf(step), -diskMs);
  if (diskMs >= networkMs) return `the disk of server ${last.server} took ${durationText(diskMs)}`;
  return `the round trip to server ${last.server} took ${durationText(networkMs)}`;
}
