// Selects the test files that a change can affect. When in doubt, it selects a file.
import { existsSync, readFileSync } from 'node:fs';
import { join, posix } from 'node:path';
import { git } from './journal.mjs';
import { isOutsideSrc } from './tiers.mjs';

const root = join(import.meta.dirname, '..', '..');

/**
 * Imports do not show what a test runs in another process. So a source file affects all tests in `test/`, unless it is in
 * one of these areas, which only the tests use whose path or text matches the pattern.
 */
export const AREAS = {
  'src/backup/': /backup|restore|undo|export|rdb/i,
  'src/cli/backup/': /backup|restore|undo|export|rdb/i,
  'src/cli/verify/': /\b(sim|lab|tester|soak)\b|'check'/,
  'src/client/adapters/': /keyv|unstorage|express|rate-limit|next-cache|packaging|released/,
  'src/migration/': /third-party\/(redis|etcd)|process\/(cli|docs)|rdb/i,
  'src/replication/primary-backup/': /primary.?backup|monitor|engine/i,
  'src/server/pod/': /\bpods?\b|kubernetes|chart/i,
  'src/server/protocols/etcd/': /etcd|grpc|process\/(access|protocols)|released/i,
  'src/server/protocols/memcached/': /memcache|process\/(access|protocols)|released/i,
  'src/verification/': /\b(sim|lab|tester|soak|testing)\b|'check'/,
  'src/web/': /browser|\blab\b|console[^.]/i,
};

const AFFECTS_ALL =
  /^(package(-lock)?\.json|bin\/|scripts\/|vendor\/|test\/third-party\/programs\/)|tsconfig/;

/** The files that differ from the common ancestor with `ref`, including uncommitted ones. */
export const changedSince = (ref) =>
  [
    git(root, 'diff', '--name-only', '--no-renames', '--merge-base', ref),
    git(root, 'ls-files', '--others', '--exclude-standard'),
  ].flatMap((lines) => lines.split('\n').filter(Boolean));

const modules = new Map();

function moduleAt(file) {
  if (!modules.has(file)) {
    const text = existsSync(join(root, file)) ? readFileSync(join(root, file), 'utf8') : '';
    const imports = Array.from(text.matchAll(/['"]([.#][\w./-]+\.js)['"]/g), ([, path]) =>
      path.startsWith('#') ? path.replace(/^#(dist\/)?/, 'dist/') : posix.join(posix.dirname(file), path),
    );
    modules.set(file, { text, imports });
  }
  return modules.get(file);
}

/** A compiled file and everything that it imports, directly or not. */
function closureOf(file) {
  const closure = new Set([file]);
  for (const member of closure) for (const imported of moduleAt(member).imports) closure.add(imported);
  return closure;
}

function affects(change, test, closure) {
  const compiled = `dist/${change.replace(/^src\//, '').replace(/\.tsx?$/, '.js')}`;
  if (AFFECTS_ALL.test(change) || closure.has(compiled)) return true;
  if (change.endsWith('.test.ts')) return false;
  if (change.startsWith('src/')) {
    const [, pattern = /./] = Object.entries(AREAS).find(([area]) => change.startsWith(area)) ?? [];
    return isOutsideSrc(test) && (pattern.test(test) || pattern.test(moduleAt(test).text));
  }
  if (change.startsWith('deploy/') && /\/(packaging|docs|released)\//.test(test)) return true;
  // Data and programs in the directories of tests, which often read a whole directory.
  if (/^test\/.*(?<!\.ts)$/.test(change) && test.startsWith(`dist/${change.split('/', 2).join('/')}/`))
    return true;
  // Pages of the manual, and programs that a test starts by name.
  const name = posix.basename(compiled);
  return [test, ...[...closure].filter(isOutsideSrc)].some((file) => moduleAt(file).text.includes(name));
}

export const affectedBy = (changes, tests) =>
  tests.filter((test) => {
    const closure = closureOf(test);
    return changes.some((change) => affects(change, test, closure));
  });

/** Whether a job's result in the release check is outdated. The selection above is a heuristic, so any change but one of a test file outdates all. */
export const outdates = ({ files }, changes) =>
  changes.some((change) => !change.endsWith('.test.ts')) || affectedBy(changes, files).length > 0;
