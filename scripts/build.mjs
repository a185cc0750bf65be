// Brings a checkout up to date: installs dependencies if the lock file has changed, and compiles and bundles
// if a source file has changed. Prints nothing if there is nothing to do.
import { spawnSync } from 'node:child_process';
import {
  copyFileSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  utimesSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { buildClientPackage } from './client-package.mjs';
import { writeCommonJs } from './commonjs.mjs';
import { buildLabPage } from './lab-page.mjs';
import { ORDERS } from './layers-plugin.mjs';
import { selectPackageFiles } from './package-files.mjs';
import { BROWSER_FOLDERS, bundlePages } from './pages.mjs';

const root = join(import.meta.dirname, '..');
/** The stamp file's mtime is the time of the last build, and it lists that build's source files. */
const stamp = join(root, 'dist', '.built');
/** The same for a build of only the server. */
const serverStamp = join(root, 'dist', '.built-server');
const tsc = join(root, 'node_modules', 'typescript', 'bin', 'tsc');

/** Runs a command in the checkout. If it fails, this process exits with the same code. */
export function run(command, args, options = {}) {
  const { status, signal, error } = spawnSync(command, args, { cwd: root, stdio: 'inherit', ...options });
  if (error) throw error;
  if (status !== 0) {
    console.error(`${command} ${args.join(' ')}: ${signal ?? `exit code ${status}`}`);
    process.exit(status ?? 1);
  }
}

const modified = (path) => (existsSync(path) ? statSync(path).mtimeMs : 0);

/** The compiler prints its errors to standard output, which is discarded while npm installs and thereby builds the checkout. */
const runCompiler = (...args) => run(process.execPath, [tsc, ...args], { stdio: ['ignore', 2, 2] });

/** The files below a directory of the checkout, without the packages that are installed there for tests. */
function filesBelow(folder) {
  return readdirSync(join(root, folder), { withFileTypes: true }).flatMap((entry) => {
    if (entry.name === 'node_modules') return [];
    const path = join(folder, entry.name);
    return entry.isDirectory() ? filesBelow(path) : [path];
  });
}

/** The development dependencies without which the server, the commands, the console and the lab cannot be built. */
const BUILD_TOOLS = [
  'typescript',
  '@types/node',
  'esbuild',
  'rolldown',
  '@aws-sdk/client-s3',
  '@noble/hashes',
  '@peculiar/x509',
  '@preact/signals',
  'age-encryption',
  'agent-base',
  'buffer',
  'cli-progress',
  'commander',
  'http-proxy-agent',
  'https-proxy-agent',
  'node-diff3',
  'pino',
  'pino-pretty',
  'preact',
  'reflect-metadata',
  'uplot',
];

const modules = join(root, 'node_modules');
const manifest = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'));
const isInstalled = (name) => existsSync(join(modules, name));

/** False after `installBuildTools`, which leaves out what only tests, benchmarks and checks need. */
const hasAllTools = () => Object.keys(manifest.devDependencies).every(isInstalled);

/** Runs an installation if nothing is installed, `isComplete` is false, or the lock file is newer. */
function installWith(isComplete, installation) {
  const installed = join(modules, '.package-lock.json');
  const isCurrent =
    modified(installed) > 0 && modified(installed) >= modified(join(root, 'package-lock.json'));
  if (isCurrent && isComplete) return;
  console.error('installing dependencies …');
  installation(isCurrent);
  const now = new Date();
  if (existsSync(installed)) utimesSync(installed, now, now);
}

const npm = (args, options = {}) =>
  run('npm', [...args, '--no-audit', '--no-fund'], { stdio: ['ignore', 'ignore', 'inherit'], ...options });

/** Installs all dependencies from the lock file. */
export function install() {
  // `npm ci` would first delete the modules of a cluster that `npm start` is running.
  installWith(hasAllTools(), (isCurrent) =>
    npm(isCurrent ? ['install', '--no-save', '--include=dev'] : ['ci']),
  );
}

/**
 * Installs only what is needed to build and run a server. npm cannot select among development dependencies, so it
 * installs for a copy of package.json that lists fewer of them, with the versions of the lock file.
 */
export function installBuildTools() {
  installWith([...BUILD_TOOLS, ...Object.keys(manifest.dependencies)].every(isInstalled), () => {
    // Keep the installation of a developer complete.
    if (hasAllTools()) return npm(['ci', '--loglevel=error']);
    const { name, version, dependencies, allowScripts } = manifest;
    const devDependencies = Object.fromEntries(
      BUILD_TOOLS.map((tool) => [tool, manifest.devDependencies[tool]]),
    );
    const directory = join(root, '.build', 'tools');
    rmSync(directory, { recursive: true, force: true });
    mkdirSync(directory, { recursive: true });
    const reduced = { name, version, dependencies, devDependencies, allowScripts };
    writeFileSync(join(directory, 'package.json'), JSON.stringify(reduced));
    copyFileSync(join(root, 'package-lock.json'), join(directory, 'package-lock.json'));
    npm(['ci', '--include=dev', '--prefix', directory], { cwd: directory });
    rmSync(modules, { recursive: true, force: true });
    renameSync(join(directory, 'node_modules'), modules);
    rmSync(directory, { recursive: true });
  });
}

/** Compiles a directory incrementally. */
function compile(folder) {
  const known = join('dist', '.compiled', `${folder.replaceAll('/', '-')}.json`);
  runCompiler('-p', folder, '--incremental', '--tsBuildInfoFile', known);
}

/** The compiler sees a layer as one project, so the linter's rule checks the direction of the imports inside it. */
function checkImportOrder() {
  const options = ['--config', 'scripts/layers.json', '--ignore-pattern', '*.test.ts', '--format', 'unix'];
  const layers = Object.keys(ORDERS).map((layer) => `src/${layer}`);
  run(process.execPath, [join(modules, 'oxlint', 'bin', 'oxlint'), ...options, ...layers], {
    stdio: ['ignore', 2, 2],
  });
}

const SOURCE_FOLDERS = ['src', 'test', 'bench', 'examples'];

/** Removes `dist` if a source file was deleted, because tsc leaves stale output behind. */
function forgetLostSources() {
  const last = [stamp, serverStamp].find((file) => existsSync(file));
  const known = last === undefined ? [] : readFileSync(last, 'utf8').split('\n');
  if (known.length > 1 && known.every((file) => existsSync(join(root, file)))) return;
  rmSync(join(root, 'dist'), { recursive: true, force: true });
}

/**
 * Compiles `src`, `test`, `bench` and `examples` when something there is newer than the last build. After
 * `installBuildTools`, it builds only the server and its pages, without type checks.
 */
export function build() {
  const files = SOURCE_FOLDERS.flatMap(filesBelow);
  const sources = Math.max(
    ...files.map((file) => modified(join(root, file))),
    modified(join(root, 'tsconfig.base.json')),
    modified(join(root, 'package-lock.json')),
    modified(import.meta.filename),
    modified(join(import.meta.dirname, 'bundle.mjs')),
    modified(join(import.meta.dirname, 'client-package.mjs')),
    modified(join(import.meta.dirname, 'commonjs.mjs')),
    modified(join(root, 'docs', 'client.md')),
    modified(join(import.meta.dirname, 'lab-page.mjs')),
    modified(join(import.meta.dirname, 'layers-plugin.mjs')),
    modified(join(import.meta.dirname, 'package-files.mjs')),
    modified(join(import.meta.dirname, 'pages.mjs')),
    modified(join(root, 'package.json')),
  );
  const isWhole = hasAllTools();
  const isCurrent = (last) => modified(last) >= sources && readFileSync(last, 'utf8') === files.join('\n');
  if (isCurrent(stamp) || (!isWhole && isCurrent(serverStamp))) return;
  forgetLostSources();
  if (isWhole) runCompiler('--build');
  else {
    // This overwrites the output of a whole build, which then has to start over.
    for (const file of [stamp, join(root, 'dist', '.compiled')])
      rmSync(file, { recursive: true, force: true });
    runCompiler('-p', 'tsconfig.server.json');
  }
  run(process.execPath, [join(import.meta.dirname, 'bundle.mjs')]);
  writeCommonJs(root, manifest.exports);
  if (isWhole) {
    checkImportOrder();
    buildClientPackage();
    for (const folder of ['bench', 'examples', ...BROWSER_FOLDERS, 'src/web/lab/page']) compile(folder);
  }
  bundlePages();
  buildLabPage();
  selectPackageFiles(manifest.exports);
  rmSync(serverStamp, { force: true });
  writeFileSync(isWhole ? stamp : serverStamp, files.join('\n'));
}

/** True when npm is about to pack this checkout (also for an install from git) or has installed its dependencies. */
const isPreparing = process.env['npm_lifecycle_event'] === 'prepare';

if (process.argv[1] === import.meta.filename) {
  if (!isPreparing) install();
  // Without the development dependencies, skip the build and rely on an existing `dist`.
  if (!isPreparing || existsSync(tsc)) build();
}
