import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, mkdtempSync, readdirSync, rmdirSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { openReplica } from 'kvraft/raft';
import { full } from '../../support/full.ts';
import { LedgerCluster } from '../../support/ledger-cluster.ts';
import { freePorts } from '../../support/ports.ts';
import { until } from '../../support/processes.ts';
import { root } from '../../support/root.ts';

test('commands are applied once on all replicas while leaders are killed and restarted', async () => {
  await using cluster = await LedgerCluster.create();
  const indexes = new Map<string, number>();
  const unknown: string[] = [];
  let isOver = false;
  const work = async (id: number): Promise<void> => {
    for (let number = 0; !isOver; number++) {
      const line = `${id}.${number}`;
      try {
        indexes.set(line, await cluster.replica(id).call('propose', line));
      } catch (error) {
        // A proposal to a killed process has an unknown outcome.
        assert.equal((error as { outcome?: string }).outcome, 'unknown', JSON.stringify(error));
        unknown.push(line);
        await new Promise((resolve) => setTimeout(resolve, 1));
      }
    }
  };
  const workers = [0, 1, 2].map(work);
  for (const round of [1, 2]) {
    await until('many lines were written', async () => indexes.size > 100 * round);
    const leader = await until('a leader is known', async () => {
      const id = await cluster.replica(0).call('leader');
      return id === null ? null : { id };
    });
    await cluster.replica(leader.id).kill();
    const written = indexes.size;
    await until('the other replicas make progress', async () => indexes.size > written + 20);
    cluster.start(leader.id);
  }
  await until('many lines were written', async () => indexes.size > 300);
  isOver = true;
  await Promise.all(workers);
  const lines = await cluster.lines();
  for (const [line, index] of indexes) assert.equal(lines[index], line);
  assert.equal(new Set(lines).size, lines.length, 'no command was applied twice');
  for (const line of lines)
    assert.ok(indexes.has(line) || unknown.includes(line), `${line} was never proposed`);
});

test(
  'a replica that is far behind or has lost its data receives a snapshot',
  { skip: !full && 'only in the full tests' },
  async () => {
    await using cluster = await LedgerCluster.create({ logBytesMax: 1024 * 1024 });
    const [first, second] = [cluster.replica(0), cluster.replica(1)];
    const write = async (count: number): Promise<void> => {
      const text = 'x'.repeat(30_000);
      await Promise.all(Array.from({ length: count }, (_, i) => first.call('propose', `${text}${i}`)));
    };
    await write(1);
    await cluster.replica(2).kill();
    // Write more than the log retains, regardless of when snapshots are taken.
    await write(100);
    const behind = cluster.start(2);
    assert.equal((await cluster.lines()).length, 101);
    assert.equal(await behind.call('restores'), 1);

    await behind.kill();
    const rebuilt = cluster.start(2, { rebuild: true });
    assert.equal((await cluster.lines()).length, 101);
    assert.equal(await rebuilt.call('restores'), 1);
    await second.call('close');
    assert.equal(await second.exit, 0, 'the process exits once its replica is closed');
    await write(1);
    cluster.start(1);
    assert.equal((await cluster.lines()).length, 102, 'the rebuilt replica counts towards the quorum');
  },
);

test('a replica can join the cluster, and the leader can be removed', async () => {
  await using cluster = await LedgerCluster.create();
  const { servers } = cluster;
  await cluster.replica(0).call('propose', 'a');
  for (const id of [0, 1, 2]) {
    await cluster.replica(id).call('close');
    await cluster.replica(id).exit;
    cluster.start(id, { servers });
    await cluster.replica(id).call('lines');
  }
  cluster.start(3, { servers, rebuild: true });
  const votersAre = (id: number, ids: readonly number[]): Promise<unknown> =>
    until(
      `the voters are ${ids.join(', ')}`,
      async () => (await cluster.replica(id).call('voters')).join() === ids.join(),
    );
  await votersAre(3, [0, 1, 2, 3]);

  const leader = await until('a leader is known', async () => {
    const id = await cluster.replica(3).call('leader');
    return id === null ? null : { id };
  });
  const others = [0, 1, 2, 3].filter((id) => id !== leader.id);
  const removed = cluster.replica(leader.id);
  await removed.call('remove', String(leader.id));
  for (const id of others) await votersAre(id, others);
  await until('the replica reports its removal', async () =>
    /it was removed/.test(await removed.call('waiting')),
  );
  await removed.kill();
  await cluster.replica(3).call('propose', 'b');
  assert.deepEqual(await cluster.lines(others), ['a', 'b']);
  await assert.rejects(cluster.replica(3).call('remove', '9'), { message: /the cluster has no server 9/ });
});

test(
  'the job queue example completes every job although a worker is killed',
  { skip: !full && 'only in the full tests' },
  async () => {
    let ports: number[];
    do ports = await freePorts(3);
    while (Number(ports[2]) - Number(ports[0]) !== 2);
    const child = spawn(
      process.execPath,
      [join(import.meta.dirname, '..', '..', '..', 'examples', 'job-queue.js')],
      {
        env: { ...process.env, EXAMPLE_PORTS_FROM: String(ports[0]) },
        stdio: ['ignore', 'pipe', 'inherit'],
      },
    );
    let output = '';
    child.stdout.on('data', (chunk: Buffer) => (output += chunk.toString()));
    await once(child, 'close');
    assert.match(output, /process 2 was killed/);
    for (let job = 1; job <= 12; job++) assert.match(output, new RegExp(`finished job ${job}\\n`));
  },
);

test('a fatal replica error terminates the process unless the application handles it', async () => {
  const directory = mkdtempSync(join(tmpdir(), 'kvraft-test-'));
  const [port] = await freePorts(1);
  const run = async (onClosed: string): Promise<{ code: number; output: string }> => {
    const program = `
      import { openReplica } from 'kvraft/raft';
      const replica = await openReplica({
        ...${JSON.stringify({ id: 0, servers: [{ id: 0, port }], dataDir: directory })},
        stateMachine: { apply: async () => {}, snapshot: () => '', restore: () => {} },
      });
      ${onClosed}
      await replica.propose('a').catch((error) => console.log(error.code));`;
    const child = spawn(process.execPath, ['--input-type=module', '-e', program], {
      cwd: root,
    });
    let output = '';
    for (const stream of [child.stdout, child.stderr])
      stream.on('data', (chunk: Buffer) => (output += chunk.toString()));
    const [code] = (await once(child, 'close')) as [number];
    return { code, output };
  };
  try {
    const handled = await run('replica.closed.catch(({ message }) => console.log(message));');
    assert.match(handled.output, /^STOPPED\napply returned a promise: .*\n$/);
    assert.equal(handled.code, 0);
    const unhandled = await run('');
    assert.match(unhandled.output, /KvraftError: apply returned a promise/);
    assert.equal(unhandled.code, 1);
  } finally {
    rmSync(directory, { recursive: true, force: true });
  }
});

test('a failed openReplica stops all activity in the data directory, which can then be opened again', async () => {
  const dataDir = mkdtempSync(join(tmpdir(), 'kvraft-test-'));
  const [port = 0] = await freePorts(1);
  const stateMachine = { apply: String, snapshot: () => '', restore: () => undefined };
  const open = () => openReplica({ id: 0, servers: [{ id: 0, port }], dataDir, stateMachine });
  const identity = {
    format: 1,
    serverId: 0,
    generation: 0,
    incarnation: '0123456789abcdef',
    clusterId: '',
    foundingServers: [0],
    logCreated: false,
    pins: {},
  };
  // Make the identity file's rewrite fail, which happens after the log is opened.
  const obstacle = join(dataDir, 'identity.json.new');
  writeFileSync(join(dataDir, 'identity.json'), JSON.stringify(identity));
  mkdirSync(obstacle);
  try {
    await assert.rejects(open(), { code: 'INVALID_CONFIG', message: /EISDIR/ });
    assert.deepEqual(readdirSync(join(dataDir, 'log')), ['0000000001.wal', 'hard-state']);
    rmdirSync(obstacle);
    await using replica = await open();
    assert.equal(await replica.propose('a'), 'a');
  } finally {
    rmSync(dataDir, { recursive: true, force: true });
  }
});
