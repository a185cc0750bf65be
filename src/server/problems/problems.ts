/** Finds the problems of a cluster in the status of its members. The rules do no I/O, so they need no quorum. */
import type { Problem, Severity } from '../../api/http/problems.ts';
import * as availability from './availability.ts';
import * as copies from './copies.ts';
import * as data from './data.ts';
import * as disks from './disks.ts';
import { factsOf, type Observation, type Rule } from './facts.ts';
import { fatalRequest } from './fatal-request.ts';
import * as limits from './limits.ts';
import * as maintenance from './maintenance.ts';
import * as progress from './progress.ts';
import { memoryTooSmall, requestMemoryShort, resourceLow } from './resources.ts';
import { settingsDiffer } from './settings.ts';
import { taskFailing } from './tasks.ts';

/** The rules by problem code, causes before their effects. Programs depend on the codes, so never change one. */
export const RULES = {
  'certificate-expiring': maintenance.certificateExpiring,
  'connection-refused': maintenance.connectionRefused,
  'fatal-request': fatalRequest,
  'no-quorum': availability.noQuorum,
  'disk-stalled': progress.diskStalled,
  'disk-unwritable': disks.diskUnwritable,
  'no-leader': availability.noLeader,
  'different-clusters': data.differentClusters,
  'server-without-data': data.serverWithoutData,
  'data-damaged': data.dataDamaged,
  'states-differ': data.statesDiffer,
  'restore-incomplete': data.restoreIncomplete,
  'restore-awaited': data.restoreAwaited,
  'catch-up-blocked': disks.catchUpBlocked,
  'task-failing': taskFailing,
  'server-closed': availability.serverClosed,
  'clone-running': copies.cloneRunning,
  'monitor-excluded': copies.monitorExcluded,
  'server-down': availability.serverDown,
  'monitor-down': availability.monitorDown,
  'resource-low': resourceLow,
  'memory-too-small': memoryTooSmall,
  'request-memory-short': requestMemoryShort,
  'disk-slow': progress.diskSlow,
  'server-throttled': progress.serverThrottled,
  'recent-handover': progress.recentHandover,
  'single-copy': availability.singleCopy,
  'server-waiting': availability.serverWaiting,
  'server-isolated': availability.serverIsolated,
  'server-unheard': availability.serverUnheard,
  'server-lagging': availability.serverLagging,
  'voter-unlisted': availability.voterUnlisted,
  'commit-stalled': progress.commitStalled,
  'backup-pins-space': disks.backupPinsSpace,
  'disk-low': disks.diskLow,
  'cluster-full': disks.clusterFull,
  'etcd-alarm': limits.etcdAlarm,
  'quota-nearly-used': limits.quotaNearlyUsed,
  'requests-refused': limits.requestsRefused,
  'logins-failing': maintenance.loginsFailing,
  'backup-lagging': data.backupLagging,
  'backup-overdue': data.backupOverdue,
  'backup-unverified': data.backupUnverified,
  'backup-not-freed': data.backupNotFreed,
  'backup-missing': data.backupMissing,
  'backup-old': data.backupOld,
  'clock-skew': maintenance.clockSkew,
  'settings-differ': settingsDiffer,
  'tls-optional': maintenance.tlsOptional,
  'data-repaired': data.dataRepaired,
  'import-active': data.importActive,
  'upgrade-unfinished': maintenance.upgradeUnfinished,
  'rotation-unfinished': maintenance.rotationUnfinished,
  'member-pending': availability.memberPending,
  'config-outdated': availability.configOutdated,
} satisfies Record<string, Rule>;

export type ProblemCode = keyof typeof RULES;

const SEVERITIES: readonly Severity[] = ['critical', 'warning', 'notice'];

/** Returns the most severe problems first, and none for a healthy cluster. */
export function findProblems(observation: Observation): Problem[] {
  const facts = factsOf(observation);
  return Object.entries(RULES)
    .flatMap(([code, rule]) =>
      rule(facts).map(({ severity, servers, summary, nextStep }) => {
        return { code, severity, servers, summary, nextStep };
      }),
    )
    .toSorted((a, b) => SEVERITIES.indexOf(a.severity) - SEVERITIES.indexOf(b.severity));
}
