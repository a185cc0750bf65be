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
  readonly protectedMode: boolean;
  readonly tls: TlsConfig | null;
  readonly secret: SecretConfig | null;
  /** Whether authentication is enabled, so that clients are limited to their user's permissions. */
  readonly hasUsers: boolean;
}

/** A certificate protects a port only if plaintext is refused. */
const requiresTls = (tls: TlsConfig | null): boolean => tls?.mode === 'require';

export const requiresCertificate = (tls: TlsConfig | null): boolean =>
  requiresTls(tls) && tls?.clientCertAuth === true;

/**
 * One log line that states who can connect to each port, with which credentials, and with what access. Whether clients must authenticate
 * is part of the replicated state, so call this only when the server has caught up with its cluster.
 */
export function describeReach(reach: Reach): string {
  const { bind, logPort, listeners, tls, hasUsers, protectedMode } = reach;
  const from =
    bind === null ? 'from any machine' : isLoopback(bind) ? 'from this machine only' : `at ${bind}`;
  const ports = listeners.map((listener) => `${listenerName(listener)}:${listener.port}`).join(' ');
  const secured = tls?.clientCertAuth === true ? 'with mutual TLS' : 'with TLS';
  const wire = tls === null ? 'without TLS' : requiresTls(tls) ? secured : `${secured} or without TLS`;
  const where = protectedMode && !isLocal(reach) && !requiresCertificate(tls) ? ONLY_LOCAL : '';
  const rights = hasUsers ? 'must authenticate' : `can read and write all keys${where}`;
  return `reachable ${from}: port ${logPort} for servers ${proofOf(reach)}; ${ports} for clients, which connect ${wire} and ${rights}`;
}

const ONLY_LOCAL = ', but only on localhost (protected mode)';

const isLocal = ({ bind }: Reach): boolean => bind !== null && isLoopback(bind);

function proofOf(reach: Reach): string {
  const proofs = [
    ...(requiresTls(reach.tls) ? ['with a certificate'] : []),
    ...(reach.secret?.isRequired === true ? ['with the cluster secret'] : []),
  ];
  if (proofs.length > 0) return proofs.join(' and ');
  return `without authentication${isLocal(reach) || isOpenToPeers(reach) ? '' : ONLY_LOCAL}`;
}

/** A secret that is not required is an explicit choice too, for the time in which it is rolled out. */
const isOpenToPeers = ({ tls, secret, protectedMode }: Reach): boolean =>
  !requiresTls(tls) && (secret === null ? !protectedMode : !secret.isRequired);

/** A port at which other machines need no credentials. */
export interface OpenPort {
  readonly kind: 'clients' | 'peers' | 'redis.conf';
  readonly port: number;
}

export function openPortsOf(reach: Reach): OpenPort[] {
  const { logPort, listeners, tls, hasUsers, protectedMode } = reach;
  if (isLocal(reach)) return [];
  const clients = protectedMode || hasUsers || requiresCertificate(tls) ? [] : listeners;
  return [
    ...clients.map(({ port }) => ({ kind: 'clients', port }) as const),
    ...(isOpenToPeers(reach) ? [{ kind: 'peers', port: logPort } as const] : []),
  ];
}
