import assert from 'node:assert/strict';
import { connect } from 'kvraft';
import { ProcessCluster } from '../../../support/processes.ts';
import { putAllKinds } from './cluster-of-three.ts';
import { saveCluster } from './save.ts';

/** Records a primary, its backup and their monitor. */
export async function recordPrimaryBackup(file: string): Promise<void> {
  await using cluster = await ProcessCluster.create({ size: 2, monitors: 1, isPausable: true });
  await cluster.launch();
  // Force a view change, so that the recorded view is not the first.
  const { primary } = await cluster.monitors.inSync();
  await cluster.kill('SIGKILL', primary ?? 0);
  cluster.start(primary ?? 0);
  const { view } = await cluster.monitors.inSync(({ view }) => view > 2);
  const client = await connect({ servers: `127.0.0.1:${cluster.address(0).ClientPort}` });
  await putAllKinds(client);
  await cluster.settled();
  await using _ = await cluster.pause(cluster.ids, 'checkpoint');
  await client.put('plain', 'in the log alone');
  const { stateHash } = await cluster.converged();
  await Promise.all([cluster.kill('SIGKILL', ...cluster.ids), cluster.monitors.kill(0)]);
  const about = `A primary, its backup and their monitor, killed at the same moment in view ${view}.`;
  const state = await saveCluster(file, about, cluster);
  assert.equal(state.stateHash, stateHash);
}
