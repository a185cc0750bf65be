/** A server in a control group, which gets the requests of the policy tests' tables from many clients at once. */
import assert from 'node:assert/strict';
import type { TestContext } from 'node:test';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { askAdmin } from '#dist/replication/net/admin-client.js';
import { limitedCluster, MIB, type LimitedCluster } from './memory-groups.ts';
import {
  STORED,
  type Credentials,
  type Entry,
  type Fixture,
  type Ports,
  type Protocol,
} from './policy/entry.ts';
import { http } from './policy/http.ts';
import { rpc, setOp, type RpcConnection } from './policy/rpc.ts';
import { createRoot, setPassword, setRole } from './policy/server.ts';
import { anonymousBytesOf, cpuSeconds } from './process-usage.ts';
import { until } from './processes.ts';

/** The directory of another build to test, such as that of an earlier release. */
const BUILD = process.env['KVRAFT_TEST_BUILD'];
const PATIENCE_MS = 600_000;
/** Only these differ from the defaults, so that a busy machine causes no timeout. */
const SETTINGS = { requestTimeoutMs: PATIENCE_MS, diskStallMsMax: PATIENCE_MS };
/** How long the server can answer none of the requests that it has. */
const SILENCE_MS_MAX = 180_000;
/** Stays below the limit on queued logins per address. */
const LOGINS_MAX = 40;

const REFUSAL = /"not-applied","retryable":true|^503 |too many requests|TRYAGAIN/;
const NO_REPLY = /^\s*$|\bclosed$|TIMEOUT|INTERNAL|internal error/;

export interface Request {
  readonly name: string;
  readonly protocol: Protocol;
  readonly entry: Entry<Disposable>;
  /** The size of the value that it writes or reads. */
  readonly valueBytes: number;
}

export class LoadedServer {
  readonly ports: Ports;
  login!: Credentials;
  root!: RpcConnection;
  readonly #t: TestContext;
  readonly #limited: LimitedCluster;
  #serial = 0;

  private constructor(t: TestContext, limited: LimitedCluster) {
    this.#t = t;
    this.#limited = limited;
    this.ports = { ClientPort: limited.cluster.address(0).ClientPort, ...limited.ports[0]! };
  }

  static async start(t: TestContext, mib: number): Promise<LoadedServer> {
    const limited = await limitedCluster(t, 1, mib * MIB, SETTINGS);
    if (BUILD !== undefined) limited.cluster.builds.set(0, BUILD);
    const server = new LoadedServer(t, limited);
    await server.#launch();
    server.login = await createRoot(server.ports);
    server.root = await rpc.connect(server.ports, server.login);
    t.after(() => server.root[Symbol.dispose]());
    await server.enableAuthentication();
    return server;
  }

  get #pid(): number {
    this.#limited.assertAlive('the last step');
    return this.#limited.cluster.pid(0)!;
  }

  async #launch(): Promise<void> {
    const { cluster, assertAlive } = this.#limited;
    cluster.startAll();
    const isReady = async (): Promise<boolean> => {
      assertAlive('its start');
      const status = await cluster.status(0);
      return (
        status?.role === 'leader' && status.clusterId !== '' && status.lastApplied === status.commitIndex
      );
    };
    await until('the server is ready', isReady, PATIENCE_MS);
  }

  /** Kills the server, so that it has to replay its log. */
  async restart(): Promise<void> {
    this.root[Symbol.dispose]();
    await this.#limited.cluster.kill('SIGKILL', 0);
    await this.#launch();
    this.root = await rpc.connect(this.ports, this.login);
  }

  enableAuthentication(): Promise<void> {
    return this.root.change({ action: 'switch', on: true });
  }

  askPeerPort(request: object): Promise<unknown> {
    const { Hostname: host, LogPort: port } = this.#limited.cluster.address(0);
    return askAdmin({ host, port, timeoutMs: PATIENCE_MS }, request);
  }

  /**
   * The memory beyond the accounts: of the process, and of its objects and buffers. The latter leaves out the free memory that the
   * allocator keeps after a load, and mapped files. Releases before 6 export no accounts.
   */
  async unaccounted(): Promise<{ readonly processMib: number; readonly objectsMib: number }> {
    using connection = await http.connect(this.ports, this.login);
    const { body } = await connection.exchange('GET', '/metrics');
    const sum = (name: string): number =>
      [...body.matchAll(new RegExp(`^${name}\\S* (\\d+)$`, 'gm'))].reduce(
        (bytes, [, each]) => bytes + Number(each),
        0,
      );
    const objectBytes = sum('nodejs_heap_size_used_bytes') + sum('nodejs_array_buffers_bytes');
    assert(objectBytes > 0, body.slice(0, 300));
    return {
      processMib: Math.round((sum('kvraft_memory_unaccounted_bytes') || anonymousBytesOf(this.#pid)) / MIB),
      objectsMib: Math.round((objectBytes - sum('kvraft_memory_account_bytes')) / MIB),
    };
  }

  /** Runs one step of a test, and reports the server's peak memory and processor time. */
  async step(name: string, run: () => Promise<string | void>): Promise<void> {
    const { cluster, assertAlive } = this.#limited;
    const startS = cpuSeconds(this.#pid);
    let peakBytes = 0;
    const sampler = setInterval(() => {
      if (cluster.running.length > 0) peakBytes = Math.max(peakBytes, anonymousBytesOf(this.#pid) || 0);
    }, 10);
    try {
      const note = (await run()) ?? 'done';
      const seconds = Math.max(0, cpuSeconds(this.#pid) - startS).toFixed(1);
      const { processMib: unaccounted } = await this.unaccounted();
      this.#t.diagnostic(
        `${name}: ${note}, ${seconds} s, peak ${peakBytes >> 20} MiB, then ${unaccounted} MiB unaccounted`,
      );
    } catch (cause) {
      // A client can notice the end of the server before this process does.
      await cluster.status(0);
      assertAlive(`${name}, at ${peakBytes >> 20} MiB`);
      throw new Error(`${name} failed: ${String(cause).slice(0, 1_000)}`, { cause });
    } finally {
      clearInterval(sampler);
    }
  }

  /** Opens a connection for each protocol. The caller disposes of them. */
  async connect(protocols: readonly Protocol[]): Promise<Disposable[]> {
    const connections: Disposable[] = [];
    for (let at = 0; at < protocols.length; at += LOGINS_MAX) {
      const some = protocols.slice(at, at + LOGINS_MAX);
      connections.push(...(await Promise.all(some.map((each) => each.connect(this.ports, this.login)))));
    }
    return connections;
  }

  /**
   * Sends each request on a connection of its own, and checks that it gets a reply or a clear refusal. The server is stopped until all
   * are in their sockets: they arrive at once, and no client seems to stall while this process encodes the requests of the others.
   */
  async send(requests: readonly Request[]): Promise<string> {
    const fixtures: Fixture[] = [];
    for (const request of requests) fixtures.push(await this.#fixtureFor(request));
    const connections = await this.connect(requests.map(({ protocol }) => protocol));
    const unanswered = new Map(requests.map(({ name }, at) => [at, name]));
    let refused = 0;
    const exchange = async ({ name, entry }: Request, at: number): Promise<void> => {
      const { verdict, text } = await entry.send(connections[at]!, fixtures[at]!).catch((cause: unknown) => {
        throw new Error(`${name} got no reply: ${String(cause)}`, { cause });
      });
      const start = text.slice(0, 300);
      if (verdict !== 'ok' && REFUSAL.test(start)) refused++;
      else if (verdict === 'other' && entry.passes?.test(text) !== true)
        assert.doesNotMatch(start, NO_REPLY, `${name} got: ${start}`);
      unanswered.delete(at);
      silence.refresh();
    };
    let silence!: NodeJS.Timeout;
    const silent = new Promise<never>((_, reject) => {
      const names = (): string => [...new Set(unanswered.values())].join('; ');
      silence = setTimeout(
        () => reject(new Error(`${unanswered.size} requests got no reply: ${names()}`)),
        SILENCE_MS_MAX,
      );
    });
    const { cluster } = this.#limited;
    try {
      cluster.signal('SIGSTOP', 0);
      const resumed = nextTurn().then(() => cluster.signal('SIGCONT', 0));
      await Promise.race([Promise.all([...requests.map(exchange), resumed]), silent]);
      return `${refused} of ${requests.length} refused`;
    } finally {
      clearTimeout(silence);
      for (const connection of connections) connection[Symbol.dispose]();
    }
  }

  async #fixtureFor({
    protocol: { keyPrefix = '' },
    entry: { needs, traits },
    valueBytes,
  }: Request): Promise<Fixture> {
    const { root, login } = this;
    const scratch = `scratch-${++this.#serial}`;
    const prefix = `${keyPrefix}mix/${this.#serial}/`;
    const key = `${prefix}${'k'.repeat(20)}`;
    const value = 'v'.repeat(valueBytes);
    if (needs === 'admin')
      await root.change(setRole(scratch, { read: [prefix] }), setPassword(scratch, 'password', [scratch]));
    const [granted] = traits.includes('lease')
      ? await root.apply([{ op: 'lease-grant', ttlMs: 3_600_000 }])
      : [];
    const lease = granted?.lease ?? 0;
    const hasKey =
      !traits.includes('absent') && (traits.includes('key') || traits.includes('lease') || needs === 'admin');
    const [stored] = hasKey
      ? await root.apply([setOp(key, traits.includes('shows-value') ? value : STORED, lease)])
      : [];
    return { prefix, key, version: stored?.version ?? 1, lease, value, scratch, login };
  }
}
