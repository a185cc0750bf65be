/** Starts and retires a continuous backup. */
import { parseReply } from '../api/rpc/rpc-replies.ts';
import type { Client } from '../client/index.ts';
import { Archiver, type ArchiverOptions } from './archive/archiver.ts';
import { ClusterFeed, type Feed } from './archive/cluster-feed.ts';
import { LocationWriter, type Encryption } from './location-writer.ts';
import { ask } from './promised.ts';
import type { Connector, Reconnect } from './servers.ts';
import { openStorage } from './storage/location.ts';

/** After an interruption, the cluster has this long to deliver the last writes, which fits the ten seconds of `docker stop`. */
const LAST_READ_MS_MAX = 7_000;
/** The storage has this long to take them, which fits the 90 seconds of systemd. */
const LAST_WRITE_MS_MAX = 60_000;

/** Stores snapshots and the log at `location` until it is interrupted, and then the last writes. */
export async function backUpContinuously(
  location: string,
  { connector, reconnect }: { readonly connector: Connector; readonly reconnect: Reconnect },
  options: Omit<ArchiverOptions, 'writer' | 'connect' | 'deadline'> & Encryption,
): Promise<void> {
  const [reading, writing] = [new AbortController(), new AbortController()];
  const timers: NodeJS.Timeout[] = [];
  const startTimers = (): void =>
    void timers.push(
      setTimeout(() => reading.abort(), LAST_READ_MS_MAX),
      setTimeout(() => writing.abort(), LAST_WRITE_MS_MAX),
    );
  if (options.signal.aborted) startTimers();
  options.signal.addEventListener('abort', startTimers, { once: true });
  try {
    const storage = await openStorage(location, writing.signal, (message) => options.reporter.warn(message));
    const writer = new LocationWriter(storage, options);
    const connect = async (signal: AbortSignal): Promise<Feed> =>
      new ClusterFeed(await reconnect(signal), connector, signal);
    const archiver = new Archiver({ ...options, writer, connect, deadline: reading.signal });
    await archiver.run().finally(async () => {
      for (const controller of [reading, writing]) controller.abort();
      await archiver.settled();
    });
  } finally {
    options.signal.removeEventListener('abort', startTimers);
    for (const timer of timers) clearTimeout(timer);
  }
}

/** Makes the cluster stop reporting on a continuous or scheduled backup, and on its verification. */
export async function discontinueBackups(client: Client, signal: AbortSignal): Promise<void> {
  await ask(client, signal, { type: 'backup-progress', index: 0, timeMs: 0 }, parseReply.done);
}
