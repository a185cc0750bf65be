import { messageOf } from '../../common/errors.ts';
import { FailureLog } from '../../common/failure-log.ts';
import { refuseMovedData } from '../members/moved-data.ts';
import { REBUILD_OPTION } from '../../common/rebuild-option.ts';
import { Identity } from '../../replication/replica/members/identity.ts';
import { checkConfigWarnings } from '../config/warnings.ts';
import { otherServers } from '../config/addresses.ts';
import { serverDirectory } from '../config/config.ts';
import type { FoundDamage } from '../integrity/integrity.ts';
import type { RecoveryMode } from '../recovery/survivor.ts';
import { openOrRepair, repairStopped } from './repair.ts';
import { askToJoin } from '../members/joiner/admission.ts';
import {
  ConfiguredSource,
  FIRST_CHECK_MS,
  REMOVED,
  type ConfiguredParts,
  type Search,
} from '../members/joiner/configured-source.ts';
import { Joiner } from '../members/joiner/joiner.ts';
import { askPeerWith } from '../peers/admin-client.ts';
import { ClusterRecord, RECORD_FILE } from '../members/cluster-record.ts';
import { moveAside } from '../members/rebuild.ts';
import { endpointsOf, ownConfig } from '../config/configured-address.ts';
import { openServer } from './open-server.ts';
import type { NewIncarnation } from '../members/join.ts';
import type { OpenServer, OpenSetup, RunningServer, ServerSetup } from './setup.ts';
import { nodePlatform } from './platform.ts';
import { applyUserSources } from './user-sources.ts';

/** The limit on the hosts of unknown servers that are asked for their cluster. */
const STRANGERS_MAX = 64;

/** An empty server that knows of its cluster asks first. As generation 0, it would look like a clone of the server that it replaces. */
async function firstIncarnation(setup: OpenSetup): Promise<NewIncarnation | undefined> {
  const { config, serverId, record, joins } = setup;
  if (joins !== undefined || record?.isFoundedOnce !== true || !record.exists) return joins;
  if (Identity.exists(setup.platform.vfs, serverDirectory(config, serverId))) return undefined;
  const admission = await askToJoin({
    ...{
      serverId,
      addresses: otherServers(setup),
      ask: askPeerWith(setup),
      replacesMember: true,
      replaced: [],
    },
    isOwnHost: (host) => host === ownConfig(setup).hostname,
  }).catch(() => null);
  return admission?.joins;
}

/** A server that remains valid when it is opened again. `own` has the methods whose effect must outlast that. */
const delegate = (
  current: () => OpenServer,
  own: Pick<RunningServer, 'serveRedis' | 'recover' | 'announce' | 'stop'>,
): RunningServer => ({
  ...own,
  status: () => current().status(),
  founding: () => current().founding(),
  accept: (stream) => current().accept(stream),
  configureRedis: (settings) => current().configureRedis(settings),
  redisHost: () => current().redisHost(),
  directLoad: () => current().directLoad(),
  local: () => current().local(),
  isFollower: () => current().isFollower(),
  history: () => current().history(),
  candidates: () => current().candidates(),
  suggest: (addresses) => current().suggest(addresses),
  hearWitness: (report, isWilling) => current().hearWitness(report, isWilling),
  memory: current().memory,
  get version() {
    return current().version;
  },
  get access() {
    return current().access;
  },
  get isHalfRestored() {
    return current().isHalfRestored;
  },
  get release() {
    return current().release;
  },
  get heldBytes() {
    return current().heldBytes;
  },
});

/**
 * Starts one server of a cluster in this thread. Resolves once it listens; it may not know a leader yet. A joiner then keeps a Raft server in
 * its cluster.
 */
export async function startServer(given: ServerSetup): Promise<RunningServer> {
  const { serverId, onFatal, platform = nodePlatform } = given;
  const { clock, vfs } = platform;
  refuseMovedData(serverDirectory(given.config, serverId), vfs);
  const record = given.config.engine === 'raft' ? new ClusterRecord(given.config, serverId, vfs) : null;
  const config = record?.config ?? given.config;
  const logger = FailureLog.of(given.logger, clock);
  checkConfigWarnings(config, serverDirectory(config, serverId), logger, vfs);
  const keys = await platform.openKeys(config, logger);
  const strangers = new Set<string>();
  const setup = { ...given, ...keys, platform, config, record, logger, onRecover, onRepairable, onStranger };
  /** Settles when the server has been opened again. Null while it is running. */
  let reopening: Promise<void> | null = null;
  let isRunning = false;
  let redis: Parameters<RunningServer['serveRedis']> | null = null;
  let server = await openOrRepair({ ...setup, joins: await firstIncarnation(setup) });
  isRunning = true;

  /** Stops the server and opens it again. Does nothing while it is starting or stopping. */
  async function reopen(open: () => Promise<OpenServer>): Promise<void> {
    const run = async (): Promise<void> => {
      try {
        await server.stop();
        server = await open();
        if (redis !== null) await server.serveRedis(...redis);
        reopening = null;
      } catch (error) {
        onFatal(error instanceof Error ? error : new Error(messageOf(error)));
      }
    };
    if (isRunning) await (reopening ??= run());
  }

  function onStranger(hosts: readonly string[]): void {
    for (const host of hosts) if (strangers.size < STRANGERS_MAX) strangers.add(host);
  }

  const restart: ConfiguredParts['restart'] = (incarnation, isStillSafe) =>
    reopen(() => {
      const isSafe = isStillSafe(server.local());
      if (isSafe && !server.isBlank) moveAside(serverDirectory(config, serverId), logger, vfs);
      return openServer({ ...setup, rebuild: false }, isSafe ? incarnation : null);
    });

  const searchWith = (own: ClusterRecord): Search => ({
    host: ownConfig(setup).hostname,
    isUnused: () => server.isUnused,
    strangers() {
      const ports = new Set(config.servers.map(({ logPort }) => logPort));
      return [...strangers].flatMap((host) => Array.from(ports, (port) => ({ host, port })));
    },
    record(entries) {
      const addresses = (): string => JSON.stringify(config.servers.map(endpointsOf));
      const known = addresses();
      try {
        own.update(entries);
      } catch (error) {
        logger.failed('record-file', `cannot write ${RECORD_FILE}`, { error: messageOf(error) });
      }
      return known !== addresses();
    },
  });

  function recover(recovers: RecoveryMode): Promise<void> {
    return reopen(() => openServer({ ...setup, rebuild: false, recovers }));
  }

  function onRecover(mode: RecoveryMode): void {
    void recover(mode);
  }

  function onRepairable(damage: FoundDamage | null): void {
    void reopen(() => repairStopped(setup, damage));
  }

  function onRemoved(isRemoved: boolean): void {
    if (isRemoved && server.waiting === '') {
      const message =
        `this server was removed from the cluster: stop it, or rejoin with ${REBUILD_OPTION} ` +
        '(run "kvraft member add" first if the other servers no longer have it in their configuration)';
      logger.warn({}, message);
    }
    if (isRemoved !== (server.waiting !== '')) server.waiting = isRemoved ? REMOVED : '';
  }

  const ask = askPeerWith(keys);
  const source = new ConfiguredSource({
    ...{ ask, logger, restart, onRemoved, selfService: given.selfService },
    search: record?.isFoundedOnce === true ? searchWith(record) : undefined,
    others: () => server.others,
    timeline: () => server.history().timeline,
    local() {
      if (reopening !== null) return null;
      server.whenLeaderless(() => joiner?.hurry());
      return server.local();
    },
  });
  // `redis-server` runs the joiner itself, because it also changes the server's id.
  const joiner =
    config.engine === 'raft' && given.isRedisOnly !== true ? new Joiner(clock, ask, source) : null;
  joiner?.hurry(FIRST_CHECK_MS);
  const running = delegate(() => server, {
    serveRedis: (...parts) => server.serveRedis(...(redis = parts)),
    recover: () => recover('keep'),
    announce: (endpoints) => server.announce((setup.announced = endpoints)),
    async stop() {
      isRunning = false;
      joiner?.stop();
      stopUsers();
      await reopening;
      await server.stop();
    },
  });
  const stopUsers = applyUserSources(running, given.users ?? [], logger);
  return running;
}
