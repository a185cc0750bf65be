import { build } from 'esbuild';
import { join } from 'node:path';
import { root } from './root.ts';

/** Bundles and loads a module of a web page. `prelude` can declare the browser globals that it uses while loading. */
export async function loadPageModule<Module>(file: string, prelude = ''): Promise<Module> {
  const { outputFiles } = await build({
    entryPoints: [join(root, 'src', file)],
    bundle: true,
    format: 'esm',
    banner: { js: prelude },
    write: false,
  });
  const [bundled] = outputFiles;
  return (await import(
    `data:text/javascript;base64,${Buffer.from(bundled?.contents ?? []).toString('base64')}`
  )) as Module;
}
