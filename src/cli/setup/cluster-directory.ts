/** Finds the directory that `kvraft init --secure` wrote. */
import { existsSync } from 'node:fs';
import { join, relative, resolve } from 'node:path';
import { silentReporter } from '../../common/reporter.ts';
import { findContext, namedContext, namesCluster } from '../connection/contexts.ts';
import type { ServerOptions } from '../connection/servers.ts';
import { announceCluster } from '../connection/name-cluster.ts';
import { bundleIds, fingerprintsOf, newestBundle, readText } from '../../operations/secure/bundles.ts';
import { clientDirectory } from '../../operations/secure/cluster-directory.ts';
import { refused } from '../../operations/refused.ts';
import type { LocatedCluster } from '../../operations/secure/managed-cluster.ts';
import { adminClientOf } from '../connection/admin.ts';
import type { Change } from '../../operations/change.ts';
import { DEFAULT_DIRECTORY, type ManagedOptions } from './options.ts';

/** For a command that only reads, and so leaves the directory as it is. */
export const READING: Change = { isDryRun: true, reporter: silentReporter };

const isRoot = (path: string): boolean => existsSync(join(path, 'clients')) && bundleIds(path).length > 0;

/** The cluster's directory: `--dir`, that of a named context, one in or around the working directory, or that of the current context. */
function findRoot(options: ManagedOptions): string | null {
  if (options.dir !== undefined) return options.dir;
  const named = namedContext(options, process.env);
  const nearby = named === null ? [DEFAULT_DIRECTORY, '.', '../..'].find(isRoot) : undefined;
  const context = nearby === undefined ? (named ?? findContext(options, process.env)) : null;
  const ofContext = context === null ? [] : [resolve(context.directory, '../..')];
  return nearby ?? ofContext.find(isRoot) ?? null;
}

/** Commands that do not need the cluster's directory use the current context, so both must be of the same cluster. */
function checkContext(root: string, options: ManagedOptions): void {
  const context = findContext(options, process.env);
  const authoritiesIn = (directory: string): string[] =>
    existsSync(join(directory, 'ca.pem')) ? fingerprintsOf(readText(directory, 'ca.pem')) : [];
  const own = authoritiesIn(newestBundle(root));
  if (context !== null && !authoritiesIn(context.directory).some((each) => own.includes(each)))
    throw refused(
      `the current context is ${context.name}, but ${resolve(root)} belongs to another cluster: choose one with --context or --dir`,
    );
}

/** The cluster's directory, and the options that reach its cluster: by default, as its administrator. */
export function locate(
  options: ManagedOptions,
  change: Change,
): LocatedCluster & { readonly options: ServerOptions } {
  const root = findRoot(options);
  if (root === null || !isRoot(root))
    throw refused(
      `${root ?? DEFAULT_DIRECTORY} is not a cluster's directory: use --dir or a context to name the one that kvraft init --secure or kvraft adopt wrote. A redis-server has none: declare its users in its configuration`,
    );
  const named = namedContext(options, process.env);
  if (options.dir === undefined) checkContext(root, options);
  announceCluster(named?.name ?? resolve(root), options);
  const hasOwnLogin = named !== null || (options.servers ?? process.env['KVRAFT_SERVERS']) !== undefined;
  if (options.config !== undefined)
    throw refused("this command uses the administrator's credentials instead of --config: omit it");
  const shown = relative('.', root).startsWith('..') ? resolve(root) : relative('.', root) || '.';
  const located = hasOwnLogin ? options : { ...options, context: resolve(clientDirectory(root, 'admin')) };
  return {
    root: shown,
    options: located,
    connect: (patience) => adminClientOf(located, patience),
    ...change,
  };
}

/** Whether `member add` and `member remove` keep a cluster's directory up to date. With other options they work as without one. */
export const usesDirectory = (options: ManagedOptions): boolean =>
  options.dir !== undefined ||
  ((namedContext(options, process.env) !== null || !namesCluster(options, process.env)) &&
    findRoot(options) !== null);
