/** Lists the applications and the certificates of a cluster's directory. */
import { X509Certificate } from 'node:crypto';
import { existsSync } from 'node:fs';
import { basename, join } from 'node:path';
import type { AccessInfo } from '../../client/index.ts';
import { certificatesIn, hostsOf, timeOf } from '../../common/tls/certificates.ts';
import { hashOfToken } from '../../common/token.ts';
import { readCertificate } from './authority.ts';
import { clientDirectories, newestBundle, readText } from './bundles.ts';
import { DENIED_COMMANDS, serverDirectory } from './cluster-directory.ts';
import { ManagedCluster, type LocatedCluster } from './managed-cluster.ts';

/** The users of the cluster itself. */
const OWN_USERS = ['admin', 'backup'];

export interface Application {
  readonly name: string;
  readonly directory: string;
  /** Null if it has been removed, or not yet created. An adopted cluster can have another user with the application's name. */
  readonly user: string | null;
  /** The prefixes of the keys that it can write. */
  readonly write: readonly string[];
  readonly tokens: number;
}

/** Whether `app add` has created the role of this name. */
export const hasOwnRole = (roles: AccessInfo['roles'], name: string): boolean =>
  roles.some((role) => role.name === name && role.deny?.length === DENIED_COMMANDS.length);

/** The clients that have a directory with a token. */
export const applicationsIn = (root: string, { users, roles }: AccessInfo): Application[] =>
  clientDirectories(root)
    .filter((directory) => !OWN_USERS.includes(basename(directory)) && existsSync(join(directory, 'token')))
    .map((directory) => {
      const name = basename(directory);
      const { id } = hashOfToken(readText(directory, 'token').trim()) ?? {};
      const user =
        users.find(({ tokens }) => tokens.some((token) => token.id === id)) ??
        users.find((each) => each.name === name && each.roles.join() === name && hasOwnRole(roles, name));
      const own = roles.filter((role) => user?.roles.includes(role.name));
      const write = own
        .flatMap((role) => [...role.write, ...role.manage])
        .map((prefix) => Buffer.from(prefix).toString());
      return { name, directory, user: user?.name ?? null, write, tokens: user?.tokens.length ?? 0 };
    });

export interface ListedCertificate {
  readonly kind: 'ca' | 'server' | 'client';
  /** The ID of the server, or the name of the client or the CA. */
  readonly name: string;
  readonly hosts: readonly string[];
  readonly expiresAt: number;
  /** `server` if the running server has reported it. */
  readonly source: 'server' | 'directory';
}

export async function listCertificates(located: LocatedCluster): Promise<ListedCertificate[]> {
  const cluster = await ManagedCluster.open(located, true);
  const { root } = cluster;
  const row = (
    kind: ListedCertificate['kind'],
    name: string,
    certificate: X509Certificate,
    source: ListedCertificate['source'] = 'directory',
  ): ListedCertificate => ({
    kind,
    name,
    hosts: hostsOf(certificate),
    expiresAt: timeOf(certificate.validTo),
    source,
  });
  const ofFile = (kind: ListedCertificate['kind'], name: string, file: string): ListedCertificate[] =>
    existsSync(file) ? [row(kind, name, readCertificate(file))] : [];
  return [
    ...certificatesIn(readText(newestBundle(root), 'ca.pem')).map((each) =>
      row('ca', each.subject.replace(/^CN=/, ''), each),
    ),
    ...cluster.servers.flatMap(({ id }) => {
      const report = cluster.reportOf(id);
      return report === null
        ? ofFile('server', `${id}`, join(serverDirectory(root, id), 'server.pem'))
        : row('server', `${id}`, new X509Certificate(report.certificate), 'server');
    }),
    ...clientDirectories(root).flatMap((each) => ofFile('client', basename(each), join(each, 'client.pem'))),
  ];
}
