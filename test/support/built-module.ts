import { join } from 'node:path';
import { pathToFileURL } from 'node:url';

/** Imports a module from a build by its path in `dist`, assuming that it has the current types. */
export const moduleOf = <Module>(build: string, path: string): Promise<Module> =>
  import(pathToFileURL(join(build, 'dist', path)).href) as Promise<Module>;
