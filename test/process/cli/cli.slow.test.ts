import assert from 'node:assert/strict';
import { after, before, describe, test } from 'node:test';
import { spawnSync } from 'node:child_process';
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { GLIBC_TUNABLES, SERVER_OPTION } from '#dist/cli/memory/allocator.js';
import { Command, kvraft, type CommandResult } from '../../support/command.ts';
import { isAlive, ProcessCluster, until } from '../../support/processes.ts';
import { root } from '../../support/root.ts';

/** Asserts that the command failed with a one-line message and no stack trace. */
function assertRefused(result: CommandResult, code: number, message: RegExp): void {
  assert.equal(result.code, code, result.stderr);
  assert.match(result.stderr, message);
  assert.doesNotMatch(result.stderr, /\n +at /, 'no stack trace');
  assert.equal(result.stderr.trim().split('\n').length, 1, `one line: ${result.stderr}`);
}

test('commands print their usage with --help', async () => {
  const commands = [[], ['server'], ['cluster'], ['status'], ['wal'], ['wal', 'dump'], ['check-store']];
  const results = await Promise.all(commands.map((command) => kvraft(...command, '--help')));
  for (const [at, { code, stdout, stderr }] of results.entries()) {
    assert.equal(code, 0, commands[at]?.join(' '));
    assert.match(stdout, new RegExp(`Usage: kvraft ${commands[at]?.join(' ') ?? ''}`));
    assert.equal(stderr, '');
  }
});

test('the executable uses the same allocator settings as kvraft cluster', () => {
  const executable = join(root, 'bin', 'kvraft.js');
  const line = readFileSync(executable, 'utf8').split('\n')[1] ?? '';
  assert.ok(line.includes(GLIBC_TUNABLES) && line.includes(SERVER_OPTION), line);
  const { stdout, stderr } = spawnSync(executable, ['--version'], { encoding: 'utf8' });
  assert.match(stdout, /^\d+\.\d+\.\d+\n$/);
  assert.equal(stderr, '');
});

test('invalid usage exits with code 2', async () => {
  const wrong = [
    [],
    ['frobnicate'],
    ['server', 'one'],
    ['server', '0', '--log-level', 'loud'],
    ['cluster', '--log-level', 'loud'],
    ['wal'],
    ['wal', 'dump'],
    ['wal', 'dump', '/nowhere'],
    ['wal', 'dump', import.meta.dirname],
    ['check-store', '/nowhere'],
    ['check-store', import.meta.dirname],
  ];
  const results = await Promise.all(wrong.map((args) => kvraft(...args)));
  for (const [at, { code, stderr }] of results.entries()) {
    assert.equal(code, 2, `kvraft ${wrong[at]?.join(' ')}: ${stderr}`);
    assert.doesNotMatch(stderr, /\n +at /);
  }
});

describe('an unusable configuration', () => {
  let directory: string;
  before(() => {
    directory = mkdtempSync(join(tmpdir(), 'kvraft-test-'));
  });
  after(() => rmSync(directory, { recursive: true, force: true }));

  const file = (name: string, text: string): string => {
    const path = join(directory, name);
    writeFileSync(path, text);
    return path;
  };

  test('is rejected by every command with the location and the problem in one line', async () => {
    const server = '{"Id": 0, "ClientPort": 8000, "LogPort": 9000}';
    const cases: [string, RegExp][] = [
      ['{"servers": [}', /line 1, column 14: invalid JSON/],
      ['{}', /servers: required setting is missing/],
      ['{"servers": []}', /must list at least one server/],
      [`{"servers": [${server}, ${server}]}`, /servers\[1\]\.Id: 0 is already the Id of servers\[0\]/],
      [
        '{"servers": [{"Id": 0, "ClientPort": 8000, "LogPort": 8000}]}',
        /LogPort: port 8000 .* is already used by/,
      ],
      [
        '{"servers": [{"Id": 0, "ClientPort": 70000, "LogPort": 8000}]}',
        /ClientPort: must be between 1 and 65535, got 70000/,
      ],
      [`{"servers": [${server}], "keyByteMax": 10}`, /keyByteMax: .*did you mean keyBytesMax\?/],
    ];
    const runs = cases.map(async ([text, message], at) => {
      const path = file(`${at}.json`, text);
      const command = ['status', 'server 0', 'cluster'][at % 3] ?? '';
      assertRefused(await kvraft(...command.split(' '), '--config', path), 2, message);
    });
    await Promise.all(runs);
  });

  test('is reported if the file is missing', async () => {
    const path = join(directory, 'none.json');
    assertRefused(
      await kvraft('status', '--config', path),
      2,
      /none\.json: ENOENT.*specify a file with --config/,
    );
  });

  test('is reported if it lacks the requested server', async () => {
    const path = file('two.json', '{"servers": [{"Id": 3, "ClientPort": 8000, "LogPort": 9000}]}');
    assertRefused(await kvraft('server', '1', '--config', path), 2, /has no server 1; its servers are 3/);
  });

  test('is reported if its data directory cannot be created', async () => {
    const path = file(
      'path.json',
      '{"path": "file", "servers": [{"Id": 3, "Hostname": "localhost", "ClientPort": 8000, "LogPort": 9000}]}',
    );
    file('file', 'not a folder');
    assertRefused(await kvraft('server', '3', '--config', path), 2, /ENOTDIR|EEXIST/);
  });
});

test('status reports every server, and only the ID of a server that is down', async () => {
  await using cluster = await ProcessCluster.create(3);
  const unreachable = await kvraft('status', '--json', '--config', cluster.configFile);
  assert.equal(unreachable.code, 4);
  const { servers: absent } = JSON.parse(unreachable.stdout) as { servers: unknown };
  assert.deepEqual(
    absent,
    cluster.ids.map((id) => ({ id, up: false })),
  );

  cluster.start(0, 2);
  const { code, stdout, leader } = await until('status runs between two elections', async () => {
    const leader = await cluster.leader();
    const before = await cluster.status(leader);
    const result = await kvraft('status', '--json', '--config', cluster.configFile);
    const after = await cluster.status(leader);
    return after?.role === 'leader' && after.term === before?.term && { ...result, leader };
  });
  assert.equal(code, 0);
  const { servers } = JSON.parse(stdout) as { servers: Record<string, unknown>[] };
  assert.deepEqual(servers[1], { id: 1, up: false });
  for (const id of [0, 2]) {
    const row = servers[id] ?? {};
    assert.deepEqual([row['id'], row['up'], row['leaderId']], [id, true, leader]);
    assert.equal(row['role'], id === leader ? 'leader' : 'follower');
    for (const name of ['term', 'commitIndex', 'lastApplied', 'keys', 'pid']) {
      assert.ok(Number.isInteger(row[name]), `${name} is a number: ${JSON.stringify(row)}`);
    }
    assert.ok(isAlive(Number(row['pid'])));
  }
  const table = await kvraft('status', '--config', cluster.configFile);
  assert.match(table.stdout, /server +role +term +leader/);
  assert.match(table.stdout, /\n +1 +down +127\.0\.0\.1\n/);
  assert.ok(
    table.stdout.includes(
      `the cluster is ${cluster.folder}, with the ID ${String(servers[0]?.['clusterId'])}\n`,
    ),
  );

  await cluster.kill('SIGKILL', leader);
  await until('status reports that there is no leader', async () => {
    const left = await kvraft('status', '--config', cluster.configFile);
    return left.code === 1 && /^critical \[no-quorum\]\n +no leader: /m.test(left.stdout);
  });
});

test('kvraft check accepts the client histories of a simulation', async () => {
  const directory = mkdtempSync(join(tmpdir(), 'kvraft-histories-'));
  try {
    const { code, stderr } = await new Command('sim', '--seed', '6', '--history', directory).ended(300_000);
    assert.equal(code, 0, stderr);
    const files = readdirSync(directory);
    assert.deepEqual(files.toSorted(), ['6-append.jsonl', '6-register.jsonl', '6-versioned.jsonl']);
    for (const file of files) {
      const checked = await kvraft('check', join(directory, file));
      assert.match(checked.stdout, /linearizable \([1-9]/, checked.stderr);
    }
  } finally {
    rmSync(directory, { recursive: true });
  }
});
