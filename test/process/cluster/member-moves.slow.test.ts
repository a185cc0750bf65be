import assert from 'node:assert/strict';
import { readFileSync, writeFileSync } from 'node:fs';
import { monitorEventLoopDelay } from 'node:perf_hooks';
import { test } from 'node:test';
import { connect, type Client } from '#dist/client/index.js';
import { Bystander } from '../../support/bystander.ts';
import { kvraft } from '../../support/command.ts';
import { done, listMembers, runPrintedCommand } from '../../support/members.ts';
import { freePorts } from '../../support/ports.ts';
import { ProcessCluster, until, useProductionTimeouts } from '../../support/processes.ts';

useProductionTimeouts();

const HOST = '127.0.0.1';
/** The consecutive syncs that a request waits for in a leadership transfer: the term, a vote, the first entry, and its own. */
const SYNCS_IN_TRANSFER = 4;

/** Clients that alternately write and read, and record the latency of the slowest request. */
class Load {
  readonly #clients: readonly Client[];
  readonly #ends: Promise<void>[];
  #runs = true;
  slowestMs = 0;
  requests = 0;

  constructor(clients: readonly Client[]) {
    this.#clients = clients;
    this.#ends = clients.map(async (client, seat) => {
      let value = 0;
      while (this.#runs) {
        value++;
        await this.#time(() => client.put(`counter-${seat}`, String(value)));
        const entry = await this.#time(() => client.get(`counter-${seat}`));
        assert.equal(Buffer.from(entry?.value ?? []).toString(), String(value));
      }
    });
  }

  async #time<T>(request: () => Promise<T>): Promise<T> {
    const startMs = performance.now();
    const answer = await request();
    this.slowestMs = Math.max(this.slowestMs, performance.now() - startMs);
    this.requests++;
    return answer;
  }

  async stop(): Promise<void> {
    this.#runs = false;
    await Promise.all(this.#ends);
  }

  /** Must also run when the test fails, because open clients would keep the process alive. */
  async [Symbol.asyncDispose](): Promise<void> {
    this.#runs = false;
    await Promise.allSettled([...this.#ends, ...this.#clients.map((client) => client.close())]);
  }
}

test('a cluster moves to other hosts under load, without failing a request or delaying it by a second', async (context) => {
  await using cluster = await ProcessCluster.create(3);
  // An unrelated server shows how long other tests stall the disk or the processors during the moves.
  await using control = await ProcessCluster.create(1);
  cluster.startAll();
  control.startAll();
  await Promise.all([cluster.leader(), control.leader()]);
  const servers = cluster.servers.map(({ ClientPort }) => `${HOST}:${ClientPort}`);
  const clients = await Promise.all([0, 1, 2, 3].map(() => connect({ servers })));
  await using load = new Load(clients);
  await until('the clients are sending requests', async () => load.requests > 500);
  // Measure a baseline, because requests also wait on a busy machine.
  const usualMs = load.slowestMs;
  const bystander = await Bystander.start(control.address(0).ClientPort, (client) => client.set('k', 'v'));
  await using _ = { [Symbol.asyncDispose]: async () => void (await bystander.end()) };
  // The bystander misses a stall that falls between two of its requests.
  const ownDelay = monitorEventLoopDelay();
  ownDelay.enable();
  let config = ['--config', cluster.configFile];
  for (const id of cluster.ids) {
    const host = `127.0.0.${id + 2}`;
    const output = await done('member', 'move', String(id), host, ...config);
    assert.match(
      output,
      /^throughout the move, the cluster has 3 voters and tolerates 1 failure\nserver \d is expected at 127/,
    );
    runPrintedCommand(cluster, output, `moved-${id}`);
    await until(`server ${id} has moved`, async () => {
      const members = await listMembers(...config);
      return members.some((member) => member.id === id && member.at?.host === host && member.votes);
    });
    const { ClientPort } = cluster.address(id);
    await until('the old server logs that it has moved', async () =>
      cluster.logs.get(id)?.includes('this server has moved'),
    );
    await cluster.kill('SIGTERM', id);
    config = ['--servers', `${host}:${ClientPort}`];
  }
  const before = load.requests;
  await until('clients continue on the new servers', async () => load.requests > before + 100);
  await load.stop();
  const stallMs = Math.max((await bystander.end()).maxMs, Math.round(ownDelay.max / 1e6));
  ownDelay.disable();
  const [slowest, usual] = [load.slowestMs, usualMs].map(Math.round);
  context.diagnostic(
    `${load.requests} requests, the slowest took ${slowest} ms, before the moves ${usual} ms, elsewhere ${stallMs} ms`,
  );
  assert.ok(load.slowestMs < 1_000 + usualMs + SYNCS_IN_TRANSFER * stallMs, `a request took ${slowest} ms`);
  const stdout = await done('status', ...config);
  assert.equal(stdout.match(/^ +\d +(leader|follower)/gm)?.length, 3, stdout);
});

test('a read replica serves reads and never votes, and a server that was down finds the moved members', async () => {
  await using cluster = await ProcessCluster.create(3);
  cluster.startAll();
  const leader = await cluster.leader();
  const config = ['--config', cluster.configFile];
  await done('put', 'k', 'v', ...config);

  const { ClientPort } = cluster.address(0);
  const output = await done(
    'member',
    'add',
    '7',
    '127.0.0.7',
    '--client-port',
    String(ClientPort),
    '--copy',
    ...config,
  );
  assert.match(
    output,
    /server 7 will be a read replica. As before, the cluster has 3 voters and tolerates 1 failure/,
  );
  runPrintedCommand(cluster, output, 'copy');
  const at = ['--servers', `127.0.0.7:${ClientPort}`];
  await until(
    'the read replica has all data',
    async () => (await kvraft('get', 'k', ...at)).stdout.trim() === 'v',
  );
  await until('the read replica is listed', async () =>
    (await listMembers(...config)).some(({ id, at }) => id === 7 && at !== null),
  );
  assert.match(await done('status', ...config), /^ +7 +copy /m);

  const down = cluster.ids.find((id) => id !== leader) ?? 0;
  await cluster.kill('SIGTERM', down);
  for (const id of cluster.ids.filter((each) => each !== down)) {
    const move = await done('member', 'move', String(id), `127.0.0.${id + 2}`, ...at);
    runPrintedCommand(cluster, move, `moved-${id}`);
    await until(`the old server ${id} logs that it has moved`, async () =>
      cluster.logs.get(id)?.includes('this server has moved'),
    );
    await cluster.kill('SIGTERM', id);
  }
  await done('put', 'k', 'w', ...at);
  cluster.start(down);
  await until('the restarted server has caught up', async () => {
    const status = await cluster.status(down);
    return status?.leaderId !== null && (status?.version ?? 0) >= 2;
  });
  const members = await listMembers(...at);
  assert.deepEqual(
    members.map(({ id, votes }) => [id, votes]),
    [...cluster.ids.map((id) => [id, true]), [7, false]],
  );
});

test('a server can change its host name, and changing its port in config.json moves it', async () => {
  await using cluster = await ProcessCluster.create(3);
  cluster.startAll();
  await cluster.leader();
  const config = ['--config', cluster.configFile];
  const started = await cluster.status(0);
  await done('member', 'move', '0', 'localhost', ...config);
  await until('server 0 is found by its new name', async () =>
    (await listMembers(...config)).some(({ id, at, votes }) => id === 0 && at?.host === 'localhost' && votes),
  );
  assert.equal((await cluster.status(0))?.pid, started?.pid, 'nothing was restarted');
  assert.match(
    await done('status', ...config),
    /config\.json has server 0 at 127\.0\.0\.1 .* uses its recorded address localhost/,
  );

  const [port = 0] = await freePorts(1);
  const text = readFileSync(cluster.configFile, 'utf8');
  writeFileSync(cluster.configFile, text.replace(String(cluster.address(1).ClientPort), String(port)));
  await cluster.kill('SIGTERM', 1);
  cluster.start(1);
  await until('the member list shows the new port', async () =>
    (await listMembers(...config)).some(({ id, at }) => id === 1 && at?.clients[0] === `kvraft:${port}`),
  );
  await cluster.kill('SIGTERM', 0);
  cluster.start(0);
  await cluster.up();
  const [first] = await listMembers(...config);
  assert.equal(first?.at?.host, 'localhost', 'an outdated configuration entry does not move a server');
});
