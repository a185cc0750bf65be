/**
 * Finds the cluster's continuous backup. The cluster knows its location, and commands copy that to the directory of their context,
 * for the day on which all servers are lost.
 */
import { existsSync, readFileSync } from 'node:fs';
import { isAbsolute, join } from 'node:path';
import { backupFactsOf, type BackupFacts } from '../../backup/cluster-notes.ts';
import { isUrl, localDirectoryOf } from '../../backup/storage/location.ts';
import { PRIVATE_FILE } from '../../base/private-files.ts';
import { replaceFile } from '../../base/replace-file.ts';
import type { Client } from '../../client/index.ts';
import { invalid, isSystemError } from '../../common/errors.ts';
import { findContext, type ClusterOptions } from '../connection/contexts.ts';

const FILE = 'backup-location';

function fileOf(options: ClusterOptions): string | null {
  const context = findContext(options, process.env);
  return context && join(context.directory, FILE);
}

const recall = (file: string | null): string | null =>
  file !== null && existsSync(file) ? readFileSync(file, 'utf8').trim() || null : null;

/** Returns the location in a server's status, and remembers it. Only administrators see it. */
export function noteBackupLocation(
  { backupReport }: Pick<BackupFacts, 'backupReport'>,
  options: ClusterOptions,
): string | null {
  const { location = '' } = backupReport?.period ?? {};
  if (!isAbsolute(location) && !location.includes('://')) return null;
  try {
    const file = fileOf(options);
    if (file !== null && recall(file) !== location) replaceFile(file, `${location}\n`, PRIVATE_FILE);
  } catch (error) {
    // The directory can be read-only.
    if (!isSystemError(error)) throw error;
  }
  return location;
}

/** The location that the cluster reports, or else the one that it last reported. Without a client, only the latter. */
export async function findOwnBackup(
  client: Client | null,
  options: ClusterOptions,
  signal: AbortSignal,
): Promise<string> {
  const facts = client === null ? {} : await backupFactsOf(client, signal);
  const location = noteBackupLocation(facts, options) ?? recall(fileOf(options));
  if (location === null)
    throw invalid(
      'no continuous backup of this cluster is known to this user: specify a backup, such as a file, ssh://<host>/var/lib/kvraft-backups/ or s3://bucket/path/',
    );
  const local = await localDirectoryOf(location);
  if (local !== null || isUrl(location)) return local ?? location;
  throw invalid(
    `the continuous backup is in ${location}, which this user cannot read on this machine: specify ssh://<host>${location}`,
  );
}
