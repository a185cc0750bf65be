import assert from 'node:assert/strict';
import { readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { connect } from 'kvraft';
import { ProcessCluster, until } from '../../../support/processes.ts';
import { transactionsIn } from './lmdb-file.ts';
import { saveCluster } from './save.ts';

const MIB = 1024 * 1024;
/**
 * The number of 1 MiB values. A snapshot contains each twice, because the history is part of the state, and
 * the receiver writes it in transactions of 8 MiB.
 */
const LARGE_VALUES = 6;

/** Records a server that was killed with part of a snapshot on its disk. */
export const recordSnapshotHalfReceived = (file: string): Promise<void> =>
  recordSnapshot(file, {
    about: 'Two servers of three, one of them killed when it had received a part of a snapshot.',
    async receive(cluster, id, state) {
      cluster.start(id);
      // Poll without pausing, because the whole transfer takes a fraction of a second.
      while (transactionsIn(`${state}/state-2`) === 0) await new Promise(setImmediate);
      await cluster.kill('SIGKILL', id);
    },
    current: 'state-1',
  });

/** Records a server that was killed after switching to a snapshot, but before replacing its log. */
export const recordSnapshotSwitched = (file: string): Promise<void> =>
  recordSnapshot(file, {
    about: 'Two servers of three, one of them killed between the switch to a snapshot and the new log.',
    async receive(cluster, id) {
      const preload = new URL('die-after-switch.js', import.meta.url);
      process.env['NODE_OPTIONS'] = `--import=${preload.href}`;
      cluster.start(id);
      delete process.env['NODE_OPTIONS'];
      await cluster.exitOf(id);
    },
    current: 'state-2',
  });

interface Reception {
  readonly about: string;
  /** Starts the lagging server and kills it at the right moment. `state` is its state directory. */
  readonly receive: (cluster: ProcessCluster, id: number, state: string) => Promise<void>;
  /** The name of the current state directory after the kill. */
  readonly current: string;
}

async function recordSnapshot(file: string, { about, receive, current }: Reception): Promise<void> {
  await using cluster = await ProcessCluster.create(3, { logBytesMax: MIB });
  cluster.startAll();
  const leader = await cluster.leader();
  const client = await connect({ servers: `127.0.0.1:${cluster.address(leader).ClientPort}` });
  await client.put('before', 'in the state that is replaced');
  await client.put('replaced', 'a');
  await cluster.settled();
  const [behind = 0, other = 0] = cluster.ids.filter((id) => id !== leader);
  await cluster.kill('SIGKILL', behind);
  for (let i = 0; i < LARGE_VALUES; i++) await client.put(`long/${i}`, new Uint8Array(MIB));
  await client.put('replaced', 'b');
  await cluster.settled();
  await until('the log is compacted', async () => ((await cluster.status(leader))?.logBytes ?? MIB) < MIB);
  const state = join(cluster.folder, 'data', `server-${behind}`, 'state');
  await receive(cluster, behind, state);
  const status = await cluster.converged();
  await cluster.kill('SIGKILL', ...cluster.running);
  assert.match(readFileSync(`${state}/CURRENT`, 'latin1'), new RegExp(`\n${current}\n`));
  rmSync(join(cluster.folder, 'data', `server-${other}`), { recursive: true });
  const { stateHash } = await saveCluster(file, about, cluster);
  assert.equal(stateHash, status.stateHash);
}
