import { execFileSync } from 'node:child_process';
import { cpSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, before, describe, test } from 'node:test';
import { full } from '../../support/full.ts';
import { root } from '../../support/root.ts';

function run(folder: string, command: string, ...args: string[]): string {
  try {
    return execFileSync(command, args, { cwd: folder, stdio: 'pipe', encoding: 'utf8' });
  } catch (error) {
    const { stdout, stderr } = error as { stdout: string; stderr: string };
    throw new Error(`${command} ${args.join(' ')}\n${stdout}\n${stderr}`, { cause: error });
  }
}

/** Tests the packed package in a separate project, as users use it. Installs dependencies from the registry. */
describe('the published package', { skip: full ? false : 'only in the full tests' }, () => {
  let folder: string;
  let tarball: string;

  before(() => {
    folder = mkdtempSync(join(tmpdir(), 'kvraft-test-'));
    run(root, 'npm', 'pack', '--silent', '--ignore-scripts', '--pack-destination', folder);
    tarball = join(folder, readdirSync(folder).find((name) => name.endsWith('.tgz')) ?? '');
  });
  after(() => rmSync(folder, { recursive: true, force: true }));

  test("passes Keyv's own tests, and works with cache-manager, NestJS, unstorage and Vitest", () => {
    const project = join(folder, 'libraries');
    cpSync(join(root, 'test', 'third-party', 'installed'), project, { recursive: true });
    run(project, 'npm', 'ci', '--silent', '--ignore-scripts', '--no-audit', '--no-fund');
    run(project, 'npm', 'install', '--silent', '--ignore-scripts', '--no-save', '--no-audit', tarball);
    writeFileSync(
      join(project, 'vitest.config.js'),
      'export default { test: { include: ["*.test.js"] } };\n',
    );
    run(project, process.execPath, join('node_modules', 'vitest', 'vitest.mjs'), 'run');
  });
});
