/**
 * Three servers, each of which can run a different build. With primary-backup there are also three monitors,
 * each running the build of the server with the same ID.
 */
import { writePastTheLog } from '../../support/past-the-log.ts';
import { ProcessCluster, until } from '../../support/processes.ts';

export const engines = ['raft', 'primary-backup'] as const;
export type Engine = (typeof engines)[number];

const SERVERS = 3;
const MIB = 1024 * 1024;
/** A configuration for `startMixed` that retains little log, so that a server that was down needs a snapshot. */
export const SHORT_LOG = { logBytesMax: MIB };
const TOOK_SNAPSHOT = /installed a snapshot|took over the state of the primary/;

/** Starts a cluster of one build. `config` has additional configuration fields. */
export async function startMixed(engine: Engine, build: string, config = {}): Promise<ProcessCluster> {
  const monitors = engine === 'raft' ? 0 : SERVERS;
  const cluster = await ProcessCluster.create({ size: SERVERS, monitors, ports: ['MemcachedPort'] }, config);
  for (const id of cluster.ids) cluster.builds.set(id, build);
  return cluster.preparedBy(() => cluster.launch());
}

/** The ID of the leader or primary. */
export async function leaderOf(cluster: ProcessCluster): Promise<number> {
  return cluster.hasMonitors ? ((await cluster.monitors.inSync()).primary ?? 0) : cluster.leader();
}

/**
 * Starts servers, and waits until all have caught up, so that any one of them can fail. The cluster does not settle, because its
 * clients keep writing and its upgrade is pending.
 */
export async function rejoin(cluster: ProcessCluster, ...ids: number[]): Promise<void> {
  cluster.start(...ids);
  await cluster.up();
  const { commitIndex = 0 } = (await cluster.status(await leaderOf(cluster))) ?? {};
  await until('all servers have caught up', async () =>
    (await cluster.statuses(cluster.ids)).every((row) => row !== null && row.lastApplied >= commitIndex),
  );
}

/** Stops a server gracefully and restarts it with another build. */
export async function changeBuild(cluster: ProcessCluster, id: number, build: string): Promise<void> {
  await cluster.kill('SIGTERM', id);
  cluster.builds.set(id, build);
  if (cluster.hasMonitors) {
    await cluster.monitors.kill(id);
    cluster.monitors.start(id);
  }
  await rejoin(cluster, id);
}

/** Makes a server the leader, by stopping the leader while the only other candidate is down. */
export async function makeLeader(cluster: ProcessCluster, id: number): Promise<void> {
  for (let leader = await leaderOf(cluster); leader !== id; leader = await leaderOf(cluster)) {
    const third = cluster.ids.find((other) => other !== id && other !== leader) ?? 0;
    await cluster.kill('SIGTERM', third);
    // Only a backup that is in sync can take over.
    if (cluster.hasMonitors) await cluster.monitors.inSync(({ backup }) => backup === id);
    await cluster.kill('SIGTERM', leader);
    await rejoin(cluster, third, leader);
  }
}

/** Kills a server, keeps it down while `act` runs, and starts it again. */
export async function crash(cluster: ProcessCluster, id: number, act: () => Promise<void>): Promise<void> {
  await cluster.kill('SIGKILL', id);
  await act();
  await rejoin(cluster, id);
}

/** Makes the leader send a snapshot to a server, by keeping that server down. Requires `SHORT_LOG`. */
export async function sendSnapshot(cluster: ProcessCluster, to: number): Promise<void> {
  const { logs } = cluster;
  const from = await leaderOf(cluster);
  await crash(cluster, to, async () => {
    await writePastTheLog(cluster, from, 0);
    logs.delete(to);
  });
  await until('the server has installed a snapshot', async () => TOOK_SNAPSHOT.test(logs.get(to) ?? ''));
}
