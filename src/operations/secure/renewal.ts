/** Replaces the certificates, the CA or the secret of a running cluster. */
import { X509Certificate } from 'node:crypto';
import { existsSync } from 'node:fs';
import { basename, join } from 'node:path';
import { hostsOf } from '../../common/tls/certificates.ts';
import type { NamedServer } from '../../server/config/configured-address.ts';
import { secretsOf } from '../../server/security/cluster-secret.ts';
import { refused } from '../refused.ts';
import { newSecret, SECRET_FILE } from '../config/new-config.ts';
import { Authorities } from './authorities.ts';
import { keyText, newKey, readCertificate, readKey } from './authority.ts';
import {
  clientDirectories,
  newestBundle,
  nextVersion,
  readText,
  replaceAuthorities,
  replaceKeys,
} from './bundles.ts';
import { clientDirectory, replace, serverCertificate, serverDirectory } from './cluster-directory.ts';
import { installStep } from './instructions.ts';
import { ManagedCluster, type LocatedCluster } from './managed-cluster.ts';
import { stopsBefore } from '../change.ts';
import { idsOf, listed } from '../../server/status/facts.ts';

export interface RenewalOptions {
  readonly days: number;
  readonly altName?: readonly string[];
}

/** The certificate that a server uses, or else the one in its bundle. */
function certificateOf(cluster: ManagedCluster, { id }: NamedServer): X509Certificate {
  const report = cluster.reportOf(id);
  return report === null
    ? readCertificate(join(serverDirectory(cluster.root, id), 'server.pem'))
    : new X509Certificate(report.certificate);
}

/** The bundle of an adopted server lacks the certificate that it had before. */
const hasCertificate = (root: string, { id }: NamedServer): boolean =>
  existsSync(join(serverDirectory(root, id), 'server.pem'));

/** Issues a certificate with the names of the current one. */
async function issue(
  cluster: ManagedCluster,
  server: NamedServer,
  { days, altName = [] }: RenewalOptions,
  hasNewKey: boolean,
): Promise<void> {
  const { root } = cluster;
  const directory = serverDirectory(root, server.id);
  const key =
    hasNewKey || !existsSync(join(directory, 'server.key'))
      ? newKey()
      : readKey(join(directory, 'server.key'));
  const altNames = [...hostsOf(certificateOf(cluster, server)), ...altName];
  const certificate = await serverCertificate(new Authorities(root).issuer, server, key, { altNames, days });
  replaceKeys(directory, { 'server.key': keyText(key), 'server.pem': certificate }, nextVersion(root));
}

const certifiedClients = (root: string): string[] =>
  clientDirectories(root).filter((each) => existsSync(join(each, 'client.key')));

/** Issues the certificates of clients again. Returns their directories. */
async function issueClients(root: string, days: number): Promise<string[]> {
  const issuer = new Authorities(root).clientIssuer;
  const directories = certifiedClients(root);
  for (const directory of directories) {
    const key = readKey(join(directory, 'client.key'));
    replace(
      directory,
      'client.pem',
      await issuer.issue({ commonName: basename(directory), hosts: [], key, days }),
    );
  }
  return directories;
}

export async function renewAll(located: LocatedCluster, options: RenewalOptions): Promise<void> {
  const cluster = await ManagedCluster.open(located, true);
  const authorities = new Authorities(cluster.root);
  cluster.requireBundles();
  const own = cluster.servers.filter(
    (server) => authorities.hasIssued(certificateOf(cluster, server)) && hasCertificate(cluster.root, server),
  );
  for (const { id } of cluster.servers.filter((server) => !own.includes(server)))
    cluster.reporter.info(`server ${id} keeps its certificate, because another CA has issued it`);
  const clients = certifiedClients(cluster.root).map((directory) => `renew ${join(directory, 'client.pem')}`);
  if (
    stopsBefore(
      located,
      ...own.map(({ id }) => `renew the certificate of server ${id}, for ${options.days} days`),
      ...clients,
    )
  )
    return;
  for (const server of own) await issue(cluster, server, options, false);
  for (const directory of await issueClients(cluster.root, options.days))
    cluster.reporter.info(`renewed ${join(directory, 'client.pem')}: give it to its client`);
  const failed = await cluster.push(['certificate'], 'uses its new certificate', own);
  if (failed.length > 0) throw cluster.unfinished(failed, 'kvraft cert renew');
}

/** Writes the CAs that servers and clients must trust, and returns the servers that do not yet. */
function trust(cluster: ManagedCluster, pem: string, done: string): Promise<NamedServer[]> {
  const { root, servers } = cluster;
  const directories = [...servers.map(({ id }) => serverDirectory(root, id)), ...clientDirectories(root)];
  const version = nextVersion(root);
  for (const directory of directories) replaceAuthorities(directory, pem, version);
  return cluster.push(['ca'], done);
}

const clientSteps = (root: string): string =>
  `Give every client its directory from ${join(root, 'clients')}, and restart it. For the backup:\n  ${installStep(clientDirectory(root, 'backup'), '<host>')}`;

/** The first command creates a CA that everything trusts. The second issues certificates with it, and withdraws the old one. */
export async function rotateAuthority(
  located: LocatedCluster,
  options: RenewalOptions & { readonly finish?: true },
): Promise<void> {
  const cluster = await ManagedCluster.open(located, true);
  const { root, servers } = cluster;
  const authorities = new Authorities(root);
  cluster.requireBundles();
  const foreign = servers.find((server) => !authorities.hasIssued(certificateOf(cluster, server)));
  if (foreign !== undefined)
    throw refused(
      `another CA has issued the certificate of server ${foreign.id}: see docs/security.md#your-own-ca`,
    );
  const command = `kvraft cert rotate-ca${options.finish ? ' --finish' : ''}`;
  const require = (failed: readonly NamedServer[]): void => {
    if (failed.length > 0) throw cluster.unfinished(failed, command);
  };
  if (authorities.phase === 'single' && options.finish)
    throw refused('no rotation is in progress: start one with kvraft cert rotate-ca');
  if (authorities.phase === 'switched' && !options.finish)
    throw refused('a rotation is being finished: run kvraft cert rotate-ca --finish');
  if (authorities.phase === 'announced' && options.finish && !authorities.areClientsReady)
    throw refused('the first step was interrupted: run kvraft cert rotate-ca, and then update the clients');
  const step = options.finish
    ? 'give all servers keys and certificates from the new CA, and withdraw the old one'
    : "create a new CA, and make all servers and clients' directories trust it too";
  if (stopsBefore(located, step)) return;
  if (authorities.phase === 'single') await authorities.announce();
  if (authorities.phase === 'announced') {
    require(await trust(cluster, authorities.trusted, 'trusts the old and the new CA'));
    if (!options.finish) {
      await issueClients(root, options.days);
      authorities.clientsAreReady();
      return cluster.reporter.info(
        `\n${clientSteps(root)}\nA client that misses this cannot connect after the next step:\n  kvraft cert rotate-ca --finish`,
      );
    }
    authorities.switch();
  }
  const isNew = (certificate: X509Certificate): boolean =>
    authorities.hasIssued(certificate, authorities.current);
  for (const server of servers)
    if (
      !hasCertificate(root, server) ||
      !isNew(readCertificate(join(serverDirectory(root, server.id), 'server.pem')))
    )
      await issue(cluster, server, options, true);
  require(await cluster.push(['certificate'], 'uses a certificate from the new CA'));
  require(await trust(cluster, authorities.current, 'no longer trusts the old CA'));
  authorities.retire();
  cluster.reporter.info(
    `\nThe CA is replaced. Clients still trust the old one too; if its key was stolen, update them once more.\n${clientSteps(root)}`,
  );
}

/** All servers learn the new secret before any forgets the old one, so that they can connect at every moment. */
export async function rotateSecret(located: LocatedCluster): Promise<void> {
  const cluster = await ManagedCluster.open(located);
  const { root, servers } = cluster;
  cluster.requireBundles();
  if (stopsBefore(located, `replace the cluster secret on ${listed('server', idsOf(servers))}`)) return;
  const use = async (secrets: readonly string[], done: string): Promise<void> => {
    const [files, version] = [{ [SECRET_FILE]: `${secrets.join('\n')}\n` }, nextVersion(root)];
    for (const { id } of servers) replaceKeys(serverDirectory(root, id), files, version);
    const failed = await cluster.push(['secret'], done);
    if (failed.length > 0) throw cluster.unfinished(failed, 'kvraft secret rotate');
  };
  const known = secretsOf(readText(newestBundle(root), SECRET_FILE));
  // With two secrets, an earlier run has chosen the new one.
  const both = known.length > 1 ? known : [...known, newSecret().trim()];
  await use(both, 'accepts the old and the new secret');
  await use(both.slice(-1), 'accepts only the new secret');
}
