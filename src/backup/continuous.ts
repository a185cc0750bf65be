/** Starts and retires a continuous backup. */
import { parseReply } from '../api/rpc/rpc-replies.ts';
import type { Client } from '../client/index.ts';
import { Archiver, type ArchiverOptions } from './archive/archiver.ts';
import { ClusterFeed, requireContinuousBackups, type Feed } from './archive/cluster-feed.ts';
import { ask } from './promised.ts';
import { reconnecting, type Connector } from './servers.ts';
import { openStorage } from './storage/location.ts';

/** Stores snapshots and the log at `location` until it is interrupted. It closes `client`, and opens its own connections. */
export async function backUpContinuously(
  client: Client,
  location: string,
  connector: Connector,
  options: Omit<ArchiverOptions, 'storage' | 'connect'>,
): Promise<void> {
  const { signal } = options;
  requireContinuousBackups(client);
  const storage = await openStorage(location, signal, (message) => options.reporter.warn(message));
  const reconnect = await reconnecting(client, connector, signal);
  const connect = async (): Promise<Feed> => new ClusterFeed(await reconnect(), connector, signal);
  await new Archiver({ ...options, storage, connect }).run();
}

/** Makes the cluster stop reporting the lag of a continuous or scheduled backup. */
export async function discontinueBackups(client: Client, signal: AbortSignal): Promise<void> {
  requireContinuousBackups(client);
  await ask(client, signal, { type: 'backup-progress', index: 0, timeMs: 0 }, parseReply.done);
}
