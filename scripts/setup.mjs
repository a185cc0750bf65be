// `npm run setup [-- gate]`: builds the checkout and installs what the tests need, in pinned versions: other runtimes,
// external programs, and builds of the releases. With `gate`, it installs only what `.ci/run` needs. What is already
// installed is kept, so a second run takes a second.
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { build, install, run } from './build.mjs';

const thirdParty = join(import.meta.dirname, '..', 'test', 'third-party');
const GATE_PROGRAMS = ['chromium', 'redis-server', 'memccat', 'systemd-analyze'];

function installPlatforms() {
  const directory = join(thirdParty, 'platforms');
  const lock = readFileSync(join(directory, 'package-lock.json'), 'utf8');
  const installed = join(directory, 'node_modules', '.installed-lock.json');
  if (existsSync(installed) && readFileSync(installed, 'utf8') === lock) return;
  run('npm', [
    'ci',
    '--prefix',
    directory,
    '--ignore-scripts',
    '--no-audit',
    '--no-fund',
    '--loglevel=error',
  ]);
  writeFileSync(installed, lock);
}

export async function setup(scope) {
  install();
  build();
  installPlatforms();
  run(process.execPath, [
    join(thirdParty, 'programs', 'install.mjs'),
    ...(scope === 'gate' ? GATE_PROGRAMS : []),
  ]);
  const { earlierReleases, finalReleases, releasedBuild } = await import('../dist/test/support/released.js');
  for (const { commit } of scope === 'gate' ? earlierReleases.slice(-1) : finalReleases)
    await releasedBuild(commit);
}

if (process.argv[1] === import.meta.filename) {
  const [scope = 'all'] = process.argv.slice(2);
  if (!['all', 'gate'].includes(scope)) {
    console.error(`unknown scope ${scope}; expected all or gate`);
    process.exit(2);
  }
  await setup(scope);
}
