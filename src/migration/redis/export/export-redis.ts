/** `kvraft export redis`: the steps of an export, and what it reports. See docs/adr/0050-export-to-redis.md. */
import { ClusterFeed } from '../../../backup/archive/cluster-feed.ts';
import { reconnecting, type Connector } from '../../../backup/servers.ts';
import type { Attempt } from '../../../base/retry.ts';
import type { Client } from '../../../client/index.ts';
import { messageOf } from '../../../common/errors.ts';
import type { Reporter } from '../../../common/reporter.ts';
import { throughFailovers } from '../failovers.ts';
import type { RedisConnection } from '../redis-connection.ts';
import { mayBeFailover, Refusal, replacedCluster } from './failures.ts';
import { ExportFollower, type FollowOptions } from './follower.ts';
import { copyAll } from './full-copy.ts';
import type { Connect } from './log-spool.ts';
import { Mirror } from './mirror.ts';
import type { RedisExportOptions } from './options.ts';
import { noteExport, refuseMistakes, requirePermissions, surveyTarget } from './safeguards.ts';
import { Target } from './target.ts';

/** The writers are paused during the requests that follow a complete export, so these have a short timeout. */
const LAST_REQUEST_MS_MAX = 2_000;

type Reconnect = (signal: AbortSignal) => Promise<Client>;

export interface ExportRun extends Pick<FollowOptions, 'stopped' | 'closed' | 'cancelDeadline' | 'reporter'> {
  /** Opens the first connection to kvraft. */
  readonly connectFirst: () => Promise<Client>;
  readonly connector: Connector;
}

/** Rejects with the reason of `stopped` if that signal has left the export incomplete. */
export async function exportRedis(
  connection: RedisConnection,
  options: RedisExportOptions,
  run: ExportRun,
): Promise<void> {
  const databases = options.db ?? (connection.database === null ? null : [connection.database]);
  const target = new Target(connection, databases, options.shared === true, run.reporter);
  try {
    await exportTo(connection, target, options, run);
  } catch (error) {
    reportLastState(target, run.reporter);
    // Clients and timers wrap the signal's reason in errors of their own.
    if (!(error instanceof Refusal)) run.stopped.throwIfAborted();
    throw error;
  }
}

async function exportTo(
  connection: RedisConnection,
  target: Target,
  options: RedisExportOptions,
  run: ExportRun,
): Promise<void> {
  const { connectFirst, connector, stopped, reporter } = run;
  const { atMs } = await surveyTarget(target, options);
  await requirePermissions(target);
  await target.confirmMaster();
  const follows = options.follow === true;
  const reconnect = await reconnecting(await connectFirst(), connector, stopped);
  const source = {
    ...run,
    follows,
    isForced: options.force === true,
    name: `${target.address}/${target.databases.join()}`,
    connect: feedsOfOneCluster(reconnect, connector),
  };
  const check = (mirror: Mirror): Promise<void> => refuseMistakes(atMs, target, mirror, options);
  if (follows) await new ExportFollower(target, source).run(check);
  else {
    await using mirror = await Mirror.open(source);
    await check(mirror);
    const pass = async ({ failures }: Attempt): Promise<void> => {
      if (failures > 0) await target.reconnect();
      await copyAll(mirror, target, source);
      await target.finish();
    };
    await throughFailovers(pass, { connection, signal: stopped, reporter, isExplained: mayBeFailover });
    await reportLaterChanges(source.connect, mirror.position.version, reporter);
  }
  await recordEnd(reconnect, target, reporter);
  if (follows)
    reporter.info(
      `Redis has all changes up to version ${target.progress?.version}: switch the clients to Redis`,
    );
}

/** A cluster that was recovered or rebuilt has a new id. One without a first leader has none yet. */
function feedsOfOneCluster(reconnect: Reconnect, connector: Connector): Connect {
  let clusterId = '';
  return async (signal) => {
    const client = await reconnect(signal);
    clusterId ||= client.clusterId;
    if ([clusterId, ''].includes(client.clusterId)) return new ClusterFeed(client, connector, signal);
    await client.close();
    throw replacedCluster();
  };
}

async function reportLaterChanges(connect: Connect, version: number, reporter: Reporter): Promise<void> {
  try {
    await using feed = await connect(AbortSignal.timeout(LAST_REQUEST_MS_MAX));
    if ((await feed.readLog(null)).state?.version !== version)
      reporter.warn(
        `this cluster has changed since version ${version}, and Redis does not have those changes; --follow copies them`,
      );
  } catch {
    reporter.warn('cannot check whether this cluster has changed during the export');
  }
}

async function recordEnd(reconnect: Reconnect, target: Target, reporter: Reporter): Promise<void> {
  try {
    const signal = AbortSignal.timeout(LAST_REQUEST_MS_MAX);
    await using client = await reconnect(signal);
    await noteExport(client, target, signal);
  } catch (error) {
    reporter.warn(
      `cannot record the export in kvraft, so a later one will not notice newer data in Redis: ${messageOf(error)}`,
    );
  }
}

/** If kvraft is gone, the operator needs this to decide whether to use Redis. */
function reportLastState({ progress }: Target, reporter: Reporter): void {
  if (progress === null) return;
  reporter.notice(
    progress.state === 'copying'
      ? 'the copy in Redis is incomplete'
      : `the last state copied to Redis is version ${progress.version} of ${progress.time}`,
  );
}
