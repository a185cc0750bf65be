import { invalid, KvraftError } from '../../common/errors.ts';
import { FailureLog } from '../../common/failure-log.ts';
import { ExceptionLog } from '../../common/guard.ts';
import type { Logger } from '../../base/logger.ts';
import { nodeClock } from '../../base/node-clock.ts';
import type { ClusterKeys } from '../../replication/net/tcp-sockets.ts';
import { TcpTransport } from '../../replication/net/tcp-transport.ts';
import { Identity } from '../../replication/replica/members/identity.ts';
import type { ReplicaSetup } from '../../replication/replica/open/open-data-directory.ts';
import { recoverMonitor, type FirstView } from '../../replication/replica/recovery/recover-monitor.ts';
import { VIEW_SERVER_IDS_FROM } from '../../replication/replica/members/view-server-ids.ts';
import {
  makeViewMachine,
  openViewServer,
  type OpenViewServer,
} from '../../replication/replica/open/view-server.ts';
import { openLmdbStore } from '../../storage/store/lmdb-backend.ts';
import { lockDirectory, type DirectoryLock } from '../../storage/wal/directory-lock.ts';
import { nodeVfs } from '../../storage/wal/node-vfs.ts';
import { checkConfigWarnings } from '../config/warnings.ts';
import { monitorDirectory, type ClusterConfig } from '../config/config.ts';
import { monitorNode, type MonitorConfig } from '../config/monitors.ts';
import { monitorAddress, serverAddress } from '../config/addresses.ts';
import { survivorsOf } from '../peers/admin-client.ts';
import { answerPeer } from '../admin/dispatch.ts';
import { adminRequests } from '../admin/requests.ts';
import { openClusterKeys } from '../security/cluster-secret.ts';
import { peersOf } from '../peers/directory.ts';
import { closeMember, listen } from './lifecycle.ts';
import { SpareDescriptors } from '../host/spare-descriptors.ts';
import { startSelfChecks } from './self-checks.ts';
import { randomPrng } from '../../base/random-prng.ts';
import { moveAside, prepareRebuild } from '../members/rebuild.ts';
import { withStoppedMember } from '../recovery/stopped-member.ts';
import { programVersion } from '../../common/program-version.ts';
import { withRepairs, type OpenMonitor, type RunningViewServer } from './monitor-repair.ts';

export interface ViewServerSetup {
  readonly config: ClusterConfig;
  /** May be null if the configuration has only one monitor. */
  readonly monitorId: number | null;
  readonly logger: Logger;
  /** Discard the data and copy the views from the other monitors. */
  readonly rebuild: boolean;
  /** Called on a fatal error. The process must exit. */
  readonly onFatal: (error: Error) => void;
}

/**
 * Starts one server of the view service, which users call a monitor, in this thread. Resolves once it listens. A stale
 * monitor rebuilds itself.
 */
export async function startViewServer(setup: ViewServerSetup): Promise<RunningViewServer> {
  const { config } = setup;
  const logger = FailureLog.of(setup.logger, nodeClock);
  const own = ownViewServer(setup);
  checkConfigWarnings(config, monitorDirectory(config, own.id), logger);
  const keys = await openClusterKeys(config, logger);
  const others = config.monitors.filter((each) => each !== own).map((each) => monitorAddress(each, keys));
  return withRepairs(await openMonitor({ ...setup, logger }, keys), {
    others,
    servers: config.servers.map((server) => serverAddress(server, keys)),
    reopen: (rebuilds) => openMonitor({ ...setup, logger, rebuild: rebuilds }, keys),
    onFatal: setup.onFatal,
  });
}

async function openMonitor(
  setup: ViewServerSetup & { readonly logger: FailureLog },
  keys: ClusterKeys,
): Promise<OpenMonitor> {
  const { config, logger } = setup;
  const own = ownViewServer(setup);
  const directory = monitorDirectory(config, own.id);
  const lock = await lockDirectory(directory);
  let open: OpenViewServer | null = null;
  let viewServer: OpenMonitor | null = null;
  const transport = new TcpTransport({
    serverId: monitorNode(own.id),
    listen: { port: own.port, host: own.bind, ...keys },
    protectedMode: config.protectedMode,
    peers: peersOf(config, keys),
    clock: nodeClock,
    prng: randomPrng(),
    logger,
    onException: new ExceptionLog(nodeClock, logger).report,
    onAdmin: (request, respond, _from, guard) => {
      if (open === null || viewServer === null) return respond(null);
      const { serving, 'finish-upgrade': finish, rebuild } = adminRequests;
      const { status } = viewServer;
      const member = {
        replica: open.replica,
        clock: nodeClock,
        status,
        addressOf: () => undefined,
        integrity: viewServer,
      };
      void answerPeer({ serving, 'finish-upgrade': finish, rebuild }, member, request).then(
        respond,
        (error: unknown) => guard.fail(error),
      );
    },
  });
  try {
    await listen(transport);
    const data = monitorSetup({ ...setup, logger }, own);
    if (setup.rebuild) await rebuild(config, keys, data);
    if (Identity.peek(nodeVfs, directory)?.isRecovering === true)
      throw invalid('the rebuild of this monitor was interrupted: start it with --rebuild again');
    open = openViewServer({ ...data, transport, timings: config.timings });
    open.viewServer.start();
    viewServer = running(own, open, transport, lock, keys, logger);
    logger.info(viewServer.status(), 'listening');
    return viewServer;
  } catch (error) {
    await new Promise<void>((resolve) => transport.close(resolve));
    lock.release();
    throw error;
  }
}

type MonitorSetup = Omit<ReplicaSetup<OpenViewServer['machine']>, 'transport'>;

const monitorSetup = ({ config, logger, onFatal }: ViewServerSetup, own: MonitorConfig): MonitorSetup => ({
  serverId: monitorNode(own.id),
  servers: config.monitors.map(({ id }) => monitorNode(id)),
  directory: monitorDirectory(config, own.id),
  vfs: nodeVfs,
  openStore: (path) => openLmdbStore(path, { clock: nodeClock, prng: randomPrng() }),
  makeMachine: makeViewMachine,
  clock: nodeClock,
  prng: randomPrng(),
  logger,
  options: config.replica,
  segmentBytes: config.segmentBytes,
  onFatal,
});

/** Prepares the data directory so that this monitor serves a recovered server, or else copies the views from the other monitors. */
async function rebuild(config: ClusterConfig, keys: ClusterKeys, data: MonitorSetup): Promise<void> {
  const { serverId, servers, directory, prng, logger } = data;
  const survivors = await survivorsOf(config.servers.map((server) => serverAddress(server, keys)));
  const [view, second] = survivors.flatMap(({ firstView }) => firstView ?? []);
  if (view !== undefined && second !== undefined) {
    const message = `cannot rebuild: servers ${view.server} and ${second.server} were both recovered; stop one of them`;
    throw invalid(message);
  }
  if (view !== undefined) return startAt(view, data);
  const others = config.monitors.filter(({ id }) => monitorNode(id) !== serverId);
  if (others.length === 0) {
    const message =
      'cannot rebuild the only monitor, because no other one has the views: restore its data directory, ' +
      'or run kvraft recover and start the recovered server first';
    throw invalid(message);
  }
  const addresses = others.map((monitor) => monitorAddress(monitor, keys));
  return prepareRebuild(directory, { serverId, foundingServers: servers, prng }, addresses, { logger });
}

async function startAt(view: FirstView, data: MonitorSetup): Promise<void> {
  const identity = Identity.peek(nodeVfs, data.directory);
  // A monitor that already belongs to the new cluster may have voted, so it must keep its data.
  if (identity?.clusterId === view.clusterId && !identity.isRecovering) return;
  moveAside(data.directory, data.logger);
  await withStoppedMember(data, 'raft', (monitor) => recoverMonitor(monitor, view));
}

function ownViewServer({ config, monitorId }: ViewServerSetup): MonitorConfig {
  const { monitors } = config;
  const ids = monitors.map(({ id }) => id).join(', ');
  if (monitors.length === 0)
    throw new KvraftError(
      'INVALID_CONFIG',
      'the configuration has no monitors, because it uses the raft engine',
    );
  if (monitorId === null && monitors.length > 1)
    throw invalid(`specify a monitor id; the configuration has ${ids}`);
  const own = monitorId === null ? monitors[0] : monitors.find(({ id }) => id === monitorId);
  if (own === undefined)
    throw new KvraftError(
      'INVALID_CONFIG',
      `the configuration has no monitor ${monitorId}; its monitors are ${ids}`,
    );
  return own;
}

function running(
  { id }: MonitorConfig,
  { viewServer, replica, store, wal, verdicts }: OpenViewServer,
  transport: TcpTransport,
  lock: DirectoryLock,
  keys: ClusterKeys,
  failures: FailureLog,
): OpenMonitor {
  const { tls } = keys;
  const selfChecks = startSelfChecks(nodeClock, new SpareDescriptors(failures), keys);
  const startedMs = nodeClock.monotonicMs();
  return {
    member: replica.node.id,
    damage: replica.damage,
    joinSuccessor: async () => 'it is starting',
    status: () => {
      const { role, term, leaderId, commitIndex, clusterId, members, release, upgrade } = replica.status();
      const { state, waiting } = viewServer.status();
      const { number, primary, backup } = state.view;
      return {
        id,
        role,
        term,
        leaderId: leaderId === -1 ? null : leaderId - VIEW_SERVER_IDS_FROM,
        commitIndex,
        clusterId,
        members,
        view: number,
        primary: primary?.server ?? null,
        backup: backup?.server ?? null,
        acknowledged: state.acknowledged === number,
        inSync: state.inSync,
        ...(verdicts.exclusion && { verdict: verdicts.exclusion }),
        clones: transport.refusedClones,
        waiting,
        pid: process.pid,
        uptimeMs: Math.round(nodeClock.monotonicMs() - startedMs),
        program: programVersion,
        release,
        upgrade,
        ...(tls && { tls: { mode: tls.mode, certificates: tls.validities } }),
        failures: failures.current,
      };
    },
    stop() {
      selfChecks.cancel();
      return closeMember({ replica: viewServer, transport, wal, store, lock });
    },
  };
}
