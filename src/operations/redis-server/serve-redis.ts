/** The process of `redis-server`. Its server starts again whenever it joins a cluster. */
import { nodeClock } from '../../base/node-clock.ts';
import { messageOf } from '../../common/errors.ts';
import { FailureLog } from '../../common/failure-log.ts';
import { lockDirectory } from '../../replication/wal/directory-lock.ts';
import type { ServerIncarnation } from '../../server/runtime/server.ts';
import { ConfiguredUsers } from './configured-users.ts';
import { replicaCount } from './replicas/replica-config.ts';
import { startRun, type Run, type RunParts } from './server-run.ts';
import { checkEnvironment, redisRunningIn, writePidFile } from './surroundings.ts';
import type { Translation } from './translate.ts';
import { Volume } from './volume.ts';

function logSurroundings(translation: Translation, logger: FailureLog): void {
  const { directory, ignored, warnings } = translation;
  if (ignored.length > 0)
    logger.info({}, `ignoring directives that do not apply to kvraft: ${ignored.join(' ')}`);
  for (const [name, warning] of warnings) logger.ignoring(name, warning);
  const redis = redisRunningIn(directory);
  if (redis !== null)
    logger.warn(
      {},
      `Redis is running in ${directory} as process ${redis}: if it uses the same files, kvraft lacks its latest writes; stop both, and start kvraft again`,
    );
}

/** Locks the directory. `start` starts the server, and `open` then opens the Redis ports and loads the data. */
export async function prepareRedis(translation: Translation) {
  const volume = new Volume(translation.directory);
  const configured = new ConfiguredUsers(translation, volume);
  checkEnvironment(process.env, {
    isOpen: configured.wasDefaultOpen,
    isSupervised: translation.isSupervised,
  });
  replicaCount(process.env);
  await lockDirectory(volume.volume);
  let run: Run;
  const start = async ({ onFatal, ...incarnation }: ServerIncarnation) => {
    const logger = FailureLog.of(incarnation.logger, nodeClock);
    writePidFile(translation, logger);
    logSurroundings(translation, logger);
    let isStopping = false;
    const fail = (error: unknown): void =>
      onFatal(error instanceof Error ? error : new Error(messageOf(error)));
    /** Resolves when `run` is a started server again. */
    let restarted = Promise.resolve();
    const restart: RunParts['restart'] = (change) => {
      if (isStopping) return;
      const again = async (): Promise<void> => {
        await run.stop();
        await change();
        run = await startRun(parts);
        // A stop does not wait for this, because it can include a load.
        if (!isStopping) run.open().catch(fail);
      };
      restarted = again().catch(fail);
    };
    let onShutdown = (): void => undefined;
    const shutdown = new Promise<string>((resolve) => (onShutdown = () => resolve('SHUTDOWN')));
    const parts: RunParts = { volume, translation, configured, logger, onFatal, restart, onShutdown };
    run = await startRun(parts);
    return {
      memory: run.server.memory,
      get heldBytes() {
        return run.server.heldBytes;
      },
      shutdown,
      async leave(signal: string) {
        isStopping = true;
        await restarted;
        await run.leave(signal);
      },
      stop: () => run.stop(),
    };
  };
  return { start, open: () => run.open() };
}
