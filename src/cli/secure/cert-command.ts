import type { Command } from 'commander';
import { basicExitCodes, withExitCodes } from '../program/help.ts';
import { altNameOption, daysOption, directoryOption, type IssueOptions } from './options.ts';

export function registerCert(program: Command): void {
  const cert = program
    .command('cert')
    .summary('issue a certificate')
    .description('issue or renew a certificate with the CA that kvraft init --secure created');
  const subcommand = (name: string): Command =>
    withExitCodes(cert.command(name), basicExitCodes)
      .addOption(directoryOption('directory that kvraft init --secure wrote'))
      .addOption(daysOption());

  subcommand('server')
    .description("renew a server's certificate, or write the directory of a new server")
    .argument('<host>', 'host of the server, as in config.json')
    .option('--new', 'write the directory of a new server on this host')
    .addOption(altNameOption())
    .action(async (host: string, options: IssueOptions & { readonly new?: true }) => {
      const { addServer, renewServers } = await import('./certificates.ts');
      console.log(await (options.new ? addServer : renewServers)(host, options));
    });

  subcommand('client')
    .description("issue or renew a client's certificate, for servers that require one")
    .argument('<user>', 'user that the certificate logs in as')
    .action(async (user: string, options: IssueOptions) => {
      const { issueClient } = await import('./certificates.ts');
      console.log(await issueClient(user, options));
    });
}
