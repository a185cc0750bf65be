/**
 * Records data with users, quotas, leases and history, and a backup:
 * `node dist/test/released/stored/record/features.js <directory of the build> <release>`. The servers, the client and the
 * command line are all those of the given build.
 */
import assert from 'node:assert/strict';
import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import type * as Library from 'kvraft/client';
import { Program } from '../../../support/command.ts';
import { freePorts } from '../../../support/ports.ts';
import { executableOf, ProcessCluster } from '../../../support/processes.ts';
import { root } from '../../../support/root.ts';
import { base64 } from '../../interfaces/etcd.ts';
import { moduleOf } from '../../../support/built-module.ts';
import { pack } from '../archive.ts';
import { ADMIN, BACKUP_FILE, observe, observeHistory, postJson, type Tenant } from '../features.ts';
import { LONG_MS, packWithLog, savedConfig, saveJson } from './save.ts';

const MIB = 1024 * 1024;
/** A command of more than 1.25 MiB goes through the log in slices. */
const SLICED_BYTES = 1.5 * MIB;
const CONFIG = { valueBytesMax: 2 * MIB, historyMsMax: LONG_MS };

const [build = '', release] = process.argv.slice(2);
if (release === undefined) throw new Error('usage: features <build> <release>');
const directory = join(root, 'test', 'released', release, 'stored');
const { connect } = await moduleOf<typeof Library>(build, 'client/index.js');

/** Creates a user, and uses every feature on that user's keys. */
async function addTenant(
  admin: Library.Client,
  servers: string,
  etcd: string,
  user: string,
): Promise<Tenant> {
  const key = (name: string): string => `${user}/${name}`;
  const password = `${user}-password`;
  await admin.access.setRole(`${user}-role`, { read: [key(''), 'public/'], write: [key('')] });
  await admin.access.setUser(user, { password, roles: [`${user}-role`] });
  const { token } = await admin.access.createToken(user, { ttl: LONG_MS });
  const removed = await admin.access.createToken(user);
  await admin.access.removeToken(removed.id);
  await admin.quotas.set(key(''), { keys: 9, bytes: 4 * MIB, requests: 10_000 });

  const client = await connect({ servers, token, timeout: 60_000 });
  for (const value of ['first', 'second']) await client.put(key('changed'), value, { flags: 3 });
  await client.getset(key('changed'), 'third');
  await client.put(key('deleted'), 'a');
  await client.delete(key('deleted'));
  await client.increment(key('counter'), 5, { ttl: LONG_MS });
  // The pattern's length does not divide the slice size, so slices in the wrong order give another value.
  for (const pattern of ['earlier', 'current'])
    await client.put(key('sliced'), Buffer.alloc(SLICED_BYTES, pattern));
  const lease = await client.lease({ ttl: LONG_MS });
  await client.put(key('leased'), 'a', { lease });
  const fencingToken = await new Promise<number>((resolve) => {
    void client.lock(key('lock'), { ttl: LONG_MS }, (lock) => {
      resolve(lock.fencingToken);
      return new Promise(() => undefined);
    });
  });

  const callEtcd = async (method: string, body: object): Promise<void> => {
    const response = await postJson(`${etcd}/v3/${method}`, token, body);
    assert.ok(response.ok, await response.text());
  };
  const put = (name: string, more: object = {}): object => ({
    request_put: { key: base64(key(name)), value: base64(name), ...more },
  });
  const etcdLease = 1_000_000 + lease.id;
  await callEtcd('lease/grant', { ID: etcdLease, TTL: LONG_MS / 1_000 });
  await callEtcd('kv/txn', {
    success: [put('etcd-leased', { lease: etcdLease }), put('txn/a'), put('txn/b')],
  });
  await callEtcd('kv/txn', {
    compare: [{ key: base64(key('txn/a')), target: 'VERSION', result: 'GREATER', version: 1 }],
    failure: [
      { request_delete_range: { key: base64(key('txn/b')) } },
      { request_txn: { success: [put('txn/c')] } },
    ],
  });
  await client.put(key('last'), 'a');
  await assert.rejects(client.put(key('one too many'), 'a'), { code: 'QUOTA_EXCEEDED' });
  return { user, password, token, removedToken: removed.token, lease: lease.id, etcdLease, fencingToken };
}

async function recordBackup(
  cluster: ProcessCluster,
  admin: Library.Client,
  tenants: readonly Tenant[],
): Promise<void> {
  const target = join(cluster.folder, 'backup');
  mkdirSync(target);
  const args = ['backup', join(target, BACKUP_FILE), '--config', cluster.configFile];
  const env = { KVRAFT_USER: ADMIN.user, KVRAFT_PASSWORD: ADMIN.password };
  const { code, stderr } = await new Program(executableOf(build), args, { env }).ended();
  assert.equal(code, 0, stderr);
  pack(target, join(directory, 'backup.tar.br'));
  const about = 'A backup with users, roles, tokens, quotas, leased keys and a large value.';
  await saveJson(join(directory, 'backup'), { about, tenants, restored: await observe(admin) });
}

/** The first tenant's data is in a checkpoint. The servers are killed before they checkpoint the second tenant's. */
async function record(cluster: ProcessCluster, etcdPort: number): Promise<void> {
  const servers = `127.0.0.1:${cluster.address(0).ClientPort}`;
  const etcd = `http://127.0.0.1:${etcdPort}`;
  const anonymous = await connect({ servers });
  await anonymous.access.setUser(ADMIN.user, { password: ADMIN.password, roles: ['admin'] });
  const admin = await connect({ servers, ...ADMIN, timeout: 60_000 });
  await admin.access.enable();
  await admin.put('touched', 'a', { ttl: LONG_MS });
  const tenants = [await addTenant(admin, servers, etcd, 'checkpointed')];
  await recordBackup(cluster, admin, tenants);
  const { lastApplied: checkpointed } = await cluster.settled();
  // An idle server writes a checkpoint, so keep the log busy with writes that change no version.
  const busy = setInterval(() => void admin.touch('touched', LONG_MS), 100);
  tenants.push(await addTenant(admin, servers, etcd, 'logged'));
  const [observed, history] = await Promise.all([observe(admin), observeHistory(admin, tenants)]);
  clearInterval(busy);
  await admin.touch('touched', LONG_MS);
  const { stateHash } = await cluster.converged();
  await cluster.kill('SIGKILL', ...cluster.ids);

  const file = join(directory, 'features-raft');
  await packWithLog(file, cluster, checkpointed);
  const about =
    'Users, roles, tokens, quotas, leases, history and sliced values, both in a checkpoint and in the log.';
  await saveJson(file, {
    about,
    config: savedConfig(cluster.configFile),
    tenants,
    stateHash,
    observed,
    history,
  });
}

mkdirSync(directory, { recursive: true });
const [etcdPort = 0] = await freePorts(1);
const extraOf = (id: number): object => (id === 0 ? { EtcdPort: etcdPort } : {});
{
  await using cluster = await ProcessCluster.create(2, CONFIG, extraOf);
  for (const id of cluster.ids) cluster.builds.set(id, build);
  cluster.startAll();
  await cluster.leader();
  await record(cluster, etcdPort);
}
// The clients are still trying to reconnect.
process.exit();
