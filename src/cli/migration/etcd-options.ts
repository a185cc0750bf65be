/** The options that the import and the export share. `kvraft export` loads this file even when it writes to a file. */
import { Option } from 'commander';
import type { ServerOptions } from '../connection/servers.ts';

export interface ConnectionOptions extends ServerOptions {
  readonly timeout: number;
  readonly etcdUser?: string;
  readonly etcdCa?: string;
  readonly etcdCert?: string;
  readonly etcdKey?: string;
}

export const etcdOptions = (): Option[] => [
  new Option('--no-users', 'do not copy users and roles'),
  new Option(
    '--etcd-user <name>',
    'etcd user; the password is read from KVRAFT_ETCD_PASSWORD or prompted for',
  ),
  new Option('--etcd-ca <file>', 'CA certificate for TLS connections to etcd'),
  new Option('--etcd-cert <file>', 'client certificate for etcd'),
  new Option('--etcd-key <file>', 'private key of the etcd client certificate'),
];

export const etcdExportOptions = (): Option[] => [
  new Option('--from <host:port,…>', 'EtcdPorts of this cluster (default: from the configuration)'),
  new Option('--allow-open', 'export although etcd needs no credentials, and this cluster does'),
  ...etcdOptions(),
];
