import assert from 'node:assert/strict';
import { execFileSync, spawnSync } from 'node:child_process';
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { builtinModules, isBuiltin } from 'node:module';
import { join, relative, resolve } from 'node:path';
import { test } from 'node:test';
import { graphOf } from '../../support/modules.ts';
import { root } from '../../support/root.ts';

interface Manifest {
  readonly version: string;
  readonly exports: Record<string, string | { readonly types: string; readonly default: string }>;
  readonly types: string;
  readonly typesVersions: { readonly '*': Record<string, readonly string[]> };
  readonly bin: Record<string, string>;
  readonly scripts: Record<string, string>;
  readonly dependencies: Record<string, string>;
  readonly peerDependencies: Record<string, string>;
}
const manifest = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8')) as Manifest;

const entries = Object.values(manifest.exports).flatMap((entry) =>
  typeof entry === 'string' ? [] : [entry],
);

/** The proxy agents import this only with their option `negotiate`, which kvraft does not set. */
const NEVER_LOADED = 'kerberos';

const FILES_MAX = 2_500;
const DEPENDENCIES_MAX = 20;

const listing = execFileSync('npm', ['pack', '--dry-run', '--json', '--ignore-scripts'], {
  cwd: root,
  stdio: ['ignore', 'pipe', 'ignore'],
});
const [packed] = JSON.parse(listing.toString()) as { files: { path: string }[] }[];
const paths = new Set(packed?.files.map(({ path }) => path));

test(`the package has at most ${FILES_MAX} files`, (t) => {
  t.diagnostic(`${paths.size} files`);
  assert.ok(paths.size <= FILES_MAX, `it has ${paths.size}`);
});

test(`the package installs at most ${DEPENDENCIES_MAX} dependencies`, (t) => {
  const { packages } = JSON.parse(readFileSync(join(root, 'package-lock.json'), 'utf8')) as {
    packages: Record<string, { dev?: true; devOptional?: true; os?: string[]; cpu?: string[] }>;
  };
  const installed = Object.entries(packages).flatMap(([path, { dev, devOptional, os, cpu }]) => {
    const isForThisMachine =
      (os?.includes(process.platform) ?? true) && (cpu?.includes(process.arch) ?? true);
    return path !== '' && !dev && !devOptional && isForThisMachine ? [path] : [];
  });
  t.diagnostic(`${installed.length} dependencies`);
  assert.ok(installed.length <= DEPENDENCIES_MAX, installed.join(', '));
});

test('the package has exactly the declarations that TypeScript reads for its entry points', () => {
  const options = ['--ignoreConfig', '--listFilesOnly', '--module', 'nodenext', '--types', 'node'];
  const tsc = join(root, 'node_modules', 'typescript', 'bin', 'tsc');
  const files = execFileSync(process.execPath, [tsc, ...options, ...entries.map(({ types }) => types)], {
    cwd: root,
    encoding: 'utf8',
  });
  const needed = files
    .split('\n')
    .map((file) => relative(root, resolve(root, file)))
    .filter((file) => file.startsWith('dist/'));
  assert.deepEqual([...paths].filter((path) => path.endsWith('.d.ts')).sort(), needed.sort());
});

test('the bundles require only installed packages, and have the licenses of the others', () => {
  const bundle = join(root, 'dist', 'bundle');
  for (const file of readdirSync(bundle).filter((name) => name.endsWith('.cjs')))
    for (const [, name = ''] of readFileSync(join(bundle, file), 'utf8').matchAll(
      /\brequire\("([^."][^"]*)"\)/g,
    )) {
      const [dependency = ''] = name.split('/');
      assert.ok(isBuiltin(name) || dependency in manifest.dependencies, `${file} needs ${name}`);
    }
  const licenses = readFileSync(join(bundle, 'LICENSES.txt'), 'utf8');
  for (const name of ['cli-progress', 'commander', 'pino', 'pino-pretty', 'sonic-boom'])
    assert.match(licenses, new RegExp(`^${name} \\d`, 'm'));
});

test('the package contains every module that an entry point loads, and no tests', () => {
  const used = new Set<string>();
  for (const entry of [...entries.map((entry) => entry.default), ...Object.values(manifest.bin)]) {
    const { files, names } = graphOf(join(root, entry));
    for (const file of files) used.add(relative(root, file));
    for (const name of names) {
      const [scope = '', rest = ''] = name.split('/');
      const dependency = scope.startsWith('@') ? `${scope}/${rest}` : scope;
      // An adapter is only loaded where its library is installed.
      const isPartner = dependency in manifest.peerDependencies && entry.endsWith(`/${dependency}.js`);
      const isKnown =
        name.startsWith('node:') || dependency in manifest.dependencies || isPartner || name === NEVER_LOADED;
      assert.ok(isKnown, `${entry} needs ${name}, which is not installed with it`);
      assert.ok(!builtinModules.includes(name), `the built-in module ${name} is imported without node:`);
    }
  }
  // Modules that no entry point loads also need their imports, because tools may analyze every file.
  const modules = [...paths].filter((path) => path.endsWith('.js')).map((path) => join(root, path));
  for (const file of graphOf(...modules).files) used.add(relative(root, file));
  for (const file of used) assert.ok(paths.has(file), `${file} is not packed`);
  for (const { types } of entries) assert.ok(paths.has(types.replace('./', '')), `${types} is not packed`);
  // Browser assets are not imported by any module, so check them separately.
  const page = readdirSync(join(root, 'dist', 'console')).map((name) => `dist/console/${name}`);
  assert.ok(page.includes('dist/console/index.html'));
  for (const file of page) assert.ok(paths.has(file), `${file} is not packed`);
  for (const file of ['bin/package.json', 'dist/bundle/server.cjs', 'dist/bundle/LICENSES.txt'])
    assert.ok(paths.has(file), `${file} is not packed`);
  for (const name of ['liblua5.1.wasm', 'LICENSE'])
    assert.ok(paths.has(`vendor/lua/${name}`), `Lua's ${name} is not packed`);
  const caches = [...paths].filter((path) => path.endsWith('.cache'));
  assert.deepEqual(caches, [], 'a code cache is specific to one version of Node.js');
  const ofTests = [...paths].filter((path) => /\.test|\btest-(?!suites\.md$)|^dist\/test\//.test(path));
  assert.deepEqual(ofTests, []);
});

test('a fresh clone is built before it is packed', () => {
  // `prepare` installs nothing, because npm has already done so for an install from git.
  assert.equal(manifest.scripts['prepack'], manifest.scripts['build']);
});

test('TypeScript that does not read `exports` finds the same types', () => {
  const named = Object.entries(manifest.exports).flatMap(([name, entry]) =>
    typeof entry === 'string' ? [] : [[name.replace('./', ''), [entry.types]] as const],
  );
  const others = Object.entries(manifest.typesVersions['*']);
  assert.deepEqual([['.', [manifest.types]], ...others], named);
});

test('lmdb is pinned to the tested version, because the store uses undocumented parts of it', () => {
  assert.match(manifest.dependencies['lmdb'] ?? '', /^\d+\.\d+\.\d+$/);
});

test('CommonJS programs can require every entry point', () => {
  const names = Object.keys(manifest.exports).map((name) => name.replace('.', 'kvraft'));
  const script = `for (const name of ${JSON.stringify(names)}) require(name);`;
  execFileSync(process.execPath, ['-e', script], { cwd: root });
});

test('npm can start the command on every system', () => {
  // On Windows, npm reads the interpreter from the shebang line.
  for (const file of [...Object.values(manifest.bin), 'dist/kvraft-client/bin/kvraft.js'])
    assert.match(readFileSync(join(root, file), 'utf8'), /^#!\/usr\/bin\/env node\n/);
});

test('the client package is self-contained, and includes the client and all adapters', () => {
  const folder = join(root, 'dist', 'kvraft-client');
  const client = JSON.parse(readFileSync(join(folder, 'package.json'), 'utf8')) as Manifest;
  assert.equal(client.dependencies, undefined);
  assert.equal(client.version, manifest.version);
  const files = [...Object.values(client.bin)];
  for (const [name, entry] of Object.entries(manifest.exports)) {
    if (typeof entry === 'string' || !/\/(client|adapters)\//.test(entry.default)) continue;
    const own = client.exports[name === './client' ? '.' : name];
    assert.ok(typeof own === 'object', `${name} is missing`);
    assert.ok(existsSync(join(folder, own.types)), own.types);
    files.push(own.default);
  }
  for (const file of files) {
    for (const name of graphOf(join(folder, file)).names) {
      const isPartner = name in client.peerDependencies && file.endsWith(`/${name}.js`);
      assert.ok(isBuiltin(name) || isPartner || name === NEVER_LOADED, `${file} needs ${name}`);
    }
  }
  const { stdout, stderr } = spawnSync(process.execPath, [join(folder, 'bin', 'kvraft.js'), '--help'], {
    encoding: 'utf8',
  });
  assert.match(stdout, /^Usage: kvraft.*\n  put  .*  lock  /s, stderr);
});

test('the client loads no native code', () => {
  const { names } = graphOf(join(root, 'dist', 'client', 'index.js'));
  const others = [...names].filter((name) => !name.startsWith('node:'));
  assert.deepEqual(
    others.filter((name) => !['msgpackr/pack', 'msgpackr/unpack'].includes(name)),
    [],
  );
  const script = `
    const loaded = [];
    const { dlopen } = process;
    process.dlopen = (...args) => { loaded.push(args[1]); return dlopen(...args); };
    await import('kvraft/client');
    console.log(JSON.stringify(loaded));`;
  const output = execFileSync(process.execPath, ['--input-type=module', '-e', script], { cwd: root });
  assert.deepEqual(JSON.parse(output.toString()), []);
});
