import type { Command } from 'commander';
import type { ServerEndpoints } from '../../replication/net/server-address.ts';
import type { MemberChange } from '../../replication/replica/members/changes.ts';
import { refuseIfSelfManaged } from '../../server/members/plan.ts';
import { newEndpoints, movedEndpoints, type NamedPorts } from '../../server/members/next-address.ts';
import type { KnownAddress } from '../../server/status/member-status.ts';
import type { ServerOptions } from '../connection/servers.ts';
import { addManagedOptions, altNameOption, daysOption, type ManagedOptions } from '../setup/options.ts';
import type { ProvisionOptions } from '../../operations/secure/provision.ts';
import { addClusterOptions, jsonOption, listenOption, parsePort, parseServerId } from '../program/options.ts';
import { changeMembers, reportedAddresses, type ChangeKind } from '../../operations/admin/membership.ts';
import { checkedHost } from '../../operations/secure/hosts.ts';
import { adminClientOf } from '../connection/admin.ts';
import { addChangeOptions, runChange, type ChangeOptions } from '../program/change.ts';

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

type BundleOptions = ManagedOptions & ProvisionOptions;

const addBundleOptions = (command: Command): Command =>
  addPortOptions(addManagedOptions(command)).addOption(altNameOption()).addOption(daysOption());

/** These load the X.509 library. */
const directories = () => import('../setup/cluster-directory.ts');

async function provision(
  kind: 'add' | 'replace',
  server: number,
  given: string,
  options: BundleOptions,
): Promise<void> {
  const host = checkedHost(given);
  const { provision: write } = await import('../../operations/secure/provision.ts');
  const { locate } = await directories();
  await runChange(options, (mode) => write(locate(options, mode), kind, server, host, options));
}

export function registerMember(program: Command): void {
  const member = program
    .command('member')
    .summary('add or remove servers')
    .description('add, replace, move, remove and list servers without restarting the cluster');
  addBundleOptions(member.command('add'))
    .description('register a new server; in a cluster from kvraft init --secure, also write its directory')
    .argument('<id>', 'ID of the new server', parseServerId)
    .argument('<host>', 'host name or address at which the other servers can reach it')
    .option('--read-replica, --copy', 'add a read replica, which serves nearby reads and never votes')
    .action(async (server: number, host: string, options: BundleOptions) => {
      if ((await directories()).usesDirectory(options)) return provision('add', server, host, options);
      const copy = options.copy === true;
      return change('add', options, (places) => ({
        kind: 'add',
        server,
        place: newEndpoints(host, options, places),
        copy,
      }));
    });
  addBundleOptions(member.command('replace'))
    .description(
      'in a cluster from kvraft init --secure, move a server to a new machine, whether or not the old one runs, and write its directory',
    )
    .argument('<id>', 'ID of the server', parseServerId)
    .argument('<host>', 'host name or address of the new machine, which can be the same as before')
    .action((server: number, host: string, options: BundleOptions) =>
      provision('replace', server, host, options),
    );
  addPortOptions(addChangeOptions(addClusterOptions(member.command('move'))))
    .description('move a server to a new address; ports that you omit stay the same')
    .argument('<id>', 'ID of the server', parseServerId)
    .argument('<host>', 'new host name or address')
    .action((server: number, host: string, options: ServerOptions & ChangeOptions & NamedPorts) =>
      change('move', options, (places) => {
        return { kind: 'move', server, place: movedEndpoints(server, host, options, places) };
      }),
    );
  addRemove(member.command('remove'));
  addClusterOptions(member.command('list'))
    .description('list all servers and their addresses')
    .addOption(jsonOption())
    .action(list);
}

export function registerLeader(program: Command): void {
  const leader = program.command('leader').summary('transfer leadership').description('manage the leader');
  addChangeOptions(addClusterOptions(leader.command('transfer')))
    .description('transfer leadership to a server; clients wait a few milliseconds at most')
    .argument('<id>', 'ID of a voter', parseServerId)
    .action((server: number, options: ServerOptions & ChangeOptions) =>
      change('transfer', options, () => ({ kind: 'transfer', server })),
    );
}

function addRemove(command: Command): void {
  addManagedOptions(command)
    .description('permanently remove a server from the cluster, whether or not it is running')
    .argument('<id>', 'ID of the server, which need not be in the configuration', parseServerId)
    .action(async (server: number, options: ManagedOptions) => {
      const { ManagedCluster } = await import('../../operations/secure/managed-cluster.ts');
      const { locate, usesDirectory } = await directories();
      await runChange(options, async (mode) => {
        const cluster = usesDirectory(options) ? await ManagedCluster.open(locate(options, mode)) : null;
        await changeMembers(
          cluster?.discovered ?? (await adminClientOf(options)),
          'remove',
          () => ({ kind: 'remove', server }),
          mode,
        );
        if (!mode.isDryRun) await cluster?.refresh();
      });
    });
}

const change = (
  kind: ChangeKind,
  options: ServerOptions & ChangeOptions,
  changeOf: (places: readonly KnownAddress[]) => MemberChange,
): Promise<void> =>
  runChange(options, async (mode) => {
    const checked = (places: readonly KnownAddress[]): MemberChange => {
      refuseIfSelfManaged(kind, places);
      return changeOf(places);
    };
    return changeMembers(await adminClientOf(options), kind, checked, mode);
  });

async function list(options: ServerOptions & { readonly json?: true }): Promise<void> {
  const admin = await adminClientOf(options);
  const { rows } = await admin.status();
  const places = reportedAddresses(rows);
  const voters = rows.find((row) => row.up && row.places === places);
  const votes = (id: number): boolean => voters?.up === true && voters.voters.includes(id);
  if (options.json)
    return console.log(JSON.stringify(places.map((place) => ({ ...place, votes: votes(place.id) }))));
  for (const { id, at, to, copy, voting } of places) {
    // The primary-backup engine has no fixed roles: the servers that hold the data change over time.
    const part =
      admin.members.engine === 'primary-backup'
        ? 'is'
        : votes(id)
          ? 'votes'
          : copy === true && voting === undefined
            ? 'copies'
            : at === null
              ? 'expected'
              : voting === undefined
                ? 'does not vote'
                : 'is a spare';
    const next = to === undefined ? '' : `${at === null ? '' : ', expected'} at ${endpointsText(to)}`;
    console.log(`server ${id} ${part}${at === null ? '' : ` at ${endpointsText(at)}`}${next}`);
  }
}

const endpointsText = ({ host, logPort, clients }: ServerEndpoints): string =>
  `${host}: ${clients.join(' ')}, LogPort ${logPort}`;
