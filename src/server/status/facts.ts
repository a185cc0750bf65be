/** What the rules for problems work from, and the words that they share. `Status` has the fields that a rule reads. */
import type { Problem, Severity } from '../../api/http/problems.ts';
import { newestFirst, type MemberRow, type MonitorStatus, type ReplicationFields } from './member-status.ts';

/** The responses of a cluster's members at one moment. */
export interface Responses<Status> {
  readonly engine: 'raft' | 'primary-backup';
  readonly servers: readonly MemberRow<Status>[];
  /** Empty under Raft, and if the monitors were not asked. */
  readonly monitors: readonly MemberRow<MonitorStatus>[];
  /** The wall-clock time. */
  readonly nowMs: number;
  /** The options, each with a leading space, with which a suggested command reaches the same cluster. */
  readonly optionsText: string;
  /** The file from which the caller has taken the servers, if any. */
  readonly configFile?: string | undefined;
}

export interface Facts<Status = ReplicationFields> extends Responses<Status> {
  /** The servers that responded. */
  readonly running: readonly Status[];
  /** The server that reports itself as the leader. Followers may still name a leader that has failed. */
  readonly leader: Status | undefined;
  /** The server that knows the replicated state best: the leader, or else the most up-to-date one. */
  readonly newest: Status | undefined;
  /** Formats a kvraft command that connects to this cluster. */
  readonly command: (words: string) => string;
}

export type Finding = Omit<Problem, 'code' | 'severity'> & { readonly severity?: Severity };

/** Returns the occurrences of one kind of problem. A field that the caller is not allowed to see never causes one. */
export type Rule<Status> = (facts: Facts<Status>) => readonly Finding[];

export function factsOf<Status extends ReplicationFields>(responses: Responses<Status>): Facts<Status> {
  const sorted = newestFirst(responses.servers);
  const leader = sorted.find(({ id, leaderId }) => id === leaderId);
  return {
    ...responses,
    running: responses.servers.filter((row) => row.up),
    leader,
    newest: leader ?? sorted[0],
    command: (words) => `\`kvraft ${words}${responses.optionsText}\``,
  };
}

type Find<Status> = (server: Status, facts: Facts<Status>) => Omit<Finding, 'servers'> | null;

/** A rule that looks at each running server by itself. The summary completes a sentence that starts with the server's name. */
export const perServer =
  <Status extends ReplicationFields>(find: Find<Status>): Rule<Status> =>
  (facts) =>
    facts.running.flatMap((server) => {
      const found = find(server, facts);
      if (found === null) return [];
      return { ...found, servers: [server.id], summary: `server ${server.id} ${found.summary}` };
    });

/** A rule about the whole cluster. It finds nothing if no server responds. */
export const perCluster =
  <Status>(find: Find<Status>): Rule<Status> =>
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
export const membersOf = <Status extends ReplicationFields>({
  servers,
  monitors,
}: Responses<Status>): { name: string; servers: number[]; row: MemberRow<Status | MonitorStatus> }[] => [
  ...servers.map((row) => ({ name: `server ${row.id}`, servers: [row.id], row })),
  ...monitors.map((row) => ({ name: `monitor ${row.id}`, servers: [], row })),
];
export const namesOf = (members: readonly { readonly name: string }[]): string =>
  members.map(({ name }) => name).join(', ');
