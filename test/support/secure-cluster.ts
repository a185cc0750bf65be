import { connect } from 'kvraft/client';
import { ProcessCluster, type Layout } from './processes.ts';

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

/** Connects to one server of a secure cluster only, by default as the administrator. */
export const connectSecurely = (cluster: ProcessCluster, id: number, login?: object): Promise<Client> =>
  connectWithTls(cluster, [id], cluster.ca, login);

/** Starts three servers with TLS, a cluster secret and authentication. Under primary-backup, server 2 is the spare. */
export async function startSecure(
  layout: Partial<Layout> = {},
  extraOf?: (id: number) => object,
): Promise<ProcessCluster> {
  const settings = { clusterSecret: 's'.repeat(32) };
  const cluster = await ProcessCluster.create({ size: 3, tls: true, ...layout }, settings, extraOf);
  return cluster.preparedBy(async () => {
    cluster.monitors.startAll();
    cluster.start(0, 1);
    if (cluster.hasMonitors) await cluster.settled();
    cluster.start(2);
    await cluster.settled();
    await enableAuthentication((login) => connectSecurely(cluster, 0, login));
  });
}
