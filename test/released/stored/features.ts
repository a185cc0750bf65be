/**
 * Checks data that uses the features of release 2: users, roles, tokens, quotas, leases, history and values
 * that went through the log in slices. The expected values are those that the released servers returned to
 * their own client.
 */
import assert from 'node:assert/strict';
import { join } from 'node:path';
import type { Client, StoredValue } from 'kvraft';
import { kvraft } from '../../support/command.ts';
import { until } from '../../support/processes.ts';
import { readFolders } from './folders.ts';
import { ServedFolders, type SavedConfig } from './served.ts';
import { shown } from './shown.ts';

export const ADMIN = { user: 'admin', password: 'admin-password' };
export const BACKUP_FILE = 'backup.kvb';

/** A user who owns the keys with the prefix `<user>/`, within a quota whose key limit is reached. */
export interface Tenant {
  readonly user: string;
  readonly password: string;
  readonly token: string;
  readonly removedToken: string;
  /** The lease of the key `<user>/leased`. */
  readonly lease: number;
  /** The lease of the key `<user>/etcd-leased`. An etcd client chose this id. */
  readonly etcdLease: number;
  /** The fencing token of the lock `<user>/lock`. */
  readonly fencingToken: number;
}

interface Observed {
  readonly keys: readonly { readonly key: string; readonly version: number }[];
  readonly [name: string]: unknown;
}

export interface SavedFeatures {
  readonly config: SavedConfig;
  readonly tenants: readonly Tenant[];
  readonly stateHash: string;
  readonly observed: Observed;
  readonly history: object;
}

export interface SavedBackup {
  readonly tenants: readonly Tenant[];
  readonly restored: Observed;
}

/** The keys, users, roles and quotas that an administrator sees. Remaining lifetimes are reduced to a flag. */
export async function observe(client: Client): Promise<Observed> {
  const keys = [];
  for await (const { key, value, version, flags, ttl } of client.range())
    keys.push({ key, value: shown(value), version, flags, expires: ttl !== null });
  const { isOn, users, roles } = await client.access.list();
  const quotas = await until('the usage of all quotas is counted', async () => {
    const all = await client.quotas.list();
    return all.every(({ isCounted }) => isCounted) && all;
  });
  return {
    keys,
    isOn,
    users: users.map(({ name, roles, hasPassword, tokens }) => ({
      name,
      roles,
      hasPassword,
      tokens: tokens.map(({ id, ttl }) => ({ id, expires: ttl !== null })),
    })),
    roles: roles.map(({ name, read, write, manage, ranges = [] }) => ({ name, read, write, manage, ranges })),
    quotas: quotas.map(({ prefix, keys, bytes, requests }) => ({ prefix, keys, bytes, requests })),
  };
}

/** The changes of the keys that were overwritten or deleted. */
export const observeHistory = (client: Client, tenants: readonly Tenant[]): Promise<object> =>
  observeChanges(
    client,
    tenants.flatMap(({ user }) => [`${user}/changed`, `${user}/deleted`, `${user}/sliced`]),
  );

/** The changes of these keys, and the value that a read at each version returns. */
export async function observeChanges(client: Client, keys: readonly string[]): Promise<object> {
  const valueOf = (stored: StoredValue | null): unknown => stored && shown(stored.value);
  const changes: object[] = [];
  for (const key of keys) {
    for (const { version, type, value, previous } of await client.history(key)) {
      const read = valueOf(await client.get(key, { at: version }));
      changes.push({ key, version, type, value: valueOf(value), previous: valueOf(previous), read });
    }
  }
  return changes;
}

/** Calls the etcd gateway with a token. */
export const postJson = (url: string, token: string, body: object): Promise<Response> =>
  fetch(url, { method: 'POST', headers: { Authorization: token }, body: JSON.stringify(body) });

/** Checks that the log of each server in `root` replays to the state that the released servers had. */
export async function checkReplay(
  root: string,
  { config, stateHash }: Pick<SavedFeatures, 'config' | 'stateHash'>,
): Promise<void> {
  const { contents } = await readFolders(root, config.engine ?? 'raft');
  const ofServers = contents.replicated.filter((state) => state.in[0]?.startsWith('server-'));
  const hashes = ofServers.map((state) => 'stateHash' in state && state.stateHash);
  assert.deepEqual(new Set(hashes), new Set([stateHash]), 'the log replays to the same state');
}

/** `unpacked` returns a new copy of the data directories. */
export async function checkFeatures(unpacked: () => string, saved: SavedFeatures): Promise<void> {
  const { config, tenants } = saved;
  await checkReplay(unpacked(), saved);
  const ids = config.servers.map(({ Id }) => Id);
  await using cluster = await ServedFolders.start(unpacked(), config, ids);
  const checkData = async (): Promise<void> => {
    for (const port of cluster.clientPorts) {
      await using admin = await cluster.client(port, ADMIN);
      assert.deepEqual(await observe(admin), saved.observed);
      assert.deepEqual(await observeHistory(admin, tenants), saved.history);
    }
  };
  await checkData();
  const { code, stderr } = await kvraft('upgrade', '--finish', '--config', cluster.configFile);
  assert.equal(code, 0, stderr);
  await cluster.restart();
  await checkData();
  for (const tenant of tenants) {
    await checkAccess(cluster, tenant);
    await checkLeases(cluster, tenant);
  }
}

export async function checkBackup(directory: string, { tenants, restored }: SavedBackup): Promise<void> {
  const file = join(directory, BACKUP_FILE);
  await using cluster = await ServedFolders.start(directory, { servers: [{ Id: 0 }] }, [0]);
  const [port = 0] = cluster.clientPorts;
  const { code, stderr } = await kvraft('restore', file, '--servers', `127.0.0.1:${port}`);
  assert.equal(code, 0, stderr);
  await using admin = await cluster.client(port, ADMIN);
  const observed = await observe(admin);
  // Leases are not restored. Their keys get new versions, which invalidates old fencing tokens.
  const lastVersion = Math.max(...restored.keys.map(({ version }) => version));
  const keys = restored.keys.map((entry, at) => {
    if (!/(leased|lock)$/.test(entry.key)) return entry;
    const version = observed.keys[at]?.version ?? 0;
    assert.ok(version > lastVersion, entry.key);
    return { ...entry, version };
  });
  assert.deepEqual(observed, { ...restored, keys });
  for (const tenant of tenants) await checkAccess(cluster, tenant);
}

/** Credentials, permissions and the quota are enforced. */
async function checkAccess(cluster: ServedFolders, tenant: Tenant): Promise<void> {
  const { user, password, token, removedToken } = tenant;
  const [port = 0] = cluster.clientPorts;
  const read = async (credentials: Parameters<ServedFolders['client']>[1]): Promise<unknown> => {
    await using client = await cluster.client(port, credentials);
    return (await client.get(`${user}/changed`))?.string();
  };
  assert.equal(await read({ user, password }), 'third');
  await assert.rejects(read(null), { code: 'UNAUTHENTICATED' });
  await assert.rejects(read({ token: removedToken }), { code: 'UNAUTHENTICATED' });
  await using client = await cluster.client(port, { token });
  await assert.rejects(client.get('other'), { code: 'PERMISSION_DENIED' });
  await assert.rejects(client.put(`${user}/one too many`, 'a'), { code: 'QUOTA_EXCEEDED' });
}

/** The lock is still held, and revoking each lease deletes its key. */
async function checkLeases(cluster: ServedFolders, tenant: Tenant): Promise<void> {
  const { user, token, lease, etcdLease, fencingToken } = tenant;
  await using client = await cluster.client(cluster.clientPorts[0] ?? 0, { token });
  const putFenced = (by: number): Promise<unknown> =>
    client.put(`${user}/changed`, 'fenced', { fence: { lock: `${user}/lock`, token: by } });
  await putFenced(fencingToken);
  await assert.rejects(putFenced(fencingToken - 1), { code: 'FENCED' });

  const { http, etcd } = cluster.ports(0);
  const headers = { Authorization: `Bearer ${token}` };
  const revoked = await fetch(`http://127.0.0.1:${http}/v1/leases/${lease}`, { method: 'DELETE', headers });
  assert.ok(revoked.ok, await revoked.text());
  const byEtcd = await postJson(`http://127.0.0.1:${etcd}/v3/lease/revoke`, token, { ID: etcdLease });
  assert.ok(byEtcd.ok, await byEtcd.text());
  assert.deepEqual(await client.getMany([`${user}/leased`, `${user}/etcd-leased`]), [null, null]);
}
