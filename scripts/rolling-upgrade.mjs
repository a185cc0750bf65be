// `node scripts/rolling-upgrade.mjs [--keys 1000000] [--engine primary-backup] [--from 6]`: upgrades real servers under
// load, from a release (by default the latest) to this checkout.
import { join } from 'node:path';
import { build, install, run } from './build.mjs';

install();
build();
run(process.execPath, [
  '--enable-source-maps',
  join(import.meta.dirname, '..', 'dist', 'test', 'released', 'mixed', 'rolling-upgrade-main.js'),
  ...process.argv.slice(2),
]);
