// Runs the same network partition against Redis with Sentinel and against kvraft, and counts the BullMQ jobs that
// each of them loses.
//
//   npm run example:failover
//
// Each system has three servers. While a producer adds jobs, the primary is cut off from the other servers, but not
// from the producer. After the failover, the partition heals and a worker drains the queue. A job is lost if `add`
// succeeded and the worker never received the job.
import { spawn, spawnSync, type ChildProcess } from 'node:child_process';
import { once, type EventEmitter } from 'node:events';
import { existsSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { connect, createServer, type AddressInfo, type Server, type Socket } from 'node:net';
import { homedir, tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { Redis } from 'ioredis';

const HOST = '127.0.0.1';
const MASTER_NAME = 'kvraft';
const IDS = [0, 1, 2];
/** The number of jobs to add before the partition, and again after the failover. */
const JOBS_PER_PHASE = 300;
const JOB_INTERVAL_MS = 2;
const TIMEOUT_MS = 60_000;

const root = dirname(fileURLToPath(import.meta.resolve('kvraft/package.json')));
const platforms = join(root, 'test', 'third-party', 'platforms');
const cache = process.env['XDG_CACHE_HOME'] || join(homedir(), '.cache');
const redisServer =
  [join(cache, 'kvraft', 'programs', 'bin', 'redis-server')].find(existsSync) ?? 'redis-server';

/** The part of BullMQ that the example uses. It is optional, so its own types may be missing. */
interface BullMq {
  readonly Queue: new (
    name: string,
    options: object,
  ) => EventEmitter & {
    add(name: string, data: object, options: { jobId: string }): Promise<unknown>;
    getJobCountByTypes(...types: string[]): Promise<number>;
    close(): Promise<void>;
  };
  readonly Worker: new (
    name: string,
    run: (job: { id: string }) => Promise<unknown>,
    options: object,
  ) => EventEmitter & { close(): Promise<void> };
}

/** A running system, as a client sees it. */
interface System {
  readonly sentinelPorts: readonly number[];
  /** The ports at which the servers accept clients. */
  readonly ports: readonly number[];
  /** The index of the server that is the primary before the partition. */
  readonly primary: number;
  /** The links between the primary and the other servers. */
  readonly links: readonly Link[];
  /** Whether the former primary replicates the new one. */
  hasRejoined(): Promise<boolean>;
}

/** A TCP proxy that stands for the network between servers. */
class Link {
  readonly targetPort: number;
  readonly #server = createServer((socket) => this.#accept(socket)).unref();
  readonly #sockets = new Set<Socket>();
  #isCut = false;

  constructor(targetPort: number) {
    this.targetPort = targetPort;
  }

  async open(): Promise<this> {
    await once(this.#server.listen(0, HOST), 'listening');
    return this;
  }

  get port(): number {
    return portOf(this.#server);
  }

  /** Drops all data silently, like an unplugged cable. */
  cut(): void {
    this.#isCut = true;
  }

  /** Forwards data again. The connections that have lost data are reset. */
  heal(): void {
    this.#isCut = false;
    for (const socket of this.#sockets) socket.destroy();
  }

  #accept(client: Socket): void {
    const target = connect(this.targetPort, HOST);
    this.#forward(client, target);
    this.#forward(target, client);
  }

  #forward(from: Socket, to: Socket): void {
    this.#sockets.add(from.setNoDelay());
    from.on('data', (chunk) => this.#isCut || to.write(chunk));
    from.on('error', ignore).on('close', () => {
      this.#sockets.delete(from);
      if (!this.#isCut) to.destroy();
    });
  }
}

const ignore = (): void => undefined;
const portOf = (server: Server): number => (server.address() as AddressInfo).port;

async function freePorts(count: number): Promise<number[]> {
  const servers = Array.from({ length: count }, () => createServer().listen(0, HOST));
  await Promise.all(servers.map((server) => once(server, 'listening')));
  const ports = servers.map(portOf);
  await Promise.all(servers.map((server) => once(server.close(), 'close')));
  return ports;
}

async function until(what: string, holds: () => boolean | Promise<boolean>): Promise<void> {
  const endMs = performance.now() + TIMEOUT_MS;
  while (!(await holds())) {
    if (performance.now() > endMs) throw new Error(`timed out waiting until ${what}`);
    await sleep(100);
  }
}

/** Sends one command on a new connection. Returns the reply as text, or an empty string if the command fails. */
async function ask(port: number, command: string, ...args: string[]): Promise<string> {
  const redis = new Redis(port, HOST, { retryStrategy: () => null, enableReadyCheck: false }).on(
    'error',
    ignore,
  );
  const reply = await redis.call(command, ...args).catch(() => '');
  redis.disconnect();
  return String(reply);
}

const children = new Set<ChildProcess>();

/** Writes a configuration file, and starts a program in the same directory. */
function start(file: string, config: string, program: string, ...args: string[]): void {
  writeFileSync(file, config);
  const child = spawn(program, args, { cwd: dirname(file), stdio: ['ignore', 'ignore', 'inherit'] });
  children.add(child);
  child.once('exit', (code) => {
    if (children.has(child)) throw new Error(`the server of ${file} exited unexpectedly with code ${code}`);
  });
}

function stopAll(): void {
  for (const child of children) child.kill('SIGKILL');
  children.clear();
}

/** Starts a primary, two replicas and three Sentinels, with strict settings against data loss. */
async function startRedis(directory: string): Promise<System> {
  const free = await freePorts(6);
  const [ports, sentinelPorts] = [free.slice(0, 3), free.slice(3)];
  const [primaryPort = 0, ...replicaPorts] = ports;
  const link = await new Link(primaryPort).open();
  const startOn = (port: number, lines: string[], ...args: string[]): void => {
    const config = [`bind ${HOST}`, `port ${port}`, ...lines, ''].join('\n');
    const file = join(directory, `redis-${port}.conf`);
    start(file, config, redisServer, file, ...args);
  };
  for (const port of ports) {
    startOn(port, [
      ...[`dbfilename ${port}.rdb`, `appendfilename ${port}.aof`, 'repl-diskless-sync-delay 0'],
      ...['appendonly yes', 'appendfsync always', 'min-replicas-to-write 1', 'min-replicas-max-lag 1'],
      port === primaryPort ? `replica-announce-port ${link.port}` : `replicaof ${HOST} ${link.port}`,
    ]);
  }
  const replicates = async (port: number): Promise<boolean> =>
    (await ask(port, 'info', 'replication')).includes('master_link_status:up');
  for (const port of replicaPorts) await until('the replicas are in sync', () => replicates(port));
  for (const port of sentinelPorts) {
    const settings = [
      `sentinel monitor ${MASTER_NAME} ${HOST} ${link.port} 2`,
      `sentinel down-after-milliseconds ${MASTER_NAME} 2000`,
      `sentinel failover-timeout ${MASTER_NAME} 5000`,
    ];
    startOn(port, settings, '--sentinel');
  }
  for (const port of sentinelPorts)
    await until('the Sentinels know all servers', async () =>
      (await ask(port, 'sentinel', 'master', MASTER_NAME)).includes('num-slaves,2,num-other-sentinels,2'),
    );
  return { sentinelPorts, ports, primary: 0, links: [link], hasRejoined: () => replicates(primaryPort) };
}

/** Starts three servers with the default settings. Each of them is also a Sentinel. */
async function startKvraft(directory: string): Promise<System> {
  const free = await freePorts(9);
  const ports = free.slice(0, 3);
  const links: { readonly between: readonly number[]; readonly link: Link }[] = [];
  for (const from of IDS) {
    const servers = [];
    for (const to of IDS) {
      const [RedisPort, ClientPort, LogPort = 0] = [free[to], free[3 + to], free[6 + to]];
      const link = from === to ? null : await new Link(LogPort).open();
      if (link !== null) links.push({ between: [from, to], link });
      servers.push({ Id: to, Hostname: HOST, RedisPort, ClientPort, LogPort: link?.port ?? LogPort });
    }
    const file = join(directory, `kvraft-${from}.json`);
    const args = [
      join(root, 'bin', 'kvraft.js'),
      'server',
      String(from),
      '--config',
      file,
      '--log-level',
      'error',
    ];
    start(file, JSON.stringify({ servers }), process.execPath, ...args);
  }
  const accepts = async (port: number): Promise<boolean> => (await ask(port, 'set', 'ready', '1')) === 'OK';
  for (const port of ports) await until('the servers accept writes', () => accepts(port));
  const address = await ask(ports[0] ?? 0, 'sentinel', 'get-master-addr-by-name', MASTER_NAME);
  const primary = ports.findIndex((port) => address === `${HOST},${port}`);
  return {
    ...{ sentinelPorts: ports, ports, primary },
    links: links.flatMap(({ between, link }) => (between.includes(primary) ? link : [])),
    hasRejoined: () => accepts(ports[primary] ?? 0),
  };
}

/** Adds jobs through a partition, processes them, and counts them. This code is the same for both systems. */
async function countJobs(system: System): Promise<{ acknowledged: number; lost: number }> {
  const { sentinelPorts, ports, primary, links } = system;
  const load = createRequire(join(platforms, 'package.json'));
  const { Queue, Worker } = load('bullmq') as BullMq;
  const ioredis = load('ioredis') as { Redis: typeof Redis };
  const connection = new ioredis.Redis({
    name: MASTER_NAME,
    sentinels: sentinelPorts.map((port) => ({ host: HOST, port })),
    // Leave the former primary as soon as a Sentinel announces the failover.
    failoverDetector: true,
    maxRetriesPerRequest: null,
    // The client does not use the links between servers.
    natMap: Object.fromEntries(
      links.map((link) => [`${HOST}:${link.port}`, { host: HOST, port: link.targetPort }]),
    ),
  });
  const queue = new Queue('jobs', { connection }).on('error', ignore);

  const acknowledged = new Set<string>();
  let nextJob = 0;
  const addJobs = async (what: string, counts: () => boolean): Promise<void> => {
    const endMs = performance.now() + TIMEOUT_MS;
    for (let count = 0; count < JOBS_PER_PHASE; await sleep(JOB_INTERVAL_MS)) {
      if (performance.now() > endMs) throw new Error(`timed out adding jobs ${what}`);
      // With an ID, a command that the client resends adds no second job.
      const jobId = `job-${nextJob++}`;
      // A refused job is not acknowledged, so it cannot count as lost.
      if (!(await queue.add('job', {}, { jobId }).catch(ignore))) continue;
      acknowledged.add(jobId);
      if (counts()) count++;
    }
  };
  const isOnFirstPrimary = (): boolean => connection.stream.remotePort === ports[primary];
  await addJobs('before the partition', isOnFirstPrimary);
  console.log(`  ${acknowledged.size} jobs acknowledged; cutting the primary off`);
  for (const link of links) link.cut();
  await addJobs('after the failover', () => !isOnFirstPrimary());
  console.log(
    `  ${acknowledged.size} jobs acknowledged, the last ${JOBS_PER_PHASE} after the failover; healing`,
  );
  for (const link of links) link.heal();
  await until('the former primary has rejoined', () => system.hasRejoined());

  const processed = new Set<string>();
  const worker = new Worker('jobs', async ({ id }) => void processed.add(id), {
    connection,
    concurrency: 20,
  });
  worker.on('error', ignore);
  await until('the queue is empty', async () => (await queue.getJobCountByTypes('waiting', 'active')) === 0);
  console.log(`  ${processed.size} jobs processed`);
  await worker.close();
  await queue.close();
  connection.disconnect();
  return {
    acknowledged: acknowledged.size,
    lost: [...acknowledged].filter((id) => !processed.has(id)).length,
  };
}

const missing = [
  spawnSync(redisServer, ['--version']).status !== 0 &&
    'Redis is missing. Put redis-server on the PATH, or run: node test/third-party/programs/install.mjs redis-server',
  !existsSync(join(platforms, 'node_modules', 'bullmq')) &&
    'BullMQ is missing. Run: npm ci --prefix test/third-party/platforms',
].filter(Boolean);
if (missing.length > 0) {
  console.error(missing.join('\n'));
  process.exit(1);
}

const directory = mkdtempSync(join(tmpdir(), 'kvraft-example-'));
process.on('exit', () => {
  stopAll();
  rmSync(directory, { recursive: true, force: true, maxRetries: 5 });
});
for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => process.exit(1));

const results: string[] = [];
for (const [name, startSystem] of Object.entries({
  'Redis with Sentinel': startRedis,
  kvraft: startKvraft,
})) {
  console.log(name);
  const { acknowledged, lost } = await countJobs(await startSystem(directory));
  stopAll();
  results.push(`${name}: ${acknowledged} jobs acknowledged, ${lost} lost`);
}
console.log(['', ...results].join('\n'));
