// Bundles the browser pages. Each is self-contained in `dist/<name>` and loads nothing from other hosts.
import { writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { licensesOf } from './licenses.mjs';

const root = join(import.meta.dirname, '..');

/** The source directory and entry points of each page. `address` is the URL of its assets, relative to the page. */
const PAGES = [
  { name: 'console', files: ['index.html', 'main.tsx', 'changes-worker.ts'], address: 'console' },
];

/** Directories with browser code. Each is type-checked with its own `tsconfig.json`. */
export const BROWSER_FOLDERS = ['src/web/ui', ...PAGES.map(({ name }) => `src/web/${name}`)];

export function bundlePages() {
  // Load esbuild late, because it may only just have been installed.
  const { buildSync } = createRequire(import.meta.url)('esbuild');
  for (const { name, files, address } of PAGES) {
    const { metafile } = buildSync({
      absWorkingDir: root,
      entryPoints: files.map((file) => `src/web/${name}/${file}`),
      outdir: `dist/${name}`,
      assetNames: '[name]',
      publicPath: address,
      bundle: true,
      minify: true,
      format: 'esm',
      target: ['chrome123', 'firefox121', 'safari17.5'],
      jsx: 'automatic',
      jsxImportSource: 'preact',
      loader: { '.html': 'copy', '.svg': 'file', '.md': 'file' },
      metafile: true,
      logLevel: 'warning',
    });
    writeFileSync(join(root, 'dist', name, 'LICENSES.txt'), licensesOf(Object.keys(metafile.inputs)));
  }
}
