import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { join } from 'node:path';
import { test } from 'node:test';
import { root } from '../../support/root.ts';

const KVRAFT = join(root, 'bin', 'kvraft.js');
const ESCAPE = '\x1b[';

/** Returns the output of `kvraft` on a colour terminal. */
function onTerminal(args: string, variables: Readonly<Record<string, string>>): string {
  const env: NodeJS.ProcessEnv = { ...process.env, TERM: 'xterm-256color', ...variables };
  // Test runners and CI systems set these variables, which override colour detection.
  delete env['FORCE_COLOR'];
  delete env['CI'];
  const command = `'${process.execPath}' '${KVRAFT}' ${args}`;
  const { stdout } = spawnSync('script', ['-qec', command, '/dev/null'], { env, encoding: 'utf8' });
  return stdout;
}

const hasScript = spawnSync('script', ['--version']).status === 0;

test('output on a terminal is coloured unless NO_COLOR is set', { skip: !hasScript }, () => {
  for (const args of ['--help', 'frobnicate', 'status --config /nowhere']) {
    assert.ok(onTerminal(args, {}).includes(ESCAPE), args);
    const plain = onTerminal(args, { NO_COLOR: '1' });
    assert.match(plain, /kvraft/);
    assert.ok(!plain.includes(ESCAPE), args);
  }
});

test('piped output is never coloured, even with FORCE_COLOR', () => {
  for (const args of [['--help'], ['frobnicate'], ['status', '--config', '/nowhere']]) {
    const env = { ...process.env, TERM: 'xterm-256color', FORCE_COLOR: '1' };
    const { stdout, stderr } = spawnSync(process.execPath, [KVRAFT, ...args], { env, encoding: 'utf8' });
    assert.match(stdout + stderr, /kvraft/);
    assert.ok(!`${stdout}${stderr}`.includes(ESCAPE), args.join(' '));
  }
});
