/** Connects the commands whose requests only the client ports serve. They load nothing for the peer ports. */
import type { Command } from 'commander';
import { parseAddress } from '../../client/address.ts';
import { openTls } from '../../common/tls/open-tls.ts';
import { ClientPorts } from '../../operations/admin/client-ports.ts';
import { addClusterOptions, durationOption } from '../program/options.ts';
import { findCluster, rememberMembers, type ServerOptions } from './servers.ts';
import { findLogin } from './login.ts';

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

/** Finds the servers, TLS files and credentials as every command does. It does not connect yet. */
export async function clientPortsOf(options: AdminOptions): Promise<ClientPorts> {
  const { servers, tls = null } = findCluster(options, process.env);
  return new ClientPorts({
    addresses: servers.map(parseAddress),
    tls: await openTls(tls),
    credentials: await findLogin(servers, options),
    timeoutMs: options.timeout,
    onMembers: (members) => rememberMembers(options, process.env, members),
  });
}
