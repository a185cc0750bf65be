/** Runs a Sentinel. It asks the servers before it opens its ports, so that its first reply already names the leader. */
import { once } from 'node:events';
import { chmodSync, lstatSync, rmSync } from 'node:fs';
import { createServer, type ListenOptions, type Server, type Socket } from 'node:net';
import { resolve } from 'node:path';
import { DEFAULT_USER } from '../../api/access-change.ts';
import type { Logger } from '../../base/logger.ts';
import { isLocalAddress } from '../../base/loopback.ts';
import { nodeClock, timerDelay } from '../../base/node-clock.ts';
import { poll } from '../../base/retry.ts';
import { messageOf } from '../../common/errors.ts';
import { openTls } from '../../common/tls/open-tls.ts';
import { backlogOf } from '../../server/listeners/socket-port.ts';
import { bindName, PROTECTED, WILDCARDS } from '../../server/ports/bind-address.ts';
import {
  checkEnvironment,
  checkSupervisor,
  notifyReady,
  writePidFile,
} from '../redis-server/surroundings.ts';
import { invalid } from '../redis-server/syntax.ts';
import { Client } from './client.ts';
import type { SentinelConfig } from './config.ts';
import { dispatcher } from './dispatch.ts';
import { Sentinel } from './sentinel.ts';
import { openWitnessStore } from './witness-store.ts';

const FIRST_PROBES_MS_MAX = 1_000;
const KEEP_ALIVE_MS = 60_000;

function isOpen({ users }: SentinelConfig): boolean {
  const user = users.get(DEFAULT_USER);
  return user?.isOn === true && user.acceptsAnyPassword;
}

function acceptor(sentinel: Sentinel<Client>): (socket: Socket) => void {
  const { config, clients } = sentinel;
  const { isProtected, connectionsMax, idleSecondsMax } = config.process;
  const execute = dispatcher(sentinel);
  return (socket) => {
    socket.on('error', () => socket.destroy());
    const refuse = (reply: string | Buffer): void => void socket.resume().end(reply, () => socket.destroy());
    // A Unix socket has no local address.
    const isRemote = socket.localAddress !== undefined && !isLocalAddress(socket.remoteAddress);
    if (isProtected && isRemote && isOpen(config)) return refuse(PROTECTED);
    if (clients.size >= connectionsMax) return refuse('-ERR max number of clients reached\r\n');
    const client = new Client(sentinel, socket, !isOpen(config), execute);
    clients.add(client);
    socket.once('close', () => clients.delete(client));
    socket
      .setTimeout(timerDelay(1_000 * idleSecondsMax))
      .on('timeout', () => !client.isSubscribed && socket.destroy());
  };
}

/** Opens the ports and the Unix socket. An address after `-` in `bind` need not exist. */
async function listen(sentinel: Sentinel<Client>): Promise<Server[]> {
  const { logger } = sentinel;
  const { bind, port, tls, tcp, socket, directory, connectionsMax } = sentinel.config.process;
  const accept = acceptor(sentinel);
  const { keepAliveMs = KEEP_ALIVE_MS } = tcp;
  const options = {
    ...{ noDelay: true, allowHalfOpen: true },
    ...{ keepAlive: keepAliveMs > 0, keepAliveInitialDelay: keepAliveMs },
  };
  const file = (name: string): string => resolve(directory, name);
  const files = { cert: file(tls.cert), key: file(tls.key), ...(tls.ca !== '' && { ca: file(tls.ca) }) };
  const keys = await openTls(tls.port === 0 ? null : files, logger);
  let handshakes = 0;
  const begin = (): (() => void) | null =>
    handshakes >= connectionsMax ? null : (handshakes++, () => void handshakes--);
  const guard = { clock: nodeClock, logger, wantsCertificate: tls.wantsCertificate, begin };
  const servers: Server[] = [];
  const open = async (server: Server, address: ListenOptions, isOptional = false): Promise<void> => {
    try {
      await once(server.listen({ ...address, backlog: backlogOf(tcp) }), 'listening');
      servers.push(
        server.on('error', (error) => logger.warn({}, `cannot accept a client: ${error.message}`)),
      );
    } catch (error) {
      const { code } = error as NodeJS.ErrnoException;
      if (code !== 'EAFNOSUPPORT' && !(code === 'EADDRNOTAVAIL' && isOptional))
        throw invalid(`cannot open a port: ${messageOf(error)}`);
    }
  };
  for (const address of bind) {
    const name = bindName(address);
    const at = { host: WILDCARDS[name] ?? name, ipv6Only: name.includes(':') };
    if (port !== 0) await open(createServer(options, accept), { ...at, port }, name !== address);
    if (keys !== null)
      await open(keys.createServer(options, guard, accept), { ...at, port: tls.port }, name !== address);
  }
  if (socket.path !== '') {
    const path = file(socket.path);
    if (lstatSync(path, { throwIfNoEntry: false })?.isSocket() === true) rmSync(path);
    const opened = open(createServer({ allowHalfOpen: true }, accept), { path });
    if (socket.mode !== 0 && lstatSync(path, { throwIfNoEntry: false })?.isSocket() === true)
      chmodSync(path, socket.mode);
    await opened;
  }
  if (servers.length === 0)
    throw invalid('there is nothing to listen on: check bind, port, tls-port and unixsocket');
  return servers;
}

export async function startSentinel(config: SentinelConfig, logger: Logger) {
  const { bind, port, tls, directory, warnings } = config.process;
  checkEnvironment(process.env, isOpen(config));
  checkSupervisor(config.process);
  if (config.ignored.size > 0)
    logger.info({}, `ignoring directives that do not apply to kvraft: ${[...config.ignored].join(' ')}`);
  for (const warning of warnings.values()) logger.warn({}, warning);
  const grants = await openWitnessStore(resolve(directory, `kvraft-sentinel-${port || tls.port}`), logger);
  const sentinel = new Sentinel<Client>(config, logger, grants);
  const shutdown = new Promise<string>((resolve) => (sentinel.onShutdown = () => resolve('SHUTDOWN')));
  const stop = async (servers: readonly Server[]): Promise<void> => {
    sentinel.stop();
    for (const server of servers) server.close();
  };
  const groups = Array.from(sentinel.monitored.values(), ({ group }) => group);
  await poll(() => groups.every(({ hasResults }) => hasResults), {
    delayMs: 5,
    timeoutMs: FIRST_PROBES_MS_MAX,
  });
  const servers = await listen(sentinel).catch(async (error: unknown) => {
    await stop([]);
    throw error;
  });
  writePidFile(config.process, logger);
  for (const group of groups) group.beginAnnouncing();
  logger.info({ bind, port, tlsPort: tls.port || undefined }, `Sentinel ID is ${sentinel.id}`);
  logger.info({}, 'Ready to accept connections');
  await notifyReady(config.process).catch(async (error: unknown) => {
    await stop(servers);
    throw error;
  });
  return { shutdown, stop: () => stop(servers) };
}
