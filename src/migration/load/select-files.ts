/** Decides which files have the data that a path stands for. */
import { statSync } from 'node:fs';
import { dirname } from 'node:path';
import { invalid, KvraftError, messageOf } from '../../common/errors.ts';
import type { Reporter } from '../../common/reporter.ts';
import type { SourceFile } from '../../common/source-file.ts';
import { findAppendOnly, findSnapshot, partsOf } from './data-directory.ts';
import { DataFile } from './data-file.ts';
import { redisFormatOf } from './recognize.ts';

export interface Selection {
  /** The snapshot, the manifest or the single append-only file. */
  readonly name: string;
  /** In the order of loading. */
  readonly files: readonly SourceFile[];
}

/** A source whose name is not its path is a temporary copy, and has no files beside it. */
export async function selectFiles(source: SourceFile, reporter: Reporter): Promise<Selection> {
  const { path, name } = source;
  const format = await redisFormatOf(path);
  if (format === 'directory') return selectIn(path, reporter);
  if (format === 'manifest') {
    if (path === name) return selectionOf(path);
    throw invalid(`${name} is a manifest, which only lists other files: load their directory`);
  }
  if (/\.\d+\.incr\.aof(?:\.gz)?$/.test(name))
    throw invalid(`${name} is only a part of an append-only file: load its directory`);
  await using file = await DataFile.open(source);
  const isBase =
    /\.\d+\.base\.(?:rdb|aof)(?:\.gz)?$/.test(name) || (await file.metadata()).get('aof-base') === '1';
  if (isBase)
    reporter.warn('this is the base of an append-only file, so it lacks the writes in the .incr.aof files');
  else if (path === name) await warnOfNewer(path, reporter);
  return { name, files: [source] };
}

async function selectIn(directory: string, reporter: Reporter): Promise<Selection> {
  const [snapshot, appendOnly] = [findSnapshot(directory), findAppendOnly(directory)];
  if (snapshot === null || appendOnly === null) {
    const only = snapshot ?? appendOnly;
    if (only !== null) return selectionOf(only);
    throw new KvraftError(
      'NOT_FOUND',
      `${directory} has neither an RDB file nor an append-only file of Redis`,
    );
  }
  const log = await selectionOf(appendOnly);
  if (await isSavedAfter(snapshot, log)) {
    reporter.warn(
      `using ${snapshot}, which was saved after the last write to the append-only file; to use that instead, load ${appendOnly}`,
    );
    return selectionOf(snapshot);
  }
  reporter.notice(
    `using the append-only file, as Redis does with appendonly yes; if that was off, load ${snapshot}`,
  );
  return log;
}

/** Whether an append-only file can have writes that a snapshot lacks. */
export const canBeNewer = async (appendOnly: string, snapshot: string): Promise<boolean> =>
  !(await isSavedAfter(snapshot, await selectionOf(appendOnly)));

/** For a file that the user has named: it may be an older copy on purpose, so this only warns. */
async function warnOfNewer(path: string, reporter: Reporter): Promise<void> {
  if (!path.endsWith('.rdb')) return;
  try {
    const appendOnly = findAppendOnly(dirname(path));
    if (appendOnly !== null && (await canBeNewer(appendOnly, path)))
      reporter.warn(
        `${path} can lack the later writes in the append-only file beside it; to get those, load ${appendOnly}`,
      );
  } catch (error) {
    reporter.warn(
      `cannot determine whether an append-only file beside ${path} is newer: ${messageOf(error)}`,
    );
  }
}

/**
 * If so, the snapshot is at least as new, whether Redis was idle or `appendonly` was off. Its own time must agree with that of
 * its file, because a copy changes the latter, and the file system can have another clock.
 */
async function isSavedAfter(snapshot: string, { files }: Selection): Promise<boolean> {
  await using file = await DataFile.open({ path: snapshot, name: snapshot });
  const savedMs = Math.min((await file.savedMs()) ?? 0, file.modifiedMs);
  return files.every(({ path }) => statSync(path).mtimeMs < savedMs);
}

async function selectionOf(name: string): Promise<Selection> {
  const isManifest = name.endsWith('.manifest') || (await redisFormatOf(name)) === 'manifest';
  return { name, files: (isManifest ? partsOf(name) : [name]).map((path) => ({ path, name: path })) };
}
