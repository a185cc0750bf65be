import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { withoutDelayNotices } from '../../support/command.ts';
import { run } from '../../support/installed.ts';
import { blocks } from '../../support/pages.ts';
import { freePorts } from '../../support/ports.ts';
import { until } from '../../support/processes.ts';
import { root } from '../../support/root.ts';

/** Runs a shell command against the servers, and returns its output. */
type Client = (command: string) => Promise<string>;

/** Copies a configuration with free ports in place of the default ones, which the machine may be using. */
async function withFreePorts(from: string, to: string) {
  const text = readFileSync(from, 'utf8');
  const ports = await freePorts(text.split('Port": ').length - 1);
  writeFileSync(
    to,
    text.replaceAll(/(Port": )\d+/g, (_, name: string) => `${name}${ports.pop()}`),
  );
}

/** Starts a command that runs servers, calls `use`, and then presses Ctrl-C. */
async function whileServing(
  cwd: string,
  command: string,
  use: (client: Client, output: string) => Promise<void>,
) {
  const shell = spawn('bash', ['-c', command], { cwd, detached: true });
  const closed = once(shell, 'close');
  let output = '';
  for (const stream of [shell.stdout, shell.stderr])
    stream.on('data', (chunk: Buffer) => (output += chunk.toString()));
  try {
    await until(
      `${command} is ready`,
      async () => output.includes('Ctrl-C') || shell.exitCode !== null,
      600_000,
    );
    const [, servers] = /(localhost:\d+)/.exec(output) ?? assert.fail(output);
    await use((client) => run(cwd, 'bash', ['-c', client], { KVRAFT_SERVERS: servers }), output);
  } finally {
    if (shell.exitCode === null) process.kill(-shell.pid!, 'SIGINT');
    await closed;
  }
}

test('the shell commands of the README work in the order in which they are printed', async (t) => {
  const directory = mkdtempSync(join(tmpdir(), 'kvraft-test-'));
  t.after(() => rmSync(directory, { recursive: true, force: true }));
  const project = join(directory, 'project');
  mkdirSync(project);
  writeFileSync(join(project, 'package.json'), '{ "private": true }');
  // readme.slow.test.ts starts the Redis servers.
  const lines = blocks('sh', 'README.md')
    .filter((block) => !block.includes('redis-server'))
    .flatMap((block) => block.trimEnd().split('\n'));
  const [start = '', runTests, pack = '', install = '', dev = '', init = '', cluster = '', ...others] =
    lines.map((line) => line.replace(/\s+#.*/, ''));
  assert.deepEqual(others, [], 'every command of the README has a step in this test');
  // CI runs this command itself.
  assert.equal(runTests, 'npm test');
  const put = async (client: Client) => assert.equal(await client('npx kvraft put greeting hello'), 'OK 1\n');

  const clone = join(directory, 'clone');
  await run(directory, 'git', ['clone', '--quiet', '--shared', root, clone]);
  await withFreePorts(join(clone, 'config.json'), join(clone, 'config.json'));
  await whileServing(clone, start, async (client, output) => {
    assert.doesNotMatch(withoutDelayNotices(output), /warn/i);
    for (const line of [/^ {2}curl /m, /^ {2}etcdctl /m, /^ {2}redis-cli /m]) assert.match(output, line);
    await put(client);
    // In the clone, the program imports the package by its own name.
    const [program = ''] = blocks('js', 'README.md');
    writeFileSync(
      join(clone, 'hello.mjs'),
      program.replace("'localhost:8000'", 'process.env.KVRAFT_SERVERS'),
    );
    assert.equal(await client('node hello.mjs'), 'hello, world\n');
    const [, url = ''] = /The web console is at (\S+)/.exec(output) ?? [];
    assert.equal((await fetch(`${url}/console/main.js`)).status, 200);
  });
  for (const name of ['playwright-core', 'oxfmt', '@nats-io'])
    assert.ok(!existsSync(join(clone, 'node_modules', name)), `npm start does not install ${name}`);

  await run(root, 'bash', ['-c', pack], { npm_config_pack_destination: directory });
  await run(project, 'bash', ['-c', install.replace('/path/to/kvraft', directory)]);
  await whileServing(project, dev, put);

  await run(project, 'bash', ['-c', init]);
  await withFreePorts(join(project, 'config.json'), join(project, 'config.json'));
  await whileServing(project, cluster, async (client) =>
    assert.equal(await client('npx kvraft get greeting'), 'hello'),
  );
});
