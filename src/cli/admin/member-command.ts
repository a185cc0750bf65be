import type { Command } from 'commander';
import { KvraftError } from '../../common/errors.ts';
import type { ServerEndpoints } from '../../replication/net/server-address.ts';
import type { MemberChange } from '../../replication/replica/members/changes.ts';
import { askServers } from '../../server/peers/admin-client.ts';
import { secretOfEnvironment } from '../../server/config/security.ts';
import { readConfig } from '../../server/config/config.ts';
import { newEndpoints, movedEndpoints, type NamedPorts } from '../../server/members/next-address.ts';
import { planChange } from '../../server/members/plan.ts';
import type { KnownAddress } from '../../server/status/status.ts';
import type { ServerOptions } from '../connection/servers.ts';
import type { ManagedOptions } from '../../operations/secure/managed-cluster.ts';
import { addManagedOptions, altNameOption, daysOption } from '../setup/options.ts';
import type { ProvisionOptions } from '../../operations/secure/provision.ts';
import type { AdminClient } from '../../operations/admin/admin-client.ts';
import { addPortOptions, checkPorts } from '../../operations/admin/member-ports.ts';
import {
  administer,
  findMembers,
  reachPeerPorts,
  type FoundMembers,
} from '../../operations/admin/members.ts';
import { addClusterOptions, parseServerId } from '../program/options.ts';
import { variablesText } from '../../operations/config/printed-commands.ts';
import { absenceOf, isOfSecureCluster } from '../../server/status/status.ts';
import { memberAddresses, type StatusRow } from '../../operations/admin/status-rows.ts';

const CHANGE_CONFIG = 'change the configuration, then restart the monitors and servers one at a time';

/** The alternative to each membership change under the primary-backup engine. */
const alternatives = {
  add: CHANGE_CONFIG,
  move: CHANGE_CONFIG,
  remove:
    'stop the server, remove it from the configuration, then restart the other servers and the monitors one at a time',
  transfer: 'the view service chooses the primary',
};

const addBundleOptions = (command: Command): Command =>
  addPortOptions(addManagedOptions(command)).addOption(altNameOption()).addOption(daysOption());

/** These load the X.509 library. */
const usesDirectory = async (options: ManagedOptions): Promise<boolean> =>
  (await import('../../operations/secure/managed-cluster.ts')).usesDirectory(options);
const provision = async (
  kind: 'add' | 'replace',
  server: number,
  host: string,
  options: ProvisionOptions,
): Promise<void> =>
  (await import('../../operations/secure/provision.ts')).provision(kind, server, host, options);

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
    .action(async (server: number, host: string, options: ProvisionOptions) => {
      if (await usesDirectory(options)) return provision('add', server, host, options);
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
    .action((server: number, host: string, options: ProvisionOptions) =>
      provision('replace', server, host, options),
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
  addManagedOptions(command)
    .description('permanently remove a server from the cluster, whether or not it is running')
    .argument('<id>', 'ID of the server, which need not be in the configuration', parseServerId)
    .action(async (server: number, options: ManagedOptions) => {
      const { ManagedCluster } = await import('../../operations/secure/managed-cluster.ts');
      const cluster = (await usesDirectory(options)) ? await ManagedCluster.open(options) : null;
      await change('remove', cluster?.options ?? options, () => ({ kind: 'remove', server }));
      await cluster?.refresh();
    });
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
  const wantedIn = (rows: readonly StatusRow[]): [MemberChange, readonly KnownAddress[]] => {
    // Release 1 can only remove a server.
    const places = kind === 'remove' ? memberAddresses(rows) : reportedAddresses(rows);
    const wanted = changeOf(places);
    if ('place' in wanted) checkPorts(wanted.server, wanted.place, places);
    return [wanted, places];
  };
  const printCosts = (costs: readonly string[]): void => {
    if (kind !== 'transfer') for (const cost of costs) console.error(cost);
  };
  const asUser = async (admin: AdminClient): Promise<string> => {
    const [wanted] = wantedIn((await found.ask()).rows);
    const lines = await admin.ask<string[]>('cluster-change', { change: wanted, isTrial: false });
    printCosts(lines.slice(0, -1));
    return lines.at(-1) ?? '';
  };
  const atPeerPorts = async (): Promise<string> => {
    const { rows, addresses } = await reachPeerPorts(found);
    const up = rows.filter((row) => row.up).toSorted((a, b) => b.commitIndex - a.commitIndex);
    const [wanted, places] = wantedIn(rows);
    const plan = planChange(wanted, {
      addresses: places,
      voters: up[0]?.voters ?? [],
      variables: joinVariables(found),
      running: up.map(({ id }) => id),
      refusals: new Map(up.map(({ id, refusal }) => [id, refusal])),
      hasSecret: addresses.some(({ secret }) => secret != null),
      hasTls: addresses.some(({ tls }) => tls != null),
      isSecure: up.some(isOfSecureCluster),
    });
    printCosts(plan.costs);
    return plan.done(await askServers(plan.change, addresses));
  };
  console.log(await administer(found, asUser, atPeerPorts));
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
