import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { chmodSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, before, describe, test } from 'node:test';
import { kvraftIn } from '../../support/command.ts';
import { freePorts } from '../../support/ports.ts';
import { ProcessCluster } from '../../support/processes.ts';
import { root } from '../../support/root.ts';

const KVRAFT = join(root, 'bin', 'kvraft.js');
/** Disables the half-second limit for looking up keys, which a busy machine can exceed. */
const NO_TIME_LIMIT = `--import=data:text/javascript,${encodeURIComponent('AbortSignal.timeout = () => new AbortController().signal;')}`;

describe('kvraft completion', () => {
  let cluster: ProcessCluster;
  let directory: string;
  let env: Record<string, string>;
  let unreachable: string;
  before(async () => {
    unreachable = `127.0.0.1:${(await freePorts(1))[0]}`;
    cluster = await ProcessCluster.create(1);
    cluster.startAll();
    const client = await cluster.client(await cluster.leader());
    for (const key of ['user:1', 'user:2', 'app/a', 'app/b/c'])
      assert.match(await client.set(key, 'value'), /^OK/);
    client.close();
    directory = mkdtempSync(join(tmpdir(), 'kvraft-test-'));
    // Put a `kvraft` executable in PATH, as an installation would.
    const program = join(directory, 'kvraft');
    writeFileSync(program, `#!/bin/sh\nexec '${process.execPath}' '${KVRAFT}' "$@"\n`);
    chmodSync(program, 0o755);
    env = {
      PATH: `${directory}:${process.env['PATH']}`,
      KVRAFT_SERVERS: `127.0.0.1:${cluster.address(0).ClientPort}`,
      NODE_OPTIONS: NO_TIME_LIMIT,
    };
  });
  after(async () => {
    await cluster[Symbol.asyncDispose]();
    rmSync(directory, { recursive: true, force: true });
  });

  /** Returns the completions for a line. */
  async function next(line: string, variables: Record<string, string> = {}): Promise<string[]> {
    const { code, stdout, stderr } = await kvraftIn(
      { env: { ...env, ...variables } },
      ...['completion', 'fish', '--line', line],
    );
    assert.deepEqual([code, stderr], [0, '']);
    return stdout.split('\n').flatMap((each) => (each === '' ? [] : [each.replace(/\t.*/, '')]));
  }

  test('completes commands, options, choices and keys', async () => {
    assert.deepEqual(await next('kvraft pu'), ['put', 'put-hash']);
    assert.ok((await next('kvraft ')).includes('status'));
    assert.deepEqual(await next('kvraft wal '), ['dump', 'help']);
    assert.deepEqual(await next('kvraft put --if-'), ['--if-absent', '--if-version']);
    assert.deepEqual(await next('kvraft server --log-level '), ['debug', 'info', 'warn', 'error']);
    assert.deepEqual(await next('kvraft server --config '), [], 'a file');
    assert.deepEqual(await next('kvraft completion '), ['bash', 'zsh', 'fish']);
    assert.deepEqual(await next('kvraft get user'), ['user:1', 'user:2']);
    assert.deepEqual(await next('kvraft get --stale --timeout 5s app/'), ['app/a', 'app/b/']);
    assert.deepEqual(await next('kvraft get user:1 '), [], 'there is no second argument');
    const byOption = `kvraft get --servers ${env['KVRAFT_SERVERS']} user:1`;
    assert.deepEqual(await next(byOption, { KVRAFT_SERVERS: unreachable }), ['user:1']);
  });

  test('silently offers no keys if the cluster is unreachable', async () => {
    assert.deepEqual(await next('kvraft get us', { KVRAFT_SERVERS: unreachable, NODE_OPTIONS: '' }), []);
  });

  test('bash completes only the text after a colon, where it splits words', () => {
    const script = `source <(kvraft completion bash)
      complete -p kvraft
      COMP_LINE='kvraft get user:' COMP_POINT=16 COMP_WORDS=(kvraft get user :) COMP_CWORD=3
      _kvraft; echo "\${COMPREPLY[@]}"`;
    const { stdout, stderr } = spawnSync('bash', ['-c', script], {
      env: { ...process.env, ...env },
      encoding: 'utf8',
    });
    assert.deepEqual([stdout, stderr], ['complete -o default -F _kvraft kvraft\n1 2\n', '']);
  });

  for (const shell of ['bash', 'zsh', 'fish']) {
    const isThere = spawnSync(shell, ['--version']).status === 0;
    test(`the ${shell} script has valid syntax`, { skip: !isThere }, async () => {
      const { stdout } = await kvraftIn({ env }, 'completion', shell);
      // fish cannot read a script from the socket that Node.js passes as standard input.
      const check = ['-c', `cat | ${shell} -n`];
      const { status, stderr } = spawnSync('sh', check, { input: stdout, encoding: 'utf8' });
      assert.deepEqual([status, stderr], [0, '']);
    });
  }
});
