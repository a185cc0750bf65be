import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import { connect } from 'kvraft/client';
import { openClusterKeys } from '#dist/server/security/cluster-secret.js';
import { readConfig } from '#dist/server/config/config.js';
import { Authority } from './common/tls/authority.ts';
import { PrimaryBackupCluster } from './primary-backup.ts';
import { ProcessCluster, until } from './processes.ts';

type Client = Awaited<ReturnType<typeof connect>>;

const ADMIN = { user: 'ada', password: 'the password of ada' };
const TIMEOUT_MS = 60_000;

/** The variables with which a command logs in as the administrator. */
export const asAdmin = { KVRAFT_USER: ADMIN.user, KVRAFT_PASSWORD: ADMIN.password };

/** Connects to these servers only, by default as the administrator. */
export function connectWithTls(
  cluster: ProcessCluster,
  ids: readonly number[],
  ca: string,
  login: object = ADMIN,
): Promise<Client> {
  const servers = ids.map((id) => `127.0.0.1:${cluster.address(id).ClientPort}`);
  const timeouts = { timeout: TIMEOUT_MS, connectTimeout: TIMEOUT_MS };
  return connect({ servers, learnServers: false, tls: { ca }, ...timeouts, ...login });
}

/** Creates the administrator, and then requires all clients to authenticate. */
export async function enableAuthentication(connectAs: (login: object) => Promise<Client>): Promise<void> {
  await using anonymous = await connectAs({});
  await anonymous.access.setUser(ADMIN.user, { roles: ['admin'], password: ADMIN.password });
  await using admin = await connectAs(ADMIN);
  await admin.access.enable();
}

/** Three server processes with TLS, a cluster secret and authentication. */
export class SecureCluster {
  readonly servers: ProcessCluster;
  /** Null under Raft. */
  readonly views: PrimaryBackupCluster | null;
  readonly #certificates: string;
  readonly ca: string;

  private constructor(
    servers: ProcessCluster,
    views: PrimaryBackupCluster | null,
    certificates: string,
    ca: string,
  ) {
    this.servers = servers;
    this.views = views;
    this.#certificates = certificates;
    this.ca = ca;
  }

  /** Writes the configuration without starting anything. With monitors, the engine is primary-backup. */
  static async create(
    monitors = 0,
    extraOf?: (id: number) => object,
    authority?: Authority,
  ): Promise<SecureCluster> {
    const certificates = mkdtempSync(join(tmpdir(), 'kvraft-test-'));
    authority ??= await Authority.create(certificates);
    const tls = await authority.issue(basename(certificates), { hosts: ['127.0.0.1', 'localhost'] });
    const settings = { tls, clusterSecret: 's'.repeat(32) };
    const views = monitors === 0 ? null : await PrimaryBackupCluster.create(3, monitors, extraOf, settings);
    const servers = views?.servers ?? (await ProcessCluster.create(3, settings, extraOf));
    Object.assign(servers, await openClusterKeys(readConfig(servers.configFile, { environment: {} })));
    return new SecureCluster(servers, views, certificates, tls.ca);
  }

  /** Starts all processes and enables authentication. Under primary-backup, server 2 is the spare. */
  async start(): Promise<void> {
    const { servers, views } = this;
    views?.startMonitors(...views.monitors.map(({ Id }) => Id));
    servers.start(0, 1);
    await views?.inSync();
    servers.start(2);
    await until('the cluster has its version', async () => {
      const all = await Promise.all(servers.ids.map((id) => servers.status(id)));
      return all.every((status) => status?.upgrade === '');
    });
    await enableAuthentication((login) => this.connect(0, login));
  }

  /** Connects to one server only, by default as the administrator. */
  connect(id: number, login?: object): Promise<Client> {
    return connectWithTls(this.servers, [id], this.ca, login);
  }

  /** Deletes data directories, such as `server-1`. */
  wipe(...names: readonly string[]): void {
    for (const name of names) rmSync(join(this.servers.folder, 'data', name), { recursive: true });
  }

  /** Waits until all three servers are full members of one cluster, and checks that their states are equal. */
  async whole(): Promise<void> {
    const { servers, views } = this;
    await views?.inSync();
    await until(
      'all servers are members',
      async () => {
        const all = await Promise.all(servers.ids.map((id) => servers.status(id)));
        return all.every(
          (status) =>
            status?.leaderId != null &&
            status.clusterId === all[0]?.clusterId &&
            status.waiting === '' &&
            (views !== null || (status.voters.length === 3 && status.learners.length === 0)),
        );
      },
      TIMEOUT_MS,
    );
    await servers.converged();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await (this.views ?? this.servers)[Symbol.asyncDispose]();
    rmSync(this.#certificates, { recursive: true });
  }
}
