import { isLoopback } from '../../base/loopback.ts';
import { orNull } from '../../base/or-null.ts';
import { parseAddress, type ServerAddress } from '../../client/address.ts';
import type { Credentials } from '../../client/index.ts';
import { readConfig } from '../../server/config/config.ts';
import { secretOfEnvironment } from '../../server/config/secret.ts';
import { environmentFor, findConfig, type ClusterOptions } from './contexts.ts';
import { findCredentials } from './credentials.ts';

/** Finds the credentials of a user, or else the cluster secret, with which a command passes the protected mode of other machines. */
export async function findLogin(
  servers: readonly (string | ServerAddress)[],
  options: ClusterOptions,
): Promise<Credentials | null> {
  const environment = environmentFor(options, process.env);
  const credentials = await findCredentials(servers, environment);
  if (credentials !== null || servers.every((server) => isLoopback(parseAddress(server).host)))
    return credentials;
  const file = findConfig(options, process.env);
  const secret = file === null ? secretOfEnvironment(environment) : readConfig(file, { environment }).secret;
  if (secret === null) return null;
  const { openSecret } = await import('../../server/security/cluster-secret.ts');
  const { secretLogin } = await import('../../replication/net/cluster-secret.ts');
  // A user who cannot read the secret is an anonymous client.
  return secretLogin(orNull(() => openSecret(secret)));
}
