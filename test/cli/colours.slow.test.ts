import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { join } from 'node:path';
import { test } from 'node:test';
import { root } from '../support/root.ts';

const KVRAFT = join(root, 'bin', 'kvraft.js');
const ESCAPE = '\x1b[';

/** What `kvraft` prints on a terminal that shows colours. */
function onTerminal(args: string, variables: Readonly<Record<string, string>>): string {
  const env: NodeJS.ProcessEnv = { ...process.env, TERM: 'xterm-256color', ...variables };
  // Set by those who run tests on a terminal, and where there is none.
  delete env['FORCE_COLOR'];
  delete env['CI'];
  const command = `'${process.execPath}' '${KVRAFT}' ${args}`;
  const { stdout } = spawnSync('script', ['-qec', command, '/dev/null'], { env, encoding: 'utf8' });
  return stdout;
}

const hasScript = spawnSync('script', ['--version']).status === 0;

test('a terminal shows colours, unless somebody wants none', { skip: !hasScript }, () => {
  for (const args of ['--help', 'frobnicate', 'status --config /nowhere']) {
    assert.ok(onTerminal(args, {}).includes(ESCAPE), args);
    const plain = onTerminal(args, { NO_COLOR: '1' });
    assert.match(plain, /kvraft/);
    assert.ok(!plain.includes(ESCAPE), args);
  }
});

test('programs get no colours, whatever the variables say', () => {
  for (const args of [['--help'], ['frobnicate'], ['status', '--config', '/nowhere']]) {
    const env = { ...process.env, TERM: 'xterm-256color', FORCE_COLOR: '1' };
    const { stdout, stderr } = spawnSync(process.execPath, [KVRAFT, ...args], { env, encoding: 'utf8' });
    assert.match(stdout + stderr, /kvraft/);
    assert.ok(!`${stdout}${stderr}`.includes(ESCAPE), args.join(' '));
  }
});
