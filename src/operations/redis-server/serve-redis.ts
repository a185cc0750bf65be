/** The process of `redis-server`. */
import { nodeClock } from '../../base/node-clock.ts';
import { FailureLog } from '../../common/failure-log.ts';
import { lockDirectory } from '../../storage/wal/directory-lock.ts';
import type { ServerIncarnation } from '../../server/runtime/setup.ts';
import { ConfiguredUsers } from './configured-users.ts';
import { applyToldRole } from './replicas/recorded-role.ts';
import { replicaCount } from './replicas/replica-config.ts';
import { startRuns, type Run } from './member-start.ts';
import { startRun } from './server-run.ts';
import { removeGuard } from './start-guard.ts';
import { saveStoppedMember } from './stopped-save.ts';
import { checkEnvironment, checkSupervisor, redisRunningIn, writePidFile } from './surroundings.ts';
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
  applyToldRole(volume, translation.replication);
  const configured = new ConfiguredUsers(translation, volume);
  checkEnvironment(process.env, configured.wasDefaultOpen);
  checkSupervisor(translation);
  replicaCount(process.env);
  await lockDirectory(volume.volume);
  let run: Run;
  const start = async ({ onFatal, ...incarnation }: ServerIncarnation) => {
    const logger = FailureLog.of(incarnation.logger, nodeClock);
    writePidFile(translation, logger);
    logSurroundings(translation, logger);
    let onShutdown = (): void => undefined;
    const shutdown = new Promise<string>((resolve) => (onShutdown = () => resolve('SHUTDOWN')));
    const saveCopy = async (): Promise<void> => {
      const { files: names, choices } = translation;
      await saveStoppedMember(
        volume,
        { names, choices, isAppendOnly: names.isAppendOnly },
        { logger, onFatal },
      );
      removeGuard(volume.directory, names, volume);
    };
    const parts = { volume, translation, configured, logger, onFatal, onShutdown, saveCopy };
    run = await startRuns((restart) => startRun({ ...parts, restart }), onFatal);
    return {
      memory: run.server.memory,
      get heldBytes() {
        return run.server.heldBytes;
      },
      shutdown,
      leave: (signal: string) => run.leave(signal),
      stop: () => run.stop(),
    };
  };
  return { start, open: () => run.open() };
}
