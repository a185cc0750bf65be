/** Rules about leadership, membership and replication. */
import {
  describeCurrentTolerance,
  hasStalledDisk,
  majorityOf,
  newestFirst,
  votersNow,
} from '../status/resilience.ts';
import { describeLag } from '../status/lag.ts';
import { absenceOf, type ServerStatus } from '../status/status.ts';
import { hasLostData, isRestoring } from './data.ts';
import {
  groupBy,
  idsOf,
  isSecure,
  listed,
  perCluster,
  perServer,
  secondsText,
  type Facts,
  type Rule,
} from './facts.ts';
import { hasExpiredCertificate } from './maintenance.ts';
import { diskStep } from './progress.ts';

/** Returns the leader that the servers report if it is missing from the configuration, and null otherwise. */
export function unlistedLeader(rows: Facts['servers']): number | null {
  const leaders = rows.flatMap((row) =>
    row.up && row.leaderId !== null && row.leaderId >= 0 ? [row.leaderId] : [],
  );
  return leaders.find((leader) => !rows.some(({ id }) => id === leader)) ?? null;
}

/** Returns the leader that a server follows although the caller cannot reach it, or null. A leader without a quorum steps down. */
export function unreachableLeader(servers: Facts['servers']): number | null {
  const running = newestFirst(servers);
  const current = running.filter(({ term }) => term === running[0]?.term);
  // A follower still names a leader whose process has just exited. For an older follower, only a row without a reason shows that.
  const isFollowed = (id: number, reason: string | undefined): boolean =>
    current.some(
      ({ leaderId, connectedServers }) =>
        leaderId === id && (connectedServers?.includes(id) ?? reason !== undefined),
    );
  return servers.find((row) => !row.up && isFollowed(row.id, row.reason))?.id ?? null;
}

const hasLeader = ({ leader, servers }: Facts): boolean =>
  leader !== undefined || unlistedLeader(servers) !== null || unreachableLeader(servers) !== null;

/** Says how the other servers show that a server runs although the caller cannot reach it. Returns null if they do not. */
function evidenceOfRunning(server: number, { servers, leader }: Facts): string | null {
  if (server === unreachableLeader(servers)) return 'the other servers still follow it as their leader';
  const isHeard = leader?.health?.followers.some(({ id, condition }) => id === server && condition === 'ok');
  return isHeard === true && leader?.connectedServers?.includes(server) === true
    ? 'the leader has heard from it in the last seconds'
    : null;
}

const lacksQuorum = ({ engine, servers, newest }: Facts): boolean =>
  engine === 'raft' && votersNow(servers).length < majorityOf(newest?.voters.length ?? 0);

/** Whether a server is neither a voter nor a learner: it has been removed, or has not joined yet. */
function isOutsider(id: number, { engine, newest }: Facts): boolean {
  if (engine !== 'raft' || newest === undefined || newest.voters.length === 0) return false;
  return !newest.voters.includes(id) && !newest.learners.includes(id);
}

export const noQuorum: Rule = (facts) => {
  const { running, servers, engine } = facts;
  // Servers that refuse the caller may well have a quorum.
  if (hasLeader(facts) || servers.some(({ refused }) => refused)) return [];
  if (running.length > 0 && !lacksQuorum(facts)) return [];
  // A row without a reason means that the process is gone. The others may be beyond a partition.
  const silent = servers.filter((row) => !row.up && row.reason !== undefined);
  const mayHaveLeader = silent.length >= majorityOf(facts.newest?.voters.length ?? servers.length);
  const check = mayHaveLeader
    ? `check the network to ${listed('server', idsOf(silent))}, where a leader may still be serving; `
    : '';
  return [
    {
      severity: 'critical',
      servers: [],
      summary: `no leader${mayHaveLeader ? ' is reachable' : ''}: ${describeCurrentTolerance(servers, engine)}`,
      nextStep: `${check}start the servers that are down; if a majority is lost for good, see \`kvraft recover --help\``,
    },
  ];
};

export const noLeader = perCluster((_, facts) => {
  if (hasLeader(facts) || noQuorum(facts).length > 0) return null;
  const reason = facts.monitors.flatMap((row) => (row.up && row.waiting !== '' ? row.waiting : []))[0];
  const summary = 'no leader: reads and writes are unavailable';
  return {
    severity: 'critical',
    summary: reason === undefined ? summary : `${summary}; the view service is waiting: ${reason}`,
    nextStep:
      diskStep(facts) ??
      (facts.engine === 'raft'
        ? "an election takes a few seconds; if this lasts, check that the servers can reach each other's peer ports (LogPort)"
        : 'start a majority of the monitors, and the last primary or backup with its data'),
  };
});

/** The lag of a follower that still responds to its leader. A backlog that fills its link can keep others from reaching it. */
function lagOfResponsive(server: number, { leader }: Facts): number | undefined {
  if (leader?.connectedServers?.includes(server) !== true) return undefined;
  return leader.health?.followers.find(({ id, condition }) => id === server && condition === 'lagging')
    ?.lagMs;
}

const LAG_STEP =
  'stop no other server until it has caught up; if the lag grows, check its disk, and the bandwidth and MTU of its network';

export const serverDown: Rule = (facts) =>
  facts.servers.flatMap((row) => {
    if (row.up || row.refused || hasExpiredCertificate(row) || isOutsider(row.id, facts)) return [];
    const lagMs = lagOfResponsive(row.id, facts);
    if (lagMs !== undefined)
      return {
        severity: 'warning',
        servers: [row.id],
        summary: `${absenceOf('server', row)}; the leader still hears from it, and it is ${secondsText(lagMs)} behind`,
        nextStep: LAG_STEP,
      };
    const evidence = evidenceOfRunning(row.id, facts);
    if (evidence !== null)
      return {
        severity: 'warning',
        servers: [row.id],
        summary: `${absenceOf('server', row)}; ${evidence}`,
        nextStep:
          'check the network between this machine and it, and look in its log for an exhausted open-file limit or a certificate error',
      };
    const hasQuorum = facts.leader !== undefined && !lacksQuorum(facts);
    const tolerance = hasQuorum ? `; ${describeCurrentTolerance(facts.servers, facts.engine)}` : '';
    const replacement =
      hasQuorum && facts.engine === 'raft'
        ? `; if its machine is gone, replace it with ${isSecure(facts) ? facts.command(`member replace ${row.id} <host>`) : `\`kvraft member move ${row.id} <host>\``}`
        : '';
    return {
      severity: 'warning',
      servers: [row.id],
      summary: absenceOf('server', row) + tolerance,
      nextStep: `${row.reason === undefined ? '' : 'check the network, and whether its machine or process is frozen; otherwise '}read the end of its log, and start it${replacement}`,
    };
  });

export const monitorDown: Rule = ({ monitors }) => {
  const isMajorityUp = monitors.filter(({ up }) => up).length >= majorityOf(monitors.length);
  return monitors.flatMap((row) => {
    if (row.up || row.refused) return [];
    return {
      severity: 'warning',
      servers: [],
      summary: absenceOf('monitor', row) + (isMajorityUp ? '' : '; without a majority, there is no failover'),
      nextStep: 'read the end of its log, and start it',
    };
  });
};

export const singleCopy = perCluster(({ voters }, { engine, leader, servers, monitors }) => {
  if (engine !== 'primary-backup' || leader === undefined || servers.length < 2) return null;
  const viewService = monitors.find((row) => row.up && row.leaderId === row.id);
  if (voters.length > 1 && (viewService?.up !== true || viewService.inSync)) return null;
  return {
    severity: 'warning',
    summary: 'no backup server is in sync, so only the primary has all acknowledged writes',
    nextStep: 'start another server if none is running, and keep the primary running until it has caught up',
  };
});

const WAITS_FOR_DATA = /^for the leader to send/;

/** The next step for each reason to wait, by the start of its text. */
const WAITING_STEPS: readonly (readonly [RegExp, string])[] = [
  [/^for servers? \d/, 'start the other servers, and check their Hostname and LogPort'],
  [WAITS_FOR_DATA, 'wait until it has caught up, and stop no other server until then'],
  [/^to be stopped/, 'stop its process, and update the configuration'],
];

export const serverWaiting = perServer((server, facts) => {
  const { waiting } = server;
  if (waiting === '' || isRestoring(server) || hasLostData(server, facts)) return null;
  // `catch-up-blocked` reports this server, and says whether waiting helps.
  if (WAITS_FOR_DATA.test(waiting) && server.integrity?.lacksSpaceToCatchUp === true) return null;
  // Under the primary-backup engine, the servers repeat what the monitors are waiting for.
  if (facts.monitors.some((row) => row.up && row.waiting === waiting)) return null;
  return {
    severity: 'warning',
    summary: `is waiting: ${waiting}`,
    nextStep:
      WAITING_STEPS.find(([start]) => start.test(waiting))?.[1] ??
      'start the servers that are down; if this lasts, read its log',
  };
});

/** Whether a server should follow the leader, and no other rule explains why it does not. */
function shouldFollow(server: ServerStatus, { leader, engine }: Facts): boolean {
  if (leader === undefined || server.waiting !== '') return false;
  if (server.clusterId !== leader.clusterId || server.integrity?.isQuarantined === true) return false;
  // An idle server of the primary-backup engine receives no log.
  return engine === 'raft' || leader.voters.includes(server.id);
}

export const serverIsolated = perServer((server, facts) =>
  shouldFollow(server, facts) && server.leaderId === null
    ? {
        severity: 'warning',
        summary: 'has no contact with the leader',
        nextStep: "check that it and the other servers can reach each other's peer ports (LogPort)",
      }
    : null,
);

/** Whether a server's own status explains a lack of progress. */
const hasOwnObstacle = (server: ServerStatus): boolean =>
  server.leaderId === null || server.refusal !== '' || hasStalledDisk(server);

const isUnheard = (server: ServerStatus, { leader }: Facts): boolean =>
  leader?.health?.followers.some(({ id, condition }) => id === server.id && condition === 'silent') === true;

export const serverUnheard = perServer((server, facts) =>
  shouldFollow(server, facts) && !hasOwnObstacle(server) && isUnheard(server, facts)
    ? {
        severity: 'warning',
        summary: 'hears the leader, but its responses do not arrive',
        nextStep: "check the firewall rules and routes from it to the leader's peer port (LogPort)",
      }
    : null,
);

export const serverLagging = perServer((server, facts) => {
  const lag = describeLag(server, facts.leader);
  const isExplained = hasOwnObstacle(server) || isUnheard(server, facts);
  if (lag === null || isExplained || !shouldFollow(server, facts)) return null;
  return {
    severity: 'warning',
    summary: `is ${lag}`,
    nextStep: LAG_STEP,
  };
});

export const serverClosed = perServer(({ id, closed = '', waiting, lastApplied }, { leader }) => {
  if (closed === '' || leader === undefined) return null;
  // A new or rebuilt server gets the users with the rest of the state.
  if ((leader.closed ?? '') === '' && (waiting !== '' || lastApplied === 0)) return null;
  return {
    severity: id === leader.id ? 'critical' : 'warning',
    summary: `refuses all clients: ${closed}`,
    nextStep: "the leader's log says why it cannot create the users: correct their file or secret",
  };
});

/** A voter that is missing from the configuration is no longer started, but still counts towards the quorum. */
export const voterUnlisted: Rule = ({ engine, servers, newest, command }) => {
  const voters = new Set(engine === 'raft' ? newest?.voters : []);
  return [...voters]
    .filter((voter) => !servers.some(({ id }) => id === voter))
    .map((id) => {
      const leads = id === unlistedLeader(servers);
      return {
        severity: 'warning',
        servers: [id],
        summary: `server ${id} is ${leads ? 'the leader' : 'a voter'} but is missing from the configuration`,
        nextStep: leads
          ? 'add it back'
          : `remove it with ${command(`member remove ${id}`)}, or add it back and start it`,
      };
    });
};

export const memberPending: Rule = ({ newest, command, running }) =>
  (newest?.places ?? []).flatMap(({ id, at, to }) =>
    to === undefined
      ? []
      : {
          severity: 'notice',
          servers: [id],
          summary: `server ${id} is expected at ${to.host}, but has not joined there yet`,
          nextStep: `${isSecure({ running }) ? `install its bundle there; ${command(`member replace ${id} ${to.host}`)} prints the command again` : 'start it there with `kvraft server --join`'}${at === null ? `, or cancel with ${command(`member remove ${id}`)}` : ''}`,
        },
  );

export const configOutdated: Rule = (facts) => {
  const isPending = (id: number): boolean =>
    facts.newest?.places?.some((place) => place.id === id && place.to !== undefined) === true;
  const outsiders = facts.servers.filter(({ id, up }) => !up && isOutsider(id, facts) && !isPending(id));
  return [
    ...groupBy(facts.running, ({ differences = [] }) => differences).map(([text, servers]) => ({
      servers: idsOf(servers),
      summary: `${listed('server', idsOf(servers))}: ${text}`,
      nextStep: 'update the file when convenient, because commands and clients use it to find the servers',
    })),
    ...outsiders.map(({ id }) => ({
      servers: [id],
      summary: `server ${id} is in the configuration, but is not running and is not a member`,
      nextStep: 'remove it from the configuration, or start it if it is new',
    })),
  ].map((finding) => ({ ...finding, severity: 'notice' }));
};
