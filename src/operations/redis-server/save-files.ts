/** Replaces Redis's files with a dump. Only files that kvraft has written are overwritten or deleted; all others move to `kvraft/replaced`. */
import { readdirSync, renameSync, rmdirSync, statSync } from 'node:fs';
import { chmod, chown, rename, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { counted } from '../../base/counted.ts';
import { nodeVfs } from '../../storage/wal/node-vfs.ts';
import type { SavedFiles } from '../../server/protocols/redis/snapshots.ts';
import type { StateDump } from '../../state/backup/dump.ts';
import { warningForVersion, type RdbFormat } from '../../state/redis/rdb-encoder.ts';
import { writeDump, type DumpJob } from './dump-writer.ts';
import { entriesIn, rdbVersionOf, stampsOf } from './redis-files.ts';
import type { FileNames } from './settings.ts';
import { guardStaged, moveUnderGuard, OUTDATED } from './start-guard.ts';
import { redisRunningIn } from './surroundings.ts';
import { invalid } from './syntax.ts';
import type { Comparison, Volume } from './volume.ts';

const PERMISSIONS = 0o777;

export interface SaveJob extends DumpJob, RdbFormat {
  readonly openDump: (format: RdbFormat) => Promise<StateDump>;
  readonly names: FileNames;
  /** The values of `--use-data`. */
  readonly choices: readonly string[];
}

/** Also returns the version of the store that the files have. Only one call can run at a time. */
export async function saveFiles(
  volume: Volume,
  job: SaveJob,
): Promise<SavedFiles & { readonly version: number }> {
  const { directory } = volume;
  const { names, rdbListpacks, rdbVersion } = job;
  const present = await checkFiles(volume, job);
  // A replica has loaded no files, so only its own show which Redis has run here.
  const originVersion =
    volume.record.rdbVersion ??
    (await rdbVersionOf(directory, present.files, undefined)) ??
    job.originVersion;
  const format = { rdbVersion, rdbListpacks, originVersion };
  // All versions of Redis accept a snapshot as their append-only file, and convert it if they need to.
  const written = names.isAppendOnly ? [...new Set([names.snapshot, names.appendFile])] : [names.snapshot];
  const freedBytes = present.own
    .filter((name) => written.includes(name))
    .reduce((sum, name) => sum + statSync(join(directory, name)).size, 0);
  return volume.withStaging(async (staging) => {
    const paths = written.map((name) => join(staging, name));
    const dump = await job.openDump(format);
    const hash = await writeDump(dump, paths, freedBytes, job).finally(() => dump.close());
    guardStaged(volume, names, staging, originVersion);
    const model = join(directory, entriesIn(directory, names)[0] ?? '.');
    for (const path of paths) await inheritAccess(path, model);
    // A file can have been copied into place meanwhile.
    const { files: before, own } = await checkFiles(volume, job);
    job.signal?.throwIfAborted();
    // After a crash in between, neither the old files nor the new ones count as changed, and neither is overwritten.
    const staged = written.map((name) => ({ name, hash, stamp: '' }));
    const isWriteBack = before.every(({ name }) => own.includes(name));
    volume.updateRecord({
      files: [...before, ...staged],
      isWriteBack,
      version: null,
      rdbVersion: originVersion,
    });
    const replaced = entriesIn(directory, names).filter((name) => !own.includes(name));
    const archive = replaced.length === 0 ? null : archiveFiles(volume, replaced);
    // Freeing the blocks of a large file would stall the event loop.
    for (const name of written) await rename(join(staging, name), join(directory, name));
    for (const name of own) if (!written.includes(name)) await rm(join(directory, name));
    nodeVfs.syncDirectory(directory);
    const { version, totals } = dump;
    const files = written.map((name) => ({ name, hash, ...stampsOf(join(directory, name)) }));
    volume.recordSync({ files, version, isWriteBack: true });
    const wrote = `wrote ${counted(totals.keys, 'key')} to ${written.map((name) => join(directory, name)).join(' and ')}`;
    const warning = warningForVersion(totals.rdbVersion, totals.neededRdbVersion, format, totals.libraries);
    return {
      version,
      summary: archive === null ? wrote : `${wrote}\nthe replaced files are in ${archive}`,
      warnings: warning === null ? [] : [warning],
    };
  });
}

/** Throws if a file can have data that the user wants loaded. `own` has the names of the files that kvraft has written. */
async function checkFiles(
  volume: Volume,
  { names, choices, policy }: SaveJob,
): Promise<Comparison & { readonly own: readonly string[] }> {
  const comparison = await volume.compare(names);
  const { files, changed, restored } = comparison;
  const choice = comparison.choices.kvraft;
  if (changed.length > 0 && !choices.includes(choice))
    throw invalid(
      `Redis has changed ${changed.join(', ')} since kvraft last loaded or wrote its files, so they can be newer than kvraft's data. ` +
        `To load them, restart kvraft. To start Redis on them, stop kvraft, and run kvraft redis-server --write-back --use-data ${OUTDATED} first. ` +
        `To replace them, stop Redis, and run kvraft redis-server --write-back --use-data ${choice}`,
    );
  const redis = redisRunningIn(volume.directory);
  if (redis !== null && !choices.includes(choice))
    throw invalid(
      `Redis is running in ${volume.directory} as process ${redis}, and can be using these files: stop it, or give kvraft a directory of its own`,
    );
  if (restored.length > 0 && policy.isAutomatic)
    throw invalid(
      `${restored.join(', ')} has been copied into place. To load it, restart kvraft. To replace it, send BGSAVE`,
    );
  const isOwn = volume.record.isWriteBack && changed.length === 0;
  return { ...comparison, own: isOwn ? files.map(({ name }) => name) : [] };
}

/** Moves these entries of Redis's directory to a new directory in `kvraft/replaced`, and returns that. */
export function archiveFiles(volume: Volume, names: readonly string[]): string {
  const archive = volume.newArchive();
  try {
    moveUnderGuard(names, volume.directory, archive, (moved) => moveAll(moved, volume.directory, archive));
  } catch (error) {
    if (readdirSync(archive).length === 0) rmdirSync(archive);
    throw error;
  }
  return archive;
}

/** Moves all entries or none. One that is mounted separately cannot be moved. */
function moveAll(names: readonly string[], from: string, to: string): void {
  for (const [at, name] of names.entries()) {
    try {
      renameSync(join(from, name), join(to, name));
    } catch (error) {
      moveAll(names.slice(0, at), to, from);
      throw error;
    }
  }
  nodeVfs.syncDirectory(to);
}

/** Gives a new file the owner and the permissions of Redis's file or directory, so that Redis can use it, and no further user. */
async function inheritAccess(file: string, model: string): Promise<void> {
  const stats = statSync(model);
  // A directory can only restrict the permissions: /tmp is writable for all users.
  await chmod(file, stats.isDirectory() ? stats.mode & statSync(file).mode & PERMISSIONS : stats.mode);
  if (process.getuid?.() === 0) await chown(file, stats.uid, stats.gid);
}
