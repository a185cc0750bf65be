/** The two ends of a copy between etcd and kvraft, and their checks before anything is copied. */
import { pause } from '../../base/retry.ts';
import { invalid } from '../../common/errors.ts';
import type { Reporter } from '../../common/reporter.ts';
import { grpcCode } from '../../server/protocols/etcd/etcd-error.ts';
import { EtcdClient, refusalOf } from './etcd-client.ts';

export interface Ends {
  readonly source: EtcdClient;
  readonly target: EtcdClient;
}

export interface Identity {
  /** 0 if the cluster has no id yet. */
  readonly clusterId: number;
  /** Such as `3.5.16`, or empty if etcd does not reveal it to this user. */
  readonly version: string;
}

export interface Probing {
  /** The option that names the EtcdPorts of kvraft, for messages. */
  readonly flag: string;
  /** Called while a client gets no response. It throws if waiting is pointless. */
  readonly diagnose: (client: EtcdClient) => Promise<void>;
  readonly reporter: Reporter;
}

/** After this time, report that an endpoint is not responding. */
const PATIENCE_MS = 1_500;

/** Fails if both clients reach the same cluster. Returns the identity of etcd. */
export async function refuseItself(
  etcd: EtcdClient,
  kvraft: EtcdClient,
  probing: Probing,
): Promise<Identity> {
  const identity = await identityOf(etcd, probing);
  const { clusterId } = await identityOf(kvraft, probing);
  if (clusterId !== identity.clusterId || clusterId === 0) return identity;
  const message = `${etcd.endpoint} and ${kvraft.endpoint} are the same cluster: pass the etcd endpoints as the argument, and kvraft's with ${probing.flag}`;
  throw invalid(message);
}

async function identityOf(client: EtcdClient, { diagnose, reporter }: Probing): Promise<Identity> {
  const status = client.ask('etcdserverpb.Maintenance', 'Status', {});
  const settled = status.then(
    () => true,
    () => true,
  );
  for (let round = 0; !(await Promise.race([settled, pause(PATIENCE_MS, { ref: false })])); round++) {
    await diagnose(client);
    if (round === 0)
      reporter.notice(`${client.endpoint} is not responding: retrying${because(client.fault)}`);
  }
  const { header, version } = await status.catch(async (error: unknown) => {
    const refusal = refusalOf(error);
    if (refusal === null) await diagnose(client);
    // Later releases of etcd 3.5 reserve Status for root.
    else if (refusal.code === grpcCode.permissionDenied)
      return { header: (await client.ask('etcdserverpb.Cluster', 'MemberList', {})).header, version: '' };
    throw error;
  });
  return { clusterId: header?.cluster_id ?? 0, version };
}

export const because = (fault: string | null): string => (fault === null ? '' : ` (${fault})`);

/** Whether clients need credentials or a certificate for the source, but not for the target. */
export const losesProtection = async ({ source, target }: Ends): Promise<boolean> =>
  (await isProtected(source)) && !(await isProtected(target));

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
