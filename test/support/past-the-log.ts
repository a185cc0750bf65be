import assert from 'node:assert/strict';
import { until, type ProcessCluster } from './processes.ts';

const value = Buffer.alloc(16 * 1024, 'v');
const WRITES = 400;

/**
 * Writes until the running servers have compacted every entry that a stopped server would need. Requires a
 * `logBytesMax` of 1 MiB.
 */
export async function writePastTheLog(cluster: ProcessCluster, leader: number, round: number): Promise<void> {
  const client = await cluster.client(leader);
  for (let i = 0; i < WRITES; i += 10) {
    const keys = Array.from({ length: 10 }, (_, at) => `key-${round}-${(i + at) % 150}`);
    for (const reply of await Promise.all(keys.map((key) => client.set(key, value))))
      assert.match(reply, /^OK/);
  }
  client.close();
  // Compaction waits for a checkpoint, which a busy disk delays.
  await until('the logs are compacted', async () => {
    const rows = await Promise.all(cluster.running.map((id) => cluster.status(id)));
    return rows.every((row) => row !== null && row.logBytes < (WRITES * value.length) / 2);
  });
}
