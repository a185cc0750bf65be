import { orNull } from '../../base/or-null.ts';
import type { ServerAddress } from '../../client/address.ts';
import type { Credentials } from '../../client/index.ts';
import { readConfig } from '../../server/config/config.ts';
import { secretOfEnvironment, type SecretConfig } from '../../server/config/secret.ts';
import { environmentFor, findConfig, type ClusterOptions } from './contexts.ts';
import { findCredentials } from './credentials.ts';

/** Finds the credentials of a user, or else the token of the cluster secret. */
export async function findLogin(
  servers: readonly (string | ServerAddress)[],
  options: ClusterOptions,
): Promise<Credentials | null> {
  const environment = environmentFor(options, process.env);
  const credentials = await findCredentials(servers, environment);
  if (credentials !== null) return credentials;
  const file = findConfig(options, process.env);
  if (file !== null) return secretLoginOf(readConfig(file, { environment }).secret);
  // Any program could be listening on the default port.
  const isNamed = options.servers !== undefined || (environment['KVRAFT_SERVERS'] ?? '') !== '';
  return isNamed ? secretLoginOf(secretOfEnvironment(environment)) : null;
}

/** The token with which a command passes the protected mode of other machines. A server on localhost can name a leader on one of them. */
export async function secretLoginOf(secret: SecretConfig | null): Promise<{ readonly token: string } | null> {
  if (secret === null) return null;
  const { openSecret } = await import('../../server/security/cluster-secret.ts');
  const { secretLogin } = await import('../../replication/net/cluster-secret.ts');
  // A user who cannot read the secret is an anonymous client.
  return secretLogin(orNull(() => openSecret(secret)));
}
