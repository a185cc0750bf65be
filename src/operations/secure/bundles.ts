/**
 * The servers' directories in a cluster's directory are bundles: what each machine should have. A command changes them first, and
 * then the running servers, so `kvraft install` can finish what a server has missed (docs/adr/0072-managed-servers.md).
 */
import { existsSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { applyEdits, modify, parse } from 'jsonc-parser';
import { orNull } from '../../base/or-null.ts';
import { invalid } from '../../common/errors.ts';
import { decodeLeniently } from '../../common/input/text.ts';
import { withVariables } from '../../common/input/variables.ts';
import { trimWord } from '../../common/input/words.ts';
import { hashOfToken } from '../../common/token.ts';
import { isSameEndpoints, type ServerEndpoints } from '../../replication/net/server-address.ts';
import { parseConfig } from '../../server/config/config.ts';
import { endpointsOf, serverAt, type NamedServer } from '../../server/config/configured-address.ts';
import type { ConfigInput } from '../../server/config/input.ts';
import { listenerName, portFields } from '../../server/config/listeners.ts';
import { RECORD_FILE, recordText } from '../../server/members/cluster-record.ts';
import { KEYS_VERSION_FILE, readKeysVersion } from '../../server/security/key-store.ts';
import { certificatesIn } from '../../common/tls/certificates.ts';
import { variablesOf } from '../config/client-directory.ts';
import type { Files } from '../config/new-config.ts';
import { ADOPTION_FILE, parseAdoption, type Adoption } from '../install/adoption-file.ts';
import { RETIRED_CAS_FILE } from '../install/installed-files.ts';
import { clientDirectory, replace, serverDirectory, serversText } from './cluster-directory.ts';

export const readText = (directory: string, name: string): string =>
  decodeLeniently(join(directory, name), readFileSync(join(directory, name)));

export const bundleIds = (root: string): number[] =>
  readdirSync(root)
    .flatMap((name) => /^server-(0|[1-9]\d*)$/.exec(name)?.slice(1).map(Number) ?? [])
    .filter((id) => existsSync(join(serverDirectory(root, id), 'config.json')))
    .toSorted((a, b) => a - b);

export const clientDirectories = (root: string): string[] =>
  readdirSync(join(root, 'clients'), { withFileTypes: true }).flatMap((entry) =>
    entry.isDirectory() ? clientDirectory(root, entry.name) : [],
  );

/** The bundle that was changed last, or else the one with the highest ID. It has the current cluster secret and members. */
export function newestBundle(root: string, except?: number): string {
  const directories = bundleIds(root).flatMap((id) => (id === except ? [] : serverDirectory(root, id)));
  const newest = directories.toSorted((a, b) => readKeysVersion(a) - readKeysVersion(b)).at(-1);
  if (newest !== undefined) return newest;
  throw invalid(`${root} has no server's directory: copy one back from its machine, as server-<id>`);
}

export const fingerprintsOf = (pem: string): string[] =>
  certificatesIn(pem).map(({ fingerprint256 }) => fingerprint256);

export const serversIn = (directory: string): readonly NamedServer[] =>
  parseConfig(readText(directory, 'config.json'), join(directory, 'config.json')).servers;

/** A version above all earlier ones, even if this machine's clock is behind. */
export const nextVersion = (root: string): number =>
  Math.max(Date.now(), readKeysVersion(newestBundle(root)) + 1);

/** Replaces files in a bundle or a client's directory. The version comes last, so that it never promises more than there is. */
export function replaceKeys(directory: string, files: Files, version: number): void {
  for (const [name, text] of Object.entries(files)) replace(directory, name, text);
  replace(directory, KEYS_VERSION_FILE, `${version}\n`);
}

/** Makes a bundle or a client's directory trust exactly these CAs, and records those that it trusted before. */
export function replaceAuthorities(directory: string, pem: string, version: number): void {
  const textOf = (name: string): string =>
    existsSync(join(directory, name)) ? readText(directory, name) : '';
  const before = textOf('ca.pem');
  if (before === pem) return;
  const kept = new Set(fingerprintsOf(pem));
  const withdrawn = (orNull(() => fingerprintsOf(before)) ?? []).filter((each) => !kept.has(each));
  const retired = new Set([...(textOf(RETIRED_CAS_FILE).match(/\S+/g) ?? []), ...withdrawn]);
  const record = retired.size === 0 ? {} : { [RETIRED_CAS_FILE]: `${[...retired].join('\n')}\n` };
  replaceKeys(directory, { ...record, 'ca.pem': pem }, version);
}

/** A server's entry, with the names that `kvraft init` uses. */
export function entryOf(id: number, endpoints: ServerEndpoints): object {
  const { hostname, clientPort, logPort, listeners } = serverAt(id, endpoints);
  const [first, ...others] = listeners;
  const named = Object.entries(portFields).flatMap(([field, protocol]) => {
    const listener = others.find((each) => each.protocol === protocol);
    return listener === undefined ? [] : { field, listener };
  });
  const listen = others.filter((each) => !named.some(({ listener }) => listener === each));
  return {
    ...{ Id: id, Hostname: hostname, ClientPort: clientPort, LogPort: logPort },
    ...Object.fromEntries(named.map(({ field, listener }) => [field, listener.port])),
    ...(first?.protocol === 'text' && first.dialect !== 'kvraft' && { dialect: first.dialect }),
    ...(listen.length > 0 && { listen: listen.map((each) => `${listenerName(each)}:${each.port}`) }),
  };
}

const edited = (text: string, name: string, value: unknown): string =>
  applyEdits(text, modify(text, [name], value, { formattingOptions: { insertSpaces: true, tabSize: 2 } }));

/** The text of a configuration with these servers. An entry whose address is the same keeps its other settings. */
export function withServers(text: string, servers: readonly NamedServer[]): string {
  const before = parseConfig(text, 'config.json').servers;
  const { servers: entries = [] } = parse(text) as { readonly servers?: readonly object[] };
  const after = servers.map((server) => {
    const at = before.findIndex(
      (each) => each.id === server.id && isSameEndpoints(endpointsOf(each), endpointsOf(server)),
    );
    return entries[at] ?? entryOf(server.id, endpointsOf(server));
  });
  return JSON.stringify(after) === JSON.stringify(entries) ? text : edited(text, 'servers', after);
}

/** Another server's configuration, without what applies only to its machine. */
export function portable(text: string): string {
  const { bind, legacyAccess } = parse(text) as ConfigInput;
  const { redisTls, ...shared } = legacyAccess ?? {};
  const common = redisTls === undefined ? text : edited(text, 'legacyAccess', shared);
  return bind === undefined || bind === '0.0.0.0' || bind === '::'
    ? common
    : edited(common, 'bind', undefined);
}

/** Null unless the bundle is for a server that was running at the adoption, and has not been seen with its new keys. */
export function adoptionIn(root: string, id: number): Adoption | null {
  const directory = serverDirectory(root, id);
  return existsSync(join(directory, ADOPTION_FILE))
    ? parseAdoption(readText(directory, ADOPTION_FILE), directory)
    : null;
}

export const endAdoption = (root: string, id: number): void =>
  rmSync(join(serverDirectory(root, id), ADOPTION_FILE), { force: true });

/** The record that keeps a bundle from founding a cluster. It admits the administrator's current token to a restore. */
export function recordFor(root: string): string {
  const directory = clientDirectory(root, 'admin');
  const text = existsSync(directory) ? variablesOf({ name: 'admin', directory })['KVRAFT_TOKEN'] : undefined;
  const token = hashOfToken(text ?? '');
  return recordText({
    ...(bundleIds(root).some((id) => adoptionIn(root, id)?.hasPlaintextPeers) && { tlsMode: 'allow' }),
    administrators: token === null ? [] : [{ name: 'admin', tokens: [token] }],
  });
}

/** Writes the members of a running cluster to these bundles, and to the variables of all clients, with their current tokens. */
export function writeMembers(root: string, ids: readonly number[], servers: readonly NamedServer[]): void {
  const update = (directory: string, name: string, change: (text: string) => string): void => {
    const before = existsSync(join(directory, name)) ? readText(directory, name) : '';
    const after = change(before);
    if (after !== before) replace(directory, name, after);
  };
  for (const id of ids) {
    update(serverDirectory(root, id), 'config.json', (text) => withServers(text, servers));
    update(serverDirectory(root, id), RECORD_FILE, () => recordFor(root));
  }
  for (const directory of clientDirectories(root).filter((each) => existsSync(join(each, 'environment'))))
    update(directory, 'environment', (text) => {
      const token = existsSync(join(directory, 'token')) ? trimWord(readText(directory, 'token')) : '';
      const KVRAFT_SERVERS = serversText(servers);
      return withVariables(text, { KVRAFT_SERVERS, ...(token !== '' && { KVRAFT_TOKEN: token }) });
    });
}
