/** Connects to etcd and to the EtcdPorts of kvraft, and checks the pair before anything is copied. */
import { setTimeout as sleep } from 'node:timers/promises';
import { KvraftError } from '../../../common/errors.ts';
import { readPem } from '../../../common/input/files.ts';
import { addressText, parseAddress } from '../../../client/address.ts';
import { grpcCode } from '../../../server/protocols/etcd/etcd-error.ts';
import { clientFiles } from '../../../server/config/security.ts';
import { readConfig } from '../../../server/config/config.ts';
import { findCredentials } from '../../client/credentials.ts';
import { findConfig } from '../../client/servers.ts';
import { CLIENT_TLS, refusalIn } from '../../admin/refusals.ts';
import { askSecret } from '../../terminal/secret-input.ts';
import { endpointsOf } from '../../migration/etcd-endpoints.ts';
import { EtcdClient, refusalOf, type EtcdConnection } from './etcd-client.ts';
import type { ConnectionOptions } from '../../migration/etcd-options.ts';

export interface Ends {
  readonly source: EtcdClient;
  readonly target: EtcdClient;
}

export interface Identity {
  /** 0 if the cluster has no id yet. */
  readonly clusterId: number;
  /** Such as `3.5.16`. */
  readonly version: string;
}

/** The option that names the EtcdPorts of kvraft, and its value. */
interface PortsOption {
  readonly flag: string;
  readonly endpoints: string | undefined;
}

/** After this time, report that an endpoint is not responding. */
const PATIENCE_MS = 1_500;

export async function clientsOf(
  endpoints: string,
  ports: PortsOption,
  options: ConnectionOptions,
): Promise<{ readonly etcd: EtcdClient; readonly kvraft: EtcdClient; readonly close: () => void }> {
  const etcd = new EtcdClient(await etcdConnection(endpoints, options));
  const kvraft = new EtcdClient(await kvraftConnection(ports, options));
  const close = (): void => {
    etcd.close();
    kvraft.close();
  };
  return { etcd, kvraft, close };
}

/** Fails if both clients reach the same cluster. Returns the identity of etcd. */
export async function refuseItself(etcd: EtcdClient, kvraft: EtcdClient, flag: string): Promise<Identity> {
  const identity = await identityOf(etcd, 'use --etcd-ca, --etcd-cert and --etcd-key');
  const { clusterId } = await identityOf(kvraft, CLIENT_TLS);
  if (clusterId !== identity.clusterId || clusterId === 0) return identity;
  const message = `${etcd.endpoint} and ${kvraft.endpoint} are the same cluster: pass the etcd endpoints as the argument, and kvraft's with ${flag}`;
  throw new KvraftError('INVALID_ARGUMENT', message);
}

async function identityOf(client: EtcdClient, tlsAdvice: string): Promise<Identity> {
  const status = client.ask('etcdserverpb.Maintenance', 'Status', {});
  const settled = status.then(
    () => true,
    () => true,
  );
  for (let round = 0; !(await Promise.race([settled, sleep(PATIENCE_MS, false, { ref: false })])); round++) {
    await throwIfRefused(client, tlsAdvice);
    if (round === 0) console.error(`${client.endpoint} is not responding: retrying${because(client.fault)}`);
  }
  const { header, version } = await status.catch(async (error: unknown) => {
    if (refusalOf(error) === null) await throwIfRefused(client, tlsAdvice);
    throw error;
  });
  return { clusterId: header?.cluster_id ?? 0, version };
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

export const because = (fault: string | null): string => (fault === null ? '' : ` (${fault})`);

/** Warns if clients need credentials or a certificate for the source, but not for the target. */
export async function warnIfOpen(
  { source, target }: Ends,
  from: string,
  to: string,
  remedy: string,
): Promise<void> {
  if ((await isProtected(source)) && !(await isProtected(target)))
    console.error(
      `warning: ${from} requires authentication, but ${to} does not, so any client can read and write the copy: ${remedy}`,
    );
}

async function isProtected(client: EtcdClient): Promise<boolean> {
  const { tls, login } = client.connection;
  // Kubernetes protects etcd with client certificates alone.
  if (tls.cert !== undefined && (await requiresCertificate(client))) return true;
  try {
    return (await client.ask('etcdserverpb.Auth', 'AuthStatus', {})).enabled;
  } catch (error) {
    const refusal = refusalOf(error);
    if (refusal === null) throw error;
    // etcd 3.4 lacks this method, and etcd 3.5 can reserve it for root.
    return refusal.code !== grpcCode.unimplemented || login !== null;
  }
}

/** Connects once without the client certificate. */
async function requiresCertificate({ connection, endpoint }: EtcdClient): Promise<boolean> {
  const { cert: _cert, key: _key, ...tls } = connection.tls;
  const anonymous = new EtcdClient({ ...connection, endpoints: [endpoint], tls, login: null });
  try {
    const call = await anonymous.open('etcdserverpb.Maintenance', 'Status');
    call.send({});
    call.end();
    return (await call.responses().next()).done === true;
  } catch {
    return true;
  } finally {
    anonymous.close();
  }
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
  const file = findConfig(options, process.env);
  const config = file === null ? null : readConfig(file, { environment: process.env });
  const { KVRAFT_CA, KVRAFT_CERT, KVRAFT_KEY } = process.env;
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
  const credentials = await findCredentials(servers, process.env);
  return {
    endpoints,
    tls: tlsFiles({ ca, cert, key }),
    login:
      credentials === null || 'token' in credentials
        ? credentials
        : { name: credentials.user, password: credentials.password },
    loginAdvice: 'set KVRAFT_USER and KVRAFT_PASSWORD, or KVRAFT_TOKEN',
    timeoutMs: options.timeout,
  };
}

const tlsFiles = (files: Readonly<Record<string, string | undefined>>): EtcdConnection['tls'] =>
  Object.fromEntries(
    Object.entries(files).flatMap(([name, file]) => (file === undefined ? [] : [[name, readPem(file)]])),
  );
