import { isSystemError, messageOf, refusedBySystem } from '../../common/errors.ts';
import { ExceptionLog } from '../../common/guard.ts';
import { silentLogger } from '../../base/logger.ts';
import { nodeClock } from '../../base/node-clock.ts';
import { TcpTransport } from '../../replication/net/tcp-transport.ts';
import type { OpenPart } from '../../replication/replica/open/open-data-directory.ts';
import { openClusterKeys } from '../security/cluster-secret.ts';
import { listen } from '../runtime/lifecycle.ts';
import { randomPrng } from '../../base/random-prng.ts';
import { prepareRebuild } from '../members/rebuild.ts';
import { lockDirectory } from '../../storage/wal/directory-lock.ts';
import {
  checkGiven,
  checkLogger,
  checkStateMachine,
  parseOptions,
  type OpenReplicaOptions,
} from './options.ts';
import type { Replica } from './replica.ts';
import { RunningReplica } from './running-replica.ts';

/**
 * Runs one replica of your state machine on the event loop of this process. Resolves once the replica is
 * listening and has restored its last snapshot. At that point it may still have to apply later commands, and
 * may not know a leader.
 *
 * Rejects with a `KvraftError`: `INVALID_ARGUMENT`, `INVALID_CONFIG` (also if a port or directory is
 * unavailable; `retryable` if that may be temporary), `DATA_LOCKED` (another process is running this
 * replica), `LOG_DAMAGED`, `STORE_DAMAGED`, `WRONG_INCARNATION` (the data directory is known to be a copy),
 * `UNREACHABLE` (no replicas to rebuild from) or `INTERNAL` (`restore` threw).
 */
export async function openReplica<Result>(options: OpenReplicaOptions<Result>): Promise<Replica<Result>> {
  checkGiven(options);
  const { stateMachine, logger = silentLogger, ...rest } = options;
  checkStateMachine(stateMachine);
  checkLogger(logger);
  const parsed = parseOptions(rest);
  const keys = await openClusterKeys(parsed, logger);
  const servers = parsed.servers.map((server) => ({ ...server, ...keys }));
  const config = { ...parsed, servers };
  const { id: serverId, dataDir, rebuild } = config;
  const lock = await lockDirectory(dataDir);
  let replica: RunningReplica<Result> | null = null;
  const own = servers.find(({ id }) => id === serverId);
  const others = servers.filter((server) => server !== own);
  const transport = new TcpTransport({
    serverId,
    listen: { port: own?.port ?? 0, host: own?.bind ?? null, ...keys },
    protectedMode: config.protectedMode,
    peers: new Map(servers.map((server) => [server.id, [server]])),
    clock: nodeClock,
    prng: randomPrng(),
    logger,
    onException: new ExceptionLog(nodeClock, logger).report,
    onAdmin: (request, respond, _from, guard) => {
      if (replica === null) respond(null);
      else replica.answer(request).then(respond, (error: unknown) => guard.fail(error));
    },
  });
  const opened: OpenPart[] = [];
  try {
    await listen(transport);
    const identity = { serverId, foundingServers: servers.map(({ id }) => id), prng: randomPrng() };
    if (rebuild) await prepareRebuild(dataDir, identity, others, { logger });
    const onOpened = (part: OpenPart): void => void opened.push(part);
    replica = new RunningReplica({ config, stateMachine, logger, lock, transport, onOpened });
    return replica;
  } catch (error) {
    transport.close(() => undefined);
    // Close the log before unlocking. It may be creating its next segment, which could replace one that the
    // next owner of the directory has written.
    for (const part of opened) await new Promise<void>((resolve) => part.close(() => resolve()));
    lock.release();
    if (!isSystemError(error)) throw error;
    throw refusedBySystem(`openReplica: ${messageOf(error)}`, error);
  }
}
