/**
 * Finds the cluster's continuous backup. The cluster knows its location, and commands copy that to the directory of their context,
 * for the day on which all servers are lost.
 */
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { isAbsolute, join } from 'node:path';
import { backupFactsOf, type BackupFacts } from '../../backup/cluster-notes.ts';
import { isUrl, localDirectoryOf } from '../../backup/storage/location.ts';
import { lineText } from '../../base/escape.ts';
import { PRIVATE_FILE } from '../../base/private-files.ts';
import { replaceFile } from '../../base/replace-file.ts';
import { shellWord } from '../../base/shell-word.ts';
import type { Client } from '../../client/index.ts';
import { invalid, isSystemError } from '../../common/errors.ts';
import { findContext, type ClusterOptions } from '../connection/contexts.ts';

const FILE = 'backup-location';

/** The backup's user chooses the location, and an administrator's command opens it, possibly through `ssh` and `sudo`. */
const PLAIN = /^(?:ssh:\/\/(?:\w[\w.-]*@)?\[[\da-f:.]+\])?[\w./:@%+=,-]+$/i;

const shown = (location: string): string =>
  PLAIN.test(location) ? location : shellWord(lineText(Buffer.from(location)));

interface Options extends ClusterOptions {
  readonly dryRun?: true;
}

function fileOf(options: ClusterOptions): string | null {
  const context = findContext(options, process.env);
  return context && join(context.directory, FILE);
}

const recall = (file: string | null): string | null =>
  file !== null && existsSync(file) ? readFileSync(file, 'utf8').trim() || null : null;

/** Remembers the location in a server's status, and returns it for display, quoted if necessary. Only administrators see it. */
export function noteBackupLocation(
  facts: Pick<BackupFacts, 'backupReport'>,
  options: Options,
): string | null {
  const location = remember(facts, options);
  return location && shown(location);
}

function remember({ backupReport }: Pick<BackupFacts, 'backupReport'>, options: Options): string | null {
  const { location = '' } = backupReport?.period ?? {};
  if (!isAbsolute(location) && !location.includes('://')) return null;
  try {
    const file = options.dryRun ? null : fileOf(options);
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
  options: Options,
  signal: AbortSignal,
): Promise<string> {
  const facts = client === null ? {} : await backupFactsOf(client, signal);
  const location = remember(facts, options) ?? recall(fileOf(options));
  if (location === null)
    throw invalid(
      'no continuous backup of this cluster is known to this user: specify a backup, such as a file, ssh://<host>/var/lib/kvraft-backups/ or s3://bucket/path/',
    );
  if (!PLAIN.test(location))
    throw invalid(
      `the location that the backup has reported contains special characters: if you trust it, specify ${shown(location)}`,
    );
  const local = await localDirectoryOf(location);
  if (isUrl(location)) return local ?? location;
  // Every container of the image has an empty directory of that name.
  if (local !== null && readdirSync(local).length > 0) return local;
  throw invalid(
    `the continuous backup is in ${location}, which this user cannot read on this machine: run the command where the backup runs, or specify ssh://<host>${location}`,
  );
}
