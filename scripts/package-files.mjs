// Selects the files of `dist` that the package ships: those that its entry points reach.
import { readFileSync, writeFileSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';

const root = join(import.meta.dirname, '..');
const dist = join(root, 'dist');

/** What `bin/` loads, and the pages that a server reads. These directories contain only the output of bundlers. */
const BUNDLES = ['bundle', 'console', 'lab'];

/** A relative import, or the URL of a worker's module, in the compiler's output. */
const REFERENCE =
  /(?:\bfrom |\bimport\(|^import )['"](\.[^'"]+)['"]|new URL\(['"]([^'"]+\.js)['"], import\.meta\.url\)/gm;

/** Returns these modules or declaration files, and all that they refer to, directly or not. */
export function reachableFrom(entries) {
  const files = new Set(entries);
  // The set grows during the loop.
  for (const file of files)
    for (const [, imported, worker] of readFileSync(file, 'utf8').matchAll(REFERENCE)) {
      const path = join(dirname(file), imported ?? worker);
      files.add(/\.d\.c?ts$/.test(file) ? path.replace(/\.[jt]s$/, '.d.ts') : path);
    }
  return files;
}

/** The paths in a value of `exports`, under all of its conditions. */
const targetsOf = (entry) => (typeof entry === 'string' ? [entry] : Object.values(entry).flatMap(targetsOf));

/**
 * Writes an `.npmignore` into each directory of `dist` that ships in part. `files` in package.json cannot be
 * computed, and npm would match each line of a single list against every file.
 */
export function selectPackageFiles(exports) {
  const entries = targetsOf(exports).filter((path) => path.startsWith('./dist/'));
  const shipped = [
    ...reachableFrom(entries.map((path) => join(root, path))),
    ...BUNDLES.map((name) => join(dist, name)),
  ];
  const namesByDirectory = new Map();
  for (let path of shipped)
    for (; path !== dist; path = dirname(path)) {
      const names = namesByDirectory.get(dirname(path)) ?? new Set();
      namesByDirectory.set(dirname(path), names.add(basename(path)));
    }
  for (const [directory, names] of namesByDirectory)
    writeFileSync(
      join(directory, '.npmignore'),
      `/*\n${Array.from(names, (name) => `!/${name}\n`).join('')}`,
    );
}
