import { roughWorld } from '../sabotage/world.ts';
import type { WorldOptions } from '#dist/verification/sim/world-options.js';

/** A simulation in which Redis clients send most requests, and a good part of them succeed between the faults. */
export const redisWorld: Partial<WorldOptions> = {
  ...roughWorld,
  clients: 1,
  newcomers: 0,
  redisClients: 4,
  redisWorkload: 'modelled',
  redisScripts: true,
  thinkMsMax: 10,
  requestTimeoutMs: 300,
  checkpointBytes: 8_000,
  rates: { crash: 0.7, 'power-loss': 0.7, partition: 1, 'isolate-leader': 0.7, pause: 0.5, 'wall-jump': 1 },
};
