/** Verifies on a schedule that a cluster's backups can be restored, and records the result in the cluster. */
import { repeat } from '../base/retry.ts';
import type { Client } from '../client/index.ts';
import { messageOf } from '../common/errors.ts';
import type { Reporter } from '../common/reporter.ts';
import { ownerOf } from './catalog.ts';
import type { Inventory } from './inventory.ts';
import { backupFactsOf, sendNote } from './cluster-notes.ts';

/** The interval at which the cluster is asked whether a verification is due. */
const CHECK_MS = 60_000;
/** A failed verification is repeated after this time, or at the next scheduled one if that is sooner. */
const AGAIN_MS = 3_600_000;

export interface Verification {
  readonly everyMs: number;
  readonly signal: AbortSignal;
  readonly reporter: Pick<Reporter, 'info' | 'warn'>;
  /** Whether the cluster's first backup is still to come, so that there is nothing to verify. */
  readonly isPending: (clusterId: string) => Promise<boolean>;
  readonly connect: () => Promise<Client>;
  /** Rebuilds the newest state of a cluster from its backups. Returns why that has failed, or an empty string. */
  readonly verify: (clusterId: string) => Promise<string>;
}

/** Without a running backup, only the backups of an earlier version promise that one will come. */
export function isFirstBackupPending(
  { timelines, backups }: Inventory,
  clusterId: string,
  isBackingUp: boolean,
): boolean {
  const own = timelines.filter((timeline) => timeline.clusterId === clusterId);
  if (own.some(({ snapshots }) => snapshots.length > 0)) return false;
  if (backups.some((backup) => ownerOf(backup) === clusterId && !backup.isEmpty)) return false;
  return isBackingUp || backups.some(({ isGenerated, claims }) => isGenerated && claims.length === 0);
}

/** Runs until it is interrupted. The schedule continues from the last verification that the cluster has recorded. */
export async function keepVerifying({
  everyMs,
  signal,
  reporter,
  connect,
  isPending,
  verify,
}: Verification): Promise<void> {
  /** A server that lags does not report this command's last verification yet. */
  let own = { clusterId: '', dueMs: 0 };
  const dueAfter = (triedAtMs: number, failure: string): number =>
    triedAtMs + (failure === '' ? everyMs : Math.min(everyMs, AGAIN_MS));
  const dueCluster = async (): Promise<string | null> => {
    await using client = await connect();
    const { clusterId } = client;
    const { version, lastBackupAt, backupReport } = await backupFactsOf(client, signal);
    const { triedAtMs = -Infinity, failure = '', everyMs: recordedMs } = backupReport?.verification ?? {};
    // A changed interval is recorded with a verification.
    const isDue = recordedMs !== everyMs || Date.now() >= dueAfter(triedAtMs, failure);
    const hasBackup = version !== 0 && lastBackupAt !== null;
    return hasBackup && isDue && (own.clusterId !== clusterId || Date.now() >= own.dueMs) ? clusterId : null;
  };
  const check = async (): Promise<void> => {
    const clusterId = await dueCluster();
    if (clusterId === null || (await isPending(clusterId))) return;
    // Retention can remove an object while it is being read, so one failure proves nothing.
    const failure = (await verify(clusterId)) && (await verify(clusterId));
    if (signal.aborted) return;
    if (failure === '') reporter.info(`verified that the backup of cluster ${clusterId} can be restored`);
    else reporter.warn(`the backup failed its verification: ${failure}`);
    await using client = await connect();
    if (client.clusterId === clusterId)
      await sendNote(client, signal, { topic: 'verification', number: Math.ceil(everyMs), text: failure });
    own = { clusterId, dueMs: dueAfter(Date.now(), failure) };
  };
  let warned = '';
  const checkAndWarn = async (): Promise<void> => {
    const problem = await check().then(() => '', messageOf);
    if (problem !== '' && problem !== warned && !signal.aborted)
      reporter.warn(`the backup is not being verified, retrying: ${problem}`);
    warned = problem;
  };
  await repeat(checkAndWarn, { signal, delayMs: Math.min(everyMs, CHECK_MS) });
}
