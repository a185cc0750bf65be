/** The ports of a server that is added or moved. */
import { InvalidArgumentError, type Command } from 'commander';
import { KvraftError } from '../../common/errors.ts';
import { portOf, type ServerEndpoints } from '../../replication/net/server-address.ts';
import { takenBy } from '../../replication/replica/members/changes.ts';
import { PORT_MAX } from '../../server/config/listeners.ts';
import type { KnownAddress } from '../../server/status/status.ts';
import { listenOption } from '../../cli/program/options.ts';

export function addPortOptions(command: Command): Command {
  const listen = listenOption();
  listen.description = 'additional client port, such as redirect:8100; can be repeated';
  return command
    .option('--client-port <port>', 'port for clients', parsePort)
    .option('--log-port <port>', 'port for the other servers', parsePort)
    .option('--rpc-port <port>', 'dedicated port for typed clients', parsePort)
    .option('--memcached-port <port>', 'port for memcached clients', parsePort)
    .option('--http-port <port>', 'port for HTTP clients', parsePort)
    .option('--etcd-port <port>', 'port for etcd clients', parsePort)
    .option('--redis-port <port>', 'port for Redis clients', parsePort)
    .option('--sentinel-port <port>', 'port for Redis Sentinel clients', parsePort)
    .addOption(listen);
}

function parsePort(text: string): number {
  const port = Number(text);
  if (/^\d{1,5}$/.test(text) && port >= 1 && port <= PORT_MAX) return port;
  throw new InvalidArgumentError(`must be a port number from 1 to ${PORT_MAX}`);
}

/** Throws if other servers on the same host use some of these ports, and suggests options for ports that they do not use. */
export function checkPorts(server: number, wanted: ServerEndpoints, places: readonly KnownAddress[]): void {
  const taken = takenBy(
    server,
    wanted,
    places.map(({ id, at, to }) => [id, [at, to]] as const),
  );
  if (taken === null) return;
  const portsOf = ({ logPort, clients }: ServerEndpoints): number[] => [logPort, ...clients.map(portOf)];
  const others = places
    .flatMap(({ id, at, to }) => (id === server ? [] : [at, to]))
    .flatMap((other) => (other?.host === wanted.host ? portsOf(other) : []));
  const used = new Set([...others, ...portsOf(wanted)]);
  const suggest = (option: string, port: number): string[] => {
    if (!others.includes(port)) return [];
    let free = port;
    while (used.has(free)) free++;
    used.add(free);
    return [`${option}${free}`];
  };
  const [first = '', ...further] = wanted.clients;
  const options = [
    ...suggest('--client-port ', portOf(first)),
    ...suggest('--log-port ', wanted.logPort),
    ...further.flatMap((client) => suggest(`--listen ${client.replace(/\d+$/, '')}`, portOf(client))),
  ];
  throw new KvraftError(
    'INVALID_ARGUMENT',
    `${taken}: choose other ports, for example with ${options.join(' ')}`,
  );
}
