import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';
import { request as httpRequest } from 'node:http';
import { connect as connectPlain } from 'node:net';
import { json } from 'node:stream/consumers';
import { openTls } from '#dist/common/tls/open-tls.js';
import { Authority } from '../../support/common/tls/authority.ts';
import { freePorts } from '../../support/ports.ts';
import { executableOf, ProcessCluster, until, useProductionTimeouts } from '../../support/processes.ts';

useProductionTimeouts();

process.env['NODE_OPTIONS'] = `--import=${new URL('../../support/slow-values.js', import.meta.url).href}`;

const kvraft = executableOf(join(import.meta.dirname, '..', '..', '..', '..'));
/** Each write takes 2 ms, so the entry outlasts the keepalives between servers and the request timeout. */
const WRITES = 9_000;
const SCRIPT = `for i = 1, ${WRITES} do redis.call('set', 'k' .. i, 'slow in all') end return redis.call('incr', 'runs')`;

for (const hasTls of [false, true]) {
  test(`a script of 18 seconds costs others only time ${hasTls ? 'with' : 'without'} TLS`, async () => {
    const ports = await freePorts(6);
    await using cluster = await ProcessCluster.create(3, {}, (id) => ({
      HttpPort: ports[id],
      EtcdPort: ports[3 + id],
    }));
    const authority = await Authority.create(cluster.folder);
    const files = hasTls ? await authority.issue('server', { hosts: ['127.0.0.1'] }) : undefined;
    const tls = (cluster.tls = files === undefined ? null : await openTls(files));
    for (const id of cluster.ids) cluster.configure(id, { tls: files });
    const post = <T>(port: number, path: string, body: object): Promise<T> =>
      new Promise((resolve, reject) => {
        const address = { host: '127.0.0.1', port };
        const createConnection = () => tls?.connect(address) ?? connectPlain(address);
        const options = {
          ...address,
          path,
          method: 'POST',
          headers: { 'content-type': 'application/json' },
          createConnection,
        };
        httpRequest(options, (response) => resolve(json(response) as Promise<T>))
          .on('error', reject)
          .end(JSON.stringify(body));
      });
    const redis = (id: number, ...args: string[]) => post(ports[id]!, '/v1/redis', { commands: [args] });
    cluster.startAll();
    await cluster.leader();
    await until(
      'the cluster has upgraded',
      async () => JSON.stringify(await redis(0, 'eval', 'return 1', '0')) === '{"replies":[1]}',
    );
    const { term } = await cluster.converged();
    const leader = await cluster.leader();

    let isOver = false;
    const holders = cluster.ids.map(async (id) => {
      const { ID } = await post<{ ID: string }>(ports[3 + id]!, '/v3/lease/grant', { TTL: 3 });
      for (let isLast = false; !isLast; await sleep(1_000)) {
        isLast = isOver;
        const reply = await post<{ result?: { TTL?: string } }>(ports[3 + id]!, '/v3/lease/keepalive', {
          ID,
        });
        assert.equal(reply.result?.TTL, '3', `through server ${id}: ${JSON.stringify(reply)}`);
      }
    });
    const work = async (): Promise<void> => {
      await sleep(1_500);
      const script = redis(leader, 'eval', SCRIPT, '0');
      await sleep(2_000);
      const config = join(cluster.folder, `config-${leader}.json`);
      const probe = await promisify(execFile)(process.execPath, [
        kvraft,
        'probe',
        String(leader),
        '--live',
        '--config',
        config,
      ]);
      assert.equal(probe.stdout, 'live\n');
      assert.deepEqual(await script, { replies: [1] });
      for (const id of cluster.ids) assert.deepEqual(await redis(id, 'get', 'runs'), { replies: ['1'] });
    };
    await Promise.all([...holders, work().finally(() => (isOver = true))]);
    assert.equal((await cluster.converged()).term, term);

    // A frozen process keeps its connections open, like a machine that has lost power.
    const others = cluster.ids.filter((id) => id !== leader);
    const slowOnLeader = SCRIPT.replace('slow in all', `slow in ${cluster.pid(leader)}`);
    redis(leader, 'eval', slowOnLeader, '0').catch(() => undefined);
    await sleep(3_000);
    cluster.signal('SIGSTOP', leader);
    const leads = async (): Promise<boolean> =>
      (await Promise.all(others.map((id) => cluster.status(id)))).some((row) => row?.role === 'leader');
    await until('another server leads', leads, 8_000);
    await cluster.kill('SIGKILL', leader);
    cluster.start(leader);
    const hasReplayed = async (): Promise<boolean> =>
      ((await cluster.status(leader))?.leaderId ?? null) !== null;
    await until('the server has replayed its log', hasReplayed, 120_000);
    await cluster.converged();
    assert.deepEqual(await redis(leader, 'get', 'runs'), { replies: ['2'] });
  });
}
