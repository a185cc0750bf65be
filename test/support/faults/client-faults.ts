/** Clients that reach a limit, or are locked out. */
import assert from 'node:assert/strict';
import type { Op } from '#dist/api/ops.js';
import { parseReply } from '#dist/api/rpc/rpc-replies.js';
import { limits } from '#dist/common/limits.js';
import { until } from '../processes.ts';
import { RawSocket } from '../raw-socket.ts';
import { asAdmin, enableAuthentication } from '../secure-cluster.ts';
import { runPrinted } from './advice.ts';
import type { FaultCluster } from './fault-cluster.ts';
import type { Fault } from './fault.ts';
import { connectRaw } from './raw-rpc.ts';

const MIB = 2 ** 20;

const times = <T>(count: number, create: (at: number) => T): T[] =>
  Array.from({ length: count }, (_, at) => create(at));

/** Opens a Redis connection to server 0, and sends these bytes. */
async function openRedis(cluster: FaultCluster, bytes: string): Promise<RawSocket> {
  const socket = await RawSocket.connect(cluster.redisPort(0));
  cluster.defer(() => socket[Symbol.dispose]());
  void socket.send(bytes);
  return socket;
}

const closeAll = (sockets: readonly RawSocket[]): void =>
  sockets.forEach((socket) => socket[Symbol.dispose]());

export const CLIENT_FAULTS: readonly Fault[] = [
  {
    name: 'the connections run out',
    size: 1,
    settings: { connectionsMax: 20 },
    code: 'resource-low',
    summary: /out of client connections: \d+ of 20/,
    advice: /close unused clients/,
    async plant(cluster) {
      await cluster.start();
      const sockets = await Promise.all(times(25, () => openRedis(cluster, 'PING\r\n')));
      return { blamed: [0], follow: () => closeAll(sockets) };
    },
  },
  {
    name: 'clients use up the file descriptors',
    size: 1,
    code: 'resource-low',
    summary: /out of file descriptors/,
    advice: /raise the open-file limit .* restart it/,
    async plant(cluster) {
      cluster.servers.openFilesMax = 320;
      await cluster.start();
      const connectAll = (): Promise<unknown> => Promise.all(times(62, () => openRedis(cluster, 'PING\r\n')));
      await connectAll();
      return {
        blamed: [0],
        async follow() {
          cluster.servers.openFilesMax = 1_024;
          await cluster.restart(0);
          await cluster.servers.leader();
          await connectAll();
        },
      };
    },
  },
  {
    name: 'stalled clients use up the buffer space',
    size: 1,
    settings: { memoryBytesMax: '512MiB' },
    code: 'resource-low',
    summary: /run out of buffer space/,
    advice: /^stop the clients .* 30 seconds/,
    async plant(cluster) {
      const skip = await cluster.startWithClocks();
      const unfinished = `*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$${10 * MIB}\r\n${'x'.repeat(9 * MIB)}`;
      const sockets = await Promise.all(times(4, () => openRedis(cluster, unfinished)));
      return {
        blamed: [0],
        async follow() {
          closeAll(sockets);
          await cluster.write();
          skip(30);
        },
      };
    },
  },
  {
    name: 'the sessions run out',
    size: 1,
    code: 'resource-low',
    summary: /the cluster has run out of sessions/,
    advice: /^close unused clients/,
    async plant(cluster) {
      await cluster.start();
      const rpc = await connectRaw(cluster);
      const free = limits.sessionsMax - (await cluster.servers.converged()).sessions;
      const sessions = await Promise.all(
        times(free, () => rpc.send({ type: 'register' }, parseReply.register)),
      );
      return {
        blamed: [],
        follow: () =>
          Promise.all(sessions.map(({ session }) => rpc.send({ type: 'end-session', session }, () => null))),
      };
    },
  },
  {
    name: 'the leases run out',
    size: 1,
    code: 'resource-low',
    summary: /the cluster has run out of leases/,
    advice: /^revoke unused leases/,
    async plant(cluster) {
      await cluster.start();
      const rpc = await connectRaw(cluster);
      const { session } = await rpc.send({ type: 'register' }, parseReply.register);
      let number = 0;
      const run = (ops: Op[]) =>
        rpc.send(
          { type: 'batch', session, number: ++number, lowest: number, atomic: false, ops, fence: null },
          parseReply.batch,
        );
      const batches: number[][] = [];
      while (1_000 * batches.length < limits.leasesMax) {
        const { results } = await run(times(1_000, () => ({ op: 'lease-grant', ttlMs: 3_600_000 })));
        batches.push(results.map(({ lease = 0 }) => lease));
      }
      return {
        blamed: [],
        async follow() {
          for (const leases of batches.slice(0, 20))
            await run(leases.map((lease) => ({ op: 'lease-revoke', lease })));
        },
      };
    },
  },
  {
    name: 'the watches run out',
    size: 1,
    code: 'resource-low',
    summary: /out of watches/,
    advice: /^close unused watches and blocked commands/,
    async plant(cluster) {
      await cluster.start();
      const wait = `BLPOP ${times(256, String).join(' ')} 0\r\n`;
      const sockets = await Promise.all(times(limits.watchesMax / 256, () => openRedis(cluster, wait)));
      return { blamed: [0], follow: () => closeAll(sockets) };
    },
  },
  {
    name: 'unfinished ranges use up the scans',
    size: 1,
    code: 'resource-low',
    summary: /run out of concurrent scans/,
    advice: /close the ranges/,
    async plant(cluster) {
      await cluster.start();
      const [client, rpc] = [await cluster.connect(0), await connectRaw(cluster)];
      const range = {
        type: 'range',
        stale: false,
        start: '',
        end: null,
        reverse: false,
        entriesMax: 1,
        keysOnly: true,
      } as const;
      for (let scan = 0; scan < limits.pinsMax; scan++) {
        await client.put(`key/${scan}`, 'x');
        await rpc.send(range, parseReply.range);
      }
      return { blamed: [0], follow: () => rpc.close() };
    },
  },
  {
    name: 'a storage quota is used up',
    size: 1,
    code: 'quota-nearly-used',
    summary: /"jobs\/" is used up: 1 of 1 keys/,
    advice: /raise it with `kvraft quota set/,
    async plant(cluster) {
      const skip = await cluster.startWithClocks();
      const client = await cluster.connect(0);
      await client.quotas.set('jobs/', { keys: 1 });
      await client.put('jobs/1', 'x');
      await assert.rejects(client.put('jobs/2', 'x'), { code: 'QUOTA_EXCEEDED' });
      return {
        blamed: [],
        async follow(problem) {
          assert.equal((await cluster.status()).problems[1]?.code, 'requests-refused');
          assert.match(await runPrinted(problem, 'du'), /jobs\//);
          await runPrinted(problem, 'quota set', 'jobs/', '10');
          await client.put('jobs/2', 'x');
          skip(600);
        },
      };
    },
  },
  {
    name: 'a rate quota is used up',
    size: 1,
    code: 'requests-refused',
    summary: /the limit rateQuota/,
    advice: /raise the quota .* ten minutes/,
    async plant(cluster) {
      const skip = await cluster.startWithClocks();
      await (await cluster.connect(0)).quotas.set('jobs/', { requests: 1 });
      const isRefused = async (): Promise<boolean> =>
        (await Promise.all(times(20, () => cluster.request(0, '/v1/keys/jobs/1', 'x')))).some(
          ({ status }) => status === 429,
        );
      assert.ok(await isRefused());
      return {
        blamed: [0],
        async follow(problem) {
          assert.match(await runPrinted(problem, 'top'), /rateQuota/);
          await runPrinted(problem, 'quota set', 'jobs/', '1000');
          assert.ok(!(await isRefused()));
          skip(600);
        },
      };
    },
  },
  {
    name: 'a script exceeds its memory',
    size: 1,
    code: 'requests-refused',
    summary: /the limit redisScriptBytesMax/,
    advice: /raise it .* ten minutes/,
    async plant(cluster) {
      const skip = await cluster.startWithClocks();
      assert.equal((await cluster.run('settings', 'set', 'redisScriptBytesMax', '1MiB')).code, 0);
      const evaluate = async (): Promise<string> => {
        const socket = await openRedis(cluster, `EVAL "return #string.rep('x', 4000000)" 0\r\n`);
        return until('the script has run', async () => socket.text.endsWith('\n') && socket.text);
      };
      assert.match(await evaluate(), /^-/);
      return {
        blamed: [0],
        async follow(problem) {
          await runPrinted(problem, 'settings set', '64MiB');
          assert.equal(await evaluate(), ':4000000\r\n');
          skip(600);
        },
      };
    },
  },
  {
    name: 'an application is locked out',
    size: 1,
    code: 'logins-failing',
    summary: /logins of user "ada" from 127\.0\.0\.1/,
    advice: /valid password .* two minutes/,
    async plant(cluster) {
      const skip = await cluster.startWithClocks();
      await enableAuthentication((login) => cluster.connect(0, login));
      const { KVRAFT_USER: user, KVRAFT_PASSWORD: password } = asAdmin;
      cluster.login = `${user}:${password}`;
      for (let attempt = 0; attempt < 5; attempt++)
        await assert.rejects(cluster.connect(0, { user, password: 'an outdated password' }), {
          code: 'UNAUTHENTICATED',
        });
      return {
        blamed: [0],
        async follow() {
          await cluster.connect(0, { user, password });
          skip(120);
        },
      };
    },
  },
];
