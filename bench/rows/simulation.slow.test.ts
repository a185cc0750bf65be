import assert from 'node:assert/strict';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { whyWithout } from '#test/support/programs.js';
import { cannotSlowDisks } from '#test/support/slow-disk.js';
import type { SystemName } from '../load/job.ts';
import { createSystem } from '../systems/installed.ts';
import type { System } from '../systems/system.ts';
import { fill } from './fill.ts';
import { startSimulated } from './simulation.ts';

const KEYS = 1_000;
const conditions = { syncMs: 10, roundTripMs: 30 };

async function start(context: TestContext, name: SystemName): Promise<System> {
  const folder = mkdtempSync(join(tmpdir(), 'kvraft-test-'));
  const system = await createSystem(name, { folder, keysMax: KEYS, conditions });
  context.after(() => system.stop().then(() => rmSync(folder, { recursive: true })));
  await startSimulated(system, conditions, () => fill(system, KEYS));
  return system;
}

test(
  'a write of a mixed load waits for the simulated disk and network',
  { skip: cannotSlowDisks() },
  async (context) => {
    const system = await start(context, 'kvraft-leases');
    const { writeLatency, readLatency } = await system.run({
      ...{ kind: 'open', work: 'mix', rate: 300, writeShare: 0.2, connections: 10, depth: 32 },
      ...{ keys: KEYS, valueBytes: 256, ports: [system.ports[await system.leader()] ?? 0], pids: [] },
      ...{ warmUpMs: 0, measureMs: 2_000, intervalMs: 1_000, kill: null },
    });
    assert.ok(writeLatency.p50Ms >= conditions.syncMs + conditions.roundTripMs);
    assert.ok(readLatency.count > 2 * writeLatency.count);
  },
);

test(
  'a system that does not sync is rejected',
  { skip: cannotSlowDisks() || whyWithout('memcached') },
  async (context) => {
    await assert.rejects(start(context, 'memcached'), /the simulated disk does not apply to memcached/);
  },
);
