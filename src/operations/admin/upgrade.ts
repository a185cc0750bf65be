import { OLDEST_RELEASE, RELEASE, versionFor } from '../../common/releases.ts';
import { isBeforeRelease, precedesMigration } from '../../common/outdated-servers.ts';
import { programVersion } from '../../common/program-version.ts';
import { absenceOf, unlistedLeader, unreachableLeader } from '../../server/status/member-status.ts';
import { describeLag } from '../../server/status/lag.ts';
import { KvraftError } from '../../common/errors.ts';
import { stopsBefore, type Change } from '../change.ts';
import { leaderOf, type MonitorRow, type StatusRow } from './status-rows.ts';
import type { AdminClient } from './admin-client.ts';
import { isLoopback } from '../../base/loopback.ts';
import type { SecretConfig } from '../../server/config/secret.ts';
import type { OpenPort } from '../../server/security/reach.ts';
import { listed } from '../../server/status/facts.ts';

/**
 * Returns one message for each problem that blocks a rolling upgrade to this version. While one server is
 * being replaced, the others must form a quorum and have all the data.
 */
export function upgradeBlockers(servers: readonly StatusRow[], monitors: readonly MonitorRow[]): string[] {
  const leader = leaderOf(servers);
  const blockers = [...downMembers('server', servers), ...downMembers('monitor', monitors)];
  const unlisted = unlistedLeader(servers);
  if (unlisted !== null)
    blockers.push(`server ${unlisted} is the leader but is missing from the configuration`);
  else if (
    leader === undefined &&
    unreachableLeader(servers) === null &&
    !servers.some(({ refused }) => refused)
  )
    blockers.push('there is no leader');
  // Only a leader is sure to know the cluster version: an empty server reports a lower one.
  const leaders = [leader, monitors.find((row) => row.up && row.role === 'leader')];
  const release = Math.min(...leaders.map((row) => (row?.up === true ? row.release : Infinity)));
  if (release < OLDEST_RELEASE)
    blockers.push(
      `the cluster version is ${release}: run kvraft upgrade --finish with kvraft ${versionFor(OLDEST_RELEASE)} first, because a server that restarts with this version serves nothing until the cluster version is ${OLDEST_RELEASE}`,
    );
  for (const row of servers) {
    if (!row.up) continue;
    const name = `server ${row.id}`;
    if (row.release > RELEASE) {
      blockers.push(
        `${name} is at cluster version ${row.release}, but this kvraft supports only up to ${RELEASE}: use a newer kvraft`,
      );
    }
    if (row.waiting !== '') blockers.push(`${name} is waiting: ${row.waiting}`);
    if (row.refusal !== '') blockers.push(`${name} rejects writes: ${row.refusal}`);
    const lag = leader?.up === true ? describeLag(row, leader) : null;
    if (lag !== null) blockers.push(`${name} is ${lag}: wait until it has caught up`);
  }
  return blockers;
}

const CLOSING: Readonly<Record<OpenPort['kind'], readonly [who: string, remedy: string]>> = {
  clients: ['clients without a password', 'enable authentication'],
  peers: [
    'servers without the cluster secret, unless it has one with clusterSecretRequired: false, which this command sees only with --config',
    'require a cluster secret',
  ],
  'redis.conf': ['clients without a password, unless it has protected-mode no', 'set requirepass'],
};

/** The first release with protected mode on all ports. */
const PROTECTED_RELEASE = 7;

/** What the command knows about the cluster, besides the status of its servers. */
export interface UpgradeContext {
  /** The host names of all servers and monitors. */
  readonly hosts: readonly string[];
  readonly secret: Pick<SecretConfig, 'isRequired'> | null;
  /** The operator's choice, if there is one. */
  readonly protectedMode: boolean | undefined;
}

/** Returns one message for each kind of port at which an older server admits other machines, but would refuse them after its upgrade. */
export function closingPorts(
  servers: readonly StatusRow[],
  { hosts, secret, protectedMode }: UpgradeContext,
): string[] {
  if (protectedMode === false) return [];
  const needsPeers = !hosts.every(isLoopback) && hosts.length > 1;
  const closes = ({ kind }: Pick<OpenPort, 'kind'>): boolean => {
    if (kind !== 'peers') return protectedMode === undefined;
    // An operator can accept that clients are refused, but members that refuse each other lose the quorum.
    return secret?.isRequired !== false && (protectedMode === undefined || needsPeers);
  };
  const keep = (kind: OpenPort['kind']): string =>
    'or give each server KVRAFT_PROTECTED_MODE=false. Set that variable for this command too' +
    (kind === 'peers' && needsPeers ? '' : ', or to true if no other machine needs access') +
    ' (docs/upgrading.md#other-machines-need-credentials)';
  return servers.flatMap((row) => {
    if (!row.up || !isBeforeRelease(row.program, PROTECTED_RELEASE)) return [];
    const closing = (row.openPorts ?? []).filter(closes);
    return [...Map.groupBy(closing, ({ kind }) => kind)].map(([kind, ports]) => {
      const [who, remedy] = CLOSING[kind];
      const list = listed(
        'port',
        ports.map(({ port }) => port),
      );
      return `after its upgrade, server ${row.id} will refuse other machines on ${list} (${who}): ${remedy} first, ${keep(kind)}`;
    });
  });
}

const downMembers = (what: string, rows: readonly (StatusRow | MonitorRow)[]): string[] =>
  rows.flatMap((row) => (row.up ? [] : [absenceOf(what, row)]));

/**
 * A leader of an older version reports an upgrade as finished at its own newest release. Returns what the upgrade still waits
 * for if another member already runs this version, and an empty string otherwise.
 */
export function outdatedLeader(release: number, rows: readonly (StatusRow | MonitorRow)[]): string {
  const isUnfinished = release < RELEASE && rows.some((row) => row.up && row.program === programVersion);
  return isUnfinished ? `its leader to run kvraft ${versionFor(RELEASE)} or newer` : '';
}

/** Returns a line with the cluster version that the leader reports, or no line if there is no leader. */
export function releaseLine(servers: readonly StatusRow[]): string[] {
  const leader = leaderOf(servers);
  if (leader?.up !== true) return [];
  const { release, upgrade, migrating } = leader;
  const waits = upgrade === '' ? '' : `; the next upgrade is waiting for ${upgrade}`;
  const rest = migrating ? '; records are still being migrated to its format' : waits;
  return [`the cluster version is ${release}${rest}`];
}

/**
 * Raises the cluster version. The monitors of the primary-backup engine form a separate cluster, which comes first. If the previous
 * upgrade is unfinished, only that one is finished, so that the operator keeps the rollback from this version.
 */
export async function finishUpgrade(
  admin: Pick<AdminClient, 'status' | 'ask'>,
  change: Change,
): Promise<void> {
  const { rows, monitors } = await admin.status();
  const clusters = [
    ...(monitors.length > 0 ? [{ what: 'the monitor cluster', ofMonitors: true, members: monitors }] : []),
    { what: 'the cluster', ofMonitors: false, members: rows },
  ];
  const behind = clusters.filter(({ members }) =>
    members.some((row) => row.up && row.leaderId === row.id && precedesMigration(row)),
  );
  const isPrevious = behind.length > 0;
  const release = isPrevious ? OLDEST_RELEASE : RELEASE;
  if (change.isDryRun) {
    const older = rows.flatMap((row) =>
      row.up && row.program !== programVersion ? `server ${row.id} runs kvraft ${row.program}` : [],
    );
    const obstacles = isPrevious
      ? [...downMembers('server', rows), ...downMembers('monitor', monitors)]
      : [...upgradeBlockers(rows, monitors), ...older];
    for (const obstacle of obstacles) change.reporter.warn(obstacle);
  }
  const limit = isPrevious ? ` below kvraft ${versionFor(release)}` : '';
  if (
    stopsBefore(
      change,
      `raise the cluster version to ${release}, after which servers cannot be downgraded${limit}`,
    )
  )
    return;
  for (const { what, ofMonitors, members } of isPrevious ? behind : clusters) {
    const response = await admin.ask('cluster-finish-upgrade', { ofMonitors });
    if (response === null) {
      const message = `no leader of ${what} can finish the upgrade: all servers must be running kvraft ${versionFor(release)} or newer`;
      throw new KvraftError('UNREACHABLE', message, { retryable: true });
    }
    const waiting = response.waiting || (isPrevious ? '' : outdatedLeader(response.release, members));
    if (waiting !== '') {
      const message = `${what} version is still ${response.release}: waiting for ${waiting}`;
      throw new KvraftError('TIMEOUT', message, { retryable: true });
    }
    const upgrade = isPrevious ? `the upgrade to kvraft ${versionFor(release)}` : 'the upgrade';
    change.reporter.info(`${what} version is ${response.release}: ${upgrade} is finished`);
  }
  if (isPrevious)
    change.reporter.info(
      `next: upgrade the remaining servers to kvraft ${programVersion} one at a time, and run kvraft upgrade --finish again`,
    );
}
