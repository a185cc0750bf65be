/**
 * `kvraft export redis`: the steps of an export, and what it reports. See docs/adr/0050-export-to-redis.md. Import this module on
 * demand: in kvraft-client, it is empty.
 */
import type { Command } from 'commander';
import { DATABASES } from '../../../../api/collections/commands.ts';
import type { Client } from '../../../../client/index.ts';
import { KvraftError, messageOf } from '../../../../common/errors.ts';
import { ClusterFeed } from '../../../../backup/archive/cluster-feed.ts';
import { connectorOf } from '../../../backup/connector.ts';
import { reconnecting } from '../../../../backup/servers.ts';
import { connectBy, connectWhenReachable } from '../../../client/one-shot-session.ts';
import { untilStopped } from '../../../migration/until-stopped.ts';
import { EXPORT_CLIENT_NAME, RedisConnection } from '../redis-connection.ts';
import { ALL_DATABASES } from '../redis-info.ts';
import { Refusal, replacedCluster } from './failures.ts';
import { ExportFollower, type FollowOptions } from './follower.ts';
import { copyAll } from './full-copy.ts';
import type { Connect } from './log-spool.ts';
import { Mirror } from './mirror.ts';
import type { RedisExportOptions } from './options.ts';
import { noteExport, refuseMistakes, surveyTarget } from './safeguards.ts';
import { Target } from './target.ts';

/** The writers are paused during the requests that follow a complete export, so these have a short timeout. */
const LAST_REQUEST_MS_MAX = 2_000;

type Signals = Pick<FollowOptions, 'stopped' | 'closed' | 'cancelDeadline'>;
type Reconnect = (signal: AbortSignal) => Promise<Client>;

export async function exportRedis(url: string, options: RedisExportOptions, command: Command): Promise<void> {
  const connection = new RedisConnection(url, options, EXPORT_CLIENT_NAME);
  const databases = options.db ?? (connection.database === null ? ALL_DATABASES : [connection.database]);
  if (databases.some((database) => database >= DATABASES))
    throw new KvraftError('INVALID_ARGUMENT', `kvraft has only the databases 0 to ${DATABASES - 1}`);
  const target = new Target(connection, databases, options.shared === true);
  const closing = new AbortController();
  const run = (stopped: AbortSignal, cancelDeadline: () => void): Promise<void> =>
    exportTo(target, options, command, { stopped, closed: closing.signal, cancelDeadline }).catch(
      (error: unknown) => {
        reportLastState(target);
        // Clients and timers wrap the signal's reason in errors of their own.
        if (!(error instanceof Refusal)) stopped.throwIfAborted();
        throw error;
      },
    );
  const close = (): void => {
    closing.abort();
    connection.close();
  };
  const advice = `run the export again${options.follow ? '; to switch, stop the writers and then press Ctrl-C' : ''}`;
  await untilStopped({ run, close, advice });
}

async function exportTo(
  target: Target,
  options: RedisExportOptions,
  command: Command,
  signals: Signals,
): Promise<void> {
  const { atMs } = await surveyTarget(target, options);
  const [follows, isQuiet, isForced] = [
    options.follow === true,
    options.quiet === true,
    options.force === true,
  ];
  const first = await (follows ? connectWhenReachable : connectBy)(command, signals.stopped);
  const reconnect = await reconnecting(first, connectorOf(command), signals.stopped);
  const name = `${target.address}/${target.databases.join()}`;
  const source = {
    ...signals,
    follows,
    isQuiet,
    isForced,
    name,
    connect: feedsOfOneCluster(reconnect, command),
  };
  const check = (mirror: Mirror): Promise<void> => refuseMistakes(atMs, target, mirror, options);
  if (follows) await new ExportFollower(target, source).run(check);
  else {
    await using mirror = await Mirror.open(source);
    await check(mirror);
    await copyAll(mirror, target, source);
    await target.finish();
    await reportLaterChanges(source.connect, mirror.position.version);
  }
  await recordEnd(reconnect, target);
  if (follows && !isQuiet)
    console.error(
      `Redis has all changes up to version ${target.progress?.version}: switch the clients to Redis`,
    );
}

/** A cluster that was recovered or rebuilt has a new id. One without a first leader has none yet. */
function feedsOfOneCluster(reconnect: Reconnect, command: Command): Connect {
  let clusterId = '';
  return async (signal) => {
    const client = await reconnect(signal);
    clusterId ||= client.clusterId;
    if ([clusterId, ''].includes(client.clusterId))
      return new ClusterFeed(client, connectorOf(command), signal);
    await client.close();
    throw replacedCluster();
  };
}

async function reportLaterChanges(connect: Connect, version: number): Promise<void> {
  try {
    await using feed = await connect(AbortSignal.timeout(LAST_REQUEST_MS_MAX));
    if ((await feed.readLog(null)).state?.version !== version)
      console.error(
        `warning: this cluster has changed since version ${version}, and Redis does not have those changes; --follow copies them`,
      );
  } catch {
    console.error('warning: cannot check whether this cluster has changed during the export');
  }
}

async function recordEnd(reconnect: Reconnect, target: Target): Promise<void> {
  try {
    const signal = AbortSignal.timeout(LAST_REQUEST_MS_MAX);
    await using client = await reconnect(signal);
    await noteExport(client, target, signal);
  } catch (error) {
    console.error(
      `warning: cannot record the export in kvraft, so a later one will not notice newer data in Redis: ${messageOf(error)}`,
    );
  }
}

/** If kvraft is gone, the operator needs this to decide whether to use Redis. */
function reportLastState({ progress }: Target): void {
  if (progress === null) return;
  console.error(
    progress.state === 'copying'
      ? 'the copy in Redis is incomplete'
      : `the last state copied to Redis is version ${progress.version} of ${progress.time}`,
  );
}
