import type { Command } from 'commander';
import { KvraftError, messageOf } from '../../base/errors.ts';
import type { Client, ClusterServer } from '../../client/index.ts';
import { addressText } from '../../client/address.ts';
import { reportNotice } from '../errors.ts';
import { connectTo } from '../client/one-shot-session.ts';
import type { BackupTarget } from './target.ts';

/** A short timeout, so that an unreachable server is skipped quickly. */
const CONNECT_MS_MAX = 2_000;

interface Surroundings {
  /** A client that is connected to any server of the cluster. */
  readonly client: Client;
  readonly command: Command;
  readonly signal: AbortSignal;
  readonly target: BackupTarget;
}

/** Returns the followers. They are preferred for backups because the leader is the busiest server. */
export async function followersOf(client: Client, signal: AbortSignal): Promise<ClusterServer[]> {
  const { servers } = await client.status({ signal });
  return servers.filter(({ isLeader }) => !isLeader);
}

/**
 * Tries the servers in turn until one completes the backup. Falls back to `client`, since the other servers
 * may be unreachable from here. Partial output from a failed attempt is discarded.
 */
export async function atSomeServer<T>(
  servers: readonly ClusterServer[],
  take: (client: Client) => Promise<T>,
  { client, command, signal, target }: Surroundings,
): Promise<T> {
  const { clusterId } = client;
  for (const server of servers) {
    let other: Client;
    try {
      other = await connectTo(server, command, { clusterId, connectTimeout: CONNECT_MS_MAX, signal });
    } catch {
      continue;
    }
    try {
      await target.begin();
      return await take(other);
    } catch (error) {
      if (!canRetry(error, target)) throw error;
      const name = `server ${server.id} (${addressText(server)})`;
      reportNotice(
        command,
        `${name} did not finish the backup; starting over on another server: ${messageOf(error)}`,
      );
    } finally {
      await other.close();
    }
  }
  await target.begin();
  return take(client);
}

/** Errors that every other server would return too. */
const FINAL = ['ABORTED', 'RESTORING', 'PERMISSION_DENIED', 'UNAUTHENTICATED'];

/** True if the failure is specific to this server and the target can be restarted. */
const canRetry = (error: unknown, target: BackupTarget): boolean =>
  target.mayBegin && error instanceof KvraftError && !FINAL.includes(error.code);
