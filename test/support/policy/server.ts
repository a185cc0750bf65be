import assert from 'node:assert/strict';
import { scryptSync } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { makeToken } from '#dist/common/token.js';
import type { AccessChange, Grants } from '#dist/api/access-change.js';
import { freePorts } from '../ports.ts';
import { ProcessCluster, until } from '../processes.ts';
import { binary, memcached, text } from './commands.ts';
import type { Credentials, Ports, Protocol } from './entry.ts';
import { etcdJson, grpc } from './etcd.ts';
import { http } from './http.ts';
import { httpRedis, rpcRedis } from './redis-blocks.ts';
import { redisChannels, redisKeys } from './redis.ts';
import { rpc, RpcConnection } from './rpc.ts';

/** All protocols. The cast is safe because an entry only receives connections of its own protocol. */
export const protocols = [
  http,
  grpc,
  etcdJson,
  rpc,
  text,
  memcached,
  binary,
  redisKeys,
  redisChannels,
  httpRedis,
  rpcRedis,
] as unknown as readonly Protocol[];

export interface AuditLine {
  readonly user: string;
  readonly protocol: string;
  readonly action: string;
  readonly target: string;
  readonly allowed: boolean;
}

export const setRole = (role: string, grants: Partial<Grants>): AccessChange => ({
  ...{ action: 'set-role', role, grants: { read: [], write: [], manage: [], ...grants } },
});

/** The hash has a low cost, because the tests log in thousands of times. */
export function setPassword(user: string, password: string, roles?: readonly string[]): AccessChange {
  const hash = scryptSync(password, 'salt', 32, { N: 2, r: 1, p: 1 }).toString('base64');
  return {
    action: 'set-user',
    user,
    ...(roles && { roles }),
    password: { salt: btoa('salt'), hash, cost: [2, 1, 1] },
  };
}

export function newToken(user: string): Credentials & { readonly id: string; readonly change: AccessChange } {
  const { id, hash, text } = makeToken();
  return { user, secret: text, id, change: { action: 'add-token', user, token: id, hash, ttlMs: 0 } };
}

/** Creates an administrator on a server without authentication. */
export async function createRoot({ ClientPort }: Ports): Promise<Credentials> {
  const login = newToken('root');
  using anonymous = new RpcConnection(ClientPort);
  await anonymous.register();
  await anonymous.change({ action: 'set-user', user: 'root', roles: ['admin'] }, login.change);
  return login;
}

/** One real server with all protocols, authentication and the audit log. */
export class PolicyServer {
  readonly ports: Ports;
  /** An administrator's credentials. `root` is that administrator's connection. */
  readonly login: Credentials;
  readonly root: RpcConnection;
  readonly #cluster: ProcessCluster;
  #marks = 0;

  private constructor(cluster: ProcessCluster, ports: Ports, login: Credentials, root: RpcConnection) {
    this.#cluster = cluster;
    this.ports = ports;
    this.login = login;
    this.root = root;
  }

  static async start(settings: object = {}, audited: readonly string[] = []): Promise<PolicyServer> {
    const [HttpPort = 0, EtcdPort = 0, MemcachedPort = 0, RedisPort = 0] = await freePorts(4);
    const auditLog = { file: 'audit.log', reads: audited, writes: audited };
    // A leader with a slow disk would step down, and the term is part of many replies.
    const diskStallMsMax = 600_000;
    const cluster = await ProcessCluster.create(1, { auditLog, diskStallMsMax, ...settings }, () => ({
      HttpPort,
      EtcdPort,
      MemcachedPort,
      RedisPort,
    }));
    try {
      cluster.startAll();
      await cluster.leader();
      const ports = {
        ClientPort: cluster.address(0).ClientPort,
        HttpPort,
        EtcdPort,
        MemcachedPort,
        RedisPort,
      };
      const login = await createRoot(ports);
      const server = new PolicyServer(cluster, ports, login, await rpc.connect(ports, login));
      await server.enableAuthentication();
      return server;
    } catch (error) {
      await cluster[Symbol.asyncDispose]();
      throw error;
    }
  }

  enableAuthentication(): Promise<void> {
    return this.root.change({ action: 'switch', on: true });
  }

  /** Resolves once the existing keys count against the quotas. */
  async setQuotas(
    ...quotas: readonly Omit<Extract<AccessChange, { action: 'set-quota' }>, 'action'>[]
  ): Promise<void> {
    await this.root.change(...quotas.map((quota) => ({ action: 'set-quota', ...quota }) as const));
    await until('the quotas are counted', async () => {
      const { verdict, text } = await this.root.send({ type: 'access', after: '' });
      assert.equal(verdict, 'ok');
      return !text.includes('"isCounted\\":false');
    });
  }

  /** Returns a string that changes whenever a key, user, role or token changes. */
  async counters(): Promise<string> {
    using etcd = await grpc.connect(this.ports, this.login);
    const { text } = await etcd.call('AuthStatus', {});
    assert.match(text, /"authRevision":\d+.*"revision":\d+/);
    return text;
  }

  /** The audit log, including every request that has been answered. */
  async audit(): Promise<AuditLine[]> {
    const mark = `audit-mark-${++this.#marks}`;
    await this.root.change(setRole(mark, {}));
    const log = await until('the audit log is written', async () => {
      const log = readFileSync(join(this.#cluster.folder, 'audit.log'), 'utf8');
      return log.includes(`"${mark}"`) && log;
    });
    return log
      .split('\n')
      .slice(0, -1)
      .map((line) => JSON.parse(line) as AuditLine);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.root[Symbol.dispose]();
    await this.#cluster[Symbol.asyncDispose]();
  }
}
