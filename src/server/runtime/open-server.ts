import { KvraftError } from '../../common/errors.ts';
import { fatalText } from '../../common/fatal-request.ts';
import { ExceptionLog } from '../../common/guard.ts';
import { refuseMovedData } from '../members/moved-data.ts';
import type { TcpTransportOptions } from '../../replication/net/tcp-transport.ts';
import { Identity, type IdentitySetup } from '../../replication/replica/members/identity.ts';
import type { Vfs } from '../../storage/wal/vfs.ts';
import { monitorAddress, otherServers } from '../config/addresses.ts';
import { serverDirectory, type ServerConfig } from '../config/config.ts';
import { peersOf } from '../peers/directory.ts';
import { legacyScopeOf } from '../security/legacy-scope.ts';
import { listen } from './lifecycle.ts';
import { dataSetup } from './data-setup.ts';
import type { Attempt } from '../recovery/survivor.ts';
import { checkOpenFiles } from '../ports/open-files.ts';
import { KnownAddresses } from '../members/known-addresses.ts';
import { prepareRebuild, replacedIn, startOver } from '../members/rebuild.ts';
import { endpointsOf, ownAt, ownConfig } from '../config/configured-address.ts';
import { discardWithCopies, recordRepair } from '../integrity/repair-log.ts';
import type { OpenPart } from '../../replication/replica/open/open-data-directory.ts';
import type { NewIncarnation } from '../members/join.ts';
import { Server } from './server.ts';
import type { OpenServer, OpenSetup } from './setup.ts';

/**
 * Opens a server's data directory and starts serving. `newIncarnation` replaces the identity of a blank
 * server (see `isBlank`).
 */
export async function openServer(
  setup: OpenSetup,
  newIncarnation: NewIncarnation | null = null,
): Promise<OpenServer> {
  const { config, serverId, platform } = setup;
  const { clock, vfs } = platform;
  checkOpenFiles(config);
  const configured = ownConfig(setup);
  const dataDirectory = serverDirectory(config, serverId);
  const lock = await platform.lock(dataDirectory);
  const known = knownAddresses(setup, vfs, dataDirectory);
  const own =
    known === null || setup.announced !== undefined ? configured : ownAt(known.own, configured, setup);
  const exceptions = new ExceptionLog(clock, setup.logger);
  const transport = platform.newTransport({
    ...transportOptions(setup, own, () => server),
    onException: exceptions.report,
  });
  let server: Server | null = null;
  const opened: OpenPart[] = [];
  try {
    await listen(transport);
    // A takeover can have begun since the start.
    refuseMovedData(dataDirectory, vfs);
    const begins = newIncarnation ?? (Identity.exists(vfs, dataDirectory) ? null : setup.joins) ?? null;
    if (begins !== null) Identity.create(vfs, dataDirectory, identitySetup(setup), begins);
    else if (setup.rebuild) await rebuild(setup, dataDirectory);
    if (config.scrubIntervalMs !== 0) await platform.verifyStore(dataDirectory, setup.logger);
    const attempt = await recoverIfDue(setup, dataDirectory);
    const legacyScope =
      config.legacyAccess === null ? undefined : await legacyScopeOf(config.legacyAccess, own.hostname);
    const parts = { own, dataDirectory, known, exceptions, opened, attempt, legacyScope };
    server = new Server(setup, parts, lock, transport);
    await server.start();
    return server;
  } catch (error) {
    if (server !== null) {
      await server.stop();
    } else {
      await new Promise<void>((resolve) => transport.close(resolve));
      for (const part of opened.toReversed()) await new Promise((resolve) => part.close(resolve));
      lock.release();
    }
    throw error;
  }
}

const endpointsIn = ({ servers }: OpenSetup['config']) =>
  new Map(servers.map((server) => [server.id, endpointsOf(server)]));

/** Returns null under the primary-backup engine, which takes all addresses from the configuration. */
export function knownAddresses(
  setup: Pick<OpenSetup, 'config' | 'record' | 'serverId' | 'logger' | 'announced'>,
  vfs: Vfs,
  dataDirectory: string,
): KnownAddresses | null {
  const { config, record, serverId, logger, announced } = setup;
  if (config.engine !== 'raft') return null;
  // The recorded members would hide an edit of the file that the cluster has not accepted yet.
  const configured = endpointsIn(record?.afterDataLoss ?? config);
  const recorded = endpointsIn(config);
  if (announced !== undefined) configured.set(serverId, announced);
  return new KnownAddresses({
    vfs,
    directory: dataDirectory,
    serverId,
    configured,
    recorded,
    logger,
  });
}

const identitySetup = ({ config, serverId, platform }: OpenSetup): IdentitySetup => ({
  serverId,
  foundingServers: config.servers.map(({ id }) => id),
  prng: platform.newPrng(),
});

async function rebuild(setup: OpenSetup, dataDirectory: string): Promise<void> {
  const { config, logger, platform } = setup;
  const others = otherServers(setup);
  const monitors = config.monitors.map((monitor) => monitorAddress(monitor, setup));
  const earlier = replacedIn(dataDirectory, platform.vfs);
  const how = { ...platform, logger, clear: setup.discards === true ? discardWithCopies : undefined };
  if (config.engine === 'raft') await prepareRebuild(dataDirectory, identitySetup(setup), others, how);
  else await startOver(dataDirectory, others, monitors, how);
  if (setup.repairs !== undefined)
    await recordRepair(dataDirectory, setup.repairs, earlier, platform, logger);
}

/** Runs the recovery that was requested or interrupted. Returns null if there is none. */
async function recoverIfDue(setup: OpenSetup, dataDirectory: string): Promise<Attempt | null> {
  const isInterrupted = Identity.peek(setup.platform.vfs, dataDirectory)?.isRecovering === true;
  const mode = isInterrupted ? 'keep' : setup.recovers;
  if (mode === undefined) return null;
  const { attemptRecovery, withStoppedMember } = await import('../recovery/stopped-member.ts');
  const attempt = await withStoppedMember(dataSetup(setup), setup.config.engine, (member) =>
    attemptRecovery(member, mode),
  );
  if (!isInterrupted || attempt.failure === null) return attempt;
  const advice = `give it more memory, or run kvraft recover ${setup.serverId} --skip-entry on this machine`;
  throw new KvraftError(
    'INVALID_CONFIG',
    `the recovery of this server ${fatalText(attempt.failure)}; ${advice}`,
  );
}

function transportOptions(
  setup: OpenSetup,
  own: ServerConfig,
  running: () => Server | null,
): TcpTransportOptions {
  const { config, serverId, logger, tls, secret, platform } = setup;
  return {
    serverId,
    listen: { port: own.logPort, host: own.bind, tls, secret },
    protectedMode: config.protectedMode,
    peers: peersOf(config, setup),
    clock: platform.clock,
    prng: platform.newPrng(),
    logger,
    onStranger: setup.onStranger,
    onAdmin: (request, respond, from, guard) => {
      const server = running();
      if (server === null) respond(null);
      else void server.admin.answer(request, from).then(respond, (error: unknown) => guard.fail(error));
    },
  };
}
