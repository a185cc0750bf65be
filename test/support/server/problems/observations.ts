/** Builds observations of clusters whose members differ from healthy ones, for the tests of the problem rules. */
import type { ImporterReport } from '#dist/api/redis/import.js';
import type { Problem } from '#dist/api/http/problems.js';
import { OUTDATED_SERVER } from '#dist/common/outdated-servers.js';
import { certificateFault } from '#dist/common/tls/tls-faults.js';
import type { TlsMode } from '#dist/common/tls/tls-mode.js';
import type { HealthStatus } from '#dist/replication/replica/fitness/health.js';
import { halfRestored } from '#dist/state/backup/restore.js';
import type { OpenPort } from '#dist/server/security/reach.js';
import type { ConfiguredSettings } from '#dist/server/status/configured-settings.js';
import type { MemberRow, MonitorStatus, TlsStatus } from '#dist/server/status/member-status.js';
import type { IntegrityStatus } from '#dist/server/status/parts.js';
import { type Observation, type ServerStatus } from '#dist/server/status/status.js';
import { findProblems } from '#dist/server/problems/problems.js';

export const [MINUTE, HOUR, DAY] = [60_000, 3_600_000, 86_400_000];
export const NOW = 1_000 * DAY;

/** How a member differs from a healthy one of a cluster that server 0 leads. */
export type Change<Status = ServerStatus> =
  | Partial<Status>
  | 'down'
  | 'refused'
  | 'silent'
  | 'expired'
  | 'outdated';

const COMMON = {
  ...{ term: 3, leaderId: 0, commitIndex: 50_000, clusterId: 'c', waiting: '' },
  ...{ program: '0.7.0', release: 7, upgrade: '', failures: [], clones: [] },
};

/** The status of a healthy server, with the fields that the rules read. */
export const serverStatus = (id: number, change: Partial<ServerStatus> = {}): ServerStatus =>
  ({
    ...{ id, ...COMMON, lastApplied: 50_000, voters: [], learners: [], connectedServers: [], refusal: '' },
    ...{ places: [], arePlacesReplicated: false, differences: [], configuredSettings: {}, closed: '' },
    ...{ lastBackupAt: null, backupLagMs: null, backupSchedule: null, clockSkewMs: null, failedLogins: [] },
    ...{ diskFreeBytes: null, diskSpace: 'ample', refusesNewData: false, alarms: [], nearlyUsedQuotas: [] },
    ...{ lowResources: [], recentRefusals: [], importedDatabases: [], redisDatabases: 16, migrating: false },
    ...health({}),
    ...integrity({}),
    ...change,
  }) as ServerStatus;

function rowOf<Status>(id: number, change: Change<Status>, healthy: object): MemberRow<Status> {
  if (change === 'down') return { id, up: false };
  if (change === 'silent') return { id, up: false, reason: 'timed out' };
  if (change === 'expired') return { id, up: false, reason: certificateFault('CERT_HAS_EXPIRED') };
  if (change === 'outdated') return { id, up: false, refused: true, reason: `it ${OUTDATED_SERVER}` };
  if (change === 'refused') return { id, up: false, refused: true, reason: 'wrong secret' };
  return { id, up: true, ...healthy, ...change };
}

export function cluster(...changes: Change[]): Observation {
  const voters = changes.map((_, id) => id);
  const connectedServers = voters.filter((id) => changes[id] !== 'down');
  const servers = changes.map((change, id) =>
    rowOf(id, change, serverStatus(id, { voters, connectedServers })),
  );
  return { engine: 'raft', servers, monitors: [], nowMs: NOW, optionsText: '' };
}

/** A cluster whose leader assigns the votes. */
export function assigned(voters: number[], ...changes: Change[]): Observation {
  const at = { host: 'redis', logPort: 6_379, clients: ['redis:6379'] };
  const places = changes.map((_, id) => ({ id, at, voting: { replicasMin: 0 } }));
  const learners = places.flatMap(({ id }) => (voters.includes(id) ? [] : id));
  return cluster(
    ...changes.map((each) => (typeof each === 'string' ? each : { voters, learners, places, ...each })),
  );
}

export const importing = (state: ImporterReport['state'], fault: string, ageMs: number): Observation =>
  cluster({ importedDatabases: [0], importer: { state, fault, ageMs } });

export const primaryBackup = (changes: Change[], ...monitors: Change<MonitorStatus>[]): Observation => ({
  ...cluster(...changes),
  engine: 'primary-backup',
  monitors: monitors.map((change, id) => rowOf(id, change, { ...COMMON, inSync: true })),
});

export const integrity = (change: Partial<IntegrityStatus>): { integrity: IntegrityStatus } => ({
  integrity: {
    ...{ damage: '', isQuarantined: false, repairObstacle: '', lastRepair: null, disputedIndex: null },
    ...{ lastScrubAt: null, scrubbedBytes: 0, confirmedIndex: 0 },
    ...change,
  },
});

export const configured = (configuredSettings: ConfiguredSettings): Change => ({ configuredSettings });

export const stopped = {
  lastApplied: 49_999,
  ...integrity({
    damage: 'cannot apply',
    isQuarantined: true,
    fatalRequest: { position: '50000:2:3', command: 'evalsha', key: 'k', user: 'ada', cause: 'throws x' },
  }),
};

export const health = (change: Partial<HealthStatus>): Partial<ServerStatus> => ({
  health: {
    ...{ slowdown: null, syncMs: 3_000, pausedPercent: 80, uncommittedMs: 7_000, isCommitStalled: false },
    ...{ applyLagMs: 0, followers: [], handover: null },
    ...change,
  },
});
export const hung = health({ slowdown: 'disk-hung' });
export const seesFollower = (condition: 'ok' | 'lagging' | 'silent'): Partial<ServerStatus> =>
  health({ followers: [{ id: 1, lagMs: 9_000, condition }] });

export const certificate = (leftMs: number, lifetimeMs: number, file: 'cert' | 'ca' = 'cert'): Change => ({
  tls: {
    mode: 'require',
    certificates: [{ file, validFromMs: NOW + leftMs - lifetimeMs, validToMs: NOW + leftMs }],
  },
});

export const failing = (task: string, peer = 1): Pick<ServerStatus, 'failures'> => ({
  failures: [{ task, peer, cause: 'EIO', count: 3 }],
});

export const verified = (ageMs: number, failure: string) => ({
  backupReport: { verification: { everyMs: DAY, triedAtMs: NOW - ageMs, passedAtMs: null, failure } },
});

export const schedule = (ageMs: number, everyMs: number): Change => ({
  lastBackupAt: NOW - ageMs,
  backupSchedule: { takenAtMs: NOW - ageMs, everyMs },
});

export const refused = (ageMs: number): Change => ({
  recentRefusals: [{ limit: 'rateQuota', ageMs, remedy: 'raise the quota with kvraft quota set --requests' }],
});

export const low = (resource: string, used = 100): Partial<ServerStatus> => ({
  lowResources: [{ resource: resource as never, used, limit: 100 }],
});
export const full = { refusal: 'the disk is full' };

export const open = (kind: OpenPort['kind'], ...ports: number[]): Change => ({
  openPorts: ports.map((port) => ({ kind, port })),
});

export const mode = (mode: TlsMode): { tls: TlsStatus } => ({ tls: { mode, certificates: [] } });
export const legacy = (isAdmitted: boolean, ...clients: object[]): Change => {
  const client = {
    address: '10.0.0.5',
    protocol: 'redis',
    reason: 'plaintext',
    isRefused: false,
    agoMs: 2_000,
  } as const;
  return {
    legacy: { isAdmitted, isOpen: false, clients: clients.map((change) => ({ ...client, ...change })) },
  };
};
export const leaderless = { leaderId: null };
export const empty = {
  ...{ term: 0, leaderId: null, commitIndex: 0, lastApplied: 0, clusterId: '' },
  waiting: 'for the log entries of cluster c',
};
/** A server of 0.6.0 whose own upgrade is unfinished, and one of this version that waits for it. */
export const unfinished = { program: '0.6.0', release: 5, upgrade: 'kvraft upgrade --finish' };
export const early = { release: 5, waiting: 'for cluster version 6: finish the upgrade' };
export const migrating = {
  ...{ release: 5, migrating: true, upgrade: 'the migration of older data' },
  waiting: 'for the migration of older data, which has replayed the log up to index 5 of 9',
};
export const restoring = { waiting: halfRestored().message };
export const place = { host: 'new', logPort: 1, clients: [] };

export const textOf = ({ severity, servers, summary, nextStep }: Problem): string =>
  `${severity} [${servers.join()}] ${summary} => ${nextStep}`;
export const codesOf = (observation: Observation): string[] =>
  findProblems(observation).map(({ code }) => code);
