/** Runs the server. It loads Redis's data and sets the users before it opens a Redis port. */
import { statfsSync } from 'node:fs';
import { resolve } from 'node:path';
import { encodeUtf8 } from '../../base/byte-strings.ts';
import type { Logger } from '../../base/logger.ts';
import { isLoopback } from '../../base/loopback.ts';
import { nodeClock } from '../../base/node-clock.ts';
import { KvraftError, messageOf } from '../../common/errors.ts';
import { FailureLog } from '../../common/failure-log.ts';
import { isTmpfs } from '../../common/memory-files.ts';
import { supports } from '../../common/releases.ts';
import { openTls } from '../../common/tls/open-tls.ts';
import { lockDirectory } from '../../replication/wal/directory-lock.ts';
import type { RedisSettings } from '../../server/ports/redis-settings.ts';
import type { SaveAtStop } from '../../server/protocols/redis/snapshots.ts';
import type { RunningServer, ServerIncarnation } from '../../server/runtime/server.ts';
import { LOADING } from '../../server/status/subsystems/access.ts';
import { launch } from '../serve/launch.ts';
import { connectAsOwner } from '../serve/owner-client.ts';
import { ConfiguredUsers } from './configured-users.ts';
import { applyDatabases, prepareDatabases } from './databases.ts';
import { load, planLoad } from './first-load.ts';
import { redisSource } from './own-server.ts';
import { Saves } from './saves.ts';
import { checkEnvironment, redisRunningIn, writePidFile } from './surroundings.ts';
import type { Translation } from './translate.ts';
import { setUsers } from './users.ts';
import { Volume } from './volume.ts';

/** For each request of the server to itself, which can follow the replay of a long log. */
export const OWN_TIMEOUT_MS = 600_000;

async function redisSettingsOf(
  translation: Translation,
  acl: ConfiguredUsers,
  logger: Logger,
): Promise<RedisSettings> {
  const { directory, tls, socket } = translation;
  const [cert, key, ca] = [
    resolve(directory, tls.cert),
    resolve(directory, tls.key),
    resolve(directory, tls.ca),
  ];
  const keys = await openTls(tls.port === 0 ? null : { cert, key, ...(tls.ca !== '' && { ca }) }, logger);
  return {
    ...translation,
    isMemoryOnly: translation.saveRules.length === 0 && !translation.files.isAppendOnly,
    tls: keys && { ...tls, keys, files: { cert, key, ca } },
    socket: socket.path === '' ? null : { ...socket, path: resolve(directory, socket.path) },
    process: {
      logfile: encodeUtf8(translation.logFile),
      pidfile: encodeUtf8(translation.pidFile),
      daemonize: translation.isDaemon ? 'yes' : 'no',
    },
    acl,
  };
}

function logReady({ bind, port, tls, socket, acl, isProtected }: RedisSettings, logger: Logger): void {
  const isLocal =
    bind.every((address) => isLoopback(address.replace(/^-/, ''))) || (port === 0 && tls === null);
  if (acl.wasDefaultOpen && !isLocal) {
    if (isProtected)
      logger.warn(
        {},
        'protected mode refuses clients on other addresses: set requirepass, or protected-mode no',
      );
    else if (port !== 0 || tls?.wantsCertificate !== true)
      logger.warn(
        {},
        'NO PASSWORD IS SET: any client that can reach the Redis port can use it. Set requirepass',
      );
  }
  // Tools such as Testcontainers wait for these words.
  logger.info({ bind, port, tlsPort: tls?.port, unixsocket: socket?.path }, 'Ready to accept connections');
}

function warnOfDisk({ volume }: Volume, { release }: RunningServer, logger: FailureLog): void {
  if (isTmpfs(statfsSync(volume))) return;
  const history = supports(release, 'quotasWithoutHistory')
    ? 'No command returns a deleted value, but its bytes can stay in the files until you run kvraft compact'
    : 'Deleted values can be read in the history until you run kvraft upgrade --finish and restart the server';
  logger.ignoring(
    'save',
    `save "" does not keep the data off the disk: kvraft stores every write in ${volume}, and a restart keeps the keys. ${history}. To keep the data in memory, put the directory on a tmpfs`,
  );
}

function warnOfOutputLimits(
  { outputLimits }: RedisSettings,
  { release }: RunningServer,
  logger: FailureLog,
): void {
  if (outputLimits.limitsOthers === true)
    logger.ignoring(
      'client-output-buffer-limit normal',
      'ignoring client-output-buffer-limit normal: kvraft pauses a client that does not read its replies, and closes it only if memory is short',
    );
  if (outputLimits.subscribers !== undefined && !supports(release, 'subscriberLimits'))
    logger.ignoring(
      'client-output-buffer-limit pubsub',
      'ignoring client-output-buffer-limit pubsub until you run kvraft upgrade --finish and restart the server',
    );
}

/** A volume keeps release 5's reading of its ACL file for as long as that makes a difference. */
function noteQuoting(volume: Volume, quoted: readonly string[], logger: Logger): void {
  for (const origin of quoted)
    logger.warn(
      {},
      `${origin}: Redis splits this line only at spaces, but kvraft removes its quotes, as version 0.5 did on this volume: separate the rules by spaces, without quotes, and write a password with quotes or spaces as #<its SHA-256>`,
    );
  try {
    if (quoted.length === 0 && !volume.has('plain-acl')) volume.mark('plain-acl');
  } catch (error) {
    // A server with a full disk must start.
    if (!volume.isLoaded) throw error;
  }
}

/** Call this when the server has stopped. It began to stop at `stoppedAtMs`. */
function recordStop(
  volume: Volume,
  { version }: RunningServer,
  { stoppedAtMs, isNoSave }: { readonly stoppedAtMs: number; readonly isNoSave: boolean },
  logger: Logger,
): void {
  try {
    if (!volume.isLoaded) return;
    const { record } = volume;
    if (record.version === version) return volume.mark('unchanged');
    volume.updateRecord({ stoppedAtMs });
    if (isNoSave) volume.mark('nosave');
    if (record.isWriteBack)
      logger.warn(
        {},
        'keys have changed since the last write-back or save: before you start Redis, run kvraft redis-server --write-back again',
      );
  } catch (error) {
    logger.warn({}, `cannot record the stop: ${messageOf(error)}`);
  }
}

/** Locks the directory. `start` starts the server, and `open` then loads the data and opens the Redis ports. */
export async function prepareRedis(translation: Translation) {
  const { directory, ignored, warnings, isSupervised } = translation;
  const volume = new Volume(directory);
  const configured = new ConfiguredUsers(translation, volume);
  checkEnvironment(process.env, { isOpen: configured.wasDefaultOpen, isSupervised });
  await lockDirectory(volume.volume);
  let phase: 'starting' | 'serving' | 'stopping' = 'starting';
  let open = (): Promise<void> => Promise.resolve();
  const start = async (incarnation: ServerIncarnation) => {
    const logger = FailureLog.of(incarnation.logger, nodeClock);
    if (ignored.length > 0)
      logger.info({}, `ignoring directives that do not apply to kvraft: ${ignored.join(' ')}`);
    for (const [name, warning] of warnings) logger.ignoring(name, warning);
    writePidFile(translation, logger);
    const redis = redisRunningIn(directory);
    if (redis !== null)
      logger.warn(
        {},
        `Redis is running in ${directory} as process ${redis}: if it uses the same files, kvraft lacks its latest writes; stop both, and start kvraft again`,
      );
    const settings = await redisSettingsOf(translation, configured, logger);
    volume.discardSave();
    const source = await redisSource(volume, {
      connectionsMax: translation.connectionsMax,
      requiresTls: settings.port === 0 && settings.tls !== null,
      whyClosed: () => (phase === 'starting' ? LOADING : ''),
    });
    noteQuoting(volume, configured.quoted, logger);
    const plan = await planLoad(volume, translation, logger);
    volume.unmark('unchanged');
    volume.unmark('nosave');
    const server = await launch(source, { ...incarnation, logger });
    let saves: Saves | null = null;
    let isNoSave = false;
    let onShutdown = (_mode: SaveAtStop): void => undefined;
    const shutdown = new Promise<string>((resolve) => {
      onShutdown = (mode) => {
        // With an append-only file, Redis would keep the writes anyway.
        isNoSave = mode === 'nosave' && saves?.isAppendOnly === false;
        resolve('SHUTDOWN');
      };
    });
    const stop = async (): Promise<void> => {
      const stoppedAtMs = Date.now();
      saves?.stop();
      await server.stop();
      recordStop(volume, server, { stoppedAtMs, isNoSave }, logger);
    };
    const prepare = async (): Promise<void> => {
      const client = await connectAsOwner(server, OWN_TIMEOUT_MS);
      try {
        if (plan !== null) {
          await prepareDatabases(client, server.release, translation.databases);
          await load(plan, volume, client, server, translation, logger);
        }
        await applyDatabases(client, server.release, translation.databases, logger);
        await setUsers({ server, translation, configured, volume, logger }, client);
      } finally {
        await client.close();
      }
      saves = new Saves({ volume, translation, server, clock: nodeClock, logger, onShutdown });
      await server.serveRedis(settings, saves);
      if (phase === 'starting') phase = 'serving';
      if (settings.isMemoryOnly) warnOfDisk(volume, server, logger);
      warnOfOutputLimits(settings, server, logger);
      logReady(settings, logger);
    };
    open = () =>
      prepare().catch(async (error: unknown) => {
        if (phase === 'stopping') return;
        await stop();
        if (volume.isLoaded) throw error;
        volume.discardLoad();
        if (!(error instanceof KvraftError)) throw error;
        const earlier = volume.isLoaded
          ? " kvraft's earlier data is back in place: to keep it, move those files away."
          : '';
        throw new KvraftError(
          error.code,
          `${error.message}\nRedis's files are unchanged, and the next start loads them from the beginning.${earlier}`,
        );
      });
    return {
      memory: server.memory,
      get heldBytes() {
        return server.heldBytes;
      },
      shutdown,
      async leave(signal: string) {
        const wasServing = phase === 'serving';
        phase = 'stopping';
        // A save would only prolong the outage of a takeover.
        if (wasServing && !volume.isMoved) await saves?.leave(translation.savesAtStop[signal] ?? 'default');
      },
      stop,
    };
  };
  return { start, open: () => open() };
}
