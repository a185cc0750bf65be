/** The versions of the members and of the cluster. */
import { programVersion } from '../../../common/program-version.ts';
import { groupBy, membersOf, namesOf, perCluster, type Facts } from '../facts.ts';
import type { ReplicationFields } from '../member-status.ts';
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
  /** Whether records of an earlier release are still being migrated to the current format. */
  readonly migrating: boolean;
}

export const fields: Fields<UpgradeFields> = {
  program: { read: () => programVersion, othersSee: all },
  release: { read: (_, current) => current.release, othersSee: all },
  upgrade: { read: (_, current) => current.upgrade, othersSee: all },
  migrating: { read: ({ machine }) => machine.isMigrating, othersSee: all },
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

export const problems = {
  'upgrade-unfinished': {
    severity: 'notice',
    rank: 520,
    meaning: 'The members run different versions, or an [upgrade](upgrading.md) has yet to finish.',
    find: perCluster((_, facts) => {
      const { upgrade = '', migrating = false } = facts.leader ?? {};
      const versions = mixedVersions(facts);
      const finish = facts.command('upgrade --finish');
      if (versions !== '')
        return {
          summary: `the members run different versions of kvraft: ${versions}`,
          nextStep: `upgrade the others one at a time, then run ${finish}`,
        };
      if (upgrade !== '')
        return {
          summary: `the upgrade is waiting for ${upgrade}`,
          nextStep: `once all servers run the new version and you no longer need a rollback, run ${finish}`,
        };
      if (!migrating) return null;
      return {
        summary: 'records are still being migrated to the format of the new cluster version',
        nextStep: 'wait: the migration runs in the background, and resumes after a restart',
      };
    }),
  },
} satisfies Problems<Status>;
