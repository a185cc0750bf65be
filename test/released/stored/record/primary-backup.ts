import assert from 'node:assert/strict';
import { connect } from 'kvraft';
import { PrimaryBackupCluster } from '../../../support/primary-backup.ts';
import { putAllKinds } from './cluster-of-three.ts';
import { stateStored, saveCluster } from './save.ts';

/** Records a primary, its backup and their monitor. */
export async function recordPrimaryBackup(file: string): Promise<void> {
  await using cluster = await PrimaryBackupCluster.create(2, 1);
  const { servers } = cluster;
  await cluster.startAll();
  // Force a view change, so that the recorded view is not the first.
  const { primary } = await cluster.inSync();
  await servers.kill('SIGKILL', primary ?? 0);
  servers.start(primary ?? 0);
  const { view } = await cluster.inSync(({ view }) => view > 2);
  const client = await connect({ servers: `127.0.0.1:${servers.address(0).ClientPort}` });
  await putAllKinds(client);
  await stateStored(servers);
  await client.put('plain', 'in the log alone');
  const { stateHash } = await servers.converged();
  await Promise.all([servers.kill('SIGKILL', ...servers.ids), cluster.killMonitors(0)]);
  const about = `A primary, its backup and their monitor, killed at the same moment in view ${view}.`;
  const state = await saveCluster(file, about, servers);
  assert.equal(state.stateHash, stateHash);
}
