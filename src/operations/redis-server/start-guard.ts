/**
 * Keeps Redis from starting on files that can lack acknowledged writes (docs/adr/0075-redis-server.md).
 *
 * The guard is a last line in the manifest of the append-only file, which is created if Redis has none, and a last command in the single
 * append-only file of Redis 6. Removing it restores the files byte for byte. The snapshot never has one.
 */
import {
  appendFileSync,
  chmodSync,
  closeSync,
  existsSync,
  fstatSync,
  fsyncSync,
  ftruncateSync,
  mkdirSync,
  openSync,
  readdirSync,
  readFileSync,
  rmdirSync,
  rmSync,
  statSync,
} from 'node:fs';
import { dirname, join } from 'node:path';
import { VERSION } from '../../api/redis/rdb/format.ts';
import { orNull } from '../../base/or-null.ts';
import { replaceFile } from '../../base/replace-file.ts';
import { COMMAND_GUARD, hasGuard, isOnlyGuard, MANIFEST_GUARD, sizesOf } from '../../migration/aof/guard.ts';
import { nodeVfs } from '../../storage/wal/node-vfs.ts';
import { manifestOf, stampsOf } from './redis-files.ts';
import type { FileNames } from './settings.ts';
import { redisRunningIn } from './surroundings.ts';
import { invalid } from './syntax.ts';
import type { SyncRecord, Volume } from './volume.ts';

/** The value of `--use-data` with which `--write-back` only removes the guard. */
export const OUTDATED = 'outdated';

/** Redis ignores a manifest that its user cannot reach. */
const MODES = { directory: 0o755, file: 0o644 } as const;

export const isGuarded = (directory: string, names: FileNames): boolean =>
  hasGuard(join(directory, manifestOf(names)));

/** Every step leaves files that kvraft recognizes, so this can be repeated after a crash or an error. */
export function placeGuard(volume: Volume, names: FileNames): void {
  const { directory, record } = volume;
  const manifest = join(directory, manifestOf(names));
  const single = join(directory, names.appendFile);
  const isForRedis6 = record.rdbVersion === undefined ? !record.isWriteBack : isFromRedis6(record);
  const needsCommand = isForRedis6 && hasSingleFile(names) && existsSync(single) && !hasGuard(single);
  if (hasGuard(manifest) && !needsCommand) return;
  const redis = redisRunningIn(directory);
  if (redis !== null) throw invalid(`Redis is running in ${directory} as process ${redis}`);
  // The stored record lists the manifest under these names.
  orNull(() => volume.updateRecord({ names }));
  if (!existsSync(manifest)) createManifest(manifest);
  else if (!hasGuard(manifest))
    editRecorded(volume, manifestOf(names), (path) => append(path, MANIFEST_GUARD));
  if (needsCommand) editRecorded(volume, names.appendFile, (path) => append(path, COMMAND_GUARD));
}

const isFromRedis6 = ({ rdbVersion }: Pick<SyncRecord, 'rdbVersion'>): boolean =>
  rdbVersion === String(VERSION.streams);

const hasSingleFile = ({ isAppendOnly, appendFile, snapshot }: FileNames): boolean =>
  isAppendOnly && appendFile !== snapshot;

/** Guards the append-only file that a save has written to `staging`, before it replaces the present one. */
export function guardStaged(volume: Volume, names: FileNames, staging: string, rdbVersion?: string): void {
  if (isFromRedis6({ rdbVersion }) && hasSingleFile(names) && isGuarded(volume.directory, names))
    append(join(staging, names.appendFile), COMMAND_GUARD);
}

/** Needs no disk space. Without a `volume`, kvraft can later take the files for restored ones, and ask. */
export function removeGuard(directory: string, names: FileNames, volume: Volume | null): void {
  const manifest = join(directory, manifestOf(names));
  if (isOnlyGuard(manifest)) {
    rmSync(manifest);
    // Redis can have other files there, or the directory can be a mount point.
    orNull(() => rmdirSync(dirname(manifest)));
  }
  for (const name of [manifestOf(names), names.appendFile]) {
    const path = join(directory, name);
    if (volume !== null && hasGuard(path)) orNull(() => editRecorded(volume, name, cutGuard));
    if (hasGuard(path)) cutGuard(path);
  }
}

function createManifest(path: string): void {
  if (!existsSync(dirname(path))) {
    mkdirSync(dirname(path));
    nodeVfs.syncDirectory(dirname(dirname(path)));
  }
  if (readdirSync(dirname(path)).length === 0) orNull(() => chmodSync(dirname(path), MODES.directory));
  replaceFile(path, MANIFEST_GUARD, MODES.file);
}

function withFile(path: string, flags: 'a' | 'r+', change: (file: number) => void): void {
  const file = openSync(path, flags);
  try {
    change(file);
    fsyncSync(file);
  } finally {
    closeSync(file);
  }
}

const append = (path: string, text: string): void =>
  withFile(path, 'a', (file) => {
    const { size } = fstatSync(file);
    try {
      appendFileSync(file, text);
    } catch (error) {
      ftruncateSync(file, size);
      throw error;
    }
  });

const cutGuard = (path: string): void =>
  withFile(path, 'r+', (file) => ftruncateSync(file, sizesOf(file).ownSize));

/** An edit must not look like a restore, even after a crash. The new stamp saves the next start from reading the file again. */
function editRecorded(volume: Volume, name: string, edit: (path: string) => void): void {
  const path = join(volume.directory, name);
  const { stamp } = stampsOf(path);
  const files = volume.record.files.map((file) =>
    file.name === name ? { name, hash: file.hash, stamp: file.stamp } : file,
  );
  volume.updateRecord({ files });
  edit(path);
  volume.updateRecord({
    files: files.map((file) =>
      file.name === name && file.stamp === stamp ? { ...file, ...stampsOf(path) } : file,
    ),
  });
}

/**
 * Moves entries of Redis's directory to an archive, where they have no guard. A guarded manifest is copied instead, and then replaced in
 * one step, so that Redis never finds the directory without one. `move` moves all of its names or none.
 */
export function moveUnderGuard(
  names: readonly string[],
  directory: string,
  archive: string,
  move: (names: readonly string[]) => void,
): void {
  const childrenOf = (name: string): string[] =>
    statSync(join(directory, name)).isDirectory()
      ? readdirSync(join(directory, name)).map((child) => join(name, child))
      : [];
  const manifest = names.flatMap(childrenOf).find((name) => hasGuard(join(directory, name)));
  if (manifest === undefined) move(names);
  else {
    const [parent, path, copy] = [dirname(manifest), join(directory, manifest), join(archive, manifest)];
    const others = names.flatMap((name) => (name === parent ? childrenOf(name) : name));
    mkdirSync(dirname(copy), { mode: statSync(dirname(path)).mode });
    try {
      const own = readFileSync(path).subarray(0, -MANIFEST_GUARD.length);
      if (own.length > 0) replaceFile(copy, own, statSync(path).mode);
      move(others.filter((name) => name !== manifest));
    } catch (error) {
      rmSync(copy, { force: true });
      rmdirSync(dirname(copy));
      throw error;
    }
    nodeVfs.syncDirectory(dirname(copy));
    createManifest(path);
  }
  for (const name of names) if (hasGuard(join(archive, name))) cutGuard(join(archive, name));
}
