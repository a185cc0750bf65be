/** What the backup commands ask a cluster about its backups, and report to it. */
import {
  NOTE_CHARS_MAX,
  type BackupNote,
  type BackupReport,
  type RestoreOrigin,
} from '../api/backup-notes.ts';
import type { Flush } from '../api/redis/flushes.ts';
import { parseReply } from '../api/rpc/rpc-replies.ts';
import type { Client } from '../client/index.ts';
import type { Descent } from './lineage.ts';
import { ask } from './promised.ts';

const REQUEST_MS_MAX = 15_000;

/** The fields of a server's status that concern backups and restores. */
export interface BackupFacts {
  readonly version: number;
  readonly formerClusterIds?: readonly string[];
  readonly restoredFrom?: RestoreOrigin;
  readonly lastBackupAt: number | null;
  readonly backupReport?: BackupReport;
  readonly redisFlushes?: readonly Flush[];
}

export async function backupFactsOf(client: Client, signal: AbortSignal): Promise<BackupFacts> {
  const text = await ask(client, signal, { type: 'describe' }, parseReply.describe, REQUEST_MS_MAX);
  return (JSON.parse(text) as { readonly status: BackupFacts }).status;
}

/** `nowMs` is on the cluster's clock. */
export async function descentOf(client: Client, signal: AbortSignal, nowMs: number): Promise<Descent> {
  const { clusterId } = client;
  const { formerClusterIds = [], restoredFrom } = await backupFactsOf(client, signal);
  const parents =
    restoredFrom === undefined || restoredFrom.clusterId === clusterId ? [] : [restoredFrom.clusterId];
  // The time of a recovery is not recorded, and a restore may have preceded it.
  const sinceMs = (formerClusterIds.length === 0 && parents.length > 0 && restoredFrom?.atMs) || nowMs;
  return { clusterId, ancestors: [...new Set([...parents, ...formerClusterIds])], sinceMs };
}

export async function sendNote(client: Client, signal: AbortSignal, note: BackupNote): Promise<void> {
  const request = { type: 'backup-note', ...note, text: note.text.slice(0, NOTE_CHARS_MAX) } as const;
  await ask(client, signal, request, parseReply.done, REQUEST_MS_MAX);
}
