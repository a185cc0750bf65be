/** Rules about servers that run, but make too little progress. */
import { ageText } from '../../base/age-text.ts';
import type { Impairment } from '../../replication/replica/fitness/fitness.ts';
import { hasStalledDisk } from '../status/resilience.ts';
import { isOutage, perCluster, perServer, secondsText, type Facts } from './facts.ts';

const FIX_DISK = 'check its volume for I/O errors, throttling and other writers, or move it to a faster disk';
const FIX_CPU = 'raise its CPU limit, and check its machine for swapping and competing processes';
const FIX_NETWORK =
  'check that large packets pass between the servers (`ping -M do -s <MTU - 28> <host>`), and correct the MTU';

/** The next step for an outage that a disk explains. */
export function diskStep({ running }: Facts): string | null {
  if (running.some(hasStalledDisk)) return 'fix the stalled disks first';
  return running.some(({ refusal }) => refusal !== '') ? 'fix the disks that reject writes first' : null;
}

export const diskStalled = perServer((server, facts) => {
  const { id, health } = server;
  if (health === undefined || !hasStalledDisk(server)) return null;
  const state = health.slowdown === 'disk-hung' ? 'hung' : 'stalled';
  const role = id === facts.leader?.id ? '; it keeps leading until another server can do better' : '';
  return {
    severity: isOutage(facts) ? 'critical' : 'warning',
    summary: `has a ${state} disk: a log write is taking ${secondsText(health.syncMs)}${role}`,
    nextStep: FIX_DISK,
  };
});

export const diskSlow = perServer(({ health }) =>
  health?.slowdown === 'disk-slow'
    ? {
        severity: 'warning',
        summary: `has a disk that repeatedly syncs slowly; the last sync took ${health.syncMs} ms`,
        nextStep: `${FIX_DISK}; the next write measures it again`,
      }
    : null,
);

export const serverThrottled = perServer(({ health }) =>
  health?.slowdown === 'throttled'
    ? { severity: 'warning', summary: `is paused ${health.pausedPercent}% of the time`, nextStep: FIX_CPU }
    : null,
);

export const commitStalled = perCluster((_, facts) => {
  const health = facts.leader?.health;
  if (health?.isCommitStalled !== true) return null;
  return {
    severity: 'critical',
    summary: `the leader commits nothing: the oldest write has waited for ${secondsText(health.uncommittedMs)}`,
    nextStep: diskStep(facts) ?? `fix the problems of the other servers; if they have none, ${FIX_NETWORK}`,
  };
});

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

export const recentHandover = perServer(({ health }) => {
  if (health?.handover == null) return null;
  const { reason, ageMs } = health.handover;
  const known = HANDOVERS[reason];
  if (known === undefined) return null;
  return {
    // Nothing else shows that the network loses large packets.
    severity: reason === 'entries-lost' || reason === 'forwards-lost' ? 'warning' : 'notice',
    summary: `handed over its role ${ageText(ageMs)} ago, because ${known.cause}`,
    nextStep: `${known.nextStep}; this message stays for an hour`,
  };
});
