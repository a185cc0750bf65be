/** Leadership, and the servers and monitors that are down or do not follow the leader. */
import type { Task } from '../../../common/background-tasks.ts';
import { CLOSED_AT_HELLO } from '../../../replication/net/tcp-sockets.ts';
import { isJoint } from '../../../replication/raft/confchange/apply.ts';
import { serverOf, type MemberId } from '../../../replication/raft/types.ts';
import { REMOVE_AFTER_MS } from '../../../replication/replica/members/vote-policy.ts';
import { isRaft } from '../../../replication/replica/open/open-replica.ts';
import { halfRestored } from '../../../state/backup/restore.ts';
import {
  idsOf,
  listed,
  perCluster,
  perServer,
  secondsText,
  type Facts,
  type Finding,
  type Rule,
} from '../facts.ts';
import { describeLag } from '../lag.ts';
import {
  isEarlierCopy,
  absenceOf,
  assignsVotes,
  isOutdatedMember,
  unlistedLeader,
  unreachableLeader,
  type ReplicationFields,
} from '../member-status.ts';
import { describeCurrentTolerance, lacksSentinels, majorityOf, votersNow } from '../resilience.ts';
import { all, type Fields, type Metrics, type Problems } from '../subsystem.ts';
import { isOfSecureCluster, type SecureFields } from './access.ts';
import { isRestoring } from './backup.ts';
import { isOutsider, type ConfigurationFields } from './configuration.ts';
import { diskStep, hasStalledDisk, type HealthFields } from './health.ts';
import { hasLostData, type IntegrityFields } from './integrity.ts';
import type { TaskFields } from './tasks.ts';
import { hasExpiredCertificate } from './tls.ts';
import { blockedUpgrade, isMigrating, type UpgradeFields } from './upgrade.ts';

export const SEEKING = 'to join the cluster of its primary';

export const fields: Fields<ReplicationFields> = {
  id: { read: (_, current) => current.serverId, othersSee: all },
  role: { read: (_, current) => current.role, othersSee: all },
  term: { read: (_, current) => current.term, othersSee: all },
  leaderId: { read: (_, { leaderId }) => (leaderId === -1 ? null : leaderId), othersSee: all },
  commitIndex: { read: (_, current) => current.commitIndex, othersSee: all },
  lastApplied: { read: (_, current) => current.lastApplied, othersSee: all },
  clusterId: { read: (_, current) => current.clusterId, othersSee: all },
  formerClusterIds: {
    read: ({ replica: { formerClusterIds: ids } }) => (ids.length > 0 ? ids : undefined),
    othersSee: all,
  },
  voters: { read: (_, current) => current.voters, othersSee: all },
  learners: { read: (_, current) => current.learners, othersSee: all },
  reconfiguring: {
    read: ({ replica }) => {
      if (!isRaft(replica)) return undefined;
      const { node } = replica;
      const conf = node.confState();
      return isJoint(conf) || node.confStateAt(node.appliedIndex) !== conf ? true : undefined;
    },
    othersSee: all,
  },
  members: { read: (_, current) => current.members, othersSee: all },
  sentinels: {
    read: ({ replica }) => (isRaft(replica) ? (replica.engine.takeover.count ?? undefined) : undefined),
    othersSee: all,
  },
  hasSentinels: {
    read: ({ replica }) => (isRaft(replica) && replica.engine.takeover.witnessing === 'present') || undefined,
    othersSee: all,
  },
  connectedServers: {
    read: ({ directory, transport }) => idsOf(directory.servers).filter((id) => transport.connected(id)),
    othersSee: all,
  },
  refusal: { read: (_, current) => current.refusal, othersSee: all },
  replicasExpected: { read: ({ server }) => server.replicasExpected, othersSee: all },
  replicaPriority: { read: ({ server }) => server.replicaPriority, othersSee: all },
  waiting: {
    read: ({ server, machine }, current) =>
      server.waiting ||
      current.waiting ||
      (server.isSeekingPrimary ? SEEKING : '') ||
      (machine.isHalfRestored ? halfRestored().message : ''),
    othersSee: all,
  },
};

export const metrics: Metrics = (to, { replica, store }) => {
  const { node } = replica;
  const hasLeader = replica.leaderServer() !== null;
  to.gauge('kvraft_is_leader', 'Whether this server is the leader.', replica.isLeader);
  to.gauge('kvraft_has_leader', 'Whether this server is in contact with a leader.', hasLeader);
  to.gauge('kvraft_term', 'Current term or view number, which increases with each new leader.', node.term);
  to.gauge('kvraft_commit_index', 'Index of the last log entry known to be committed.', node.commitIndex);
  to.gauge(
    'kvraft_applied_index',
    'Index of the last log entry applied on this server.',
    store.position.index,
  );
  to.gauges(
    'kvraft_follower_lag_entries',
    'Number of log entries that each follower lacks, as seen by the leader.',
    'server',
    [...lagsOf(node)],
  );
};

/** The leader's view of the replication progress of all members. */
interface FollowedLog {
  readonly id: MemberId;
  readonly lastIndex: number;
  progress(): readonly { readonly member: MemberId; readonly matchIndex: number }[];
}

/**
 * The lag of each follower in log entries, by server id. A server that is being rebuilt has two incarnations;
 * the newer one counts.
 */
export function lagsOf(node: FollowedLog): ReadonlyMap<number, number> {
  const others = node.progress().filter(({ member }) => serverOf(member) !== serverOf(node.id));
  const byGeneration = others.toSorted((a, b) => a.member - b.member);
  return new Map(
    byGeneration.map(({ member, matchIndex }) => [serverOf(member), node.lastIndex - matchIndex]),
  );
}

type Status = ReplicationFields &
  ConfigurationFields &
  HealthFields &
  IntegrityFields &
  SecureFields &
  TaskFields &
  UpgradeFields;

const hasLeader = ({ leader, servers }: Facts<Status>): boolean =>
  leader !== undefined || unlistedLeader(servers) !== null || unreachableLeader(servers) !== null;

/** A server that has yet to receive the members knows only itself, and its cluster may well have a leader. */
const knowsNoVoter = ({ engine, servers }: Facts<Status>): boolean =>
  engine === 'raft' && servers.every((row) => row.up && row.voters.length === 0);

/** Says how the other servers show that a server runs although the caller cannot reach it. Returns null if they do not. */
function evidenceOfRunning(server: number, { servers, leader }: Facts<Status>): string | null {
  if (server === unreachableLeader(servers)) return 'the other servers still follow it as their leader';
  const isHeard = leader?.health.followers.some(({ id, condition }) => id === server && condition === 'ok');
  return isHeard === true && leader?.connectedServers.includes(server) === true
    ? 'the leader has heard from it in the last seconds'
    : null;
}

const lacksQuorum = ({ engine, servers, newest }: Facts<Status>): boolean =>
  engine === 'raft' && votersNow(servers).length < majorityOf(newest?.voters.length ?? 0);

/** The Redis port of a `redis-server` closes a peer's connection unless that server is a member of a cluster. */
const isNoMember = ({ reason }: { readonly reason?: string }, { newest }: Facts<Status>): boolean =>
  assignsVotes(newest) && reason?.endsWith(CLOSED_AT_HELLO) === true;

const noQuorum: Rule<Status> = (facts) => {
  const { running, servers, engine } = facts;
  // Servers that refuse the caller may well have a quorum.
  if (hasLeader(facts) || knowsNoVoter(facts) || servers.some(({ refused }) => refused)) return [];
  if (running.length > 0 && !lacksQuorum(facts)) return [];
  // A row without a reason means that the process is gone. The others may be beyond a partition.
  const silent = servers.filter((row) => !row.up && row.reason !== undefined && !isNoMember(row, facts));
  const mayHaveLeader = silent.length >= majorityOf(facts.newest?.voters.length ?? servers.length);
  const check = mayHaveLeader
    ? `check the network to ${listed('server', idsOf(silent))}, where a leader may still be serving; `
    : '';
  return [
    {
      servers: [],
      summary: `no leader${mayHaveLeader ? ' is reachable' : ''}: ${describeCurrentTolerance(servers, engine)}`,
      nextStep: `${check}start the servers that are down; if a majority is lost for good, see \`kvraft recover --help\``,
    },
  ];
};

/** The lag of a follower that still responds to its leader. A backlog that fills its link can keep others from reaching it. */
function lagOfResponsive(server: number, { leader }: Facts<Status>): number | undefined {
  if (leader?.connectedServers.includes(server) !== true) return undefined;
  return leader.health.followers.find(({ id, condition }) => id === server && condition === 'lagging')?.lagMs;
}

/** What to do about a server that will not return. */
function replacementOf(server: number, { newest, running, command }: Facts<Status>): string {
  if (newest?.places.some(({ id, voting }) => id === server && voting !== undefined) === true)
    return newest.voters.includes(server)
      ? 'if it is gone, start another server with replicaof, which takes over its vote'
      : `it has no vote, and is removed after ${REMOVE_AFTER_MS / 60_000} minutes`;
  const replace = running.some(isOfSecureCluster)
    ? command(`member replace ${server} <host>`)
    : `\`kvraft member move ${server} <host>\``;
  return `if its machine is gone, replace it with ${replace}`;
}

/** For two voters that have recorded their Sentinels. */
function sentinelFinding(running: readonly Status[]): Omit<Finding, 'servers'> | null {
  const server = running.find(lacksSentinels);
  if (server?.sentinels === undefined) return null;
  const { usable, recorded, needed } = server.sentinels;
  return {
    summary: `server ${server.id} cannot continue alone, because it has ${usable} of the ${recorded} recorded Sentinels, and needs ${needed}`,
    nextStep: 'start the Sentinels; if they run, SENTINEL CKQUORUM says why they cannot reach that server',
  };
}

const LAG_STEP =
  'stop no other server until it has caught up; if the lag grows, check its disk, and the bandwidth and MTU of its network';

const JOINING_TASKS: ReadonlySet<string> = new Set<Task>(['replicaof', 'conflict', 'refusing']);

const WAITS_FOR_DATA = /^for the leader to send/;

/** The next step for each reason to wait, by the start of its text. */
const WAITING_STEPS: readonly (readonly [RegExp, string])[] = [
  [/^for servers? \d/, 'start the other servers, and check their Hostname and LogPort'],
  [WAITS_FOR_DATA, 'wait until it has caught up, and stop no other server until then'],
  [new RegExp(`^${SEEKING}`), "wait until it has received the cluster's data; if this lasts, read its log"],
  [/^for cluster version/, 'follow the steps in docs/upgrading.md#older-data'],
  [/^to be stopped/, 'stop its process, and update the configuration'],
];

function migrationFinding({ waiting }: Status, facts: Facts<Status>) {
  const { engine, leader, servers, running } = facts;
  const needsServers = engine === 'raft' ? lacksQuorum(facts) : running.length < majorityOf(servers.length);
  return {
    severity: leader === undefined || isMigrating(leader) ? 'critical' : 'warning',
    summary: `is waiting: ${waiting}`,
    nextStep:
      leader === undefined && needsServers
        ? 'start the servers that are down with this version: a majority migrates the data by itself'
        : 'wait, and restart no server: it serves clients as soon as the migration has finished',
  } as const;
}

/** Whether a server should follow the leader, and no other rule explains why it does not. */
function shouldFollow(server: Status, { leader, engine, servers }: Facts<Status>): boolean {
  if (leader === undefined || server.waiting !== '' || isEarlierCopy(server, servers)) return false;
  if (server.clusterId !== leader.clusterId || server.integrity.isQuarantined) return false;
  // An idle server of the primary-backup engine receives no log.
  return engine === 'raft' || leader.voters.includes(server.id);
}

/** Whether a server's own status explains a lack of progress. */
const hasOwnObstacle = (server: Status): boolean =>
  server.leaderId === null || server.refusal !== '' || hasStalledDisk(server);

const isUnheard = (server: Status, { leader }: Facts<Status>): boolean =>
  leader?.health.followers.some(({ id, condition }) => id === server.id && condition === 'silent') === true;

export const problems = {
  'no-quorum': {
    severity: 'critical',
    rank: 40,
    meaning: 'There is no leader, and too few voters are up to elect one.',
    find: noQuorum,
  },
  'no-leader': {
    severity: 'critical',
    rank: 70,
    meaning: 'Enough servers are up, but none is the leader.',
    find: perCluster((_, facts) => {
      if (hasLeader(facts) || knowsNoVoter(facts) || noQuorum(facts).length > 0) return null;
      // The leader can be among the servers whose status is unknown.
      if (facts.servers.some(isOutdatedMember)) return null;
      const reason = facts.monitors.flatMap((row) => (row.up && row.waiting !== '' ? row.waiting : []))[0];
      const summary = 'no leader: reads and writes are unavailable';
      return {
        summary: reason === undefined ? summary : `${summary}; the view service is waiting: ${reason}`,
        nextStep:
          diskStep(facts) ??
          (facts.engine === 'raft'
            ? "an election takes a few seconds; if this lasts, check that the servers can reach each other's peer ports (LogPort)"
            : 'start a majority of the monitors, and the last primary or backup with its data; if both are permanently lost, see `kvraft recover --help`'),
      };
    }),
  },
  'server-down': {
    severity: 'warning',
    rank: 190,
    meaning: 'A server does not respond.',
    find: (facts) =>
      facts.servers.flatMap((row) => {
        if (row.up || row.refused || hasExpiredCertificate(row) || isOutsider(row.id, facts)) return [];
        if (isNoMember(row, facts))
          return {
            servers: [row.id],
            summary: `server ${row.id} is missing: the server at its address is not a member, because it waits to join, runs alone, or is loading Redis's files`,
            nextStep:
              "run `kvraft status` in that server's container or directory, which names what it needs",
          };
        const lagMs = lagOfResponsive(row.id, facts);
        if (lagMs !== undefined)
          return {
            servers: [row.id],
            summary: `${absenceOf('server', row)}; the leader still hears from it, and it is ${secondsText(lagMs)} behind`,
            nextStep: LAG_STEP,
          };
        const evidence = evidenceOfRunning(row.id, facts);
        if (evidence !== null)
          return {
            servers: [row.id],
            summary: `${absenceOf('server', row)}; ${evidence}`,
            nextStep:
              'check the network between this machine and it, and whether its process is frozen; then look in its log for an exhausted open-file limit or a certificate error',
          };
        const hasQuorum = facts.leader !== undefined && !lacksQuorum(facts);
        const tolerance = hasQuorum ? `; ${describeCurrentTolerance(facts.servers, facts.engine)}` : '';
        const replacement = hasQuorum && facts.engine === 'raft' ? `; ${replacementOf(row.id, facts)}` : '';
        return {
          servers: [row.id],
          summary: absenceOf('server', row) + tolerance,
          nextStep: `${row.reason === undefined ? '' : 'check the network, and whether its machine or process is frozen; otherwise '}read the end of its log, and start it${replacement}`,
        };
      }),
  },
  'monitor-down': {
    severity: 'warning',
    rank: 200,
    meaning: 'A monitor does not respond.',
    find: ({ monitors }) => {
      const isMajorityUp = monitors.filter(({ up }) => up).length >= majorityOf(monitors.length);
      return monitors.flatMap((row) => {
        if (row.up || row.refused) return [];
        return {
          servers: [],
          summary:
            absenceOf('monitor', row) + (isMajorityUp ? '' : '; without a majority, there is no failover'),
          nextStep: 'read the end of its log, and start it',
        };
      });
    },
  },
  'single-copy': {
    severity: 'warning',
    rank: 270,
    meaning: 'With the primary/backup engine, only the primary has all acknowledged writes.',
    find: perCluster(({ voters }, { engine, leader, servers, monitors }) => {
      if (engine !== 'primary-backup' || leader === undefined || servers.length < 2) return null;
      const viewService = monitors.find((row) => row.up && row.leaderId === row.id);
      if (voters.length > 1 && (viewService?.up !== true || viewService.inSync)) return null;
      return {
        summary: 'no backup server is in sync, so only the primary has all acknowledged writes',
        nextStep:
          'start another server if none is running, and keep the primary running until it has caught up',
      };
    }),
  },
  'no-failover': {
    severity: 'notice',
    rank: 895,
    meaning: 'A primary has replicas, but too few voters or Sentinels for a failover.',
    find: perCluster((newest, { running }) => {
      const { voters, learners, places } = newest;
      if (voters.length === 2 && newest.sentinels !== undefined) return sentinelFinding(running);
      if (!assignsVotes(newest) || voters.length > 2 || voters.length + learners.length < 2) return null;
      const eligible = places.filter(({ at, copy }) => at !== null && copy !== true).length;
      return {
        summary: `the cluster tolerates no failure of server ${voters.join(' or ')}, because a failover needs three voters, or two and a Sentinel`,
        nextStep:
          eligible >= 3
            ? 'start the servers that are down: they get their votes once three have caught up'
            : `${places.length >= 3 ? 'unless a server is still joining, ' : ''}start ${eligible === 2 ? 'a third server' : `${3 - eligible} more servers`} with replicaof, and without replica-priority 0${eligible === 2 ? '; or start Sentinels of kvraft, and if they run, send them SENTINEL CKQUORUM' : ''}`,
      };
    }),
  },
  'server-waiting': {
    severity: 'warning',
    rank: 280,
    meaning:
      "A server cannot serve yet, for example until it has the cluster's state. Critical while the leader migrates.",
    find: perServer((server, facts) => {
      const { waiting } = server;
      if (waiting === '' || isRestoring(server) || hasLostData(server, facts)) return null;
      // `catch-up-blocked` reports this server, and says whether waiting helps.
      if (WAITS_FOR_DATA.test(waiting) && server.integrity.lacksSpaceToCatchUp === true) return null;
      // `upgrade-blocked` reports this server, with the remedy.
      if (blockedUpgrade(facts)?.servers.includes(server.id) === true) return null;
      // `task-failing` reports why this server does not join, or refuses to serve its data.
      if (waiting === SEEKING && server.failures.some(({ task }) => JOINING_TASKS.has(task))) return null;
      // Under the primary-backup engine, the servers repeat what the monitors are waiting for.
      if (facts.monitors.some((row) => row.up && row.waiting === waiting)) return null;
      if (isMigrating(server)) return migrationFinding(server, facts);
      return {
        summary: `is waiting: ${waiting}`,
        nextStep:
          WAITING_STEPS.find(([start]) => start.test(waiting))?.[1] ??
          'start the servers that are down; if this lasts, read its log',
      };
    }),
  },
  'server-isolated': {
    severity: 'warning',
    rank: 290,
    meaning: 'A server has no contact with the leader.',
    find: perServer((server, facts) =>
      shouldFollow(server, facts) && server.leaderId === null
        ? {
            summary: 'has no contact with the leader',
            nextStep: "check that it and the other servers can reach each other's peer ports (LogPort)",
          }
        : null,
    ),
  },
  'server-unheard': {
    severity: 'warning',
    rank: 300,
    meaning: 'A server hears the leader, but its responses do not arrive.',
    find: perServer((server, facts) =>
      shouldFollow(server, facts) && !hasOwnObstacle(server) && isUnheard(server, facts)
        ? {
            summary: 'hears the leader, but its responses do not arrive',
            nextStep: "check the firewall rules and routes from it to the leader's peer port (LogPort)",
          }
        : null,
    ),
  },
  'server-lagging': {
    severity: 'warning',
    rank: 310,
    meaning: 'A server is behind in storing or applying the log.',
    find: perServer((server, facts) => {
      const lag = describeLag(server, facts.leader);
      const isExplained = hasOwnObstacle(server) || isUnheard(server, facts);
      if (lag === null || isExplained || !shouldFollow(server, facts)) return null;
      return { summary: `is ${lag}`, nextStep: LAG_STEP };
    }),
  },
} satisfies Problems<Status>;
