/** Redis's own files in its directory: which of them to load, and a fingerprint that shows whether Redis has changed them. */
import { createHash } from 'node:crypto';
import { closeSync, createReadStream, existsSync, openSync, readdirSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { buffer } from 'node:stream/consumers';
import { isWrittenByKvraft } from '../../api/redis/rdb/file-writer.ts';
import { isValkey, MAGIC_BYTES, VERSION } from '../../api/redis/rdb/format.ts';
import { textOf } from '../../base/byte-strings.ts';
import { hasCode, messageOf } from '../../common/errors.ts';
import type { Logger } from '../../base/logger.ts';
import { isOnlyGuard, sizesAt } from '../../migration/aof/guard.ts';
import { findAppendOnly, findSnapshot } from '../../migration/load/data-directory.ts';
import { canBeNewer } from '../../migration/load/select-files.ts';
import type { FileNames } from './settings.ts';
import { invalid } from './syntax.ts';

export interface Fingerprint {
  /** Relative to the directory. */
  readonly name: string;
  /** Of the contents without a guard, so that it survives a copy. */
  readonly hash: string;
  /** The file's metadata. While that stays the same, the file need not be read again. */
  readonly stamp: string;
  /** The part of the metadata that a copy changes, but a change of the owner or the permissions does not. Absent before release 6. */
  readonly identity?: string;
}

export function stampsOf(path: string): { readonly stamp: string; readonly identity: string } {
  const { ino, size, birthtimeNs, mtimeNs, ctimeNs } = statSync(path, { bigint: true });
  return { stamp: [ino, size, mtimeNs, ctimeNs].join(' '), identity: [ino, birthtimeNs, mtimeNs].join(' ') };
}

/** The value of `--use-data` that confirms `appendonly no`. */
const SNAPSHOT = 'snapshot';

export const manifestOf = ({ appendDirectory, appendFile }: FileNames): string =>
  `${appendDirectory}/${appendFile}.manifest`;

/** The contents of `appenddirname`, without the files that kvraft creates for its guard. */
const partsIn = (path: string): string[] =>
  readdirSync(readable(path)).filter((part) => !part.startsWith('.new-') && !isOnlyGuard(join(path, part)));

/** The names of the files that exist, and that of the directory if it has any. */
export const entriesIn = (
  directory: string,
  { snapshot, appendFile, appendDirectory }: FileNames,
): string[] =>
  [snapshot, appendFile, appendDirectory].filter(
    (name) =>
      existsSync(join(directory, name)) &&
      (name !== appendDirectory || partsIn(join(directory, name)).length > 0),
  );

/** Like `entriesIn`, with the parts of the append-only file instead of their directory. */
const filesIn = (directory: string, names: FileNames): string[] =>
  entriesIn(directory, names).flatMap((name) =>
    name === names.appendDirectory
      ? partsIn(join(directory, name))
          .flatMap((part) => (part.startsWith(names.appendFile) ? `${name}/${part}` : []))
          .sort()
      : name,
  );

/** Returns the path, or throws if this user lacks the permission to read it. */
function readable(path: string): string {
  try {
    // access(2) would ignore the capabilities of the process. The dot needs the permission to enter a directory.
    closeSync(openSync(statSync(path).isDirectory() ? `${path}/.` : path, 'r'));
    return path;
  } catch (error) {
    if (!hasCode(error, 'EACCES')) throw error;
    throw invalid(
      `the server's user (uid ${process.getuid?.()}) is not allowed to read ${path}: make that user its owner with chown -R`,
    );
  }
}

export async function fingerprintsOf(
  directory: string,
  names: FileNames,
  known: readonly Fingerprint[] = [],
): Promise<Fingerprint[]> {
  return Promise.all(
    filesIn(directory, names).map(async (name) => {
      const stamps = stampsOf(join(directory, name));
      const same = known.find((each) => each.name === name && each.stamp === stamps.stamp);
      return { name, hash: same?.hash ?? (await hashOf(readable(join(directory, name)))), ...stamps };
    }),
  );
}

/** Hashes the file as it is at the call, even if Redis then replaces or extends it. */
async function hashOf(path: string): Promise<string> {
  const hash = createHash('sha256');
  const { ownSize } = sizesAt(path);
  if (ownSize === 0) return hash.digest('hex');
  const options = { fd: openSync(path, 'r'), start: 0, end: ownSize - 1, highWaterMark: 1024 * 1024 };
  for await (const chunk of createReadStream(path, options)) hash.update(chunk as Buffer);
  return hash.digest('hex');
}

/**
 * The `originVersion` of these files, or undefined if they can come from Valkey, or from any server. Files that kvraft has written leave it
 * at `before`.
 */
export async function rdbVersionOf(
  directory: string,
  files: readonly Fingerprint[],
  before: string | undefined,
): Promise<string | undefined> {
  const starts = await Promise.all(
    files.map(async ({ name }) => textOf(await buffer(createReadStream(join(directory, name), { end: 15 })))),
  );
  if (starts.length > 0 && starts.every(isWrittenByKvraft)) return before;
  const heads = starts.map((start) => start.slice(0, MAGIC_BYTES));
  const versions = heads.flatMap((head) =>
    /^(REDIS|VALKEY)\d+$/.test(head) ? Number(head.replace(/\D+/, '')) : [],
  );
  // Without a snapshot, only a manifest shows that this is at least Redis 7.0.
  const hasManifest = files.some(({ name }) => name.endsWith('.manifest'));
  const newest = Math.max(hasManifest ? VERSION.streamCounters : VERSION.streams, ...versions);
  const isUnknown = files.length === 0 || newest === VERSION.activeTimes || isValkey(newest);
  return isUnknown ? undefined : String(newest);
}

/** Returns the file that Redis would load, or null. Throws if that would leave newer data behind. */
export async function fileToLoad(
  directory: string,
  names: FileNames,
  choices: readonly string[],
  logger: Logger,
): Promise<string | null> {
  // A file in an unreadable directory would seem to be missing.
  const files = filesIn(directory, names);
  for (const name of files) readable(join(directory, name));
  const existing = (name: string): string | null => (files.includes(name) ? join(directory, name) : null);
  const snapshot = existing(names.snapshot);
  const appendOnly = existing(manifestOf(names)) ?? existing(names.appendFile);
  if (appendOnly === null) {
    warnOfOthers(directory, snapshot, logger);
    if (snapshot !== null && names.isAppendOnly)
      logger.warn({}, `appendonly is yes, but there is no append-only file: using ${snapshot}`);
    return snapshot;
  }
  if (names.isAppendOnly) {
    if (snapshot !== null)
      logger.info({}, `appendonly is yes, so like Redis, kvraft does not read ${snapshot}`);
    return appendOnly;
  }
  if (choices.includes(SNAPSHOT) || (snapshot !== null && !(await canBeNewer(appendOnly, snapshot))))
    return snapshot;
  const other = snapshot === null ? 'start without data' : `load ${snapshot}`;
  throw invalid(
    `appendonly is no, but ${appendOnly} can have the newest data: add --appendonly yes to load it, or --use-data ${SNAPSHOT} to ${other}`,
  );
}

/** Files with other names suggest that a part of the configuration is missing. */
function warnOfOthers(directory: string, snapshot: string | null, logger: Logger): void {
  const advice = 'if it has your data, see docs/redis-server.md#load-again';
  try {
    const other = findAppendOnly(directory) ?? (snapshot === null ? findSnapshot(directory) : null);
    if (other !== null)
      logger.warn({}, `not loading ${other}, because the configuration does not name it; ${advice}`);
  } catch (error) {
    logger.warn(
      {},
      `not loading the files that the configuration does not name (${messageOf(error)}); ${advice}`,
    );
  }
}
