// Bundles the compiled command line into dist/bundle. Loading hundreds of modules would take most of a short
// command's time, and a third of a server restart.
import { readFileSync, rmSync, writeFileSync } from 'node:fs';
import { isBuiltin } from 'node:module';
import { isAbsolute, join, relative, sep } from 'node:path';
import { build } from 'rolldown';
import { precompile } from '../dist/cli/serve/code-cache.js';
import { licensesOf } from './licenses.mjs';

const root = join(import.meta.dirname, '..');
const dist = join(root, 'dist');
const dir = join(dist, 'bundle');

/** The entry points of the command line and of its worker threads and helper processes. */
const ENTRY_POINTS = [
  'cli/main.js',
  'cli/soak/worker.js',
  'storage/store/lmdb-worker.js',
  'storage/store/prefetch/fetch-worker.js',
  'server/listeners/threads/client-thread.js',
  'server/listeners/threads/port-copier.js',
];

/** The packages that only the command line uses are development dependencies, so users do not install them. */
const COMMAND_PACKAGES = Object.keys(
  JSON.parse(readFileSync(join(root, 'package.json'), 'utf8')).devDependencies,
);

/** The server's bundle also includes this dependency, whose many small files would slow down its start. */
const SERVER_PACKAGES = [...COMMAND_PACKAGES, 'jsonc-parser'];

/** Optional dependencies of bundled packages, which they load only for features that kvraft does not use. */
const UNUSED_PACKAGES = ['kerberos', 'supports-color'];

const options = {
  platform: 'node',
  external: (id) => !id.startsWith('.') && !isAbsolute(id),
};

/** The options that include these packages and their dependencies in a bundle. */
const including = (packages) => ({
  ...options,
  external: (id, importer = dist) =>
    importer.startsWith(dist)
      ? options.external(id) && !packages.includes(id)
      : isBuiltin(id) || UNUSED_PACKAGES.includes(id),
  // A bundler cannot follow the imports of jsonc-parser's `main` file, or drop the unused parts of the AWS SDK's.
  resolve: { mainFields: ['module', 'main'] },
});

rmSync(dir, { recursive: true, force: true });

// Code splitting keeps a command from loading code that it does not need.
const commands = await build({
  ...including(COMMAND_PACKAGES),
  input: ENTRY_POINTS.map((file) => join(dist, file)),
  output: {
    dir,
    format: 'esm',
    chunkFileNames: 'chunk-[name]-[hash].js',
    comments: false,
    paths: (id) => (isBuiltin(id) && !id.startsWith('node:') ? `node:${id}` : id),
  },
});

// All code that every server needs is one CommonJS file. It loads faster than a graph of ES modules, and V8 can
// fold its constants and functions into optimized code, which it does not do for exported or `var` bindings.
const { output } = await build({
  ...including(SERVER_PACKAGES),
  input: { 'server-main': join(dist, 'cli', 'server-main.js') },
  output: {
    dir,
    format: 'cjs',
    strict: true,
    comments: false,
    entryFileNames: '[name].cjs',
    chunkFileNames: 'server-[name].cjs',
    codeSplitting: { groups: [{ name: 'core', tags: ['$initial'] }] },
    dynamicImportInCjs: false,
    minifyInternalExports: false,
    // A single character outside Latin-1 would make V8 keep the whole source at two bytes per character.
    minify: { compress: false, mangle: false, codegen: { removeWhitespace: false, asciiOnly: true } },
    // With `require`, msgpackr/pack would decode strings with a native addon. All replicas must use the same decoder.
    paths: { 'msgpackr/pack': 'msgpackr/index-no-eval' },
  },
});
const inputs = [...commands.output, ...output].flatMap(({ moduleIds }) => moduleIds);
const licenses = licensesOf(inputs.map((file) => relative(root, file).replaceAll(sep, '/')));
writeFileSync(join(dir, 'LICENSES.txt'), licenses);
precompile(join(dir, 'server-core.cjs'));

await build({
  ...options,
  input: join(dist, 'cli', 'server-launcher.js'),
  output: { file: join(dir, 'server.cjs'), format: 'cjs', strict: true, comments: false },
});
