// `npm run setup [-- gate]`: builds the checkout and installs what the tests need, in pinned versions: other runtimes,
// external programs, and builds of the releases. With `gate`, it installs only what `.ci/run` needs. What is already
// installed is kept, so a second run takes a second.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';

const root = join(import.meta.dirname, '..');
const thirdParty = join(root, 'test', 'third-party');
const GATE_PROGRAMS = ['chromium', 'redis-server', 'memccat', 'systemd-analyze'];

/** Runs a command in the checkout. Resolves with whether it succeeded. */
async function succeeds(command, args) {
  const [status, signal] = await once(spawn(command, args, { cwd: root, stdio: 'inherit' }), 'exit');
  if (status !== 0) console.error(`${command} ${args.join(' ')}: ${signal ?? `exit code ${status}`}`);
  return status === 0;
}

async function installPlatforms() {
  const directory = join(thirdParty, 'platforms');
  const lock = readFileSync(join(directory, 'package-lock.json'), 'utf8');
  const installed = join(directory, 'node_modules', '.installed-lock.json');
  if (existsSync(installed) && readFileSync(installed, 'utf8') === lock) return true;
  const options = ['--ignore-scripts', '--no-audit', '--no-fund', '--loglevel=error'];
  if (!(await succeeds('npm', ['ci', '--prefix', directory, ...options]))) return false;
  writeFileSync(installed, lock);
  return true;
}

export async function setup(scope) {
  const programs = scope === 'gate' ? GATE_PROGRAMS : [];
  // These steps are independent, and each of them often waits for the network or the disk.
  const results = await Promise.all([
    succeeds(process.execPath, [join(import.meta.dirname, 'build.mjs')]),
    installPlatforms(),
    succeeds(process.execPath, [join(thirdParty, 'programs', 'install.mjs'), ...programs]),
  ]);
  if (results.includes(false)) process.exit(1);
  const { earlierReleases, finalReleases, retiredCommits, releasedBuild } =
    await import('../dist/test/support/released.js');
  const commits =
    scope === 'gate'
      ? [earlierReleases.at(-1).commit]
      : [...finalReleases.map(({ commit }) => commit), ...retiredCommits];
  for (const commit of commits) await releasedBuild(commit);
}

if (process.argv[1] === import.meta.filename) {
  const [scope = 'all'] = process.argv.slice(2);
  if (!['all', 'gate'].includes(scope)) {
    console.error(`unknown scope ${scope}; expected all or gate`);
    process.exit(2);
  }
  await setup(scope);
}
