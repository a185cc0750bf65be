/** Runs a real etcd, and `etcdctl` against etcd or kvraft. */
import { spawn, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createPrng } from '#dist/base/prng.js';
import { freePorts } from './ports.ts';
import { ProcessCluster, until } from './processes.ts';
import { programFile } from './programs.ts';
import { ProxiedNetwork } from './scenarios/proxied-network.ts';

/** One etcd server in a temporary directory. */
export class EtcdProcess {
  readonly port: number;
  readonly #peerPort: number;
  readonly #folder: string;
  readonly #child: ChildProcess;

  private constructor(folder: string, [port = 0, peerPort = 0]: readonly number[], flags: readonly string[]) {
    this.port = port;
    this.#peerPort = peerPort;
    this.#folder = folder;
    const client = `http://127.0.0.1:${port}`;
    const peer = `http://127.0.0.1:${peerPort}`;
    const options = {
      'data-dir': join(folder, 'data'),
      'listen-client-urls': client,
      'advertise-client-urls': client,
      'listen-peer-urls': peer,
      'initial-advertise-peer-urls': peer,
      'initial-cluster': `default=${peer}`,
      'log-level': 'error',
    };
    const args = Object.entries(options).flatMap(([name, value]) => [`--${name}`, value]);
    this.#child = spawn(programFile('etcd'), [...args, ...flags], { stdio: 'ignore' });
  }

  /** `flags` are added to etcd's command line, and override the defaults. */
  static async start(ports?: readonly number[], flags: readonly string[] = []): Promise<EtcdProcess> {
    const etcd = new EtcdProcess(
      mkdtempSync(join(tmpdir(), 'kvraft-etcd-')),
      ports ?? (await freePorts(2)),
      flags,
    );
    await isHealthy(etcd.port);
    return etcd;
  }

  /** Replaces this etcd with an empty one on the same addresses, which gives it the same cluster ID. */
  async replaceWithEmpty(): Promise<EtcdProcess> {
    await this[Symbol.asyncDispose]();
    return EtcdProcess.start([this.port, this.#peerPort]);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    const exit = once(this.#child, 'exit');
    if (this.#child.kill('SIGKILL')) await exit;
    rmSync(this.#folder, { recursive: true, force: true });
  }
}

/** Waits until the etcd API on a port reports that it is healthy. */
export async function isHealthy(port: number, host = '127.0.0.1'): Promise<void> {
  await until(`port ${port} of ${host} is healthy`, async () => {
    const response = await fetch(`http://${host}:${port}/health`).catch(() => null);
    await response?.body?.cancel();
    return response?.ok;
  });
}

/** A kvraft cluster and its etcd API ports. */
export interface EtcdCluster extends AsyncDisposable {
  readonly cluster: ProcessCluster;
  readonly ports: readonly number[];
}

/** Starts a cluster with the etcd API. `program` is the executable that runs the servers. */
export async function startKvraft(
  size: number,
  extra: object = {},
  program = process.execPath,
): Promise<EtcdCluster> {
  const ports = await freePorts(size);
  const cluster = await ProcessCluster.create(size, extra, (id) => ({ EtcdPort: ports[id] }));
  cluster.node = program;
  await startAll(cluster, ports);
  return { cluster, ports, [Symbol.asyncDispose]: () => cluster[Symbol.asyncDispose]() };
}

async function startAll(cluster: ProcessCluster, ports: readonly number[]): Promise<void> {
  cluster.startAll();
  await cluster.leader();
  for (const port of ports) await isHealthy(port);
}

/** A cluster whose servers can be cut off from each other. Clients always reach all of them. */
export interface PartitionableCluster extends EtcdCluster {
  /** Separates one server from the others, and waits until it has noticed and they have a leader. */
  cutOff(id: number): Promise<void>;
  /** Reconnects all servers, and waits until they are healthy. */
  heal(): Promise<void>;
}

export async function startPartitionable(): Promise<PartitionableCluster> {
  const ports = await freePorts(3);
  const cluster = await ProcessCluster.create(3, {}, (id) => ({ EtcdPort: ports[id] }));
  const network = await ProxiedNetwork.between(cluster, createPrng(1));
  await startAll(cluster, ports);
  return {
    ...{ cluster, ports },
    async cutOff(id) {
      network.partition(cluster.ids.filter((other) => other !== id));
      await until(`server ${id} has no leader`, async () => (await cluster.status(id))?.leaderId === null);
      await cluster.leader();
    },
    async heal() {
      network.heal();
      for (const port of ports) await isHealthy(port);
    },
    async [Symbol.asyncDispose]() {
      await cluster[Symbol.asyncDispose]();
      network.close();
    },
  };
}

export interface Ran {
  readonly code: number | null;
  readonly stdout: string;
  readonly stderr: string;
}

export interface RunOptions {
  readonly input?: string;
  /** Interrupts a long-running command once its output matches. The pattern must include the last line. */
  readonly endsAt?: RegExp;
  readonly env?: Readonly<Record<string, string>>;
}

/** Generous timeouts, because checking a password is slow on a busy machine. */
const TIMEOUTS = ['--dial-timeout=30s', '--command-timeout=60s'];
/** A command that runs for longer than this is killed. */
const TIMEOUT_MS = 90_000;

/** Runs `etcdctl` against a port. */
export async function etcdctl(
  port: number,
  args: readonly string[],
  { input = '', endsAt, env = {} }: RunOptions = {},
): Promise<Ran> {
  const child = spawn(programFile('etcdctl'), ['--endpoints', `127.0.0.1:${port}`, ...TIMEOUTS, ...args], {
    env: { PATH: process.env['PATH'], ETCDCTL_API: '3', ...env },
  });
  let stdout = '';
  let stderr = '';
  child.stdout.setEncoding('utf8').on('data', (text: string) => {
    stdout += text;
    if (endsAt?.test(stdout) === true) child.kill('SIGINT');
  });
  child.stderr.setEncoding('utf8').on('data', (text: string) => (stderr += text));
  // Even an empty write fails if the command has exited already.
  child.stdin.on('error', () => undefined).end(input);
  const timeout = setTimeout(() => child.kill('SIGKILL'), TIMEOUT_MS);
  const [code] = (await once(child, 'close')) as [number | null];
  clearTimeout(timeout);
  return { code, stdout, stderr };
}
