// `npm start`: installs and builds if needed, then starts the cluster in config.json.
import { spawn } from 'node:child_process';
import { join } from 'node:path';
import { build, installBuildTools } from './build.mjs';

installBuildTools();
build();
const kvraft = join(import.meta.dirname, '..', 'bin', 'kvraft.js');
const child = spawn(process.execPath, [kvraft, 'cluster', '--default-ports', ...process.argv.slice(2)], {
  stdio: 'inherit',
});
// The terminal also sends Ctrl-C to the cluster, so wait for it to exit.
process.on('SIGINT', () => undefined);
process.on('SIGTERM', () => child.kill('SIGTERM'));
child.on('exit', (code, signal) => process.exit(signal === null ? (code ?? 1) : 1));
