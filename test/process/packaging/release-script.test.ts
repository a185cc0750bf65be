/** The checks of `scripts/release.mjs`, on tags in a temporary repository. */
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { cpSync, existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { devNull, tmpdir } from 'node:os';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { Program } from '../../support/command.ts';
import { root } from '../../support/root.ts';

const RELEASES = 'src/common/releases.ts';
const { version } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8')) as { version: string };

/** Tags a copy of the files that name the version, and returns a function that runs the script there. */
function tagged(t: TestContext, tag: string, draft = 0) {
  const cwd = mkdtempSync(join(tmpdir(), 'kvraft-test-'));
  t.after(() => rmSync(cwd, { recursive: true }));
  for (const name of ['package.json', 'package-lock.json', 'deploy', RELEASES])
    cpSync(join(root, name), join(cwd, name), { recursive: true });
  writeFileSync(join(cwd, 'CHANGELOG.md'), `## ${version} - 2026-01-01\n`);
  const releases = readFileSync(join(cwd, RELEASES), 'utf8');
  writeFileSync(join(cwd, RELEASES), releases.replace(/(?<=const DRAFT\b.* = )\d+/, String(draft)));
  const env = { PATH: process.env['PATH'], GIT_CONFIG_GLOBAL: devNull, GIT_CONFIG_SYSTEM: devNull };
  for (const line of [
    'init',
    'add .',
    '-c user.name=a -c user.email=a@example.com commit -m a',
    `tag ${tag}`,
  ])
    execFileSync('git', line.split(' '), { cwd, env, stdio: 'pipe' });
  return async (expectedCode: number, ...args: string[]): Promise<string> => {
    const { code, stderr } = await new Program(join(root, 'scripts', 'release.mjs'), args, { cwd }).ended();
    assert.equal(code, expectedCode, stderr);
    assert.ok(!existsSync(join(cwd, '.build')), 'nothing is built');
    return stderr;
  };
}

test('a release needs an existing tag of the form v1.2.3, and an empty output directory', async (t) => {
  const release = tagged(t, `v${version}`);
  await release(0, `v${version}`, '--check');
  assert.match(await release(1, 'v99.0.0'), /cannot find refs\/tags\/v99.0.0/);
  assert.match(await release(1, version), /must have the form v1.2.3/);
  assert.match(await release(1, `v${version}`, '--out', 'deploy'), /is not empty/);
});

test('a release is refused with every version that differs from its tag', async (t) => {
  const stderr = await tagged(t, 'v99.0.0')(1, 'v99.0.0');
  for (const place of [
    'package.json: the version',
    'package-lock.json: the version',
    'Chart.yaml: the version',
    'Chart.yaml: the appVersion',
    'kubernetes.yaml: the image tag',
    'CHANGELOG.md: the first section',
  ])
    assert.ok(stderr.includes(`${place} is ${version}, but the tag requires 99.0.0`), stderr);
});

test('a draft format is never released', async (t) =>
  assert.match(await tagged(t, `v${version}`, 2)(1, `v${version}`), /DRAFT is 2/));
