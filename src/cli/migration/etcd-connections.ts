/** Connects to etcd and to the EtcdPorts of kvraft, as the options, the environment and the configuration specify. */
import { addressText, parseAddress } from '../../client/address.ts';
import { invalid, KvraftError } from '../../common/errors.ts';
import { readPem } from '../../common/input/files.ts';
import type { Reporter } from '../../common/reporter.ts';
import { readConfig } from '../../server/config/config.ts';
import { secretOfEnvironment } from '../../server/config/secret.ts';
import { clientFiles } from '../../server/config/security.ts';
import { CLIENT_TLS, refusalIn } from '../../operations/admin/refusals.ts';
import { environmentFor } from '../connection/contexts.ts';
import { findCredentials } from '../connection/credentials.ts';
import { secretLoginOf } from '../connection/login.ts';
import { findConfig } from '../connection/contexts.ts';
import { refuseItself, type Identity } from '../../migration/etcd/ends.ts';
import { EtcdClient, type EtcdConnection } from '../../migration/etcd/etcd-client.ts';
import { splitList } from '../../common/input/words.ts';
import { askSecret } from '../terminal/secret-input.ts';
import type { ConnectionOptions } from './etcd-options.ts';

const ETCD_PORT = 2379;

/** The option that names the EtcdPorts of kvraft, and its value. */
interface PortsOption {
  readonly flag: string;
  readonly endpoints: string | undefined;
}

interface Connections {
  readonly etcd: EtcdClient;
  readonly kvraft: EtcdClient;
  /** The identity of etcd. */
  readonly identity: Identity;
  readonly close: () => void;
}

const ETCD_TLS = 'use --etcd-ca, --etcd-cert and --etcd-key';

export async function connectBoth(
  endpoints: string,
  ports: PortsOption,
  options: ConnectionOptions,
  reporter: Reporter,
): Promise<Connections> {
  const etcd = new EtcdClient(await etcdConnection(endpoints, options));
  const kvraft = new EtcdClient(await kvraftConnection(ports, options));
  const identity = await refuseItself(etcd, kvraft, {
    flag: ports.flag,
    diagnose: (client) => throwIfRefused(client, client === etcd ? ETCD_TLS : CLIENT_TLS),
    reporter,
  });
  const close = (): void => {
    etcd.close();
    kvraft.close();
  };
  return { etcd, kvraft, identity, close };
}

/** Throws if all endpoints have failed, the last one because of its TLS settings. */
async function throwIfRefused(client: EtcdClient, tlsAdvice: string): Promise<void> {
  const { fault, choice, connection } = client;
  if (fault === null || choice < connection.endpoints.length) return;
  const addresses = connection.endpoints.map((url) => parseAddress(url.replace(/^https?:\/\//, '')));
  const refusal = await refusalIn(fault, { addresses, usesTls: fault.startsWith('https:'), tlsAdvice });
  if (refusal === null) return;
  client.close();
  throw new KvraftError('INVALID_CONFIG', refusal);
}

async function etcdConnection(endpoints: string, options: ConnectionOptions): Promise<EtcdConnection> {
  const { etcdUser: name, etcdCa: ca, etcdCert: cert, etcdKey: key } = options;
  const password = process.env['KVRAFT_ETCD_PASSWORD'];
  const hasTls = ca !== undefined || cert !== undefined;
  return {
    endpoints: endpointsOf(endpoints, hasTls),
    tls: tlsFiles({ ca, cert, key }),
    login:
      name === undefined
        ? null
        : { name, password: password ?? (await askSecret(`etcd password for ${name}: `)) },
    loginAdvice: 'use --etcd-user',
    timeoutMs: options.timeout,
  };
}

async function kvraftConnection(
  { flag, endpoints: named }: PortsOption,
  options: ConnectionOptions,
): Promise<EtcdConnection> {
  const environment = environmentFor(options, process.env);
  const file = findConfig(options, process.env);
  const config = file === null ? null : readConfig(file, { environment: process.env });
  const { KVRAFT_CA, KVRAFT_CERT, KVRAFT_KEY } = environment;
  const files =
    config === null
      ? { ca: KVRAFT_CA, cert: KVRAFT_CERT, key: KVRAFT_KEY }
      : config.tls && clientFiles(config.tls);
  const { ca = files?.ca, cert = files?.cert, key = files?.key } = options;
  const ports = (config?.servers ?? []).flatMap(({ hostname, listeners }) =>
    listeners
      .filter(({ protocol }) => protocol === 'etcd')
      .map(({ port }) => addressText({ host: hostname, port })),
  );
  if (named === undefined && ports.length === 0) {
    const message = `no server has an EtcdPort: add one to the configuration, or specify it with ${flag} host:port`;
    throw new KvraftError('INVALID_CONFIG', message);
  }
  const endpoints = endpointsOf(named ?? ports.join(','), config?.tls != null || ca !== undefined);
  const servers = endpoints.map((endpoint) => endpoint.replace(/^https?:\/\//, ''));
  const credentials = await findCredentials(servers, environment);
  // The option can name another cluster than the configuration does.
  const isConfigured = servers.every((server) => ports.includes(server));
  const secret = config === null ? secretOfEnvironment(environment) : isConfigured ? config.secret : null;
  return {
    endpoints,
    tls: tlsFiles({ ca, cert, key }),
    login:
      credentials === null || 'token' in credentials
        ? credentials
        : { name: credentials.user, password: credentials.password },
    secretToken: credentials === null ? (await secretLoginOf(secret))?.token : undefined,
    loginAdvice: 'set KVRAFT_USER and KVRAFT_PASSWORD, or KVRAFT_TOKEN',
    timeoutMs: options.timeout,
  };
}

const tlsFiles = (files: Readonly<Record<string, string | undefined>>): EtcdConnection['tls'] =>
  Object.fromEntries(
    Object.entries(files).flatMap(([name, file]) => (file === undefined ? [] : [[name, readPem(file)]])),
  );

/** Parses a list such as `host:2379,https://host` into URLs with a port. */
export function endpointsOf(text: string, hasTls: boolean): string[] {
  const endpoints = splitList(text);
  if (endpoints.length === 0) throw invalid('specify at least one endpoint, such as host:2379');
  return endpoints.map((each) => {
    const url = (/^https?:\/\//.test(each) ? each : `${hasTls ? 'https' : 'http'}://${each}`).replace(
      /\/$/,
      '',
    );
    if (!URL.canParse(url)) throw invalid(`invalid endpoint ${each}: expected an address such as host:2379`);
    return /:\d+$/.test(url) ? url : `${url}:${ETCD_PORT}`;
  });
}
