/** Real servers, monitors and library replicas run on copies of their data directories. */
import assert from 'node:assert/strict';
import fs from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { openReplica, type Replica } from 'kvraft/raft';
import type { Problem } from '#dist/api/http/problems.js';
import { commandIn, kvraft, type Program } from '../../support/command.ts';
import {
  connectTo,
  createWithTls,
  pathIn,
  runAsAdmin,
  startWithData,
  untilIn,
  untilIntegrity,
  whole,
} from '../../support/known-data.ts';
import { freePorts } from '../../support/ports.ts';
import { ProcessCluster, STEADY, until } from '../../support/processes.ts';

function copy(from: string, to: string): void {
  fs.cpSync(from, to, { recursive: true, filter: (path) => !fs.statSync(path).isSocket() });
}

/** Copies the directory of a stopped member. The returned function puts that copy in its place. */
function snapshot(directory: string): () => void {
  copy(directory, `${directory}.copy`);
  return () => {
    fs.rmSync(directory, { recursive: true });
    fs.renameSync(`${directory}.copy`, directory);
  };
}

async function problemOf(cluster: ProcessCluster, code: string): Promise<Problem | undefined> {
  const { problems } = JSON.parse((await runAsAdmin(cluster, 'status', '--json')).stdout) as {
    problems: Problem[];
  };
  return problems.find((problem) => problem.code === code);
}

/** Copies a server's directory. `start` runs the copy with the same configuration, on another loopback address. */
async function prepareClone(cluster: ProcessCluster, id: number) {
  const env = { KVRAFT_BIND: '127.0.0.2', KVRAFT_PATH: join(cluster.folder, 'clone') };
  const directory = join(env.KVRAFT_PATH, `server-${id}`);
  await cluster.kill('SIGTERM', id);
  copy(pathIn(cluster, id), directory);
  cluster.start(id);
  await whole(cluster);
  const start = (): Program =>
    cluster.adopt(commandIn({ env }, 'server', String(id), '--config', cluster.configFile));
  return { directory, start };
}

for (const engine of ['raft', 'primary-backup']) {
  test(`${engine}: a clone is refused and reported, even while its original is down`, async () => {
    await using cluster = await createWithTls(engine, STEADY);
    await startWithData(cluster);
    const [, id] = await whole(cluster);
    const { start } = await prepareClone(cluster, id);
    const before = await cluster.status(id);
    cluster.logs.clear();

    let clone = start();
    const found = await untilIn(cluster, 'the clone is reported', () => problemOf(cluster, 'clone-running'));
    assert.match(
      found.summary,
      new RegExp(`server ${id}: process ${clone.process.pid} at .* process ${cluster.pid(id)} at `),
    );
    assert.match(found.nextStep, /^stop the clone/);
    await until('the clone keeps its data', async () => clone.stderr.includes('would displace the original'));
    await using db = await connectTo(cluster, [id]);
    await db.put('after', '1');
    assert.equal((await cluster.status(id))?.term, before?.term);
    assert.doesNotMatch([...cluster.logs.values()].join(), /lost the connection/);

    await cluster.kill('SIGKILL', id);
    clone.process.kill('SIGKILL');
    await clone.ended();
    clone = start();
    await untilIn(cluster, 'the clone is still refused', async () =>
      (await problemOf(cluster, 'clone-running'))?.summary.includes(`process ${clone.process.pid} `),
    );
    assert.match(clone.stderr, /to be stopped, because it is a clone/);

    clone.process.kill('SIGTERM');
    assert.equal((await clone.ended()).code, 0);
    cluster.startRebuild(id);
    await whole(cluster);
    await untilIn(cluster, 'no server reports a clone', async () =>
      (await Promise.all(cluster.ids.map((each) => cluster.status(each)))).every(
        (row) => row?.clones?.length === 0,
      ),
    );
    await untilIn(cluster, 'the problem is gone', async () => !(await problemOf(cluster, 'clone-running')));
  });
}

test('a damaged clone does not rebuild itself beside its original', async () => {
  await using cluster = await createWithTls('raft', {});
  await startWithData(cluster);
  const [, id] = await whole(cluster);
  const { directory, start } = await prepareClone(cluster, id);
  fs.rmSync(join(directory, 'log'), { recursive: true });
  const { code, stderr } = await start().ended();
  assert.equal(code, 3);
  assert.match(stderr, /cannot repair itself: it is a clone/);
});

for (const remedy of ['rebuild', 'recovery']) {
  test(`a diverged server keeps its writes until a ${remedy}`, async () => {
    await using cluster = await createWithTls('raft', {});
    await startWithData(cluster);
    const [id, ...others] = await whole(cluster);
    const valueAt = async (server: number): Promise<string | undefined> => {
      await using db = await connectTo(cluster, [server]);
      return (await db.get('side'))?.string();
    };
    const put = async (server: number, value: string): Promise<void> => {
      await using db = await connectTo(cluster, [server]);
      await db.put('side', value);
    };
    await cluster.kill('SIGTERM', ...others);
    const restore = snapshot(pathIn(cluster, others[0]));
    cluster.start(others[0]);
    await put(id, 'diverged');
    const term = (await cluster.status(id))?.term ?? Infinity;
    await cluster.kill('SIGKILL', others[0]);
    await cluster.kill('SIGTERM', id);
    restore();
    // The copy has forgotten its votes too, so its side can repeat a term.
    do {
      await cluster.kill('SIGTERM', ...cluster.running);
      cluster.start(...others);
    } while (((await cluster.status(await cluster.leader()))?.term ?? 0) <= term);
    await put(others[0], 'majority');

    cluster.start(id);
    await untilIntegrity(cluster, id, ({ verdict }) => verdict === 'diverged');
    await cluster.kill('SIGKILL', id);
    cluster.start(id);
    await untilIntegrity(cluster, id, ({ repairObstacle }) => repairObstacle.includes('only copy'));
    const problem = await problemOf(cluster, 'server-without-data');
    assert.match(problem?.nextStep ?? '', new RegExp(`a-server-has-diverged.*kvraft server ${id} --rebuild`));
    if (remedy === 'rebuild') {
      await cluster.kill('SIGTERM', id);
      cluster.startRebuild(id);
    } else {
      await cluster.kill('SIGTERM', ...others);
      const { code, stderr } = await runAsAdmin(cluster, 'recover', String(id), '--yes');
      assert.equal(code, 0, stderr);
      for (const other of others) cluster.startRebuild(other);
    }
    await whole(cluster);
    for (const each of cluster.ids)
      assert.equal(await valueAt(each), remedy === 'rebuild' ? 'majority' : 'diverged');
  });
}

test('an old copy of the primary waits for the backup, and then rebuilds itself', async () => {
  await using cluster = await ProcessCluster.create({ size: 2, monitors: 1 });
  await cluster.launch();
  const stop = async (id: number): Promise<void> => {
    await cluster.kill('SIGTERM', id);
    await until('the other server is alone', async () => (await cluster.monitors.service())?.backup === null);
  };
  await stop(0);
  const restore = snapshot(join(cluster.folder, 'data', 'server-0'));
  cluster.start(0);
  await cluster.monitors.inSync();
  await stop(1);
  cluster.start(1);
  await cluster.monitors.inSync(({ primary }) => primary === 0);
  const config = ['--config', cluster.configFile];
  assert.equal((await kvraft('put', 'key', 'kept', ...config)).code, 0);
  await cluster.monitors.kill(0);
  await cluster.kill('SIGKILL', 0, 1);

  restore();
  cluster.monitors.start(0);
  cluster.start(0);
  await until('the copy cannot rebuild itself', async () =>
    Boolean((await cluster.status(0))?.integrity?.repairObstacle),
  );
  assert.match(
    (await kvraft('status', ...config)).stdout,
    /server 0 does not vote or serve.*\n.*start the servers that are down/,
  );
  cluster.start(1);
  await cluster.monitors.inSync(({ primary }) => primary === 1);
  await cluster.kill('SIGKILL', 1);
  assert.equal((await kvraft('get', 'key', ...config)).stdout.trim(), 'kept');
});

test('a stale monitor rebuilds itself once the others have a quorum', async () => {
  await using cluster = await ProcessCluster.create({ size: 2, monitors: 3 }, { electionTimeoutMs: 4_000 });
  await cluster.launch();
  const { id: leader, view } = await cluster.monitors.inSync();
  const [id = 0, third = 0] = [0, 1, 2].filter((each) => each !== leader);
  const caughtUp = async (monitor: number): Promise<boolean> =>
    (await cluster.monitors.status(monitor))?.inSync === true;
  await until('all monitors have data', async () => (await caughtUp(id)) && caughtUp(third));
  await cluster.monitors.kill(id);
  const restore = snapshot(join(cluster.folder, 'data', `monitor-${id}`));
  cluster.monitors.start(id);
  await until('the monitor is back', () => caughtUp(id));
  await cluster.monitors.kill(third);
  await cluster.kill('SIGKILL', 0);
  cluster.start(0);
  await cluster.monitors.inSync((status) => status.view > view);
  await cluster.monitors.kill(id);

  restore();
  cluster.monitors.start(id);
  await until(
    'the monitor is stale',
    async () => (await cluster.monitors.status(id))?.verdict?.kind === 'stale',
  );
  const { stdout } = await kvraft('status', '--config', cluster.configFile);
  assert.match(stdout, new RegExp(`monitor ${id} does not vote: .*\\n.*start the monitors that are down`));
  cluster.monitors.start(third);
  await until('the monitor votes again', async () =>
    [leader, third].some((each) => cluster.monitors.logOf(each).includes('a server has joined')),
  );
  assert.equal((await cluster.monitors.status(id))?.verdict, undefined);
});

test('a stale library replica fails until it is opened with rebuild', async (t) => {
  const folder = fs.mkdtempSync(join(tmpdir(), 'kvraft-test-'));
  const servers = (await freePorts(3)).map((port, id) => ({ id, port }));
  const opened: Replica<number>[] = [];
  t.after(async () => {
    await Promise.all(opened.map((replica) => replica.close()));
    fs.rmSync(folder, { recursive: true });
  });
  const open = async (id: number, rebuild = false): Promise<Replica<number>> => {
    let count = 0;
    const stateMachine = {
      apply: () => ++count,
      snapshot: () => String(count),
      restore: (saved: Buffer) => void (count = Number(saved)),
    };
    const replica = await openReplica({
      id,
      servers,
      dataDir: join(folder, String(id)),
      stateMachine,
      rebuild,
      electionTimeoutMs: STEADY.electionTimeoutMs,
    });
    opened.push(replica);
    return replica;
  };
  await Promise.all(servers.map(({ id }) => open(id)));
  await Promise.all(opened.map((replica) => replica.propose('add')));
  const follower = opened.find(({ isLeader }) => !isLeader) as Replica<number>;
  const { id } = follower;
  await follower.close();
  const restore = snapshot(join(folder, String(id)));
  const current = await open(id);
  for (let count = 0; count < 3; count++) await current.propose('add');
  await current.close();

  restore();
  const failure = { code: 'WRONG_INCARNATION', message: /older copy.*`rebuild: true`/ };
  await assert.rejects((await open(id)).closed, failure);
  await assert.rejects(open(id), failure);
  assert.equal(await (await open(id, true)).propose('add'), 7);
});
