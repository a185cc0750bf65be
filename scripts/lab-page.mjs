// Builds the lab as a single HTML file that contains the simulator and the server code, and needs no web server.
import { createHash } from 'node:crypto';
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { gzipSync } from 'node:zlib';
import { licensesOf } from './licenses.mjs';

const root = join(import.meta.dirname, '..');

const shared = {
  absWorkingDir: root,
  bundle: true,
  platform: 'browser',
  target: 'es2023',
  minify: true,
  write: false,
  metafile: true,
  logLevel: 'warning',
};

/** Browser replacements for the Node.js APIs that the server code uses. */
const NODE = {
  alias: { 'node:crypto': './src/web/lab/node/crypto.ts', 'node:zlib': './src/web/lab/node/zlib.ts' },
  inject: ['src/web/lab/node/buffer.ts'],
  define: {
    // A page opened from a file has no SharedArrayBuffer, and the lab shares no memory between threads.
    SharedArrayBuffer: 'ArrayBuffer',
    // The lab runs no Lua scripts. These two remove the engine and its loader.
    WebAssembly: 'undefined',
    'import.meta.url': 'undefined',
  },
};

/** Escapes sequences that would end an inline script early. */
const scriptText = (code) => code.replaceAll('</script', '<\\/script').replaceAll('<!--', '<\\!--').trim();

const hashOf = (text) => `'sha256-${createHash('sha256').update(text).digest('base64')}'`;

export function buildLabPage() {
  // Load esbuild late, because it may only just have been installed.
  const { buildSync } = createRequire(import.meta.url)('esbuild');
  const engine = buildSync({
    ...shared,
    ...NODE,
    entryPoints: ['src/web/lab/engine/worker.ts'],
    format: 'iife',
  });
  const page = buildSync({
    ...shared,
    entryPoints: ['src/web/lab/page/main.tsx'],
    outdir: 'dist/lab',
    format: 'iife',
    jsx: 'automatic',
    jsxImportSource: 'preact',
    loader: { '.svg': 'dataurl' },
  });
  const textOf = (ending) => page.outputFiles.find(({ path }) => path.endsWith(ending)).text.trim();
  const licenses = licensesOf([engine, page].flatMap(({ metafile }) => Object.keys(metafile.inputs)));
  const [script, style] = [scriptText(textOf('.js')), textOf('.css')];
  const policy = [
    `default-src 'none'`,
    `script-src ${hashOf(script)}`,
    // Elements are positioned with inline styles.
    `style-src 'unsafe-inline'`,
    'img-src data:',
    'worker-src blob:',
    `base-uri 'none'`,
    `form-action 'none'`,
  ].join('; ');
  const head = [
    `<meta http-equiv="Content-Security-Policy" content="${policy}" />`,
    `<style>${style}</style>`,
  ];
  const body = [
    `<script type="text/plain" id="engine">${gzipSync(engine.outputFiles[0].text).toString('base64')}</script>`,
    `<script>${script}</script>`,
    `<script type="text/plain" id="licenses">${scriptText(licenses)}</script>`,
  ];
  const html = readFileSync(join(root, 'src/web/lab/page/index.html'), 'utf8')
    .replace('</head>', () => [...head, '</head>'].join('\n'))
    .replace('</body>', () => [...body, '</body>'].join('\n'));
  mkdirSync(join(root, 'dist/lab'), { recursive: true });
  writeFileSync(join(root, 'dist/lab/index.html'), html);
}

if (process.argv[1] === import.meta.filename) buildLabPage();
