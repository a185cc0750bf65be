/** The invariants of docs/adr/0041-one-clock.md under random faults, while wall clocks are wrong and jump. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { redisWorld } from '#test/support/verification/sim/redis/world.js';
import { runSeeds } from '#test/support/verification/sim/run-seeds.js';
import { createPrng } from '../../../base/prng.ts';
import { PrimaryBackupCluster } from '../primary-backup/cluster.ts';
import { drawPrimaryBackupWorld } from '../primary-backup/world-options.ts';
import { SimCluster } from '../sim-cluster.ts';
import type { SimServer } from '../sim-server.ts';
import { World } from '../world.ts';
import { drawWorld, type WorldOptions } from '../world-options.ts';
import { ClockClients } from './clock-clients.ts';
import { soak } from '#test/support/full.js';

const SEEDS = soak ? 15 : 2;
const HOUR_MS = 3_600_000;
/** The offset of a correct wall clock from the scheduler's time. */
const TRUE_OFFSET_MS = 1_000 * HOUR_MS;
const JUMP_EVERY_MS_MAX = 400;
const RUNNING_FAULTS = { partition: 0.7, 'isolate-leader': 0.7, pause: 0.5 };

const CASES = [
  {
    name: 'one wrong clock never moves the time ahead or shortens a TTL',
    isOneWrong: true,
    rates: {
      ...RUNNING_FAULTS,
      'hand-over': 1,
      crash: 1,
      'power-loss': 0.5,
      'cluster-power-loss': 0.3,
      wipe: 0.3,
    },
  },
  // A restart would count a step of most clocks as downtime.
  {
    name: 'no step of any clock shortens a relative TTL',
    isOneWrong: false,
    rates: RUNNING_FAULTS,
  },
] as const;

const ENGINES = {
  Raft(seed: number, options: Partial<WorldOptions>) {
    const world = { ...drawWorld(seed), ...options };
    return {
      world,
      simulation: new World<SimServer, SimCluster>(world, {}, (...parts) => new SimCluster(world, ...parts)),
    };
  },
  'primary-backup'(seed: number, options: Partial<WorldOptions>) {
    const world = { ...drawPrimaryBackupWorld(seed), ...options };
    return {
      world,
      simulation: new World(world, {}, (...parts) => new PrimaryBackupCluster(world, ...parts)),
    };
  },
};

for (const { name, isOneWrong, rates } of CASES)
  for (const [engine, create] of Object.entries(ENGINES))
    test(`${name} with the ${engine} engine`, () => {
      let locks = 0;
      const run = (seed: number) => {
        const { world, simulation } = create(seed, {
          ...redisWorld,
          redisClients: 0,
          faultMs: 4_000,
          rates,
        });
        const { scheduler, cluster } = simulation;
        const { servers, network, machines } = cluster;
        const prng = createPrng(seed);
        const wrongId = servers[prng.below(servers.length)]?.id;
        const trueMs = isOneWrong ? () => scheduler.nowMs + TRUE_OFFSET_MS : null;
        const clients = new ClockClients({ network, scheduler, world, servers, prng, trueMs });
        // A new cluster whose primary starts alone has no other source for its first time than that server's clock.
        let mayBeWrong = engine === 'Raft';
        const jump = (): void => {
          if (scheduler.nowMs >= world.faultMs) return clients.stop();
          mayBeWrong ||= servers.some(({ open }) => typeof open?.replica.clockSkewMs === 'number');
          for (const { id, skew } of machines) {
            const isCorrect = isOneWrong && !(mayBeWrong && id === wrongId);
            const rangeMs = isCorrect ? 0 : prng.chance(0.5) ? 20 * HOUR_MS : 2_000;
            skew.wallOffsetMs = TRUE_OFFSET_MS + Math.round((prng.float() - 0.5) * rangeMs);
          }
          scheduler.schedule(prng.float() * JUMP_EVERY_MS_MAX, jump);
        };
        jump();
        const result = simulation.run();
        locks += clients.locksTaken;
        return result;
      };
      runSeeds(SEEDS, run, () => assert.ok(locks > 2 * SEEDS, `only ${locks} locks were taken`));
    });
