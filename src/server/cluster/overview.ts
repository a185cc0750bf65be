import type { ClusterKeys } from '../../replication/net/tcp-sockets.ts';
import type { Clock } from '../../base/clock.ts';
import { statusRow, type Ask } from '../peers/admin-client.ts';
import type { Directory } from '../peers/directory.ts';
import { remainingSteps } from '../members/plan.ts';
import { findProblems } from '../problems/problems.ts';
import { isEmptied, newestFirst, unreachableLeader, type MonitorStatus } from '../status/member-status.ts';
import { describeCurrentTolerance, majorityOf, votersNow } from '../status/resilience.ts';
import {
  visibleMonitor,
  visibleStatus,
  type Observation,
  type ServerStatus,
  type StatusRow,
  type Viewer,
} from '../status/status.ts';
import { isOfSecureCluster } from '../status/subsystems/access.ts';
import { isExcluded } from '../status/subsystems/integrity.ts';
import { describeLag, lagEntriesOf, lagMsOf } from '../status/lag.ts';
import { only } from '../status/subsystem.ts';
import type { ClusterState, ExpectedServer } from '../../api/http/cluster.ts';

export interface OverviewParts {
  readonly clock: Pick<Clock, 'wallMs'>;
  readonly engine: 'raft' | 'primary-backup';
  readonly directory: Pick<Directory, 'addressOf'> & {
    readonly servers: readonly { readonly id: number }[];
  };
  readonly status: () => ServerStatus;
  /** Sends a LogPort request to a server. */
  readonly ask: (server: number, message: object) => Promise<unknown>;
  readonly monitors: readonly { readonly id: number; readonly ask: Ask }[];
}

/** A server as shown on the console's cluster page. */
export type ShownServer = StatusRow & {
  /** See `lagEntriesOf`. Null if the server is down. */
  readonly lag: number | null;
  /** See `lagMsOf`. */
  readonly lagMs?: number | null;
  /** What the server is waiting for or what is wrong with it, as text. Empty if the server is healthy. */
  readonly waiting: string;
  /** True if the server runs without the data that it had in this cluster. It cannot vote until it is rebuilt. */
  readonly isEmptied: boolean;
};

export interface Overview extends Omit<ClusterState, 'problems'> {
  readonly servers: readonly ShownServer[];
  readonly expected: readonly ExpectedServer[];
  /** The responses as the servers sent them. */
  readonly observation: Observation;
}

function visibleShown(server: ShownServer, viewer: Viewer): ShownServer {
  if (!server.up) return server;
  return { ...visibleStatus(server, viewer), ...only(server, 'up', 'lag', 'lagMs', 'isEmptied') };
}

export const visibleObservation = (observation: Observation, viewer: Viewer): Observation => ({
  ...observation,
  servers: observation.servers.map((row) => (row.up ? { ...visibleStatus(row, viewer), up: true } : row)),
  monitors: observation.monitors.map((row) => (row.up ? { ...visibleMonitor(row, viewer), up: true } : row)),
});

/** The overview as a user is allowed to see it, with the problems that follow from that part of it. */
export const visibleOverview = ({ observation, ...overview }: Overview, viewer: Viewer): ClusterState => ({
  ...overview,
  servers: overview.servers.map((server) => visibleShown(server, viewer)),
  problems: findProblems(visibleObservation(observation, viewer)),
});

/** Builds the overview by asking all other members for their status. This needs neither a leader nor a quorum. */
export async function readOverview({
  clock,
  engine,
  status,
  directory,
  ask,
  monitors,
}: OverviewParts): Promise<Overview> {
  const own = status();
  const others = directory.servers.filter(({ id }) => id !== own.id);
  const [found, monitorRows] = await Promise.all([
    Promise.all(others.map(({ id }) => statusRow(id, (message) => ask(id, message)))),
    Promise.all(monitors.map((monitor) => statusRow<MonitorStatus>(monitor.id, monitor.ask))),
  ]);
  const servers = [{ ...own, up: true as const }, ...found].toSorted((a, b) => a.id - b.id);
  const leaderId =
    newestFirst(servers).find((server) => server.id === server.leaderId)?.id ?? unreachableLeader(servers);
  const nowMs = clock.wallMs();
  return {
    observation: { engine, servers, monitors: monitorRows, nowMs, optionsText: '' },
    at: nowMs,
    answeredBy: own.id,
    leaderId,
    bears: describeCurrentTolerance(servers, engine),
    servers: servers.map((server) => shown(server, servers, leaderId)),
    expected: expectedOf(servers, directory.addressOf(own.id)),
  };
}

function expectedOf(
  servers: readonly StatusRow[],
  keys: Partial<ClusterKeys> | null | undefined,
): ExpectedServer[] {
  const needs = {
    hasSecret: keys?.secret?.isRequired === true,
    hasTls: keys?.tls != null,
    isSecure: servers.some((row) => row.up && isOfSecureCluster(row)),
  };
  const addresses = newestFirst(servers)[0]?.places ?? [];
  const running = servers.flatMap(({ id, up }) => (up ? [id] : []));
  return addresses.flatMap(({ id, at, to, voting }) =>
    // A server with `replicaof` needs no command.
    to === undefined || (voting !== undefined && at === null)
      ? []
      : [
          {
            id,
            isMove: at !== null,
            remains: remainingSteps(id, { at, to }, { addresses, running, ...needs }),
          },
        ],
  );
}

function shown(server: StatusRow, all: readonly StatusRow[], leaderId: number | null): ShownServer {
  if (!server.up)
    return { ...server, lag: null, waiting: server.reason ?? 'its process is not running', isEmptied: false };
  const lag = lagEntriesOf(server, newestFirst(all), leaderId);
  if (isEmptied(server, all)) {
    const waiting =
      'its data directory is empty or was replaced: restore the directory or rebuild the server';
    return { ...server, lag, waiting, isEmptied: true };
  }
  const leader = newestFirst(all).find(({ id }) => id === leaderId);
  const waiting = waitingOf(server, describeLag(server, leader), leaderId === null ? electionOf(all) : '');
  return { ...server, lag, lagMs: lagMsOf(server, leader), waiting, isEmptied: isExcluded(server) };
}

function waitingOf(
  { waiting, refusal, diskSpace, migrating }: ServerStatus,
  lag: string | null,
  election: string,
): string {
  if (waiting !== '') return waiting;
  if (refusal !== '') return `its disk is not accepting writes: ${refusal}`;
  if (election !== '') return election;
  if (diskSpace === 'nearly-full') return 'its disk is nearly full';
  if (lag !== null) return `catching up: ${lag}`;
  if (diskSpace === 'short') return 'its disk is low on space';
  return migrating ? 'migrating records from an earlier release' : '';
}

/** Explains why the cluster has no leader. */
function electionOf(servers: readonly StatusRow[]): string {
  const { voters = [] } = newestFirst(servers)[0] ?? {};
  const running = votersNow(servers).length;
  const needed = majorityOf(voters.length);
  return running >= needed
    ? 'a leader is being elected'
    : `no leader: ${needed} of ${voters.length} voters must be running, but only ${running} ${running === 1 ? 'is' : 'are'}`;
}
