import type { Logger } from '../base/logger.ts';
import { isLoopback } from '../net/server-address.ts';
import { listenerName, type ListenerConfig } from './config-listeners.ts';
import type { SecretConfig } from './config-secret.ts';
import type { TlsConfig } from './config-tls.ts';

/** What a configuration says of who may connect to a server. */
export interface Reach {
  /** The address that it listens at; null: all of its machine. */
  readonly bind: string | null;
  readonly logPort: number;
  readonly listeners: readonly ListenerConfig[];
  /** Nothing in the configuration shows that it is meant to listen at all addresses. */
  readonly isOpenUnasked: boolean;
  readonly tls: TlsConfig | null;
  readonly secret: SecretConfig | null;
  /** Whether clients have to say who they are, and may do no more than that user. */
  readonly hasUsers: boolean;
}

export function tellReach(reach: Reach, logger: Logger): void {
  logger.info({}, describeReach(reach));
  for (const warning of warningsOf(reach)) logger.warn({}, warning);
}

/** One line for the log: who can connect to which port, what it takes, and what they may do. */
export function describeReach({ bind, logPort, listeners, tls, secret, hasUsers }: Reach): string {
  const from =
    bind === null ? 'any machine' : isLoopback(bind) ? 'this machine alone' : `whoever reaches ${bind}`;
  const ports = listeners.map((listener) => `${listenerName(listener)}:${listener.port}`).join(' ');
  const wire = tls === null ? 'without TLS' : tls.clientCertAuth ? 'by TLS, with a certificate' : 'by TLS';
  const rights = hasUsers ? 'may do what their user may' : 'may read and write all keys';
  return `open to ${from}: port ${logPort} for servers ${proofOf({ tls, secret })}; ${ports} for clients, which connect ${wire} and ${rights}`;
}

function proofOf({ tls, secret }: Pick<Reach, 'tls' | 'secret'>): string {
  const proofs = [
    ...(tls === null ? [] : ['with a certificate']),
    ...(secret?.isRequired === true ? ['with the cluster secret'] : []),
  ];
  return proofs.length === 0 ? 'without any proof' : proofs.join(' and ');
}

/** What is open that should not be, and what to do. Nobody is warned of what programs of the same machine can do. */
export function warningsOf(reach: Reach): string[] {
  const { isOpenUnasked, tls, hasUsers } = reach;
  const isMeant = !isOpenUnasked || tls?.clientCertAuth === true || hasUsers;
  return [...(isMeant ? [] : [openToClients]), ...serverPortWarnings(reach)];
}

const openToClients =
  'whoever reaches this machine can read and write all keys: with "bind": "localhost" in the configuration only its own programs can, "bind": "*" says that this is meant';

/** The same of a port for servers alone. */
export function serverPortWarnings({
  bind,
  logPort,
  tls,
  secret,
}: Pick<Reach, 'bind' | 'logPort' | 'secret'> & { readonly tls: object | null }): string[] {
  if ((bind !== null && isLoopback(bind)) || tls !== null || secret?.isRequired === true) return [];
  const open = `whoever reaches port ${logPort} can act as a server of this cluster, and read and change everything`;
  return secret === null
    ? [`${open}: give all servers a clusterSecretFile (docs/security.md says how)`]
    : [`${open}, until "clusterSecretRequired": false is taken out of the configuration`];
}
