/** The versions of the members and of the cluster. */
import { isBeforeRelease, precedesMigration } from '../../../common/outdated-servers.ts';
import { programVersion } from '../../../common/program-version.ts';
import { OLDEST_RELEASE, RELEASE, versionFor } from '../../../common/releases.ts';
import { MIGRATION } from '../../../replication/replica/members/cluster-release.ts';
import {
  groupBy,
  idsOf,
  listed,
  membersOf,
  namesOf,
  perCluster,
  type Facts,
  type Finding,
} from '../facts.ts';
import { isOutdatedMember, type ReplicationFields } from '../member-status.ts';
import { all, type Fields, type Metrics, type Problems } from '../subsystem.ts';

export interface UpgradeFields {
  /** The kvraft version that the server runs. */
  readonly program: string;
  /** The cluster version, as applied by this server (see docs/upgrading.md). It can be below 6 while the server is empty or migrates older data. */
  readonly release: number;
  /**
   * What the cluster is waiting for before it upgrades to the newest release that this server supports. Empty
   * once it has.
   */
  readonly upgrade: string;
  /** Whether data of an earlier release is being migrated: before the server serves, or afterwards in the background. */
  readonly migrating: boolean;
}

/** Whether a server serves no client until it has migrated its data, which it does by itself. */
export const isMigrating = ({ waiting }: Pick<ReplicationFields, 'waiting'>): boolean =>
  waiting.startsWith(`for ${MIGRATION}`);

export const fields: Fields<UpgradeFields> = {
  program: { read: () => programVersion, othersSee: all },
  release: { read: (_, current) => current.release, othersSee: all },
  upgrade: { read: (_, current) => current.upgrade, othersSee: all },
  migrating: { read: ({ machine }, current) => machine.isMigrating || isMigrating(current), othersSee: all },
};

export const metrics: Metrics = (to, { replica }) => {
  to.gauge(
    'kvraft_upgrade_pending',
    'Whether the cluster version is older than the newest that this server supports.',
    replica.status().upgrade !== '',
  );
};

type Status = ReplicationFields & UpgradeFields;

/** Lists the members by the version that they run, if they run more than one. */
function mixedVersions(facts: Facts<Status>): string {
  const versions = groupBy(membersOf(facts), ({ row }) => (row.up ? [row.program] : []));
  return versions.length < 2
    ? ''
    : versions.map(([version, members]) => `${version} on ${namesOf(members)}`).join('; ');
}

const OLDEST_VERSION = versionFor(OLDEST_RELEASE);
const NEWEST_VERSION = versionFor(RELEASE);

/** The servers that serve no client until the cluster version has reached `OLDEST_RELEASE`. */
const newServers = ({ running }: Facts<Status>): number[] =>
  idsOf(running.filter(({ program }) => !isBeforeRelease(program, RELEASE)));

/** Reports the members whose version is too old to run beside this one. */
function outdatedMembers(facts: Facts<Status>): Finding | null {
  const outdated = membersOf(facts).filter(({ row }) => isOutdatedMember(row));
  if (outdated.length === 0) return null;
  const { leader } = facts;
  const [names, runs] = [namesOf(outdated), outdated.length === 1 ? 'runs' : 'run'];
  const servers = outdated.flatMap((each) => each.servers);
  const summary = `${names} ${runs} a version of kvraft before ${OLDEST_VERSION}`;
  const founded = leader === undefined ? facts.running.filter(({ clusterId }) => clusterId !== '') : [leader];
  const isOneCluster = new Set(founded.map(({ clusterId }) => clusterId)).size === 1;
  const upgraded = isOneCluster ? founded.find(({ release }) => release >= OLDEST_RELEASE) : undefined;
  if (upgraded !== undefined)
    return {
      severity: leader === undefined ? 'critical' : 'warning',
      servers,
      summary: `${summary}, which cannot join the cluster at version ${upgraded.release}`,
      nextStep: `restart ${names} with kvraft ${NEWEST_VERSION}`,
    };
  const excluded = newServers(facts);
  const unknown =
    leader === undefined && servers.length > 0
      ? ', and may be serving, but this version cannot read that status'
      : '';
  const cost = excluded.length > 0 ? `; no client is served by ${listed('server', excluded)}` : '';
  return {
    severity: leader === undefined || excluded.length > 0 ? 'critical' : 'warning',
    servers: [...servers, ...excluded].toSorted((a, b) => a - b),
    summary: summary + unknown + cost,
    nextStep:
      `to avoid downtime, restart the members with kvraft ${OLDEST_VERSION} one at a time${excluded.length > 0 ? `, beginning with ${listed('server', excluded)}` : ''}, ` +
      `and run ${facts.command('upgrade --finish')}; otherwise stop all members, and start them with kvraft ${NEWEST_VERSION} (docs/upgrading.md#older-data)`,
  };
}

/** Reports the servers that were restarted with this version before the previous upgrade was finished. */
function earlyServers(facts: Facts<Status>): Finding | null {
  const { leader } = facts;
  const servers = newServers(facts);
  if (leader === undefined || !precedesMigration(leader) || servers.length === 0) return null;
  return {
    servers,
    summary: `no client is served by ${listed('server', servers)}: kvraft ${NEWEST_VERSION} needs cluster version ${OLDEST_RELEASE}, but the cluster version is ${leader.release}`,
    nextStep: `restart no other server; with all servers running, run ${facts.command('upgrade --finish')}, which raises it to ${OLDEST_RELEASE}, after which a rollback goes only to kvraft ${OLDEST_VERSION}`,
  };
}

/** The finding of `upgrade-blocked`, or null. Other rules defer to it, because their advice would make things worse. */
export const blockedUpgrade = (facts: Facts<Status>): Finding | null =>
  outdatedMembers(facts) ?? earlyServers(facts);

export const problems = {
  'upgrade-blocked': {
    severity: 'critical',
    rank: 25,
    meaning:
      'A member or the cluster version is [too old](upgrading.md#older-data). A warning if the others serve.',
    find: (facts) => [blockedUpgrade(facts) ?? []].flat(),
  },
  'upgrade-unfinished': {
    severity: 'notice',
    rank: 520,
    meaning: 'The members run different versions, or an [upgrade](upgrading.md) has yet to finish.',
    find: perCluster((_, facts) => {
      if (blockedUpgrade(facts) !== null || facts.running.some(isMigrating)) return null;
      const { leader } = facts;
      const { upgrade = '', migrating = false } = leader ?? {};
      const versions = mixedVersions(facts);
      const finish = facts.command('upgrade --finish');
      if (leader !== undefined && precedesMigration(leader))
        return {
          summary: `the upgrade to kvraft ${OLDEST_VERSION} is waiting for ${upgrade}`,
          nextStep: `run ${finish} before you restart a server with kvraft ${NEWEST_VERSION}; afterwards, a rollback goes only to kvraft ${OLDEST_VERSION}`,
        };
      if (versions !== '')
        return {
          summary: `the members run different versions of kvraft: ${versions}`,
          nextStep: `upgrade the others one at a time, then run ${finish}`,
        };
      if (upgrade !== '')
        return {
          summary: `the upgrade is waiting for ${upgrade}`,
          nextStep: `once all servers run the new version and you no longer need a rollback, which goes only to kvraft ${OLDEST_VERSION}, run ${finish}`,
        };
      if (!migrating) return null;
      return {
        summary: 'records are still being migrated to the format of the new cluster version',
        nextStep: 'wait: the migration runs in the background, and resumes after a restart',
      };
    }),
  },
} satisfies Problems<Status>;
