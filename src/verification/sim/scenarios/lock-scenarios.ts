import type { SimServer } from '../sim-server.ts';
import { LockHolders, type LockHoldersOptions } from './lock-holders.ts';
import type { Scenario } from './scenario.ts';
import type { Stage, StageOptions } from './stage.ts';

const options: StageOptions = { servers: 3 };

const TTL_MS = 400;

/** Passes a lock around until it has been acquired `times` times, while clients and servers are killed and paused. */
export function handOver(stage: Stage, times: number, fenced: boolean): LockHolders {
  const { prng, scheduler } = stage;
  stage.leader();
  const holders: LockHoldersOptions = { clients: 5, ttlMs: TTL_MS, fenced };
  const locks = new LockHolders(stage, holders);
  let isOver = false;
  const disturb = (): void => {
    if (isOver) return;
    const randomSlot = prng.below(holders.clients);
    const slot = prng.chance(0.7) && locks.holder !== -1 ? locks.holder : randomSlot;
    const server = stage.servers[prng.below(stage.servers.length)] as SimServer;
    const kind = prng.below(12);
    if (kind < 7) locks.pause(slot, prng.float() * 3 * TTL_MS);
    else if (kind < 9) locks.kill(slot);
    else if (kind < 10) server.process?.pause(prng.float() * 500);
    else if (stage.servers.every(({ isUp }) => isUp)) {
      server.crash();
      scheduler.schedule(50 + prng.float() * 300, () => server.start());
    }
    scheduler.schedule(prng.float() * 120, disturb);
  };
  disturb();
  stage.until(`the lock has been acquired ${times} times`, () => locks.tokens.length >= times, 3_600_000);
  isOver = true;
  locks.stop();
  return locks;
}

/** Scenarios for locks. */
export const lockScenarios: readonly Scenario[] = [
  {
    name: 'lock-hand-over',
    about:
      "a lock passes between clients that are killed and paused, and no former holder's write is accepted",
    options,
    play(stage) {
      const locks = handOver(stage, 120, true);
      stage.run(1_000);
      stage.leader();
      locks.check();
    },
  },
];
