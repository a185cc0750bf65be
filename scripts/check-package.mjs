// `npm run check:package`: packs the packages and checks them with publint (package structure) and
// arethetypeswrong (how TypeScript resolves each entry point).
import { mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { build, install, run } from './build.mjs';

const modules = join(import.meta.dirname, '..', 'node_modules');

install();
build();
const folder = mkdtempSync(join(tmpdir(), 'kvraft-package-'));
process.on('exit', () => rmSync(folder, { recursive: true, force: true }));
const pack = ['pack', '--silent', '--ignore-scripts', '--pack-destination', folder];
run('npm', [...pack, '.', './dist/kvraft-client'], { stdio: ['ignore', 'ignore', 'inherit'] });
for (const name of readdirSync(folder)) {
  const tarball = join(folder, name);
  run(process.execPath, [join(modules, 'publint', 'src', 'cli.js'), 'run', tarball, '--strict']);
  run(process.execPath, [join(modules, '@arethetypeswrong', 'cli', 'dist', 'index.js'), tarball]);
}
