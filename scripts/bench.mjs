// `npm run bench` and `npm run bench:commands`: builds this checkout, and runs a program of dist/bench. `--help` lists its options.
import { spawn } from 'node:child_process';
import { join } from 'node:path';
import { build, install } from './build.mjs';

install();
build();
const [program, ...args] = process.argv.slice(2);
const main = join(import.meta.dirname, '..', 'dist', 'bench', program);
const child = spawn(process.execPath, ['--enable-source-maps', main, ...args], {
  stdio: 'inherit',
});
// The terminal also sends Ctrl-C to the benchmark, which stops its own servers.
process.on('SIGINT', () => undefined);
process.on('SIGTERM', () => child.kill('SIGTERM'));
child.on('exit', (code, signal) => process.exit(signal === null ? (code ?? 1) : 1));
