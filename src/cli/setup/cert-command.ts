import type { Command } from 'commander';
import { basicExitCodes, withExitCodes } from '../program/help.ts';
import type { RenewalOptions } from '../../operations/secure/renewal.ts';
import type { IssueOptions } from '../../operations/secure/cluster-directory.ts';
import {
  addListOptions,
  addManagedOptions,
  altNameOption,
  daysOption,
  directoryOption,
  type ManagedOptions,
} from './options.ts';
import { addChangeOptions, runChange, type ChangeOptions } from '../program/change.ts';
import { tableOf } from '../terminal/table.ts';

/** The action loads the X.509 library. */
const renewal =
  (name: 'renewAll' | 'rotateAuthority') => async (options: ManagedOptions & RenewalOptions) => {
    const { locate } = await import('./cluster-directory.ts');
    const { [name]: renew } = await import('../../operations/secure/renewal.ts');
    await runChange(options, (change) => renew(locate(options, change), options));
  };

export function registerCert(program: Command): void {
  const cert = program
    .command('cert')
    .summary('renew certificates')
    .description(
      'issue and renew certificates with the CA that kvraft init --secure created, or replace that CA',
    );
  const subcommand = (name: string): Command =>
    addChangeOptions(withExitCodes(cert.command(name), basicExitCodes))
      .addOption(directoryOption('directory that kvraft init --secure wrote'))
      .addOption(daysOption());

  addListOptions(cert.command('list'))
    .description('list the CAs and the certificates of servers and clients, with their expiry')
    .action(list);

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
    .action(async (host: string, options: IssueOptions & ChangeOptions & { readonly new?: true }) => {
      const { addServer, renewServers } = await import('../../operations/secure/certificates.ts');
      await runChange(options, (change) => (options.new ? addServer : renewServers)(host, options, change));
    });

  subcommand('client')
    .description("issue or renew a client's certificate, for servers that require one")
    .argument('<user>', 'user that the certificate logs in as')
    .action(async (user: string, options: IssueOptions & ChangeOptions) => {
      const { issueClient } = await import('../../operations/secure/certificates.ts');
      await runChange(options, (change) => issueClient(user, options, change));
    });
}

async function list(options: ManagedOptions): Promise<void> {
  const { locate, READING } = await import('./cluster-directory.ts');
  const { listCertificates } = await import('../../operations/secure/inventory.ts');
  const certificates = await listCertificates(locate(options, READING));
  if (options.json) return console.log(JSON.stringify({ certificates }));
  const rows = certificates.map(({ kind, name, hosts, expiresAt, source }) => [
    kind,
    name,
    `${new Date(expiresAt).toISOString().slice(0, 10)}${expiresAt < Date.now() ? ' (expired)' : ''}`,
    source,
    hosts.join(' ') || '-',
  ]);
  console.log(tableOf([['kind', 'name', 'expires', 'read from', 'hosts'], ...rows]).trimEnd());
}
