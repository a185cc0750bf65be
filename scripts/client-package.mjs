// Builds `kvraft-client` in `dist/kvraft-client`: the client, its adapters and its commands, without the
// server. Dependencies are bundled, so the package installs nothing else and has no native code.
import { copyFileSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { dirname, join, relative } from 'node:path';
import { writeCommonJs } from './commonjs.mjs';
import { licensesOf } from './licenses.mjs';
import { reachableFrom } from './package-files.mjs';

const root = join(import.meta.dirname, '..');
const folder = join(root, 'dist', 'kvraft-client');
const manifest = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'));

/** The README of the package is its section in the manual. */
function readme() {
  const page = readFileSync(join(root, 'docs', 'client.md'), 'utf8');
  const section = page.split(/^## /m).find((each) => each.startsWith('The kvraft-client package\n'));
  if (section === undefined) throw new Error('docs/client.md has no section "The kvraft-client package"');
  return `# ${section}`;
}

/** The client's entry points in `kvraft`, under their names in this package, where `./client` becomes the root. */
const entries = Object.entries(manifest.exports)
  .filter(([, { types }]) => types?.startsWith('./dist/client/'))
  .map(([name, entry]) => [name === './client' ? '.' : name, entry]);

const moduleOf = (name) => (name === '.' ? 'index' : name.slice('./'.length));

/** Bundles modules into a few files and returns the paths of all inputs. */
function bundle(entryPoints, outdir, options = {}) {
  const { buildSync } = createRequire(import.meta.url)('esbuild');
  const { metafile } = buildSync({
    absWorkingDir: root,
    entryPoints,
    outdir,
    bundle: true,
    splitting: true,
    platform: 'node',
    format: 'esm',
    target: 'node26',
    mainFields: ['module', 'main'],
    external: Object.keys(manifest.peerDependencies),
    metafile: true,
    logLevel: 'warning',
    ...options,
  });
  return Object.keys(metafile.inputs);
}

/** Copies declaration files and everything that they import. */
function copyTypes(files) {
  for (const file of reachableFrom(files)) {
    const target = join(folder, 'dist', 'types', relative(join(root, 'dist'), file));
    mkdirSync(dirname(target), { recursive: true });
    copyFileSync(file, target);
  }
}

/** The imports of the modules that need the server's native store. The commands find empty modules instead. */
const SERVER_ONLY = ['./replay.js', './export-redis.js', '../aof/replay.js'];

export function buildClientPackage() {
  rmSync(folder, { recursive: true, force: true });
  const library = bundle(
    Object.fromEntries(entries.map(([name, { default: file }]) => [moduleOf(name), file])),
    join(folder, 'dist', 'library'),
  );
  const commands = bundle({ main: './dist/cli/client-main.js' }, join(folder, 'dist', 'commands'), {
    external: [...Object.keys(manifest.peerDependencies), ...SERVER_ONLY],
    // Bundled CommonJS packages need `require`.
    banner: {
      js: `import { createRequire as requireFrom } from 'node:module'; const require = requireFrom(import.meta.url);`,
    },
  });
  for (const file of SERVER_ONLY.map((path) => join(folder, 'dist', 'commands', path))) {
    mkdirSync(dirname(file), { recursive: true });
    writeFileSync(file, 'export {};\n');
  }
  copyTypes(entries.map(([, { types }]) => join(root, types)));

  const { version, license, type, engines, keywords, peerDependencies, peerDependenciesMeta } = manifest;
  const exports = entries.map(([name, { require, types }]) => [
    name,
    {
      require,
      types: types.replace('./dist/', './dist/types/'),
      default: `./dist/library/${moduleOf(name)}.js`,
    },
  ]);
  const own = {
    name: 'kvraft-client',
    version,
    description: 'The client of kvraft, a replicated, linearizable key-value store',
    license,
    type,
    engines,
    bin: { kvraft: 'bin/kvraft.js' },
    exports: { ...Object.fromEntries(exports), './package.json': './package.json' },
    types: exports.find(([name]) => name === '.')[1].types,
    typesVersions: {
      '*': Object.fromEntries(
        exports.filter(([name]) => name !== '.').map(([name, { types }]) => [moduleOf(name), [types]]),
      ),
    },
    peerDependencies,
    peerDependenciesMeta,
    keywords,
  };
  writeFileSync(join(folder, 'package.json'), `${JSON.stringify(own, null, 2)}\n`);
  writeCommonJs(folder, own.exports);
  mkdirSync(join(folder, 'bin'));
  copyFileSync(join(root, 'bin', 'node-version.cjs'), join(folder, 'bin', 'node-version.cjs'));
  writeFileSync(
    join(folder, 'bin', 'kvraft.js'),
    `#!/usr/bin/env node\nimport { isSupported } from './node-version.cjs';\nif (isSupported) await import('../dist/commands/main.js');\n`,
    {
      mode: 0o755,
    },
  );
  copyFileSync(join(root, 'LICENSE'), join(folder, 'LICENSE'));
  writeFileSync(join(folder, 'README.md'), readme());
  writeFileSync(join(folder, 'THIRD-PARTY-LICENSES.txt'), licensesOf([...library, ...commands]));
}
