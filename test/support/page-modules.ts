import { build } from 'esbuild';
import { join } from 'node:path';
import { root } from './root.ts';

/** Loads a module of the pages for browsers that needs no browser. */
export async function loadPageModule<Module>(file: string): Promise<Module> {
  const { outputFiles } = await build({
    entryPoints: [join(root, 'src', file)],
    bundle: true,
    format: 'esm',
    write: false,
  });
  const [bundled] = outputFiles;
  return (await import(
    `data:text/javascript;base64,${Buffer.from(bundled?.contents ?? []).toString('base64')}`
  )) as Module;
}
