import { InvalidArgumentError, type Command } from 'commander';
import { KvraftError } from '../base/errors.ts';
import type { ServerEndpoints } from '../net/server-address.ts';
import type { MemberChange } from '../replica/members/changes.ts';
import { askServers } from '../server/admin/client.ts';
import { PORT_MAX } from '../server/config-listeners.ts';
import { newPlace, nextPlace, type NamedPorts } from '../server/members/next-address.ts';
import { planChange } from '../server/members/plan.ts';
import type { KnownAddress } from '../server/status.ts';
import type { ServerOptions } from './client/servers.ts';
import { findMembers } from './members.ts';
import { addClusterOptions, listenOption, parseServerId } from './options.ts';
import { placesOf } from './status-rows.ts';

const CHANGE_CONFIG = 'change the configuration, then restart the monitors and the servers one by one';

/** What to do instead under the primary-backup engine. */
const alternatives = {
  add: CHANGE_CONFIG,
  move: CHANGE_CONFIG,
  remove:
    'stop the server, take it out of the configuration, and restart the others and the monitors one by one',
  transfer: 'the view service says which server is the primary',
};

export function registerMember(program: Command): void {
  const member = program
    .command('member')
    .description('add, move and remove servers while the cluster runs: no server is restarted');
  addPlaceOptions(addClusterOptions(member.command('add')))
    .description('have the cluster expect another server')
    .argument('<id>', 'the Id that it is to have', parseServerId)
    .argument('<host>', 'the name or the address of its machine, as all others reach it')
    .option('--copy', 'it only copies: it serves reads near their users, and never votes')
    .action((server: number, host: string, options: ServerOptions & NamedPorts & { readonly copy?: true }) =>
      change('add', options, (places) => {
        return { kind: 'add', server, place: newPlace(host, options, places), copy: options.copy === true };
      }),
    );
  addPlaceOptions(addClusterOptions(member.command('move')))
    .description('have a server go on at another place; ports that are not named stay as they are')
    .argument('<id>', 'the Id of the server', parseServerId)
    .argument('<host>', 'the machine where it is to be')
    .action((server: number, host: string, options: ServerOptions & NamedPorts) =>
      change('move', options, (places) => {
        return { kind: 'move', server, place: nextPlace(server, host, options, places) };
      }),
    );
  addRemove(member, 'the same as kvraft remove');
  addClusterOptions(member.command('list'))
    .description('show where all servers are')
    .option('--json', 'for programs')
    .action(list);
}

export function registerRemove(program: Command): void {
  addRemove(program, 'take a server out of the cluster for good, running or not: it has no vote any more');
}

export function registerTransfer(program: Command): void {
  addClusterOptions(program.command('transfer'))
    .description('have a server lead: clients wait for some milliseconds at most')
    .argument('<id>', 'the Id of a server that votes', parseServerId)
    .action((server: number, options: ServerOptions) =>
      change('transfer', options, () => ({ kind: 'transfer', server })),
    );
}

function addRemove(parent: Command, description: string): void {
  addClusterOptions(parent.command('remove'))
    .description(description)
    .argument('<id>', 'its Id, whether or not the configuration still names it', parseServerId)
    .action((server: number, options: ServerOptions) =>
      change('remove', options, () => ({ kind: 'remove', server })),
    );
}

function addPlaceOptions(command: Command): Command {
  const listen = listenOption();
  listen.description = 'a further port for clients, as redirect:8100; may be repeated';
  return command
    .option('--client-port <port>', 'where clients connect', parsePort)
    .option('--log-port <port>', 'where the other servers connect', parsePort)
    .option('--rpc-port <port>', 'for typed clients alone', parsePort)
    .option('--memcached-port <port>', 'for clients of memcached', parsePort)
    .option('--http-port <port>', 'for HTTP', parsePort)
    .option('--etcd-port <port>', 'for clients of etcd', parsePort)
    .addOption(listen);
}

function parsePort(text: string): number {
  const port = Number(text);
  if (/^\d{1,5}$/.test(text) && port >= 1 && port <= PORT_MAX) return port;
  throw new InvalidArgumentError(`a port is a number from 1 to ${PORT_MAX}`);
}

/** Prints what a change costs, makes it, and prints what is left to do. */
async function change(
  kind: keyof typeof alternatives,
  options: ServerOptions,
  changeOf: (places: readonly KnownAddress[]) => MemberChange,
): Promise<void> {
  const found = await findMembers(options);
  if (found.engine === 'primary-backup') {
    const message = `under the engine primary-backup no server has a vote: ${alternatives[kind]}`;
    throw new KvraftError('INVALID_ARGUMENT', message);
  }
  const { rows } = await found.ask();
  const up = rows.filter((row) => row.up).toSorted((a, b) => b.commitIndex - a.commitIndex);
  if (up[0] === undefined) throw new KvraftError('UNREACHABLE', 'none of the servers answers');
  const places = placesOf(rows);
  const addresses = found.locate(rows);
  const plan = planChange(changeOf(places), {
    places,
    voters: up[0].voters,
    running: up.map(({ id }) => id),
    hasSecret: addresses.some(({ secret }) => secret != null),
  });
  if (kind !== 'transfer') for (const cost of plan.costs) console.error(cost);
  console.log(plan.done(await askServers(plan.change, addresses)));
}

async function list(options: ServerOptions & { readonly json?: true }): Promise<void> {
  const found = await findMembers(options);
  const { rows } = await found.ask();
  const places = placesOf(rows);
  const voters = rows.find((row) => row.up && row.places === places);
  if (places.length === 0) throw new KvraftError('UNREACHABLE', 'none of the servers says where they are');
  const votes = (id: number): boolean => voters?.up === true && voters.voters.includes(id);
  if (options.json)
    return console.log(JSON.stringify(places.map((place) => ({ ...place, votes: votes(place.id) }))));
  for (const { id, at, to, copy } of places) {
    // Under the other engine it changes all the time who holds the data.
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
