// Bundles the compiled command line into dist/bundle. Loading hundreds of modules would take most of a short
// command's time, and a third of a server restart.
import { rmSync } from 'node:fs';
import { isAbsolute, join } from 'node:path';
import { build } from 'rolldown';
import { spreadPlugin } from './spread-plugin.mjs';

const dist = join(import.meta.dirname, '..', 'dist');
const dir = join(dist, 'bundle');

/** The entry points of the command line and of its worker threads and helper processes. */
const ENTRY_POINTS = [
  'cli/main.js',
  'cli/soak/worker.js',
  'store/lmdb-worker.js',
  'listeners/threads/client-thread.js',
  'listeners/threads/port-copier.js',
];

const options = {
  platform: 'node',
  external: (id) => !id.startsWith('.') && !isAbsolute(id),
  plugins: [spreadPlugin],
};

rmSync(dir, { recursive: true, force: true });

// Code splitting keeps a command from loading code that it does not need.
await build({
  ...options,
  input: ENTRY_POINTS.map((file) => join(dist, file)),
  output: { dir, format: 'esm', chunkFileNames: 'chunk-[name]-[hash].js', comments: false },
});

// All code that every server needs is one CommonJS file. It loads faster than a graph of ES modules, and V8 can
// fold its constants and functions into optimized code, which it does not do for exported or `var` bindings.
await build({
  ...options,
  input: { server: join(dist, 'cli', 'server-main.js') },
  output: {
    dir,
    format: 'cjs',
    strict: true,
    comments: false,
    entryFileNames: '[name].cjs',
    chunkFileNames: 'server-[name].cjs',
    codeSplitting: { groups: [{ name: 'core', tags: ['$initial'] }] },
    dynamicImportInCjs: false,
    // With `require`, msgpackr/pack would decode strings with a native addon. All replicas must use the same decoder.
    paths: { 'msgpackr/pack': 'msgpackr/index-no-eval' },
  },
});
