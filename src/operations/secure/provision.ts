/** Writes the bundles of servers that join a cluster, or that replace all of its servers. */
import { existsSync, mkdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { PRIVATE_DIRECTORY } from '../../base/private-files.ts';
import { KvraftError } from '../../common/errors.ts';
import { hostsOf } from '../../common/tls/certificates.ts';
import type { ServerEndpoints } from '../../replication/net/server-address.ts';
import type { MemberChange } from '../../replication/replica/members/changes.ts';
import { parseConfig } from '../../server/config/config.ts';
import type { NamedServer } from '../../server/config/configured-address.ts';
import type { PlainServer } from '../../server/config/plain-config.ts';
import { RECORD_FILE } from '../../server/members/cluster-record.ts';
import { movedEndpoints, type NamedPorts } from '../../server/members/next-address.ts';
import type { KnownAddress } from '../../server/status/member-status.ts';
import { Patience } from '../admin/patience.ts';
import { isOfClosedServer } from '../admin/refusals.ts';
import { changeText, checkMember, checkPorts } from '../admin/membership.ts';
import { configFileText, newSecret, SECRET_FILE, type Files } from '../config/new-config.ts';
import { Authorities } from './authorities.ts';
import { readCertificate } from './authority.ts';
import {
  bundleIds,
  endAdoption,
  newestBundle,
  nextVersion,
  portable,
  readText,
  recordFor,
  replaceKeys,
  serversIn,
  withServers,
  writeMembers,
} from './bundles.ts';
import { clientDirectory, serverDirectory, serverFiles, withAllPorts } from './cluster-directory.ts';
import { checkReachable, LOOPBACK_HOSTS } from './hosts.ts';
import { installStep } from './instructions.ts';
import { ManagedCluster, type LocatedCluster } from './managed-cluster.ts';
import { refused } from '../refused.ts';
import { stopsBefore } from '../change.ts';

export interface ProvisionOptions extends NamedPorts {
  readonly copy?: true;
  readonly days: number;
  readonly altName?: readonly string[];
}

/** The names that clients use for all servers, such as a load balancer's: those that every bundle has. */
function sharedNames(root: string): string[] {
  const files = bundleIds(root).map((id) => join(serverDirectory(root, id), 'server.pem'));
  const [first = [], ...others] = files
    .filter((file) => existsSync(file))
    .map((file) => hostsOf(readCertificate(file)));
  const ofServers = [...LOOPBACK_HOSTS, ...serversIn(newestBundle(root)).map(({ hostname }) => hostname)];
  return first.filter((name) => !ofServers.includes(name) && others.every((names) => names.includes(name)));
}

/** Returns a function that writes a server's bundle with a new key. Throws now if the directory cannot issue certificates. */
function bundleWriter(root: string, { days, altName = [] }: ProvisionOptions) {
  const authorities = new Authorities(root);
  const { issuer, trusted } = authorities;
  const newest = newestBundle(root);
  const shared = {
    [SECRET_FILE]: readText(newest, SECRET_FILE),
    'users.json': readText(newest, 'users.json'),
  };
  const certificate = { altNames: [...sharedNames(root), ...altName], days };
  return async (server: NamedServer, all: readonly NamedServer[], own: Files): Promise<void> => {
    const directory = serverDirectory(root, server.id);
    const version = nextVersion(root);
    endAdoption(root, server.id);
    const files = await serverFiles(
      issuer,
      server,
      all,
      { ...shared, ...own, [RECORD_FILE]: recordFor(root) },
      certificate,
    );
    mkdirSync(directory, { recursive: true, mode: PRIVATE_DIRECTORY });
    // The name of the unit depends on the other servers of the host.
    for (const unit of ['kvraft.service', `kvraft-${server.id}.service`])
      rmSync(join(directory, unit), { force: true });
    replaceKeys(directory, { ...files, 'ca.pem': trusted }, version);
  };
}

/** A new server gets the ports of the first one, unless the options name others. */
function changeFor(
  kind: 'add' | 'replace',
  server: number,
  host: string,
  options: ProvisionOptions,
  places: readonly KnownAddress[],
): MemberChange & { readonly place: ServerEndpoints } {
  const known = places.find(({ id }) => id === server);
  const model = kind === 'add' ? (known ?? places[0])?.id : server;
  const place = movedEndpoints(model ?? server, host, options, places);
  if (kind === 'replace' && known?.at !== null) return { kind: 'move', server, place };
  return {
    kind: 'add',
    server,
    place,
    copy: options.copy === true || (kind === 'replace' && known?.copy === true),
  };
}

/** Registers a server at a host, and writes its bundle. Repeating it changes nothing in the cluster. */
export async function provision(
  located: LocatedCluster,
  kind: 'add' | 'replace',
  id: number,
  host: string,
  options: ProvisionOptions,
): Promise<void> {
  const cluster = await ManagedCluster.open(located);
  const { root, admin, status, reporter } = cluster;
  if (admin === null || status === null) throw new KvraftError('UNREACHABLE', 'no server responded');
  const { places, voters, learners } = status;
  checkReachable([...cluster.servers.flatMap((other) => (other.id === id ? [] : other.hostname)), host]);
  const write = bundleWriter(root, options);
  const isMember = voters.includes(id) || learners.includes(id);
  // A recovery leaves the addresses of a cluster that has never changed them in the configuration only.
  const change = changeFor(
    kind,
    id,
    host,
    options,
    places.map((each) =>
      each.id === id && !isMember ? { ...each, at: null, to: each.to ?? (each.at as ServerEndpoints) } : each,
    ),
  );
  checkPorts(id, change.place, places);
  if (located.isDryRun) checkMember(change, places, voters);
  const { text } = await admin.ask('server-configuration', {});
  const lines = await admin.ask('cluster-change', { change, isTrial: located.isDryRun });
  for (const cost of located.isDryRun ? lines : lines.slice(0, -1)) reporter.info(cost);
  if (stopsBefore(located, changeText(change), `write ${serverDirectory(root, id)}`)) return;
  await cluster.refresh();
  const server = cluster.servers.find((each) => each.id === id && each.hostname === host);
  if (server === undefined)
    throw new KvraftError(
      'TIMEOUT',
      `the servers do not report server ${id} at ${host} yet: repeat the command`,
      { retryable: true },
    );
  await write(server, cluster.servers, { 'config.json': withServers(portable(text), cluster.servers) });
  const before = places.find((each) => each.id === id)?.at?.host;
  reporter.info(
    [
      `Wrote ${serverDirectory(root, id)}. ${before === host ? 'If the machine is new, install' : 'Install'} it, and wait until the server has copied the data:`,
      `  ${installStep(serverDirectory(root, id), host)}`,
      '  kvraft status --wait 1h',
      ...(before === undefined || before === host
        ? []
        : [`Then wipe ${before}. If you cannot, its keys stay valid until kvraft secret rotate.`]),
    ].join('\n'),
  );
}

/** Describes a server of the cluster that may still have data. Empty if there is none. */
async function whatRuns({ connect }: LocatedCluster): Promise<string> {
  try {
    const { rows } = await (await connect(Patience.unlimited())).status();
    const server = rows.find((row) => row.up && row.awaitsRestore !== true && row.lastApplied > 0);
    return server === undefined ? '' : `server ${server.id} is running with data`;
  } catch (error) {
    if (!(error instanceof KvraftError)) throw error;
    const isOwn = error.code === 'UNAUTHENTICATED' || /certificate has expired/.test(error.message);
    return isOwn && !isOfClosedServer(error)
      ? `a server is running, and may have data (${error.message})`
      : '';
  }
}

/** `kvraft init --secure --restore`: bundles for servers that wait for a restore. A new secret keeps any old server out. */
export async function provisionAll(
  located: LocatedCluster,
  entries: readonly PlainServer[],
  options: ProvisionOptions,
): Promise<void> {
  const { root } = located;
  const { servers } = parseConfig(configFileText(entries.map(withAllPorts)), 'config.json');
  const running = await whatRuns(located);
  if (running !== '')
    throw refused(`${running}; use kvraft member replace or kvraft recover, or stop all servers first`);
  const write = bundleWriter(root, options);
  const files = {
    'config.json': withServers(portable(readText(newestBundle(root), 'config.json')), servers),
    [SECRET_FILE]: newSecret(),
  };
  if (
    stopsBefore(
      located,
      ...servers.map(({ id }) => `write ${serverDirectory(root, id)}, with a new cluster secret`),
    )
  )
    return;
  for (const server of servers) await write(server, servers, files);
  writeMembers(root, bundleIds(root), servers);
  const steps = [
    `Wrote the servers' directories in ${root}. Install them on machines without data:`,
    ...servers.map(({ id, hostname }) => `  ${installStep(serverDirectory(root, id), hostname)}`),
    'The servers then admit only the administrator, until a restore brings back the data and the users:',
    '  kvraft restore <location>',
    'Then give the new addresses to the clients, and to the backup:',
    `  ${installStep(clientDirectory(root, 'backup'), '<host>')}`,
  ];
  located.reporter.info(steps.join('\n'));
}
