import { nodeClock } from '../../base/node-clock.ts';
import { messageOf } from '../../common/errors.ts';
import { FailureLog } from '../../common/failure-log.ts';
import { REBUILD_OPTION } from '../../common/rebuild-option.ts';
import { openClusterKeys } from '../security/cluster-secret.ts';
import { checkConfigWarnings } from '../config/warnings.ts';
import { serverDirectory } from '../config/config.ts';
import type { FoundDamage } from '../integrity/integrity.ts';
import type { RecoveryMode } from '../recovery/survivor.ts';
import { openOrRepair, repairStopped } from './repair.ts';
import { REMOVED, watchMembership, type MembershipState } from '../members/membership-check.ts';
import { openServer, type OpenServer, type RunningServer, type ServerSetup } from './server.ts';

/**
 * Starts one server of a cluster in this thread. Resolves once it listens; it may not know a leader yet. A Raft server that hears no
 * leader asks the others about itself: a new one then joins them, and a removed one reports that.
 */
export async function startServer(given: ServerSetup): Promise<RunningServer> {
  const { config, onFatal } = given;
  const logger = FailureLog.of(given.logger, nodeClock);
  checkConfigWarnings(config, serverDirectory(config, given.serverId), logger);
  const setup = { ...given, logger, ...(await openClusterKeys(config, logger)), onRecover, onRepairable };
  /** Settles when the server has been opened again. Null while it is running. */
  let reopening: Promise<void> | null = null;
  let isRunning = false;
  let server = await openOrRepair(setup);
  isRunning = true;

  /** Stops the server and opens it again. Does nothing while it is starting or stopping. */
  async function reopen(open: () => Promise<OpenServer>): Promise<void> {
    const run = async (): Promise<void> => {
      try {
        await server.stop();
        server = await open();
        reopening = null;
      } catch (error) {
        onFatal(error instanceof Error ? error : new Error(messageOf(error)));
      }
    };
    if (isRunning) await (reopening ??= run());
  }

  function onRecover(recovers: RecoveryMode): void {
    void reopen(() => openServer({ ...setup, rebuild: false, recovers }));
  }

  function onRepairable(damage: FoundDamage | null): void {
    void reopen(() => repairStopped(setup, damage));
  }

  /** Reopens the server as a later incarnation, which the others admit like a rebuilt one. Generation 0 is for the founders. */
  function join(clusterId: string): Promise<void> {
    logger.info({ clusterId }, 'found an existing cluster that has never had this server; joining it');
    return reopen(() =>
      openServer({ ...setup, rebuild: false }, server.isBlank ? { clusterId, generation: 1 } : null),
    );
  }

  async function onState(state: MembershipState): Promise<void> {
    if (state.kind === 'removed' && server.waiting === '') {
      const message =
        `this server was removed from the cluster: stop it, or rejoin with ${REBUILD_OPTION} ` +
        '(run "kvraft member add" first if the other servers no longer have it in their configuration)';
      logger.warn({}, message);
    }
    server.waiting = state.kind === 'removed' ? REMOVED : '';
    if (state.kind === 'new') await join(state.clusterId);
  }

  const stopWatching = config.engine === 'raft' ? watchMembership(() => server, onState) : null;
  return {
    status: () => server.status(),
    accept: (stream) => server.accept(stream),
    memory: config.memory,
    get heldBytes() {
      return server.heldBytes;
    },
    async stop() {
      isRunning = false;
      stopWatching?.();
      await reopening;
      await server.stop();
    },
  };
}
