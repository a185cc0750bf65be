/** One run of the server. A primary sets the users, opens the Redis ports, and then loads Redis's data. Joining a cluster takes another run. */
import { readFileSync, statfsSync } from 'node:fs';
import { networkInterfaces, type NetworkInterfaceInfo } from 'node:os';
import { resolve } from 'node:path';
import { encodeUtf8 } from '../../base/byte-strings.ts';
import type { Logger } from '../../base/logger.ts';
import { isLoopback } from '../../base/loopback.ts';
import { nodeClock } from '../../base/node-clock.ts';
import { poll } from '../../base/retry.ts';
import type { Client } from '../../client/index.ts';
import type { FailureLog } from '../../common/failure-log.ts';
import { isTmpfs } from '../../common/memory-files.ts';
import { openTls } from '../../common/tls/open-tls.ts';
import { secretOfEnvironment } from '../../server/config/secret.ts';
import type { RedisSettings } from '../../server/ports/redis-settings.ts';
import type { SaveAtStop } from '../../server/protocols/redis/snapshots.ts';
import type { RunningServer } from '../../server/runtime/setup.ts';
import { LOADING } from '../../server/status/subsystems/access.ts';
import { bindName } from '../../server/ports/bind-address.ts';
import { launch } from '../serve/launch.ts';
import { connectAsOwner } from '../serve/owner-client.ts';
import type { ConfiguredUsers } from './configured-users.ts';
import { applyDatabases, prepareDatabases } from './databases.ts';
import { failLoad, load, recordLoad, shareOrigin, type LoadPlan } from './first-load.ts';
import { LoadProgress } from './load-progress.ts';
import { startMember, type Launcher, type MemberSetup, type Run } from './member-start.ts';
import { redisSource } from './own-server.ts';
import { credentialsOf, networkOf } from './replicas/contact.ts';
import { isCache, replicaConfigOf } from './replicas/replica-config.ts';
import { successorOf, usesTls } from './replicas/own-address.ts';
import { Saves } from './saves.ts';
import { httpPortOf, notifyReady } from './surroundings.ts';
import type { Translation } from './translate.ts';
import { setUsers } from './users.ts';
import type { Volume } from './volume.ts';

/** For each request of the server to itself, which can follow the replay of a long log. */
export const OWN_TIMEOUT_MS = 600_000;

const RESTORE_CHECK_MS = 100;

type PortSettings = Omit<RedisSettings, 'replication'>;

async function redisSettingsOf(
  translation: Translation,
  acl: ConfiguredUsers,
  logger: Logger,
): Promise<PortSettings> {
  const { directory, tls, socket } = translation;
  const [cert, key, ca] = [
    resolve(directory, tls.cert),
    resolve(directory, tls.key),
    resolve(directory, tls.ca),
  ];
  const keys = await openTls(tls.port === 0 ? null : { cert, key, ...(tls.ca !== '' && { ca }) }, logger);
  return {
    ...translation,
    httpPort: httpPortOf(process.env, translation),
    usesTls: usesTls(translation),
    isMemoryOnly: isCache(translation),
    tls: keys && { ...tls, keys, directory, files: { cert: tls.cert, key: tls.key, ca: tls.ca } },
    socket: socket.path === '' ? null : { ...socket, path: resolve(directory, socket.path) },
    process: {
      logfile: encodeUtf8(translation.logFile),
      pidfile: encodeUtf8(translation.pidFile),
      daemonize: translation.isDaemon ? 'yes' : 'no',
    },
    acl,
  };
}

const isLocal = ({ bind, port, tls }: PortSettings): boolean =>
  bind.every((address) => isLoopback(bindName(address))) || (port === 0 && tls === null);

function logReady(settings: RedisSettings, logger: Logger): void {
  const { bind, port, httpPort, tls, socket, acl, isProtected } = settings;
  if (isProtected && acl.wasDefaultOpen && !isLocal(settings))
    logger.warn(
      {},
      'protected mode refuses clients on other addresses: set requirepass, or protected-mode no',
    );
  // Tools such as Testcontainers wait for these words.
  logger.info(
    { bind, port, tlsPort: tls?.port, httpPort: httpPort || undefined, unixsocket: socket?.path },
    'Ready to accept connections',
  );
}

function warnOfDisk({ volume }: Volume, logger: Logger): void {
  if (isTmpfs(statfsSync(volume))) return;
  logger.warn(
    {},
    `save "" does not keep the data off the disk: kvraft stores every write in ${volume}, and a restart keeps the keys. No command returns a deleted value, but its bytes can stay in the files until you run kvraft compact. To keep the data in memory, put the directory on a tmpfs`,
  );
}

function warnOfOutputLimits({ outputLimits }: RedisSettings, logger: FailureLog): void {
  if (outputLimits.limitsOthers === true)
    logger.ignoring(
      'client-output-buffer-limit normal',
      'ignoring client-output-buffer-limit normal: kvraft pauses a client that does not read its replies, and closes it only if memory is short',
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

async function asOwner(server: RunningServer, work: (client: Client) => Promise<unknown>): Promise<void> {
  const client = await connectAsOwner(server, OWN_TIMEOUT_MS);
  await work(client).finally(() => client.close());
}

export interface RunParts extends MemberSetup {
  /** Stops the process. */
  readonly onShutdown: () => void;
}

function launcherOf(
  parts: RunParts,
  ports: PortSettings,
  whyClosed: (hasUsers: boolean) => string,
): Launcher {
  const { volume, translation, configured, logger, onFatal } = parts;
  const credentials = credentialsOf(translation, configured);
  const interfaces = (): NetworkInterfaceInfo[] =>
    Object.values(networkInterfaces()).flatMap((all) => all ?? []);
  const prepare: Launcher['prepare'] = async (announced) => {
    const source = await redisSource(volume, {
      connectionsMax: translation.connectionsMax,
      requiresTls: ports.port === 0 && ports.tls !== null,
      ...{ whyClosed, announced, replicationTls: credentials.tls },
    });
    noteQuoting(volume, configured.quoted, logger);
    return async () => {
      const server = await launch(source, { logger, onFatal });
      const { config } = source.config;
      const { file = null, text = '' } = config.secret ?? {};
      const isReachable = !isLocal(ports) && !(ports.isProtected && configured.wasDefaultOpen);
      return {
        server,
        config: replicaConfigOf(translation, configured, {
          isReachable,
          environment: process.env,
          startMs: performance.now(),
        }),
        network: await networkOf(config, credentials, logger),
        hasFixedSecret: secretOfEnvironment(process.env) !== null,
        secrets: () => ({
          secret: file === null ? text : readFileSync(file, 'utf8'),
          token: readFileSync(volume.tokenFile, 'utf8'),
        }),
      };
    };
  };
  return {
    prepare,
    usesTls: credentials.tls !== null,
    successorOf: (host) => successorOf(host, interfaces()),
  };
}

export async function startRun(parts: RunParts): Promise<Run> {
  const { volume, translation, configured, logger } = parts;
  let phase: 'starting' | 'serving' | 'stopping' = 'starting';
  const ports = await redisSettingsOf(translation, configured, logger);
  const whyClosed = (hasUsers: boolean): string =>
    phase === 'starting' || !hasUsers || volume.member.stage === 'joining' ? LOADING : '';
  const member = await startMember(parts, launcherOf(parts, ports, whyClosed));
  const { server, replicas, plan, isMember } = member;
  const settings = { ...ports, replication: replicas, replacedClusters: () => volume.member.replaces };
  let saves: Saves | null = null;
  let isNoSave = false;
  const onShutdown = (mode: SaveAtStop): void => {
    // With an append-only file, Redis would keep the writes anyway.
    isNoSave = mode === 'nosave' && saves?.isAppendOnly === false;
    parts.onShutdown();
  };
  const stop = async (): Promise<void> => {
    phase = 'stopping';
    saves?.stop();
    await member.stop(isNoSave);
    saves?.stopped();
  };
  // The other members can reach a server only at its Redis port, so it cannot wait for them before it opens that.
  const isAlone = !isMember || plan !== null;
  const setup = { server, translation, configured, volume, logger };
  const configure = async (): Promise<void> => {
    await asOwner(server, async (client) => {
      await applyDatabases(client, translation.databases, logger);
      await setUsers(setup, client);
      await shareOrigin(client, setup, server.release);
    });
    await server.configureRedis(settings);
  };
  const newSaves = (load?: LoadProgress): Saves =>
    (saves = new Saves({
      ...setup,
      clock: nodeClock,
      load,
      isAutomatic: () => replicas.savesByRule,
      onShutdown,
    }));
  /** The ports are open meanwhile, so the users come first. */
  const loadFile = async (file: string, toLoad: LoadPlan): Promise<void> => {
    await asOwner(server, async (client) => {
      await prepareDatabases(client, translation.databases);
      await setUsers(setup, client);
    });
    const progress = new LoadProgress(nodeClock, logger);
    const waiting = newSaves(progress);
    await server.serveRedis(settings, waiting);
    await load(file, toLoad, setup, progress.reporter);
    await asOwner(server, async (client) => {
      await applyDatabases(client, translation.databases, logger);
      await shareOrigin(client, setup, server.release);
    });
    await server.configureRedis(settings);
    if (phase === 'starting') phase = 'serving';
    waiting.loaded();
  };
  let configureLater = isAlone ? null : configure;
  /** An interrupted restore refuses the requests until it has been repeated, and probes must not wait for that. */
  const configureFirst = async (): Promise<void> => {
    let isOver = false;
    const first = configure().finally(() => (isOver = true));
    await Promise.race([first, poll(() => isOver || server.isHalfRestored, { delayMs: RESTORE_CHECK_MS })]);
    if (isOver) return first;
    configureLater = () => first.catch(configure);
  };
  const serveExisting = async (): Promise<void> => {
    if (isAlone) await configureFirst();
    if (plan !== null) {
      logger.info({}, `starting without data, because there is no file to load in ${volume.directory}`);
      await recordLoad(plan, setup, server.version);
    }
    const ready = newSaves();
    if (phase === 'starting') phase = 'serving';
    await server.serveRedis(settings, ready);
  };
  const prepare = async (): Promise<void> => {
    await (plan?.file == null ? serveExisting() : loadFile(plan.file, plan));
    replicas.whenJoined(() => {
      saves?.guard();
      if (settings.isMemoryOnly) warnOfDisk(volume, logger);
      warnOfOutputLimits(settings, logger);
    });
    logReady(settings, logger);
    replicas.start(configureLater);
    await notifyReady(translation);
  };
  const open = (): Promise<void> =>
    prepare().catch(async (error: unknown) => {
      if (phase === 'stopping') return;
      await stop();
      if (plan === null || volume.isLoaded) throw error;
      failLoad(error, volume);
    });
  const leave = async (signal: string): Promise<void> => {
    const wasServing = phase === 'serving';
    phase = 'stopping';
    // A save would only prolong the outage of a takeover.
    if (!wasServing || volume.isMoved) return;
    await replicas.handOverVote();
    await saves?.leave(translation.savesAtStop[signal] ?? 'default');
    // Only then can the stop save the later writes, which the next start would replay. A member must first give up its leadership.
    if (!isMember) await server.redisHost().finishCheckpoint();
  };
  return { server, open, leave, stop };
}
