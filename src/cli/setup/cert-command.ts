import type { Command } from 'commander';
import { basicExitCodes, withExitCodes } from '../program/help.ts';
import type { RenewalOptions } from '../../operations/secure/renewal.ts';
import type { IssueOptions } from '../../operations/secure/cluster-directory.ts';
import {
  addManagedOptions,
  altNameOption,
  daysOption,
  directoryOption,
  type ManagedOptions,
} from './options.ts';

/** The action loads the X.509 library. */
const renewal =
  (name: 'renewAll' | 'rotateAuthority') => async (options: ManagedOptions & RenewalOptions) => {
    const { locate } = await import('./cluster-directory.ts');
    await (await import('../../operations/secure/renewal.ts'))[name](locate(options), options);
  };

export function registerCert(program: Command): void {
  const cert = program
    .command('cert')
    .summary('renew certificates')
    .description(
      'issue and renew certificates with the CA that kvraft init --secure created, or replace that CA',
    );
  const subcommand = (name: string): Command =>
    withExitCodes(cert.command(name), basicExitCodes)
      .addOption(directoryOption('directory that kvraft init --secure wrote'))
      .addOption(daysOption());

  addManagedOptions(cert.command('renew'))
    .description('renew the certificates of all servers and clients, without a restart')
    .addOption(daysOption())
    .addOption(altNameOption())
    .action(renewal('renewAll'));

  addManagedOptions(cert.command('rotate-ca'))
    .description(
      'replace the CA without a restart: first make everything trust a new one, then update the clients, then --finish',
    )
    .option('--finish', 'give the servers new keys and certificates, and withdraw the old CA')
    .addOption(daysOption())
    .action(renewal('rotateAuthority'));

  subcommand('server')
    .description(
      "without contacting the cluster, renew a server's certificate or write the directory of a new server",
    )
    .argument('<host>', 'host of the server, as in config.json')
    .option('--new', 'write the directory of a new server on this host')
    .addOption(altNameOption())
    .action(async (host: string, options: IssueOptions & { readonly new?: true }) => {
      const { addServer, renewServers } = await import('../../operations/secure/certificates.ts');
      console.log(await (options.new ? addServer : renewServers)(host, options));
    });

  subcommand('client')
    .description("issue or renew a client's certificate, for servers that require one")
    .argument('<user>', 'user that the certificate logs in as')
    .action(async (user: string, options: IssueOptions) => {
      const { issueClient } = await import('../../operations/secure/certificates.ts');
      console.log(await issueClient(user, options));
    });
}
