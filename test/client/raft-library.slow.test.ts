import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, mkdtempSync, readdirSync, rmdirSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { openReplica } from 'kvraft/raft';
import { full } from '../support/full.ts';
import { LedgerCluster } from '../support/ledger-cluster.ts';
import { freePorts } from '../support/ports.ts';
import { until } from '../support/processes.ts';
import { root } from '../support/root.ts';

test('commands are executed once on all replicas while leaders are killed and come back', async () => {
  await using cluster = await LedgerCluster.create();
  const places = new Map<string, number>();
  const unknown: string[] = [];
  let isOver = false;
  const work = async (id: number): Promise<void> => {
    for (let number = 0; !isOver; number++) {
      const line = `${id}.${number}`;
      try {
        places.set(line, await cluster.replica(id).call('propose', line));
      } catch (error) {
        // Nobody answers for a process that was killed.
        assert.equal((error as { outcome?: string }).outcome, 'unknown', JSON.stringify(error));
        unknown.push(line);
        await new Promise((resolve) => setTimeout(resolve, 1));
      }
    }
  };
  const workers = [0, 1, 2].map(work);
  for (const round of [1, 2]) {
    await until('many lines were written', async () => places.size > 100 * round);
    const leader = await until('a leader is known', async () => {
      const id = await cluster.replica(0).call('leader');
      return id === null ? null : { id };
    });
    await cluster.replica(leader.id).kill();
    const written = places.size;
    await until('the others go on', async () => places.size > written + 20);
    cluster.start(leader.id);
  }
  await until('many lines were written', async () => places.size > 300);
  isOver = true;
  await Promise.all(workers);
  const lines = await cluster.lines();
  for (const [line, place] of places) assert.equal(lines[place], line);
  assert.equal(new Set(lines).size, lines.length, 'nothing was executed twice');
  for (const line of lines)
    assert.ok(places.has(line) || unknown.includes(line), `${line}: proposed by nobody`);
});

test(
  'a replica that is far behind, or lost its data, gets the state from the others',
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
    // More than the log keeps, however often a snapshot was taken.
    await write(100);
    const behind = cluster.start(2);
    assert.equal((await cluster.lines()).length, 101);
    assert.equal(await behind.call('restores'), 1);

    await behind.kill();
    const rebuilt = cluster.start(2, { rebuild: true });
    assert.equal((await cluster.lines()).length, 101);
    assert.equal(await rebuilt.call('restores'), 1);
    await second.call('close');
    assert.equal(await second.exit, 0, 'a process ends by itself once its replica is closed');
    await write(1);
    cluster.start(1);
    assert.equal((await cluster.lines()).length, 102, 'a rebuilt replica is one of the majority');
  },
);

test('a replica joins the others, and one that leads is removed', async () => {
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
      `${ids.join(', ')} vote`,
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
  await until('it says so', async () => /it was removed/.test(await removed.call('waiting')));
  await removed.kill();
  await cluster.replica(3).call('propose', 'b');
  assert.deepEqual(await cluster.lines(others), ['a', 'b']);
  await assert.rejects(cluster.replica(3).call('remove', '9'), { message: /the cluster has no server 9/ });
});

test(
  'the example does every job, though a process is killed in the middle of one',
  { skip: !full && 'only in the full tests' },
  async () => {
    let ports: number[];
    do ports = await freePorts(3);
    while (Number(ports[2]) - Number(ports[0]) !== 2);
    const child = spawn(
      process.execPath,
      [join(import.meta.dirname, '..', '..', 'examples', 'job-queue.js')],
      {
        env: { ...process.env, EXAMPLE_PORTS_FROM: String(ports[0]) },
        stdio: ['ignore', 'pipe', 'inherit'],
      },
    );
    let output = '';
    child.stdout.on('data', (chunk: Buffer) => (output += chunk.toString()));
    await once(child, 'close');
    assert.match(output, /process 2 is killed/);
    for (let job = 1; job <= 12; job++) assert.match(output, new RegExp(`has done job ${job}\\n`));
  },
);

test('a process whose replica cannot go on ends, unless it says what it does then', async () => {
  const folder = mkdtempSync(join(tmpdir(), 'kvraft-test-'));
  const [port] = await freePorts(1);
  const run = async (onClosed: string): Promise<{ code: number; output: string }> => {
    const program = `
      import { openReplica } from 'kvraft/raft';
      const replica = await openReplica({
        ...${JSON.stringify({ id: 0, servers: [{ id: 0, port }], dataDir: folder })},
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
    rmSync(folder, { recursive: true, force: true });
  }
});

test('a replica that cannot be opened leaves nothing at work in its folder, which can be opened again', async () => {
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
  // It is written anew when the log is open, and cannot be.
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
