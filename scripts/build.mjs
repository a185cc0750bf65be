// Brings a checkout up to date: installs dependencies if the lock file has changed, and compiles and bundles
// if a source file has changed. Prints nothing if there is nothing to do.
import { spawnSync } from 'node:child_process';
import { existsSync, readdirSync, readFileSync, rmSync, statSync, utimesSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { buildClientPackage } from './client-package.mjs';
import { writeCommonJs } from './commonjs.mjs';
import { buildLabPage } from './lab-page.mjs';
import { BROWSER_FOLDERS, bundlePages } from './pages.mjs';

const root = join(import.meta.dirname, '..');
/** The stamp file's mtime is the time of the last build, and it lists that build's source files. */
const stamp = join(root, 'dist', '.built');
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

function newestBelow(folder) {
  let newest = 0;
  for (const entry of readdirSync(folder, { withFileTypes: true, recursive: true })) {
    newest = Math.max(newest, modified(join(entry.parentPath, entry.name)));
  }
  return newest;
}

/** Installs from the lock file when nothing is installed or the lock file is newer. */
export function install() {
  const installed = join(root, 'node_modules', '.package-lock.json');
  if (modified(installed) > 0 && modified(installed) >= modified(join(root, 'package-lock.json'))) return;
  console.error('installing dependencies …');
  run('npm', ['ci', '--no-audit', '--no-fund'], { stdio: ['ignore', 'ignore', 'inherit'] });
  const now = new Date();
  if (existsSync(installed)) utimesSync(installed, now, now);
}

/** Compiles a directory incrementally. */
function compile(folder, config = folder) {
  const known = join('dist', '.compiled', `${folder.replaceAll('/', '-')}.json`);
  run(process.execPath, [tsc, '-p', config, '--incremental', '--tsBuildInfoFile', known]);
}

const SOURCE_FOLDERS = ['src', 'test', 'bench', 'examples'];

/** Removes `dist` if a source file was deleted, because tsc leaves stale output behind. */
function forgetLostSources() {
  const known = existsSync(stamp) ? readFileSync(stamp, 'utf8').split('\n') : [];
  if (known.length > 1 && known.every((file) => existsSync(join(root, file)))) return;
  rmSync(join(root, 'dist'), { recursive: true, force: true });
}

/** Compiles `src`, `test`, `bench` and `examples` when something there is newer than the last build. */
export function build() {
  const sources = Math.max(
    ...SOURCE_FOLDERS.map((folder) => newestBelow(join(root, folder))),
    modified(join(root, 'tsconfig.json')),
    modified(join(root, 'package-lock.json')),
    modified(import.meta.filename),
    modified(join(import.meta.dirname, 'bundle.mjs')),
    modified(join(import.meta.dirname, 'client-package.mjs')),
    modified(join(import.meta.dirname, 'commonjs.mjs')),
    modified(join(root, 'docs', 'client.md')),
    modified(join(import.meta.dirname, 'lab-page.mjs')),
    modified(join(import.meta.dirname, 'pages.mjs')),
  );
  if (modified(stamp) >= sources) return;
  forgetLostSources();
  compile('src', '.');
  run(process.execPath, [join(import.meta.dirname, 'bundle.mjs')]);
  writeCommonJs(root, JSON.parse(readFileSync(join(root, 'package.json'), 'utf8')).exports);
  buildClientPackage();
  for (const folder of ['test', 'bench', 'examples', ...BROWSER_FOLDERS, 'src/web/lab/page']) compile(folder);
  bundlePages();
  buildLabPage();
  const files = SOURCE_FOLDERS.flatMap((folder) =>
    readdirSync(join(root, folder), { recursive: true }).map((file) => join(folder, file)),
  );
  writeFileSync(stamp, files.join('\n'));
}

/** True when npm is about to pack this checkout (also for an install from git) or has installed its dependencies. */
const isPreparing = process.env['npm_lifecycle_event'] === 'prepare';

if (process.argv[1] === import.meta.filename) {
  if (!isPreparing) install();
  // Without the development dependencies, skip the build and rely on an existing `dist`.
  if (!isPreparing || existsSync(tsc)) build();
}
