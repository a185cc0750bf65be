import type { Command } from 'commander';
import { KvraftError } from '../base/errors.ts';
import type { ServerEndpoints } from '../net/server-address.ts';
import type { NamedPorts } from '../server/members/next-address.ts';
import { planChange } from '../server/members/plan.ts';
import type { ServerOptions } from './client/servers.ts';
import { addPlaceOptions } from './member-address.ts';
import { addClusterOptions, parseServerId } from './options.ts';
import { change, findRaftMembers } from './raft-members.ts';
import { addRemove } from './remove-command.ts';
import { findMembers } from './members.ts';
import { placesOf } from './status-rows.ts';

const CHANGE_CONFIG = 'change the configuration, then restart the monitors and the servers one by one';

export function registerMember(program: Command): void {
  const member = program
    .command('member')
    .description('add, move and remove servers while the cluster runs: no server is restarted');
  addPlaceOptions(addClusterOptions(member.command('add')))
    .description('have the cluster expect another server')
    .argument('<id>', 'the Id that it is to have', parseServerId)
    .argument('<host>', 'the name or the address of its machine, as all others reach it')
    .option('--copy', 'it only copies: it serves reads near their users, and never votes')
    .action(add);
  addPlaceOptions(addClusterOptions(member.command('move')))
    .description('have a server go on at another place; ports that are not named stay as they are')
    .argument('<id>', 'the Id of the server', parseServerId)
    .argument('<host>', 'the machine where it is to be')
    .action(move);
  addRemove(member, 'the same as kvraft remove');
  addClusterOptions(member.command('list'))
    .description('show where all servers are')
    .option('--json', 'for programs')
    .action(list);
}

async function add(
  id: number,
  host: string,
  options: ServerOptions & NamedPorts & { readonly copy?: true },
): Promise<void> {
  const members = await findRaftMembers(options, CHANGE_CONFIG);
  await change(
    planChange({ change: 'add', id, host, ports: options, copy: options.copy === true }, members),
    id,
    members,
  );
}

async function move(id: number, host: string, options: ServerOptions & NamedPorts): Promise<void> {
  const members = await findRaftMembers(options, CHANGE_CONFIG);
  await change(planChange({ change: 'move', id, host, ports: options }, members), id, members);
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
