/**
 * The directory that `kvraft init --secure` or `kvraft adopt` writes, and from which `kvraft cert` issues certificates:
 *
 *     ca/               ca.pem and ca.key; stays on the administrator's machine
 *     server-<id>/      all that one server needs
 *     clients/<user>/   all that one client needs
 *
 * No file names an absolute path, so each subdirectory works wherever it is copied.
 */
import type { KeyObject } from 'node:crypto';
import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { PRIVATE_DIRECTORY } from '../../base/private-files.ts';
import { DEFAULT_PORTS, FIRST_PORTS, type PlainServer } from '../../server/config/plain-config.ts';
import { createFile, replaceFile } from '../../base/replace-file.ts';
import { addressText } from '../../client/address.ts';
import type { NamedServer } from '../../server/config/configured-address.ts';
import { rpcAddress } from '../../server/config/listeners.ts';
import { INSTALLING_UNIT } from '../install/units.ts';
import { modeOf, type Files } from '../config/new-config.ts';
import { keyText, newKey, type Authority } from './authority.ts';
import { LOOPBACK_HOSTS } from './hosts.ts';

/** The files that are the same in the directories of all servers. */
export const SHARED_FILES = ['config.json', 'cluster-secret', 'users.json', 'ca.pem'] as const;

export const SECURE_SETTINGS = {
  initialUsersFile: 'users.json',
  tls: { cert: 'server.pem', key: 'server.key', ca: 'ca.pem' },
} as const;

/** The Redis commands with which an application could harm itself or others by accident. */
export const DENIED_COMMANDS = ['flushall', 'flushdb', 'keys', 'script|flush'];

/** Each further server's certificate expires earlier by this share of its lifetime, so that a missed renewal first costs one server. */
const STAGGER = 0.01;
const STAGGERED_SERVERS = 9;

export interface Server {
  readonly id: number;
  readonly hostname: string;
}

export interface IssueOptions {
  readonly dir: string;
  readonly altName?: readonly string[];
  readonly days: number;
}

export interface CertificateOptions {
  readonly altNames: readonly string[];
  readonly days: number;
}

export const authorityDirectory = (root: string): string => join(root, 'ca');
export const serverDirectory = (root: string, id: number): string => join(root, `server-${id}`);
export const clientDirectory = (root: string, user: string): string => join(root, 'clients', user);

/** Only the second and later servers of one machine have their ID in the name of their unit. */
export const unitName = ({ id, hostname }: Server, all: readonly Server[]): string =>
  all.find((other) => other.hostname === hostname)?.id === id ? 'kvraft' : `kvraft-${id}`;

/** Adds the etcd and Redis ports that an entry lacks. */
export function withAllPorts(server: PlainServer): PlainServer {
  const before = server.ClientPort - FIRST_PORTS.ClientPort;
  const { EtcdPort = DEFAULT_PORTS.etcd + before, RedisPort = DEFAULT_PORTS.redis + before } = server;
  return { ...server, EtcdPort, RedisPort };
}

export const serverCertificate = (
  authority: Authority,
  { id, hostname }: Server,
  key: KeyObject,
  { altNames, days }: CertificateOptions,
): Promise<string> =>
  authority.issue({
    commonName: `kvraft server ${id}`,
    hosts: [...new Set([hostname, ...altNames, ...LOOPBACK_HOSTS])],
    key,
    days: days * (1 - STAGGER * (id % STAGGERED_SERVERS)),
  });

/** The contents of a server's directory, with a new key. `shared` has the `SHARED_FILES`. */
export async function serverFiles(
  authority: Authority,
  server: Server,
  all: readonly Server[],
  shared: Files,
  options: CertificateOptions,
): Promise<Files> {
  const key = newKey();
  const files = {
    'ca.pem': authority.certificateText,
    ...shared,
    'server.pem': await serverCertificate(authority, server, key, options),
    'server.key': keyText(key),
  };
  return {
    ...files,
    environment: `KVRAFT_ID=${server.id}\n`,
    [`${unitName(server, all)}.service`]: INSTALLING_UNIT,
  };
}

export const serversText = (servers: readonly NamedServer[]): string =>
  servers.map((server) => addressText(rpcAddress(server))).join(',');

/** The contents of a client's directory. */
export const clientFiles = (token: string, servers: readonly NamedServer[], ca: string): Files => ({
  'ca.pem': ca,
  token,
  environment: `KVRAFT_SERVERS=${serversText(servers)}\nKVRAFT_CA=ca.pem\nKVRAFT_TOKEN=${token}\n`,
});

/** Creates the directory if needed. Fails instead of overwriting a file. */
export function writeNew(directory: string, files: Files): void {
  mkdirSync(directory, { recursive: true, mode: PRIVATE_DIRECTORY });
  for (const [name, text] of Object.entries(files)) createFile(join(directory, name), text, modeOf(name));
}

/** Creates or replaces a file in one step, because a running server may be reading it. */
export function replace(directory: string, name: string, text: string): void {
  replaceFile(join(directory, name), text, modeOf(name));
}
