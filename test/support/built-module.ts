import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';

/** Where builds up to release 3, which have no layers, keep the modules that tests load from them. */
const beforeLayers = (path: string): string =>
  /^(api|state)\/(redis\/)?[^/]+$/.test(path)
    ? path.replace(/^\w+/, 'kv')
    : path.replace(/^replication\//, '');

/** Where builds up to release 5 keep the modules that have moved since. */
const UP_TO_RELEASE_5: Readonly<Record<string, string>> = {
  'cli/connection/servers.js': 'cli/client/servers.js',
  'cli/registry/commands.js': 'cli/commands.js',
  'cli/shell/shell-history.js': 'cli/client/shell-history.js',
  'common/exit-codes.js': 'cli/program/exit-codes.js',
  'operations/config/own-id.js': 'cli/serve/own-id.js',
  'operations/redis-server/directives.js': 'cli/redis-server/directives.js',
  'operations/redis-server/translate.js': 'cli/redis-server/translate.js',
  'state/machine/machine.js': 'state/machine.js',
  'state/values/memory-storage.js': 'state/memory-storage.js',
};

/** Imports a module from any build by its path in today's `dist`, assuming that it has the current types. */
export function moduleOf<Module>(build: string, path: string): Promise<Module> {
  const hasLayers = existsSync(join(build, 'dist', 'api'));
  const inRelease5 = UP_TO_RELEASE_5[path] ?? path;
  const earlier = hasLayers ? inRelease5 : beforeLayers(inRelease5);
  const file = join(build, 'dist', existsSync(join(build, 'dist', path)) ? path : earlier);
  return import(pathToFileURL(file).href) as Promise<Module>;
}
