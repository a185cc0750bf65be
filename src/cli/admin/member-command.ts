import { InvalidArgumentError, type Command } from 'commander';
import { KvraftError } from '../../common/errors.ts';
import { portOf, type ServerEndpoints } from '../../replication/net/server-address.ts';
import { takenBy, type MemberChange } from '../../replication/replica/members/changes.ts';
import { askServers } from '../../server/peers/admin-client.ts';
import { PORT_MAX } from '../../server/config/listeners.ts';
import { secretOfEnvironment } from '../../server/config/security.ts';
import { readConfig } from '../../server/config/config.ts';
import { newEndpoints, movedEndpoints, type NamedPorts } from '../../server/members/next-address.ts';
import { planChange } from '../../server/members/plan.ts';
import type { KnownAddress } from '../../server/status/status.ts';
import type { ServerOptions } from '../client/servers.ts';
import { findMembers, reachPeerPorts, type FoundMembers } from './members.ts';
import { addClusterOptions, listenOption, parseServerId } from '../program/options.ts';
import { variablesText } from '../terminal/printed-commands.ts';
import { absenceOf } from '../../server/status/status.ts';
import { memberAddresses, type StatusRow } from './status-rows.ts';

const CHANGE_CONFIG = 'change the configuration, then restart the monitors and servers one at a time';

/** The alternative to each membership change under the primary-backup engine. */
const alternatives = {
  add: CHANGE_CONFIG,
  move: CHANGE_CONFIG,
  remove:
    'stop the server, remove it from the configuration, then restart the other servers and the monitors one at a time',
  transfer: 'the view service chooses the primary',
};

export function registerMember(program: Command): void {
  const member = program
    .command('member')
    .summary('add or remove servers')
    .description('add, move, remove and list servers without restarting the cluster');
  addPortOptions(addClusterOptions(member.command('add')))
    .description('register a new server, which then joins with kvraft server --join')
    .argument('<id>', 'ID of the new server', parseServerId)
    .argument('<host>', 'host name or address at which the other servers can reach it')
    .option('--read-replica, --copy', 'add a read replica, which serves nearby reads and never votes')
    .action((server: number, host: string, options: ServerOptions & NamedPorts & { readonly copy?: true }) =>
      change('add', options, (places) => {
        return {
          kind: 'add',
          server,
          place: newEndpoints(host, options, places),
          copy: options.copy === true,
        };
      }),
    );
  addPortOptions(addClusterOptions(member.command('move')))
    .description('move a server to a new address; ports that you omit stay the same')
    .argument('<id>', 'ID of the server', parseServerId)
    .argument('<host>', 'new host name or address')
    .action((server: number, host: string, options: ServerOptions & NamedPorts) =>
      change('move', options, (places) => {
        return { kind: 'move', server, place: movedEndpoints(server, host, options, places) };
      }),
    );
  addRemove(member.command('remove'));
  addClusterOptions(member.command('list'))
    .description('list all servers and their addresses')
    .option('--json', 'print the list as JSON')
    .action(list);
}

export function registerLeader(program: Command): void {
  const leader = program.command('leader').summary('transfer leadership').description('manage the leader');
  addTransfer(leader.command('transfer'));
}

/** `kvraft remove`, an alias of `kvraft member remove` that earlier releases had. */
export function registerRemove(program: Command): void {
  addRemove(program.command('remove', { hidden: true }));
}

/** `kvraft transfer`, an alias of `kvraft leader transfer` that earlier releases had. */
export function registerTransfer(program: Command): void {
  addTransfer(program.command('transfer', { hidden: true }));
}

function addTransfer(command: Command): void {
  addClusterOptions(command)
    .description('transfer leadership to a server; clients wait a few milliseconds at most')
    .argument('<id>', 'ID of a voter', parseServerId)
    .action((server: number, options: ServerOptions) =>
      change('transfer', options, () => ({ kind: 'transfer', server })),
    );
}

function addRemove(command: Command): void {
  addClusterOptions(command)
    .description('permanently remove a server from the cluster, whether or not it is running')
    .argument('<id>', 'ID of the server, which need not be in the configuration', parseServerId)
    .action((server: number, options: ServerOptions) =>
      change('remove', options, () => ({ kind: 'remove', server })),
    );
}

function addPortOptions(command: Command): Command {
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

/** Prints the risks of a membership change, applies the change, and prints the next steps. */
async function change(
  kind: keyof typeof alternatives,
  options: ServerOptions,
  changeOf: (places: readonly KnownAddress[]) => MemberChange,
): Promise<void> {
  const found = await findMembers(options);
  if (found.engine === 'primary-backup') {
    const message = `the primary-backup engine has no voters: ${alternatives[kind]}`;
    throw new KvraftError('INVALID_ARGUMENT', message);
  }
  const { rows, addresses } = await reachPeerPorts(found);
  const up = rows.filter((row) => row.up).toSorted((a, b) => b.commitIndex - a.commitIndex);
  // Release 1 can only remove a server.
  const places = kind === 'remove' ? memberAddresses(rows) : reportedAddresses(rows);
  const wanted = changeOf(places);
  if ('place' in wanted) checkPorts(wanted.server, wanted.place, places);
  const plan = planChange(wanted, {
    addresses: places,
    voters: up[0]?.voters ?? [],
    variables: joinVariables(found),
    running: up.map(({ id }) => id),
    refusals: new Map(up.map(({ id, refusal }) => [id, refusal])),
    hasSecret: addresses.some(({ secret }) => secret != null),
    hasTls: addresses.some(({ tls }) => tls != null),
  });
  if (kind !== 'transfer') for (const cost of plan.costs) console.error(cost);
  console.log(plan.done(await askServers(plan.change, addresses)));
}

/** The member addresses. Throws with the reason if no server reports them. */
function reportedAddresses(rows: readonly StatusRow[]): readonly KnownAddress[] {
  const places = memberAddresses(rows);
  if (places.length > 0) return places;
  if (rows.some((row) => row.up && row.program === undefined)) {
    const message = 'the servers run kvraft 0.1.0, which is too old for this command: upgrade them first';
    throw new KvraftError('UNSUPPORTED_VERSION', message);
  }
  const refusing = rows.find(({ refused }) => refused);
  throw refusing?.up === false
    ? new KvraftError('INVALID_CONFIG', absenceOf('server', refusing))
    : new KvraftError('UNREACHABLE', 'no server reported the member addresses');
}

/** Throws if other servers on the same host use some of these ports, and suggests options for ports that they do not use. */
function checkPorts(server: number, wanted: ServerEndpoints, places: readonly KnownAddress[]): void {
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

/** The variables that name the secret and TLS files for a joining server, or undefined unless all of them are known. */
function joinVariables({ file, tls: hasTls }: FoundMembers): string | undefined {
  const { tls, secret } =
    file === null
      ? { tls: null, secret: secretOfEnvironment(process.env) }
      : readConfig(file, { environment: process.env });
  if (secret?.file === null || (tls === null && hasTls !== null)) return undefined;
  return variablesText({
    ...(secret !== null && { KVRAFT_CLUSTER_SECRET_FILE: secret.file }),
    ...(secret?.isRequired === false && { KVRAFT_CLUSTER_SECRET_REQUIRED: 'false' }),
    ...(tls !== null && { KVRAFT_TLS_CERT: tls.cert, KVRAFT_TLS_KEY: tls.key, KVRAFT_TLS_CA: tls.ca }),
    ...(tls !== null && tls.mode !== 'require' && { KVRAFT_TLS_MODE: tls.mode }),
  });
}

async function list(options: ServerOptions & { readonly json?: true }): Promise<void> {
  const found = await findMembers(options);
  const { rows } = await found.ask();
  const places = reportedAddresses(rows);
  const voters = rows.find((row) => row.up && row.places === places);
  const votes = (id: number): boolean => voters?.up === true && voters.voters.includes(id);
  if (options.json)
    return console.log(JSON.stringify(places.map((place) => ({ ...place, votes: votes(place.id) }))));
  for (const { id, at, to, copy } of places) {
    // The primary-backup engine has no fixed roles: the servers that hold the data change over time.
    const part =
      found.engine === 'primary-backup'
        ? 'is'
        : votes(id)
          ? 'votes'
          : copy === true
            ? 'copies'
            : at === null
              ? 'expected'
              : 'does not vote';
    const next = to === undefined ? '' : `${at === null ? '' : ', expected'} at ${endpointsText(to)}`;
    console.log(`server ${id} ${part}${at === null ? '' : ` at ${endpointsText(at)}`}${next}`);
  }
}

const endpointsText = ({ host, logPort, clients }: ServerEndpoints): string =>
  `${host}: ${clients.join(' ')}, LogPort ${logPort}`;
