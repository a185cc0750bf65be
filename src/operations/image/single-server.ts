/**
 * The server that the container image runs without a configuration. It must never take the place of a cluster member whose
 * configuration is missing: see docs/adr/0063-image-defaults.md.
 */
import { existsSync, mkdirSync, rmSync } from 'node:fs';
import { hostname } from 'node:os';
import { dirname, join } from 'node:path';
import { replaceFile } from '../../base/replace-file.ts';
import { messageOf, misconfigured, type KvraftError } from '../../common/errors.ts';
import { PRIVATE_DIRECTORY, PRIVATE_FILE } from '../../base/private-files.ts';
import type { Environment } from '../../server/config/fields.ts';
import { parseConfig, type ClusterConfig, type ConfigContext } from '../../server/config/config.ts';
import { DEFAULT_PORTS, FIRST_PORTS, type PlainServer } from '../../server/config/plain-config.ts';
import { ALONE } from '../../server/runtime/start-alone.ts';
import { configFileText, newSecret, SECRET_FILE } from '../config/new-config.ts';
import { dataDirectories, type ImageLayout } from '../config/layout.ts';

/** Only the members of a cluster need these variables. */
const MEMBER_VARIABLES = [
  'KVRAFT_ID',
  'KVRAFT_CLUSTER_SECRET',
  'KVRAFT_CLUSTER_SECRET_FILE',
  'KVRAFT_FOUNDING',
];

/** The host name never changes, because the cluster records it and each container has a new one. */
const SERVER: PlainServer = {
  Id: ALONE,
  Hostname: 'localhost',
  ...FIRST_PORTS,
  EtcdPort: DEFAULT_PORTS.etcd,
  RedisPort: DEFAULT_PORTS.redis,
};

/** Throws if anything shows that the container is meant to be a member of a cluster. */
export function refuseMember(layout: ImageLayout, environment: Environment, machine = hostname()): void {
  const variable = MEMBER_VARIABLES.find((name) => environment[name] !== undefined);
  const refuse = (sign: string, remedy: string): KvraftError =>
    misconfigured(
      `${layout.mountedFile} is missing, but ${sign}: mount the cluster's configuration; for a single server, ${remedy}`,
    );
  if (variable !== undefined) throw refuse(`${variable} is set`, 'unset the variable');
  // The five random characters at the end of a pod's name can all be digits.
  if (/^[^.]*-\d{1,4}(?:\.|$)/.test(machine) && !existsSync(layout.singleFile))
    throw refuse(`the host name ${machine} ends in a server ID`, 'choose another host name');
}

/** Writes the configuration to the volume, where other commands find it. Throws if the volume has another server's data. */
export function prepareSingle(
  layout: ImageLayout,
  context: ConfigContext,
  hasSentinel = false,
): ClusterConfig {
  const { volume, singleFile, mountedFile } = layout;
  const own = existsSync(singleFile) ? `server-${ALONE}` : '';
  const other = dataDirectories(layout).find((name) => name !== own);
  if (other !== undefined)
    throw misconfigured(
      `${join(volume, other)} belongs to a server with a configuration: mount that as ${mountedFile}; ` +
        'for a new single server, use an empty volume',
    );
  const server = { ...SERVER, ...(hasSentinel && { SentinelPort: DEFAULT_PORTS.sentinel }) };
  const text = configFileText([server], { path: '..', bind: '*' });
  return writeSingle(layout, text, context);
}

/** Writes a single server's configuration, and its secret if it has none. */
export function writeSingle(
  { volume, singleFile }: Pick<ImageLayout, 'volume' | 'singleFile'>,
  text: string,
  context: ConfigContext,
): ClusterConfig {
  const isNew = !existsSync(singleFile);
  const config = parseConfig(text, singleFile, context);
  // Without a secret, the peer port would give access to all data, even with a password.
  const secretFile = join(dirname(singleFile), SECRET_FILE);
  try {
    mkdirSync(dirname(singleFile), { recursive: true, mode: PRIVATE_DIRECTORY });
    if (!existsSync(secretFile)) replaceFile(secretFile, newSecret(), PRIVATE_FILE);
    replaceFile(singleFile, text, PRIVATE_FILE);
  } catch (cause) {
    // A server with a full disk must start, so that clients can delete keys.
    if (isNew)
      throw misconfigured(
        `user ${process.getuid?.()} must be able to write to ${volume}: ${messageOf(cause)}`,
        cause,
      );
  }
  return config;
}

/**
 * Hands the volume of a single server over to a configuration. Throws if that has other servers, because this one would keep
 * serving its own data beside their cluster.
 */
export function leaveSingle(layout: ImageLayout, { servers }: ClusterConfig): void {
  if (servers.some(({ id }) => id !== ALONE) && dataDirectories(layout).length > 0)
    throw misconfigured(
      `${layout.volume} has the data of a single server that ran without a configuration: use another volume, ` +
        `or keep the data with a configuration that has only server ${ALONE}, and then run kvraft member add`,
    );
  rmSync(dirname(layout.singleFile), { recursive: true });
}
