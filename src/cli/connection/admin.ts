import { AdminClient } from '../../operations/admin/admin-client.ts';
import type { Patience } from '../../operations/admin/patience.ts';
import { secretOfEnvironment } from '../../server/config/secret.ts';
import { openClusterKeys } from '../../server/security/cluster-secret.ts';
import { findConfig } from './contexts.ts';
import { readCurrentConfig, tlsOf, type ServerOptions } from './servers.ts';
import { clientPortsOf } from './client-ports.ts';

/** Takes the members from a configuration file, or else from the specified servers. */
export async function adminClientOf(options: ServerOptions, patience?: Patience): Promise<AdminClient> {
  const file = findConfig(options, process.env);
  if (file === null)
    return AdminClient.discover(await clientPortsOf(options), secretOfEnvironment(process.env), patience);
  const config = readCurrentConfig(file, process.env);
  return new AdminClient(
    config,
    await openClusterKeys({ ...config, ...tlsOf(options, config.tls) }),
    null,
    patience,
  );
}
