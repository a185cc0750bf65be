// Puts the pages for browsers together: everything that one needs stands in `dist/<name>`, and it asks nobody else for more.
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join } from 'node:path';

const root = join(import.meta.dirname, '..');

/** Where the sources of each page are, and its files; `address` leads from the page to them. */
const PAGES = [
  { name: 'console', files: ['index.html', 'main.tsx', 'changes-worker.ts'], address: 'console' },
];

/** Folders with sources for browsers, each of which is checked by its own `tsconfig.json`. */
export const BROWSER_FOLDERS = ['src/web/ui', ...PAGES.map(({ name }) => `src/web/${name}`)];

export function bundlePages() {
  // Loaded here: it may have been installed just now.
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
      loader: { '.html': 'copy', '.svg': 'file' },
      metafile: true,
      logLevel: 'warning',
    });
    writeFileSync(join(root, 'dist', name, 'LICENSES.txt'), licensesOf(Object.keys(metafile.inputs)));
  }
}

/** What the authors of the libraries in a page want to be passed on with it. */
export function licensesOf(files) {
  const folders = files.flatMap((file) => /^node_modules\/(?:@[^/]+\/)?[^/]+/.exec(file) ?? []);
  return [...new Set(folders)]
    .map((folder) => {
      const licence = readdirSync(join(root, folder)).find((name) => /^licen[cs]e/i.test(name));
      if (licence === undefined) throw new Error(`${folder} has no licence`);
      return `${folder.replace('node_modules/', '')}\n\n${readFileSync(join(root, folder, licence), 'utf8')}`;
    })
    .join('\n\n');
}
