/** Starts a system under simulated conditions, and proves that they apply to it. */
import { SlowDisk } from '#test/support/slow-disk.js';
import { relayedBytes } from '../systems/network.ts';
import { until, type Conditions, type System } from '../systems/system.ts';
import { standard } from './standard.ts';

/** So long that a write which skips the delay cannot take this time by chance. */
const PROOF_SYNC_MS = 100;
const PROOF_WRITES = 5;
const REPLICATION_TIMEOUT_MS = 30_000;

/** Starts the servers and runs `prepare`, which must write every key. The syncs are slow from then on. */
export async function startSimulated(
  system: System,
  { syncMs, roundTripMs }: Conditions,
  prepare: () => Promise<void>,
): Promise<void> {
  const disk = new SlowDisk(system.folder);
  for (const server of system.servers) server.launcher = disk.launcher;
  await system.start();
  await proveSlowSyncs(system, disk);
  await prepare();
  if (roundTripMs > 0) await proveRelayed(system);
  disk.delay(syncMs);
}

/** Throws if a write does not wait for the disk: the system does not sync, or in a way that the disk misses. */
async function proveSlowSyncs(system: System, disk: SlowDisk): Promise<void> {
  const ports = [system.ports[await system.leader()] ?? 0];
  disk.delay(PROOF_SYNC_MS);
  const { latency } = await system.run({
    ...{ kind: 'sweep', work: 'write', connections: 1, depth: 1, stride: 1 },
    ...{ keys: PROOF_WRITES, valueBytes: standard.valueBytes, ports, pids: [] },
  });
  disk.heal();
  if (latency.p50Ms < PROOF_SYNC_MS)
    throw new Error(
      `the simulated disk does not apply to ${system.name}: ` +
        `a write took ${latency.p50Ms.toFixed(1)} ms with syncs of ${PROOF_SYNC_MS} ms`,
    );
}

/** Throws unless the relays have carried a copy of all values for each follower. */
async function proveRelayed({ name, servers, relays, keysMax }: System): Promise<void> {
  const bytes = (servers.length - 1) * keysMax * standard.valueBytes;
  await until(
    `${name} has replicated its keys through the simulated network`,
    async () => relayedBytes(relays) >= bytes || null,
    { timeoutMs: REPLICATION_TIMEOUT_MS },
  );
}
