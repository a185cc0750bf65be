// `npm run soak`: installs and builds if needed, then runs simulations with many seeds.
import { join } from 'node:path';
import { build, install, run } from './build.mjs';

install();
build();
run(process.execPath, [
  join(import.meta.dirname, '..', 'bin', 'kvraft.js'),
  'soak',
  ...process.argv.slice(2),
]);
