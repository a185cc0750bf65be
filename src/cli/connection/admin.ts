/** Connects the administrative commands, with the servers, TLS files and credentials that every command finds. */
import type { Command } from 'commander';
import { parseAddress } from '../../client/address.ts';
import { openTls } from '../../common/tls/open-tls.ts';
import { AdminClient } from '../../operations/admin/admin-client.ts';
import { ClientPorts } from '../../operations/admin/client-ports.ts';
import { secretOfEnvironment } from '../../server/config/secret.ts';
import { openClusterKeys } from '../../server/security/cluster-secret.ts';
import { addClusterOptions, durationOption } from '../program/options.ts';
import { environmentFor, findConfig } from './contexts.ts';
import { findCredentials } from './credentials.ts';
import { findCluster, readCurrentConfig, rememberMembers, tlsOf, type ServerOptions } from './servers.ts';

export interface AdminOptions extends ServerOptions {
  readonly timeout?: number;
}

/** Adds the options of a command whose requests can take long. */
export const addAdminOptions = (command: Command): Command =>
  addClusterOptions(command).addOption(
    durationOption(
      '--timeout <duration>',
      'timeout for each request (default: none, while the server responds)',
    ),
  );

/** For the requests that only the client ports serve. It does not connect yet. */
export async function clientPortsOf(options: AdminOptions): Promise<ClientPorts> {
  const { servers, tls = null } = findCluster(options, process.env);
  return new ClientPorts({
    addresses: servers.map(parseAddress),
    tls: await openTls(tls),
    credentials: await findCredentials(servers, environmentFor(options, process.env)),
    timeoutMs: options.timeout,
    onMembers: (members) => rememberMembers(options, process.env, members),
  });
}

/** Takes the members from a configuration file, or else from the specified servers. */
export async function adminClientOf(options: ServerOptions): Promise<AdminClient> {
  const file = findConfig(options, process.env);
  if (file === null)
    return AdminClient.discover(await clientPortsOf(options), secretOfEnvironment(process.env));
  const config = readCurrentConfig(file, process.env);
  return new AdminClient(config, await openClusterKeys({ ...config, ...tlsOf(options, config.tls) }));
}
