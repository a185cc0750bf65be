/** What the rules of `problems.ts` work from, and the words that they share. */
import type { Problem } from '../../api/http/problems.ts';
import { newestFirst } from '../status/resilience.ts';
import {
  isOfSecureCluster,
  type MonitorStatus,
  type ServerStatus,
  type StatusRow,
} from '../status/status.ts';

/** `refused` marks a member that is running, but refused the caller's certificate or secret. */
export type MemberRow<Status> = StatusRow<Status> & { readonly refused?: true };

/** The responses of a cluster's members at one moment. */
export interface Observation {
  readonly engine: 'raft' | 'primary-backup';
  readonly servers: readonly MemberRow<ServerStatus>[];
  /** Empty under Raft, and if the monitors were not asked. */
  readonly monitors: readonly MemberRow<MonitorStatus>[];
  /** The wall-clock time. */
  readonly nowMs: number;
  /** The options, each with a leading space, with which a suggested command reaches the same cluster. */
  readonly optionsText: string;
}

export interface Facts extends Observation {
  /** The servers that responded. */
  readonly running: readonly ServerStatus[];
  /** The server that reports itself as the leader. Followers may still name a leader that has failed. */
  readonly leader: ServerStatus | undefined;
  /** The server that knows the replicated state best: the leader, or else the most up-to-date one. */
  readonly newest: ServerStatus | undefined;
  /** Formats a kvraft command that connects to this cluster. */
  readonly command: (words: string) => string;
}

export type Finding = Omit<Problem, 'code'>;

/** Returns the occurrences of one kind of problem. A field that an older server omits never causes one. */
export type Rule = (facts: Facts) => readonly Finding[];

export function factsOf(observation: Observation): Facts {
  const sorted = newestFirst(observation.servers);
  const leader = sorted.find(({ id, leaderId }) => id === leaderId);
  return {
    ...observation,
    running: observation.servers.filter((row) => row.up),
    leader,
    newest: leader ?? sorted[0],
    command: (words) => `\`kvraft ${words}${observation.optionsText}\``,
  };
}

export const isSecure = ({ running }: Pick<Facts, 'running'>): boolean => running.some(isOfSecureCluster);

/** Whether no write succeeds, because no server knows a leader or the leader commits nothing. */
export const isOutage = ({ running, leader }: Facts): boolean =>
  running.every(({ leaderId }) => leaderId === null) || leader?.health?.isCommitStalled === true;

/** A rule that looks at each running server by itself. The summary completes a sentence that starts with the server's name. */
export const perServer =
  (find: (server: ServerStatus, facts: Facts) => Omit<Finding, 'servers'> | null): Rule =>
  (facts) =>
    facts.running.flatMap((server) => {
      const found = find(server, facts);
      if (found === null) return [];
      return { ...found, servers: [server.id], summary: `server ${server.id} ${found.summary}` };
    });

/** A rule about the whole cluster. It finds nothing if no server responds. */
export const perCluster =
  (find: (newest: ServerStatus, facts: Facts) => Omit<Finding, 'servers'> | null): Rule =>
  (facts) => {
    const found = facts.newest === undefined ? null : find(facts.newest, facts);
    return found === null ? [] : [{ ...found, servers: [] }];
  };

/** Groups items by the keys that each has, in the order in which the keys first appear. */
export function groupBy<Item>(
  items: readonly Item[],
  keysOf: (item: Item) => readonly string[],
): [string, Item[]][] {
  const groups = new Map<string, Item[]>();
  for (const item of items)
    for (const key of keysOf(item)) groups.set(key, [...(groups.get(key) ?? []), item]);
  return [...groups];
}

export const secondsText = (ms: number): string => `${(ms / 1_000).toFixed(1)} s`;

export const idsOf = (members: readonly { readonly id: number }[]): number[] => members.map(({ id }) => id);

/** `server 1`, or `servers 1, 2`. */
export const listed = (noun: string, ids: readonly number[]): string =>
  `${noun}${ids.length === 1 ? '' : 's'} ${ids.join(', ')}`;

/** All servers and monitors, each with its name and with the value for `Problem.servers`. */
export const membersOf = ({
  servers,
  monitors,
}: Observation): { name: string; servers: number[]; row: MemberRow<ServerStatus | MonitorStatus> }[] => [
  ...servers.map((row) => ({ name: `server ${row.id}`, servers: [row.id], row })),
  ...monitors.map((row) => ({ name: `monitor ${row.id}`, servers: [], row })),
];
