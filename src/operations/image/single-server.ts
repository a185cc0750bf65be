/**
 * The server that the container image runs without a configuration. It must never take the place of a cluster member whose
 * configuration is missing: see docs/adr/0063-image-defaults.md.
 */
import { existsSync, rmSync } from 'node:fs';
import { hostname } from 'node:os';
import { dirname, join } from 'node:path';
import { misconfigured, type KvraftError } from '../../common/errors.ts';
import type { Environment } from '../../server/config/fields.ts';
import type { ClusterConfig } from '../../server/config/config.ts';
import { ALONE, DEFAULT_PORTS, FIRST_PORTS } from '../../server/config/plain-config.ts';
import { SingleServer, type SingleSettings } from '../../server/runtime/single-server.ts';
import { dataDirectories, type ImageLayout } from '../config/layout.ts';
import { singleSource, type Source } from '../serve/launch.ts';
import { imagePassword } from './password.ts';

/** Only the members of a cluster need these variables. */
const MEMBER_VARIABLES = [
  'KVRAFT_ID',
  'KVRAFT_CLUSTER_SECRET',
  'KVRAFT_CLUSTER_SECRET_FILE',
  'KVRAFT_FOUNDING',
];

const PORTS = { ...FIRST_PORTS, EtcdPort: DEFAULT_PORTS.etcd, RedisPort: DEFAULT_PORTS.redis };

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

interface ImageOptions extends Pick<SingleSettings, 'dialect' | 'staysAlone'> {
  readonly environment: Environment;
  readonly sentinel?: boolean;
}

/** The server accepts connections through published ports. Throws if the volume has another server's data. */
export function imageSource(
  layout: ImageLayout,
  { sentinel, ...options }: ImageOptions,
): Source<SingleServer> {
  const users = [imagePassword(options.environment)];
  const { volume, singleFile, mountedFile } = layout;
  const own = existsSync(singleFile) ? `server-${ALONE}` : '';
  const other = dataDirectories(layout).find((name) => name !== own);
  if (other !== undefined)
    throw misconfigured(
      `${join(volume, other)} belongs to a server with a configuration: mount that as ${mountedFile}; ` +
        'for a new single server, use an empty volume',
    );
  const ports = { ...PORTS, ...(sentinel && { SentinelPort: DEFAULT_PORTS.sentinel }) };
  // The host name never changes, because the cluster records it and each container has a new one.
  const settings = { volume, hostname: 'localhost', ports, settings: { bind: '*' }, ...options };
  return singleSource(new SingleServer(settings), { users });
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
