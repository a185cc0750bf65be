/** `kvraft cert`. Each function reports the instructions for the user. */
import type { KeyObject } from 'node:crypto';
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { applyEdits, modify } from 'jsonc-parser';
import { checkedName } from '../../api/wire/access-changes.ts';
import { invalid } from '../../common/errors.ts';
import { hostsOf } from '../../common/tls/certificates.ts';
import { parseConfig, readConfig, type ServerConfig } from '../../server/config/config.ts';
import { plainServers, withSentinel, type PlainServer } from '../../server/config/plain-config.ts';
import { shellWord } from '../../base/shell-word.ts';
import { RECORD_FILE } from '../../server/members/cluster-record.ts';
import { KEYS_VERSION_FILE } from '../../server/security/key-store.ts';
import { Authorities } from './authorities.ts';
import { bundleIds, newestBundle, nextVersion, recordFor, replaceKeys } from './bundles.ts';
import { keyText, newKey, readCertificate, readKey } from './authority.ts';
import {
  clientDirectory,
  replace,
  serverCertificate,
  serverDirectory,
  serverFiles,
  SHARED_FILES,
  withAllPorts,
  writeNew,
  type IssueOptions,
} from './cluster-directory.ts';
import { checkedHost, checkReachable } from './hosts.ts';
import { installStep } from './instructions.ts';
import type { Files } from '../config/new-config.ts';
import { stopsBefore, type Change } from '../change.ts';

/** The limit of X.509. */
const COMMON_NAME_CHARS_MAX = 64;

/** Renews the certificates of the servers on a host. They keep their names and their keys, so only one file changes. */
export async function renewServers(
  given: string,
  { dir: root, altName = [], days }: IssueOptions,
  change: Change,
): Promise<void> {
  const host = checkedHost(given);
  const authority = new Authorities(root).issuer;
  const { servers, shared } = readNewestServer(root);
  const found = servers.filter(({ hostname }) => hostname.toLowerCase() === host);
  if (found.length === 0) {
    const hosts = [...new Set(servers.map(({ hostname }) => hostname))].join(', ');
    throw invalid(
      `no server in ${root} has the host ${host}, only ${hosts}: to add a server, use --new; to replace one, use kvraft member replace <id> ${host}`,
    );
  }
  if (stopsBefore(change, ...found.map(({ id }) => `renew ${join(serverDirectory(root, id), 'server.pem')}`)))
    return;
  for (const server of found) {
    const directory = serverDirectory(root, server.id);
    const file = join(directory, 'server.pem');
    const altNames = [...(existsSync(file) ? hostsOf(readCertificate(file)) : []), ...altName];
    if (existsSync(directory)) {
      const key = keyIn(directory, 'server.key');
      const certificate = await serverCertificate(authority, server, key, { altNames, days });
      replaceKeys(directory, { 'server.pem': certificate }, nextVersion(root));
    } else writeNew(directory, await serverFiles(authority, server, servers, shared, { altNames, days }));
    change.reporter.info(`${issued(file)} Install it:\n  ${installStep(directory, host)}`);
  }
}

/** Writes the directory of a further server, with the configuration and the secret of the newest one. */
export async function addServer(
  given: string,
  { dir: root, altName = [], days }: IssueOptions,
  change: Change,
): Promise<void> {
  const host = checkedHost(given);
  const authority = new Authorities(root).issuer;
  const { servers: earlier, shared } = readNewestServer(root);
  const entry = nextEntry(earlier, host, Math.max(...bundleIds(root), ...earlier.map(({ id }) => id)) + 1);
  const before = shared['config.json'] ?? '';
  const formattingOptions = { insertSpaces: true, tabSize: 2 };
  const text = applyEdits(before, modify(before, ['servers', -1], entry, { formattingOptions }));
  const { servers } = parseConfig(text, `the configuration with ${host}`);
  const server = { id: entry.Id, hostname: host };
  const directory = serverDirectory(root, server.id);
  if (stopsBefore(change, `create ${directory}`)) return;
  const options = { altNames: altName, days };
  writeNew(
    directory,
    await serverFiles(authority, server, servers, { ...shared, 'config.json': text }, options),
  );
  const ports = Object.entries(entry).flatMap(([name, port]) =>
    name.endsWith('Port') ? `--${name.slice(0, -'Port'.length).toLowerCase()}-port ${port}` : [],
  );
  const config = shellWord(join(newestBundle(root, server.id), 'config.json'));
  const steps = [
    `Created ${directory}. Add the server to the cluster:`,
    `  kvraft member add ${server.id} ${host} ${ports.join(' ')} --config ${config}`,
    'Then install it:',
    `  ${installStep(directory, host)}`,
  ];
  change.reporter.info(steps.join('\n'));
}

/** Issues or renews the certificate with which a client logs in as a user. */
export async function issueClient(
  user: string,
  { dir: root, days }: IssueOptions,
  change: Change,
): Promise<void> {
  if (checkedName(user, 'user').length > COMMON_NAME_CHARS_MAX || /[/\\]|^\.\.?$/.test(user))
    throw invalid(
      `the user of a certificate needs a name of up to ${COMMON_NAME_CHARS_MAX} characters that can be the name of a directory`,
    );
  const authorities = new Authorities(root);
  const directory = clientDirectory(root, user);
  if (stopsBefore(change, `issue ${join(directory, 'client.pem')}`)) return;
  const key = keyIn(directory, 'client.key');
  replace(
    directory,
    'client.pem',
    await authorities.clientIssuer.issue({ commonName: user, hosts: [], key, days }),
  );
  if (!existsSync(join(directory, 'ca.pem'))) writeNew(directory, { 'ca.pem': authorities.trusted });
  change.reporter.info(
    `${issued(join(directory, 'client.pem'))} With client.key, it logs in as ${user} at servers that set tls.clientCertAuth.`,
  );
}

const issued = (file: string): string =>
  `Issued ${file}, valid until ${new Date(readCertificate(file).validTo).toISOString().slice(0, 10)}.`;

/** Reads a key, or creates it if the file does not exist. */
function keyIn(directory: string, name: string): KeyObject {
  const file = join(directory, name);
  if (!existsSync(file)) writeNew(directory, { [name]: keyText(newKey()) });
  return readKey(file);
}

/** The configuration of the server that was added last lists all the others. */
function readNewestServer(root: string): {
  readonly servers: readonly ServerConfig[];
  readonly shared: Files;
} {
  const directory = newestBundle(root);
  const { servers } = readConfig(join(directory, 'config.json'));
  const shared = SHARED_FILES.map((name) => [name, readFileSync(join(directory, name), 'utf8')] as const);
  const hasRecord = existsSync(join(directory, RECORD_FILE));
  return {
    servers,
    shared: {
      ...Object.fromEntries(shared),
      ...(hasRecord && { [RECORD_FILE]: recordFor(root) }),
      [KEYS_VERSION_FILE]: `${nextVersion(root)}\n`,
    },
  };
}

function nextEntry(earlier: readonly ServerConfig[], host: string, id: number): PlainServer {
  const hosts = [...earlier.map(({ hostname }) => hostname), host];
  checkReachable(hosts);
  const entry = { ...(plainServers(hosts).at(-1) as PlainServer), Id: id };
  const hasSentinel = earlier.some(({ listeners }) =>
    listeners.some(({ protocol }) => protocol === 'sentinel'),
  );
  return withAllPorts(hasSentinel ? withSentinel(entry) : entry);
}
