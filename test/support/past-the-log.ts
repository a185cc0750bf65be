import assert from 'node:assert/strict';
import type { ProcessCluster } from './processes.ts';

const value = Buffer.alloc(16 * 1024, 'v');

/**
 * Writes until the leader has compacted every entry that a stopped server would need. Requires a
 * `logBytesMax` of 1 MiB.
 */
export async function writePastTheLog(cluster: ProcessCluster, leader: number, round: number): Promise<void> {
  const client = await cluster.client(leader);
  for (let i = 0; i < 400; i += 10) {
    const keys = Array.from({ length: 10 }, (_, at) => `key-${round}-${(i + at) % 150}`);
    for (const reply of await Promise.all(keys.map((key) => client.set(key, value))))
      assert.match(reply, /^OK/);
  }
  client.close();
}
