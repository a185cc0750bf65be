// Builds vendor/frozen/ from the commit of the oldest release whose rules are in the source, and prints the hash to pin in
// src/state/frozen/program.ts. With --check, it only prints the hash. Run `npm run build` first.
import assert from 'node:assert/strict';
import { createHash } from 'node:crypto';
import { readFileSync, writeFileSync } from 'node:fs';
import { createRequire, isBuiltin } from 'node:module';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { brotliCompressSync } from 'node:zlib';
import { OLDEST_RELEASE } from '../dist/common/releases.js';
import { FROZEN_FILE, HOST_MODULE } from '../dist/state/frozen/program.js';
import { finalReleases, releasedBuild } from '../dist/test/support/released.js';

const { commit } = finalReleases.find(({ release }) => release === OLDEST_RELEASE);
const released = await releasedBuild(commit);
const inDist = (file) => join(released, 'dist', file);

const ENTRY = inDist('frozen.js');
const EXPORTS = `
  export { KvStateMachine } from './state/machine/machine.js';
  export { checkState } from './state/saved/check-state.js';`;

const lua = readFileSync(join(released, 'vendor', 'lua', 'liblua5.1.wasm'), 'base64');

/** The only differences from the released code. */
const EDITS = {
  // Each side must recognize the other's errors, because damage must not become a reply.
  [inDist('common/errors.js')]: [
    /^export class KvraftError extends Error {$[^]*?^}$/m,
    `import { KvraftError } from '${HOST_MODULE}';\nexport { KvraftError };`,
  ],
  [inDist('state/redis/lua/load.js')]: [
    /readFileSync\(createRequire\(import\.meta\.url\)\.resolve\(FILE\)\)/,
    `Buffer.from('${lua}', 'base64')`,
  ],
};

function load(id) {
  if (id === ENTRY) return EXPORTS;
  if (!(id in EDITS)) return null;
  const [pattern, replacement] = EDITS[id];
  const source = readFileSync(id, 'utf8');
  assert.match(source, pattern);
  return source.replace(pattern, () => replacement);
}

// The release's own bundler and libraries, which its lock file pins, make the result reproducible.
const { build } = await import(pathToFileURL(createRequire(ENTRY).resolve('rolldown')).href);
const { output } = await build({
  cwd: released,
  input: ENTRY,
  platform: 'node',
  external: (id) => isBuiltin(id) || id === HOST_MODULE,
  plugins: [{ name: 'frozen', resolveId: (id) => (id === ENTRY ? id : null), load }],
  write: false,
  output: {
    format: 'cjs',
    strict: true,
    comments: false,
    codeSplitting: false,
    minify: { compress: false, mangle: false, codegen: { removeWhitespace: false, asciiOnly: true } },
  },
});
const [{ code }] = output;
if (!process.argv.includes('--check'))
  writeFileSync(join(import.meta.dirname, '..', 'vendor', 'frozen', FROZEN_FILE), brotliCompressSync(code));
console.log(createHash('sha256').update(code).digest('hex'));
