/** Servers that run, but make too little progress. */
import { ageText } from '../../../base/age-text.ts';
import type { Impairment } from '../../../replication/replica/fitness/fitness.ts';
import type { HealthStatus } from '../../../replication/replica/fitness/health.ts';
import { MS_PER_S } from '../../metrics/prometheus-text.ts';
import { perCluster, perServer, secondsText, type Facts } from '../facts.ts';
import type { ReplicationFields } from '../member-status.ts';
import { all, type Fields, type Metrics, type Problems } from '../subsystem.ts';

export interface HealthFields {
  readonly health: HealthStatus;
}

export const fields: Fields<HealthFields> = {
  health: { read: ({ replica }) => replica.health.status(), othersSee: all },
};

export const metrics: Metrics = (to, { replica }) => {
  const health = replica.health.status();
  const { followers, slowdown, handover } = health;
  to.gauge('kvraft_disk_stalled', 'Whether a log write is taking too long.', hasStalledDisk({ health }));
  to.gauge('kvraft_throttled', 'Whether this process is mostly paused.', slowdown === 'throttled');
  to.gauge(
    'kvraft_commit_stalled',
    'Whether entries wait, and none is being committed.',
    health.isCommitStalled,
  );
  to.seconds(
    'kvraft_uncommitted_age_seconds',
    'Age of the oldest uncommitted log entry.',
    health.uncommittedMs,
  );
  to.gauges(
    'kvraft_follower_lag_seconds',
    'Age of the oldest committed entry that each follower lacks.',
    'server',
    followers.map(({ id, lagMs }) => [id, lagMs / MS_PER_S]),
  );
  to.gauges(
    'kvraft_follower_unhealthy',
    'Whether each follower has been silent or behind for too long.',
    'server',
    followers.map(({ id, condition }) => [id, Number(condition !== 'ok')]),
  );
  to.gauge(
    'kvraft_recent_handover',
    'Whether this server gave up its role because of a fault in the last hour.',
    handover !== null,
  );
};

type Status = ReplicationFields & HealthFields;

export const hasStalledDisk = ({ health }: HealthFields): boolean =>
  health.slowdown === 'disk-stalled' || health.slowdown === 'disk-hung';

/** Whether no write succeeds, because no server knows a leader or the leader commits nothing. */
export const isOutage = ({ running, leader }: Facts<Status>): boolean =>
  running.every(({ leaderId }) => leaderId === null) || leader?.health.isCommitStalled === true;

const FIX_DISK = 'check its volume for I/O errors, throttling and other writers, or move it to a faster disk';
const FIX_CPU = 'raise its CPU limit, and check its machine for swapping and competing processes';
const FIX_NETWORK =
  'check that large packets pass between the servers (`ping -M do -s <MTU - 28> <host>`), and correct the MTU';

/** The next step for an outage that a disk explains. */
export function diskStep({ running }: Facts<Status>): string | null {
  if (running.some(hasStalledDisk)) return 'fix the stalled disks first';
  return running.some(({ refusal }) => refusal !== '') ? 'fix the disks that reject writes first' : null;
}

/** The causes that a handover can hide. The others have rules that report them for as long as they last. */
const HANDOVERS: Partial<Record<Impairment, { readonly cause: string; readonly nextStep: string }>> = {
  'entries-lost': { cause: 'its heartbeats arrived, but its log entries did not', nextStep: FIX_NETWORK },
  'forwards-lost': {
    cause: 'the writes that other servers forwarded did not reach it',
    nextStep: FIX_NETWORK,
  },
  throttled: { cause: 'it was paused most of the time', nextStep: FIX_CPU },
  'disk-stalled': { cause: 'its disk had stalled', nextStep: FIX_DISK },
  'disk-slow': { cause: 'its disk was slow', nextStep: FIX_DISK },
};

export const problems = {
  'disk-stalled': {
    severity: 'warning',
    rank: 50,
    meaning: 'A log write exceeds `diskStallMsMax`. Critical if writes fail.',
    find: perServer((server, facts) => {
      const { id, health } = server;
      if (!hasStalledDisk(server)) return null;
      const state = health.slowdown === 'disk-hung' ? 'hung' : 'stalled';
      const role = id === facts.leader?.id ? '; it keeps leading until another server can do better' : '';
      return {
        severity: isOutage(facts) ? 'critical' : 'warning',
        summary: `has a ${state} disk: a log write is taking ${secondsText(health.syncMs)}${role}`,
        nextStep: FIX_DISK,
      };
    }),
  },
  'disk-slow': {
    severity: 'warning',
    rank: 240,
    meaning: 'The syncs of a disk repeatedly exceed an eighth of `diskStallMsMax`.',
    find: perServer(({ health }, facts) =>
      health.slowdown === 'disk-slow'
        ? {
            summary: `has a disk that repeatedly syncs slowly; the last sync took ${health.syncMs} ms`,
            nextStep: `${FIX_DISK}; the next write measures it again; if the disk is healthy, look for long commands in ${facts.command('slow-requests')}, because they delay the end of a sync`,
          }
        : null,
    ),
  },
  'server-throttled': {
    severity: 'warning',
    rank: 250,
    meaning: 'The process of a server is paused most of the time, as by a CPU limit.',
    find: perServer(({ health }) =>
      health.slowdown === 'throttled'
        ? { summary: 'has recently been paused most of the time', nextStep: FIX_CPU }
        : null,
    ),
  },
  'recent-handover': {
    severity: 'notice',
    rank: 260,
    meaning:
      'A fault made a server hand over its role in the last hour. A warning if the network lost entries, as with a wrong MTU.',
    find: perServer(({ health }) => {
      if (health.handover === null) return null;
      const { reason, ageMs } = health.handover;
      const known = HANDOVERS[reason];
      if (known === undefined) return null;
      return {
        // Nothing else shows that the network loses large packets.
        severity: reason === 'entries-lost' || reason === 'forwards-lost' ? 'warning' : 'notice',
        summary: `handed over its role ${ageText(ageMs)} ago, because ${known.cause}`,
        nextStep: `${known.nextStep}; this message stays for an hour`,
      };
    }),
  },
  'commit-stalled': {
    severity: 'critical',
    rank: 330,
    meaning: 'Writes are waiting, but the leader commits none.',
    find: perCluster((_, facts) => {
      const health = facts.leader?.health;
      if (health?.isCommitStalled !== true) return null;
      return {
        summary: `the leader commits nothing: the oldest write has waited for ${secondsText(health.uncommittedMs)}`,
        nextStep:
          diskStep(facts) ?? `fix the problems of the other servers; if they have none, ${FIX_NETWORK}`,
      };
    }),
  },
} satisfies Problems<Status>;
