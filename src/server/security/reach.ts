import type { Logger } from '../../base/logger.ts';
import { isLoopback } from '../../base/loopback.ts';
import { listenerName, type ListenerConfig } from '../config/listeners.ts';
import type { SecretConfig } from '../config/secret.ts';
import type { TlsConfig } from '../config/security.ts';

/** The settings that determine who can connect to a server. */
export interface Reach {
  /** The address that the server listens on, or null for all interfaces. */
  readonly bind: string | null;
  readonly logPort: number;
  readonly listeners: readonly ListenerConfig[];
  /** True if the server listens on all interfaces only because neither `hostname` nor `bind` is set. */
  readonly isOpenByDefault: boolean;
  readonly tls: TlsConfig | null;
  readonly secret: SecretConfig | null;
  /** Whether authentication is enabled, so that clients are limited to their user's permissions. */
  readonly hasUsers: boolean;
}

type Mode = Pick<TlsConfig, 'mode'> | null;

/** A certificate protects a port only if plaintext is refused. */
const requiresTls = (tls: Mode): boolean => tls?.mode === 'require';

/**
 * Logs who can connect to a server. Whether clients must authenticate is part of the replicated state, so call this only when
 * the server has caught up with its cluster.
 */
export function logReach(logger: Logger, reach: Reach): void {
  logger.info({}, describeReach(reach));
  for (const warning of clientPortWarnings(reach)) logger.warn({}, warning);
}

/** One log line that states who can connect to each port, with which credentials, and with what access. */
export function describeReach({ bind, logPort, listeners, tls, secret, hasUsers }: Reach): string {
  const from =
    bind === null ? 'from any machine' : isLoopback(bind) ? 'from this machine only' : `at ${bind}`;
  const ports = listeners.map((listener) => `${listenerName(listener)}:${listener.port}`).join(' ');
  const secured = tls?.clientCertAuth === true ? 'with mutual TLS' : 'with TLS';
  const wire = tls === null ? 'without TLS' : requiresTls(tls) ? secured : `${secured} or without TLS`;
  const rights = hasUsers ? 'must authenticate' : 'can read and write all keys';
  return `reachable ${from}: port ${logPort} for servers ${proofOf({ tls, secret })}; ${ports} for clients, which connect ${wire} and ${rights}`;
}

function proofOf({ tls, secret }: Pick<Reach, 'tls' | 'secret'>): string {
  const proofs = [
    ...(requiresTls(tls) ? ['with a certificate'] : []),
    ...(secret?.isRequired === true ? ['with the cluster secret'] : []),
  ];
  return proofs.length === 0 ? 'without authentication' : proofs.join(' and ');
}

/** A port at which other machines need no credentials. */
export interface OpenPort {
  readonly kind: 'clients' | 'peers' | 'redis.conf';
  readonly port: number;
}

export function openPortsOf(reach: Reach): OpenPort[] {
  const { bind, logPort, listeners, tls, hasUsers } = reach;
  if (bind !== null && isLoopback(bind)) return [];
  const clients = hasUsers || requiresCertificate(tls) ? [] : listeners;
  return [
    ...clients.map(({ port }) => ({ kind: 'clients', port }) as const),
    ...serverPortWarnings(reach).map(() => ({ kind: 'peers', port: logPort }) as const),
  ];
}

const requiresCertificate = (tls: TlsConfig | null): boolean =>
  requiresTls(tls) && tls?.clientCertAuth === true;

/** The warning about unprotected client ports, if one applies. */
function clientPortWarnings({ isOpenByDefault, tls, hasUsers }: Reach): string[] {
  const isMeant = !isOpenByDefault || requiresCertificate(tls) || hasUsers;
  return isMeant ? [] : [openToClients];
}

const openToClients =
  'any client that can reach this machine can read and write all keys: set "bind": "localhost" in the configuration to allow only local clients, or "bind": "*" if this is intended';

/** The warning about an unprotected peer port, if one applies. */
export function serverPortWarnings({
  bind,
  logPort,
  tls,
  secret,
}: Pick<Reach, 'bind' | 'logPort' | 'secret'> & { readonly tls: Mode }): string[] {
  if ((bind !== null && isLoopback(bind)) || requiresTls(tls) || secret?.isRequired === true) return [];
  const open = `any process that can reach port ${logPort} can act as a server of this cluster, and read and change all data`;
  return secret === null
    ? [`${open}: set clusterSecretFile on all servers (see docs/security.md)`]
    : [`${open}, until "clusterSecretRequired": false is removed from the configuration`];
}
