/** Selects the servers from which backups are read, and connects to them. */
import { addressText, type ServerAddress } from '../client/address.ts';
import type { Client, ClusterServer, ConnectOptions } from '../client/index.ts';
import { KvClient } from '../client/kv-client.ts';
import { KvraftError, messageOf } from '../common/errors.ts';
import { StorageError } from './storage/storage.ts';
import type { BackupTarget } from './target.ts';

/** The timeout for each response. It is long because the server flushes its memory to disk before the first one. */
export const STEP_MS_MAX = 60_000;

/** A short timeout, so that an unreachable server is skipped quickly. */
const CONNECT_MS_MAX = 2_000;

/** Opens connections to a cluster with the user's addresses and credentials. */
export interface Connector {
  /** Connects to any of the configured servers. */
  connect(signal: AbortSignal): Promise<Client>;
  /** Connects to this server only. */
  connectTo(
    server: ServerAddress,
    options: Pick<ConnectOptions, 'clusterId' | 'connectTimeout' | 'signal'>,
  ): Promise<Client>;
  /** Whether an error of `connect` means that the servers are down, as opposed to refusing the client. */
  isUnavailable(error: unknown): boolean;
  /** Notifies the user of a failed request that does not stop the task. */
  notice(message: string): void;
}

export type Reconnect = (signal?: AbortSignal) => Promise<Client>;

/**
 * Closes the first client of a command that keeps running, and returns a function that connects again. A client is bound to one
 * cluster id, and a restored cluster has a new one.
 */
export async function reconnecting(
  first: Client,
  connector: Connector,
  defaultSignal: AbortSignal,
): Promise<Reconnect> {
  let members: readonly ServerAddress[] = [];
  let { clusterId } = first;
  const learnMembers = async (client: Client, signal: AbortSignal): Promise<void> => {
    members = (await client.status({ signal })).servers;
    clusterId = client.clusterId;
    // A client can stay connected while all members are replaced.
    const { servers } = KvClient.partsOf(client).core;
    const { onMembers } = servers;
    servers.onMembers = () => {
      onMembers();
      if (client.clusterId === clusterId) members = servers.members;
    };
  };
  // Fail at once if the cluster requires other credentials. The command retries after all other errors.
  await learnMembers(first, defaultSignal).catch((error: unknown) => {
    if (error instanceof KvraftError && error.code === 'UNAUTHENTICATED') throw error;
  });
  await first.close();
  /** True while only the members have answered, so that no further connection waits for the configured servers first. */
  let hasMoved = false;
  const connectToMember = async (signal: AbortSignal): Promise<Client | null> => {
    for (const server of members) {
      const client = await tryServer(server, clusterId, connector, signal);
      hasMoved = client !== null;
      if (client !== null) return client;
    }
    return null;
  };
  const connectAsConfigured = (signal: AbortSignal): Promise<Client> =>
    connector.connect(signal).catch(async (error: unknown) => {
      // The configured servers may be down or replaced while the rest of the cluster works.
      const client = connector.isUnavailable(error) ? await connectToMember(signal) : null;
      if (client === null) throw error;
      return client;
    });
  return async (signal = defaultSignal) => {
    const client = (hasMoved ? await connectToMember(signal) : null) ?? (await connectAsConfigured(signal));
    await learnMembers(client, signal).catch(async (error: unknown) => {
      await client.close();
      throw error;
    });
    return client;
  };
}

const tryServer = (
  server: ServerAddress,
  clusterId: string,
  connector: Connector,
  signal: AbortSignal,
): Promise<Client | null> =>
  connector.connectTo(server, { clusterId, connectTimeout: CONNECT_MS_MAX, signal }).catch(() => null);

interface Surroundings {
  /** A client that is connected to any server of the cluster. */
  readonly client: Client;
  readonly connector: Connector;
  readonly signal: AbortSignal;
  readonly target: Pick<BackupTarget, 'canRestart'>;
}

/** Returns the servers to try before the connected one. Followers come first, because the leader is the busiest server. */
export async function preferredServers(client: Client, signal: AbortSignal): Promise<ClusterServer[]> {
  const { servers, serverId } = await client.status({ signal });
  const otherLeader = servers.filter(({ id, isLeader }) => isLeader && id !== serverId);
  return [...servers.filter(({ isLeader }) => !isLeader), ...otherLeader];
}

/**
 * Tries the servers in turn until one completes the backup. Falls back to `client`, since the other servers
 * may be unreachable from here. Partial output from a failed attempt is discarded.
 */
export async function atSomeServer<T>(
  servers: readonly ClusterServer[],
  take: (client: Client) => Promise<T>,
  { client, connector, signal, target }: Surroundings,
): Promise<T> {
  const { clusterId } = client;
  for (const server of servers) {
    const other = await tryServer(server, clusterId, connector, signal);
    if (other === null) continue;
    try {
      return await take(other);
    } catch (error) {
      if (!canRetry(error, target)) throw error;
      const name = `server ${server.id} (${addressText(server)})`;
      connector.notice(
        `${name} did not finish the backup; starting over on another server: ${messageOf(error)}`,
      );
    } finally {
      await other.close();
    }
  }
  return take(client);
}

/** Errors that every other server would return too. */
const FINAL = ['ABORTED', 'INVALID_ARGUMENT', 'RESTORING', 'PERMISSION_DENIED', 'UNAUTHENTICATED'];

/** True if the failure is specific to this server and the target can be restarted. */
const canRetry = (error: unknown, target: Pick<BackupTarget, 'canRestart'>): boolean =>
  target.canRestart &&
  error instanceof KvraftError &&
  !(error instanceof StorageError) &&
  !FINAL.includes(error.code);
