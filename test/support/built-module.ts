import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';

/** Where builds up to release 3, which have no layers, keep the modules that tests load from them. */
const beforeLayers = (path: string): string =>
  /^(api|state)\/(redis\/)?[^/]+$/.test(path)
    ? path.replace(/^\w+/, 'kv')
    : path.replace(/^replication\//, '');

/** Imports a module from any build by its path in today's `dist`, assuming that it has the current types. */
export function moduleOf<Module>(build: string, path: string): Promise<Module> {
  const hasLayers = existsSync(join(build, 'dist', 'api'));
  const file = join(build, 'dist', hasLayers ? path : beforeLayers(path));
  return import(pathToFileURL(file).href) as Promise<Module>;
}
