/** Rules about lost and damaged data, backups, restores and imports. */
import { ageText } from '../../base/age-text.ts';
import { counted } from '../../base/counted.ts';
import { AWAITING_RESTORE } from '../../state/access/access.ts';
import { halfRestored } from '../../state/backup/restore.ts';
import { isEmptied, isExcluded } from '../status/resilience.ts';
import { isOfSecureCluster, backupDueAt, type ServerStatus } from '../status/status.ts';
import { stepForClone } from './copies.ts';
import { groupBy, idsOf, listed, perCluster, perServer, type Facts, type Rule } from './facts.ts';

/** These three thresholds are those of the alerts in deploy/alerts.yaml. */
const REPAIR_SHOWN_MS = 24 * 3_600_000;
const BACKUP_LAG_MS_MAX = 120_000;
const BACKUP_AGE_MS_MAX = 26 * 3_600_000;

const VERIFICATION_DELAY_MS_MIN = 3_600_000;
const FIRST_BACKUP_MS_MAX = 10 * 60_000;

export const isRestoring = ({ waiting }: ServerStatus): boolean => waiting === halfRestored().message;

/** Whether a server's data directory is empty, an older copy, or that of a cluster which `kvraft recover` has replaced. */
export const hasLostData = (server: ServerStatus, { servers }: Facts): boolean =>
  isEmptied({ ...server, up: true }, servers) ||
  isExcluded(server) ||
  server.waiting.startsWith('to be rebuilt');

export const serverWithoutData = perServer((server, facts) => {
  if (!hasLostData(server, facts)) return null;
  if (isOfSecureCluster(server) && server.clusterId === '')
    return {
      severity: 'critical',
      summary: 'has no data and cannot vote: its data directory is empty or was replaced',
      nextStep:
        'check that the right disk is mounted; it joins by itself once the others have a leader; if a majority is lost for good, run `sudo kvraft recover` on a survivor',
    };
  const rebuild = isOfSecureCluster(server)
    ? 'run `sudo kvraft install --rebuild` on its machine'
    : `restart it with \`kvraft server ${server.id} --rebuild\``;
  if (isExcluded(server)) {
    const summary = `does not vote or serve, and is waiting ${server.waiting}`;
    return { severity: 'critical', summary, nextStep: stepForExcluded(server, rebuild) };
  }
  return {
    severity: 'critical',
    summary:
      server.clusterId === ''
        ? 'has no data and cannot vote: its data directory is empty or was replaced'
        : `is waiting: ${server.waiting}`,
    nextStep:
      facts.leader === undefined
        ? `start the servers that have data; once they have a leader, ${rebuild}`
        : `${server.clusterId === '' ? 'check that the right disk is mounted; if the data is lost, ' : ''}${rebuild}`,
  };
});

/** The next step for each obstacle to a repair, by a part of its text. */
const OBSTACLE_STEPS: readonly (readonly [RegExp, string])[] = [
  [/more disk space$/, 'add disk space'],
  [/^its disk space is unknown|^it was repaired/, 'check or replace its disk'],
  [
    /has no other server$/,
    'add the other servers to its configuration, or restore a backup if there are none',
  ],
  [
    /another cluster$|has been removed|is a clone/,
    'check its configuration, and stop it if it is no longer a member',
  ],
];

export const stepForObstacle = (obstacle: string): string =>
  OBSTACLE_STEPS.find(([part]) => part.test(obstacle))?.[1] ??
  'start the servers that are down, and fix the problems of the others';

function stepForExcluded({ id, integrity }: ServerStatus, rebuild: string): string {
  if (integrity?.verdict === 'cloned') return stepForClone(`server ${id}`);
  if (integrity?.verdict === 'diverged')
    return `to keep its writes, see docs/recovery.md#a-server-has-diverged; to discard them, ${rebuild}`;
  const obstacle = integrity?.repairObstacle ?? '';
  if (obstacle === '') return 'wait until it has copied the data of the other servers';
  return `it cannot rebuild itself yet: ${obstacle}; ${stepForObstacle(obstacle)}, or see docs/recovery.md#a-server-is-stale`;
}

export const differentClusters: Rule = (facts) => {
  const members = facts.running.filter((server) => server.clusterId !== '' && !hasLostData(server, facts));
  const clusters = groupBy(members, ({ clusterId }) => [clusterId]);
  if (clusters.length < 2) return [];
  const parts = clusters.map(([clusterId, servers]) => `cluster ${clusterId}: ${idsOf(servers).join(', ')}`);
  return [
    {
      severity: 'critical',
      servers: idsOf(members),
      summary: `these servers belong to different clusters! ${parts.join('; ')}`,
      nextStep:
        'after `kvraft recover`, rebuild the old servers; otherwise stop the newer cluster now, and see docs/recovery.md',
    },
  ];
};

export const dataDamaged = perServer((server) => {
  const { integrity } = server;
  if (integrity === undefined || integrity.damage === '' || isExcluded(server)) return null;
  const { damage, isQuarantined, repairObstacle, fatalRequest } = integrity;
  if (fatalRequest !== undefined) return null;
  const obstacle = repairObstacle === '' ? '' : `; it cannot repair itself yet: ${repairObstacle}`;
  return {
    severity: 'critical',
    summary: `is damaged${isQuarantined ? ' and refuses requests' : ''}: ${damage}${obstacle}`,
    nextStep:
      repairObstacle === ''
        ? 'wait until it has copied the data of the other servers, then check its disk'
        : `${stepForObstacle(repairObstacle)}; take a backup before you restart this one, because it may not start again`,
  };
});

export const statesDiffer = perServer(({ integrity }) => {
  const index = integrity?.disputedIndex ?? null;
  if (index === null) return null;
  return {
    severity: 'critical',
    summary: `has a different state than another server at index ${index}, and no majority agrees`,
    nextStep: 'start the servers that are down, so that a majority can decide',
  };
});

export const dataRepaired = perServer(({ integrity }, { nowMs }) => {
  const repair = integrity?.lastRepair ?? null;
  if (repair === null || nowMs - repair.at >= REPAIR_SHOWN_MS) return null;
  if (/^cannot apply log entry|--skip-entry/.test(repair.damage))
    return {
      severity: 'notice',
      summary: `replaced its data ${ageText(nowMs - repair.at)} ago, because of a request that it could not apply`,
      nextStep:
        'give it as much memory as the other servers; repairs.json in its data directory gives the cause, and you can delete the replaced-<n> directories there',
    };
  const wasStale = repair.damage.includes('is an older copy');
  return {
    severity: 'notice',
    summary: `replaced its ${wasStale ? 'stale' : 'damaged'} data ${ageText(nowMs - repair.at)} ago`,
    nextStep: `${wasStale ? 'unless it was restored from a copy, ' : ''}check its disk and memory; repairs.json in its data directory gives the cause, and you can delete the replaced-<n> directories there`,
  };
});

export const restoreIncomplete = perCluster((newest, { command }) =>
  isRestoring(newest)
    ? {
        severity: 'critical',
        summary: 'a backup is only partly restored, so the cluster refuses reads and writes',
        nextStep: `if \`kvraft restore\` is no longer running, run it again to resume, or run ${command('restore --discard')}`,
      }
    : null,
);

export const restoreAwaited = perCluster((newest, { command }) =>
  newest.awaitsRestore === true && !isRestoring(newest)
    ? {
        severity: 'critical',
        summary:
          'all servers have started without data, so the cluster refuses applications until a backup is restored',
        nextStep: `run ${command('restore <location>')}; to start without data instead, run ${command(`role remove ${AWAITING_RESTORE}`)}, and create any missing users`,
      }
    : null,
);

export const importActive = perCluster(({ importedDatabases = [] }) =>
  importedDatabases.length === 0
    ? null
    : {
        severity: 'notice',
        summary: `an import from Redis keeps ${listed('database', importedDatabases)} read-only`,
        nextStep:
          'complete `kvraft import redis --follow`, running it again if it has stopped, or end it with `--detach`',
      },
);

export const backupLagging = perCluster(({ backupLagMs }, { command }) => {
  if ((backupLagMs ?? 0) <= BACKUP_LAG_MS_MAX) return null;
  return {
    severity: 'warning',
    summary: `the continuous backup is ${ageText(backupLagMs ?? 0)} behind, so newer writes cannot be restored`,
    nextStep: `check that \`kvraft backup --continuous\` is running, and read its log; if it has been retired, run ${command('backup --discontinue')}`,
  };
});

export const backupOverdue = perCluster(({ backupSchedule: schedule }, { nowMs, command }) => {
  if (schedule == null || nowMs <= backupDueAt(schedule)) return null;
  return {
    severity: 'warning',
    summary: `the last scheduled backup is ${ageText(nowMs - schedule.takenAtMs)} old, but their interval is ${ageText(schedule.everyMs)}`,
    nextStep: `check that \`kvraft backup --every\` is running, and read its log; if it has been retired, run ${command('backup --discontinue')}`,
  };
});

/** A verification can take hours, so it is late only after a further interval. */
export const backupUnverified = perCluster(({ backupReport }, { nowMs, command }) => {
  const { everyMs = Infinity, triedAtMs = nowMs, failure = '' } = backupReport?.verification ?? {};
  if (failure !== '')
    return {
      severity: 'warning',
      summary: `the backup failed its verification ${ageText(nowMs - triedAtMs)} ago: ${failure}`,
      nextStep:
        'correct that cause, and check with `kvraft backup --verify`; if the backup itself is damaged, take one to another location now',
    };
  if (nowMs - triedAtMs <= everyMs + Math.max(everyMs, VERIFICATION_DELAY_MS_MIN)) return null;
  return {
    severity: 'warning',
    summary: `the backup was last verified ${ageText(nowMs - triedAtMs)} ago, but the interval is ${ageText(everyMs)}`,
    nextStep: `check that \`kvraft backup --verify-every\` is running, and read its log; if it has been retired, run ${command('backup --discontinue')}`,
  };
});

export const backupNotFreed = perCluster(({ backupReport: { garbage } = {} }) =>
  garbage === undefined
    ? null
    : {
        severity: 'warning',
        summary: `the backup cannot delete ${counted(garbage.objects, 'old object')}, so its storage keeps growing: ${garbage.cause}`,
        nextStep:
          'allow it to delete objects, or keep backups for as long as the storage locks them; it retries by itself',
      },
);

/** TLS and several voters distinguish a production cluster from a trial. The delay leaves time to start the backups. */
export const backupMissing = perCluster(({ lastBackupAt, backupLagMs, tls, voters, keys, uptimeMs }) =>
  lastBackupAt === null &&
  backupLagMs == null &&
  tls !== undefined &&
  voters.length > 1 &&
  keys > 0 &&
  uptimeMs > FIRST_BACKUP_MS_MAX
    ? {
        severity: 'notice',
        summary: 'no backup of this cluster has been taken',
        nextStep: 'start `kvraft backup --continuous`; if it should be running, read its log',
      }
    : null,
);

/** The cluster does not know the schedule of a cron job, nor whether there is one. */
export const backupOld = perCluster(({ lastBackupAt, backupLagMs, backupSchedule }, { nowMs }) => {
  const ageMs = nowMs - (lastBackupAt ?? nowMs);
  if (backupLagMs != null || backupSchedule != null || ageMs <= BACKUP_AGE_MS_MAX) return null;
  return {
    severity: 'notice',
    summary: `the last backup is ${ageText(ageMs)} old`,
    nextStep: 'check the job that runs `kvraft backup`, or schedule backups with `--every` or `--continuous`',
  };
});
