/** Members that are down, have the wrong data, or are badly maintained. */
import assert from 'node:assert/strict';
import { readdirSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { cp } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { Command, commandIn } from '../command.ts';
import { flipBit, offsetsOf } from '../damage.ts';
import { LARGE } from '../known-data.ts';
import { until } from '../processes.ts';
import { printedCommand } from './advice.ts';
import type { FaultCluster } from './fault-cluster.ts';
import type { Fault } from './fault.ts';

const MIB = 2 ** 20;

function empty(directory: string): void {
  for (const name of readdirSync(directory)) rmSync(join(directory, name), { recursive: true });
}

/** Stops a server, copies its data directory, and starts it again. Returns the copy. */
async function copyData(cluster: FaultCluster, id: number): Promise<string> {
  const { servers } = cluster;
  const copy = join(servers.folder, 'copy', `server-${id}`);
  await servers.kill('SIGTERM', id);
  await cp(cluster.disk(id).folder, copy, { recursive: true, filter: (path) => !statSync(path).isSocket() });
  servers.start(id);
  await servers.converged();
  return copy;
}

export const MEMBER_FAULTS: readonly Fault[] = [
  ...(['raft', 'primary-backup'] as const).map((engine): Fault => ({
    name: 'the leader dies',
    engine,
    code: 'server-down',
    summary: /is not responding; /,
    advice: /^read the end of its log, and start it/,
    async plant(cluster) {
      const [leader] = await cluster.start();
      await cluster.servers.kill('SIGKILL', leader);
      return { blamed: [leader], follow: () => cluster.servers.start(leader) };
    },
  })),
  {
    name: 'a follower is frozen',
    code: 'server-down',
    summary: /tolerates no failure/,
    advice: /process is frozen/,
    async plant(cluster) {
      const [, follower] = await cluster.start();
      cluster.servers.signal('SIGSTOP', follower);
      return {
        blamed: [follower],
        unready: [follower],
        follow: () => cluster.servers.signal('SIGCONT', follower),
      };
    },
  },
  {
    name: 'the quorum is lost',
    code: 'no-quorum',
    summary: /1 of 3 voters is up/,
    advice: /^start the servers that are down/,
    exitCode: 1,
    async plant(cluster) {
      const [leader, ...followers] = await cluster.start();
      await cluster.servers.kill('SIGKILL', ...followers);
      return { blamed: [], unready: [leader], follow: () => cluster.servers.start(...followers) };
    },
  },
  {
    name: 'the monitor dies',
    engine: 'primary-backup',
    code: 'monitor-down',
    summary: /there is no failover/,
    advice: /start it/,
    async plant(cluster) {
      await cluster.start();
      await cluster.servers.monitors.kill(0);
      return { blamed: [], follow: () => cluster.servers.monitors.start(0) };
    },
  },
  {
    name: 'a server has lost its data',
    code: 'server-without-data',
    summary: /has no data/,
    advice: /restart it with `kvraft server/,
    exitCode: 3,
    async plant(cluster) {
      const { servers } = cluster;
      await cluster.start();
      await servers.kill('SIGTERM', 2);
      empty(cluster.disk(2).folder);
      servers.start(2);
      return {
        blamed: [2],
        unready: [2],
        async follow(problem) {
          await servers.kill('SIGTERM', 2);
          servers.adopt(new Command(...printedCommand(problem, 'server'), '--config', servers.configFile));
        },
      };
    },
  },
  {
    name: 'a server starts from an old copy, without space for its rebuild',
    code: 'server-without-data',
    summary: /does not vote or serve/,
    advice: /MiB more disk space; add disk space/,
    exitCode: 3,
    async plant(cluster) {
      const { servers } = cluster;
      const [leader, follower] = await cluster.start();
      const disk = cluster.disk(follower);
      const client = await cluster.connect(leader);
      for (let key = 0; key < 20; key++) await client.put(`bulk/${key}`, Buffer.alloc(MIB));
      await servers.converged();
      // A server that is short of space would otherwise free enough of it by cutting its log.
      disk.resizeToLeave(15 * MIB);
      await until(
        'the log is cut',
        async () => ((await servers.status(follower))?.walBytesOnDisk ?? Infinity) < 4 * MIB,
      );
      const copy = await copyData(cluster, follower);
      await client.put('newer', 'x');
      await servers.converged();
      await servers.kill('SIGTERM', follower);
      empty(disk.folder);
      await cp(copy, disk.folder, { recursive: true });
      disk.resizeToLeave(12 * MIB);
      servers.start(follower);
      return { blamed: [follower], unready: [follower], follow: () => disk.remount('size=1g') };
    },
  },
  {
    name: 'a clone of a server runs',
    code: 'clone-running',
    summary: /refuses a clone of server/,
    advice: /^stop the clone/,
    async plant(cluster) {
      const { servers } = cluster;
      const [, follower] = await cluster.start();
      const env = { KVRAFT_BIND: '127.0.0.2', KVRAFT_PATH: dirname(await copyData(cluster, follower)) };
      const clone = servers.adopt(
        commandIn({ env }, 'server', String(follower), '--config', servers.configFile),
      );
      return { blamed: [follower], follow: () => clone.process.kill('SIGTERM') };
    },
  },
  {
    name: 'a renewed key is invalid',
    size: 1,
    hasTls: true,
    code: 'task-failing',
    summary: /cannot reload its TLS files/,
    advice: /^correct the files/,
    async plant(cluster) {
      await cluster.start();
      const issue = () => cluster.servers.authority.issue('own', { hosts: ['127.0.0.1'] });
      const tls = await issue();
      await cluster.restart(0, { tls });
      writeFileSync(tls.key, '');
      return { blamed: [0], follow: issue };
    },
  },
  {
    name: 'a value is damaged while another server is down',
    code: 'data-damaged',
    summary: /is damaged/,
    advice: /^start the servers that are down/,
    exitCode: 3,
    async plant(cluster) {
      const { servers } = cluster;
      const [leader, follower, third] = await cluster.start();
      await cluster.request(leader, '/v1/keys/large', LARGE);
      await servers.converged();
      // A server checkpoints when it stops.
      await cluster.restart(follower);
      await servers.converged();
      await servers.kill('SIGKILL', third);
      const state = join(cluster.disk(follower).folder, 'state');
      const paths = readdirSync(state, { recursive: true, encoding: 'utf8' }).map((name) =>
        join(state, name),
      );
      for (const path of paths.filter((each) => statSync(each).isFile()))
        for (const offset of offsetsOf(path, LARGE)) flipBit(path, offset);
      assert.match((await cluster.request(follower, '/v1/keys/large')).body, /damaged/);
      return { blamed: [follower], unready: [follower], follow: () => servers.start(third) };
    },
  },
  ...(['raft', 'primary-backup'] as const).map((engine): Fault => ({
    name: 'a clock is wrong',
    engine,
    code: 'clock-skew',
    summary: /(59|60)\.\d s ahead/,
    advice: /^synchronize it/,
    async plant(cluster) {
      const shift = cluster.controlClocks(1);
      await cluster.start();
      shift({ wallMs: 60_000, monotonicMs: 0 });
      return { blamed: [1], follow: () => shift({ wallMs: 0, monotonicMs: 0 }) };
    },
  })),
  {
    name: 'the certificate of the leader expires',
    hasTls: true,
    code: 'certificate-expiring',
    summary: /expired/,
    advice: /^renew it and replace the file/,
    exitCode: 1,
    async plant(cluster) {
      const issue = (id: number, expired = false) =>
        cluster.servers.authority.issue(`server-${id}`, { hosts: ['127.0.0.1'], expired });
      for (const id of cluster.servers.ids) cluster.servers.configure(id, { tls: await issue(id) });
      const [leader] = await cluster.start();
      await issue(leader, true);
      return { blamed: [leader], unready: [leader], follow: () => issue(leader) };
    },
  },
];
