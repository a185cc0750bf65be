/** Runs the `kvraft init` commands of docs/primary-backup.md. recovery-doc.slow.test.ts runs its other commands. */
import assert from 'node:assert/strict';
import { mkdtempDisposableSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { parseConfig } from '#dist/server/config/config.js';
import type { ServerStatus } from '#dist/server/status/status.js';
import { commandIn, kvraftIn } from '../../support/command.ts';
import { blocks } from '../../support/pages.ts';
import { freePorts } from '../../support/ports.ts';
import { until } from '../../support/processes.ts';

const [local = '', remote = ''] = blocks('console', 'docs/primary-backup.md');

const temporaryDirectory = () => mkdtempDisposableSync(join(tmpdir(), 'kvraft-test-'));

/** Runs the command of a block, and checks its output, in which `…` ends the part that the page shows. */
async function runBlock(cwd: string, block: string): Promise<string> {
  const [command = '', ...shown] = block.replaceAll(/\\\n */g, '').split('\n');
  const { code, stdout, stderr } = await kvraftIn(
    { cwd },
    ...command.split(' ').slice('$ npx kvraft'.split(' ').length),
  );
  assert.equal(code, 0, stderr);
  const [start = ''] = shown.join('\n').split('…');
  assert.equal(stdout.slice(0, start.length), start);
  return stdout;
}

test('the local cluster from init keeps its data when the primary is killed', async () => {
  using directory = temporaryDirectory();
  const cwd = directory.path;
  await runBlock(cwd, local);
  const file = join(cwd, 'config.json');
  const text = readFileSync(file, 'utf8');
  const ports = await freePorts(text.split('Port": ').length - 1);
  writeFileSync(
    file,
    text.replaceAll(/(?<=Port": )\d+/g, () => String(ports.pop())),
  );

  const cluster = commandIn({ cwd }, 'cluster');
  try {
    await until('the cluster is ready', async () => {
      assert.equal(cluster.process.exitCode, null, cluster.stderr);
      return cluster.stdout.includes('Ctrl-C');
    });
    assert.match(
      cluster.stdout,
      /server \d is the primary\.\n(?: {2}server .*\n){3}(?: {2}monitor \d .*\n){3}/,
    );
    const primary = await until('the backup is in sync', async () => {
      const { stdout } = await kvraftIn({ cwd }, 'status', '--json');
      const { servers, monitors } = JSON.parse(stdout) as {
        servers: Partial<ServerStatus>[];
        monitors: { inSync?: boolean }[];
      };
      const isInSync = monitors.length === 3 && monitors.every(({ inSync }) => inSync);
      return isInSync ? servers.find(({ id, leaderId }) => id === leaderId)?.pid : undefined;
    });
    assert.equal((await kvraftIn({ cwd }, 'put', 'greeting', 'hello')).stdout, 'OK 1\n');
    process.kill(primary, 'SIGKILL');
    assert.equal((await kvraftIn({ cwd }, 'get', 'greeting')).stdout, 'hello');
  } finally {
    cluster.process.kill('SIGINT');
    await cluster.ended();
  }
});

test('init names the machine of each server and monitor', async () => {
  using directory = temporaryDirectory();
  const stdout = await runBlock(directory.path, remote);
  const file = join(directory.path, 'config.json');
  const { engine, servers, monitors } = parseConfig(readFileSync(file, 'utf8'), file);
  assert.deepEqual([engine, servers.length, monitors.length], ['primary-backup', 2, 3]);
  assert.deepEqual(stdout.match(/(?<=^ {2}kvraft ).*/gm), [
    'monitor 0   # on kv-0',
    'monitor 1   # on kv-1',
    'monitor 2   # on kv-2',
    'server 0   # on kv-0',
    'server 1   # on kv-1',
  ]);
});

test('init refuses options that do not suit the engine, and writes nothing', async () => {
  using directory = temporaryDirectory();
  const refused: [string, RegExp][] = [
    ['--monitor a', /--monitor requires --engine primary-backup/],
    ['--engine paxos', /raft, primary-backup/],
    ['--engine primary-backup --secure a b c', /--secure requires --engine raft/],
    ['--engine primary-backup --servers 1', /needs at least 2 servers/],
    ['--engine primary-backup a b --dry-run', /too few monitors would remain/],
    ['--engine primary-backup a b --monitor c:9100', /expected a host name or IP address, got "c:9100"/],
  ];
  for (const [words, message] of refused) {
    const { code, stderr } = await kvraftIn({ cwd: directory.path }, 'init', ...words.split(' '));
    assert.equal(code, 2, words);
    assert.match(stderr, message);
    assert.deepEqual(readdirSync(directory.path), []);
  }
});
