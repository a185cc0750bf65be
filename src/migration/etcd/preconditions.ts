/** Checks permissions before a copy changes anything. Both etcd and kvraft answer these requests only with a quorum. */
import { invalid, messageOf } from '../../common/errors.ts';
import { readAccess } from './access-copy.ts';
import { refusalOf, unlessRefused, type EtcdClient } from './etcd-client.ts';
import { rangeOfPrefix } from './etcd-keys.ts';

/** Adds advice to a refusal. */
async function advising<T>(request: Promise<T>, what: string, advice: string): Promise<T> {
  try {
    return await request;
  } catch (error) {
    if (refusalOf(error)?.message.includes('permission denied') !== true) throw error;
    throw invalid(`cannot ${what} (${messageOf(error)}): ${advice}`);
  }
}

/** Returns the number of keys. `prefix` is a latin1 string. */
export async function requireRead(client: EtcdClient, prefix: string): Promise<number> {
  const request = client.ask('etcdserverpb.KV', 'Range', { ...rangeOfPrefix(prefix), count_only: true });
  return (await advising(request, 'read the keys', 'grant the permission, or narrow --prefix')).count;
}

/** A server without a quorum would keep a request for a snapshot waiting for minutes. */
export async function requireQuorum(client: EtcdClient): Promise<void> {
  await unlessRefused(client.ask('etcdserverpb.KV', 'Range', { key: Uint8Array.of(0), count_only: true }));
}

/** Without comparisons, the failure branch never runs, but its permissions are checked. */
export async function requireWrite(client: EtcdClient, prefix: string): Promise<void> {
  await requireRead(client, prefix);
  const failure = [{ request_delete_range: rangeOfPrefix(prefix) }];
  const request = client.ask('etcdserverpb.KV', 'Txn', { failure });
  await advising(request, 'write the keys', 'grant the permission, or narrow --prefix');
}

/** Only an administrator can list users and roles, and create them. */
export const requireAccess = (client: EtcdClient): ReturnType<typeof readAccess> =>
  advising(readAccess(client), 'copy users and roles', 'use an administrator, or add --no-users');

export async function requireLeases(etcd: EtcdClient): Promise<void> {
  const request = etcd.ask('etcdserverpb.Lease', 'LeaseLeases', {});
  await advising(request, 'follow the leases', 'use the user root, or add --once');
}
