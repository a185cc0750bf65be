/** Finds the snapshot and the append-only file in a data directory of Redis, without knowing its configuration. */
import { existsSync, readdirSync, readFileSync, statSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { orNull } from '../../base/or-null.ts';
import { invalid } from '../../common/errors.ts';
import { isOnlyGuard } from '../aof/guard.ts';
import { parseManifest } from '../aof/manifest.ts';

const MANIFEST_BYTES_MAX = 1024 * 1024;

/** The name of a file of a multi-part append-only file. */
const PART = /\.\d+\.(?:base\.(?:rdb|aof)|incr\.aof)$/;

/** Returns the path of the snapshot, or null. */
export const findSnapshot = (directory: string): string | null =>
  choose(
    pathsIn(directory).filter((path) => path.endsWith('.rdb') && !PART.test(path)),
    join(directory, 'dump.rdb'),
  );

/** Returns the path of a manifest, or else of the single file of Redis 6, or null. */
export function findAppendOnly(directory: string): string | null {
  const own = pathsIn(directory);
  const all = [...own, ...own.filter(isAppendDirectory).flatMap(pathsIn)];
  const found =
    choose(
      all.filter((path) => path.endsWith('.manifest') && !isOnlyGuard(path)),
      join(directory, 'appendonlydir', 'appendonly.aof.manifest'),
    ) ??
    choose(
      own.filter((path) => path.endsWith('.aof') && !PART.test(path)),
      join(directory, 'appendonly.aof'),
    );
  const part = all.find((path) => PART.test(path));
  if (found === null && part !== undefined)
    throw invalid(`${part} is a part of an append-only file whose manifest is missing`);
  return found;
}

/** Returns the paths of the files that a manifest lists, in the order of loading. */
export function partsOf(manifest: string): string[] {
  if (statSync(manifest).size > MANIFEST_BYTES_MAX) throw invalid(`${manifest} is too large for a manifest`);
  const names = parseManifest(readFileSync(manifest, 'latin1'), manifest);
  return names.map((name) => {
    const [path, unmoved] = [join(dirname(manifest), name), join(dirname(manifest), '..', name)];
    if (existsSync(path)) return path;
    // To adopt the file of version 6, Redis writes the manifest first, and then moves the file.
    if (names.length === 1 && basename(manifest) === `${name}.manifest` && existsSync(unmoved))
      return unmoved;
    throw invalid(`${path} is missing, although the manifest lists it`);
  });
}

/** Omits hidden files, and those of an unfinished save or rewrite. */
const pathsIn = (directory: string): string[] =>
  readdirSync(directory)
    .filter((name) => !/^(?:temp-|\.)/.test(name))
    .sort()
    .map((name) => join(directory, name));

/** An error in a directory with the usual name counts, because ignoring it would select older data. Others can be `lost+found`. */
function isAppendDirectory(path: string): boolean {
  if (basename(path) === 'appendonlydir') return true;
  return orNull(() => readdirSync(path).some((name) => PART.test(name))) ?? false;
}

/** Of several files, this accepts the one with the default name, unless another has been modified later. */
function choose(paths: readonly string[], usual: string): string | null {
  if (paths.length <= 1) return paths[0] ?? null;
  if (paths.includes(usual) && paths.every((path) => statSync(path).mtimeMs <= statSync(usual).mtimeMs))
    return usual;
  throw invalid(`Redis could have used any of ${paths.join(', ')}: name the one to load`);
}
