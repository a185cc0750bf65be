import type { WriteOp, WriteOutcome, WriteResult } from '../../../service/kv-service.ts';
import { SimFailure } from '../failure.ts';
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

/** Executes one operation on a server and waits for its result. */
function execute(stage: Stage, server: SimServer, op: WriteOp): WriteResult {
  const { service, process } = server;
  if (service === null || process === null) throw new SimFailure(`server ${server.id} is down`);
  let outcome: WriteOutcome | null = null;
  const deadlineMs = process.clock.monotonicMs() + stage.world.requestTimeoutMs;
  process.after(0, () => service.write([op], deadlineMs, (given) => (outcome = given), service.self));
  stage.until(op.op, () => outcome !== null);
  const given = outcome as unknown as WriteOutcome;
  if (!given.ok) throw given.error;
  return given.results[0] as WriteResult;
}

const LEASE_MS = 4_000;
const KEY = 'under a lease';
/** The allowance for elections and message latency. */
const LATE_MS_MAX = 150;

/** Leaders crash and clocks jump by hours, but a lease must last exactly as long as it was granted for. */
function leaseOverLeaders(stage: Stage): void {
  const { scheduler, prng } = stage;
  const isThere = (): boolean => {
    const { service, process } = stage.leader();
    let seen: boolean | null = null;
    const deadlineMs = (process?.clock.monotonicMs() ?? 0) + stage.world.requestTimeoutMs;
    service?.read(service.self, deadlineMs, (outcome) => {
      if (!outcome.ok) throw outcome.error;
      seen = outcome.get(KEY) !== undefined;
    });
    stage.until('the read completes', () => seen !== null);
    return seen === true;
  };
  const { lease } = execute(stage, stage.leader(), { op: 'lease-grant', ttlMs: LEASE_MS });
  const grantedMs = scheduler.nowMs;
  const value = Buffer.from('x');
  const put = { op: 'set', key: KEY, value, flags: 0, ttlMs: 0, when: 'always', lease: lease ?? 0 } as const;
  stage.expect(execute(stage, stage.leader(), put).status === 'ok', 'a key is attached to the lease');
  while (scheduler.nowMs - grantedMs < LEASE_MS * 0.7) {
    const old = stage.leader();
    for (const { skew } of stage.servers) skew.wallOffsetMs += (prng.float() - 0.5) * 20 * 3_600_000;
    old.crash();
    stage.leader(stage.others(old));
    old.start();
    stage.expect(isThere(), 'no leader expires a lease early');
    stage.run(prng.float() * 300);
  }
  stage.run(Math.max(0, LEASE_MS - 100 - (scheduler.nowMs - grantedMs)));
  stage.expect(isThere(), 'the lease lasts as long as it was granted for');
  stage.run(LEASE_MS + LATE_MS_MAX - (scheduler.nowMs - grantedMs));
  stage.expect(!isThere(), 'no leader extends a lease');
}

/** Scenarios for locks, leases and their keys. */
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
  {
    name: 'lease-over-leaders',
    about: 'a lease expires on time while leaders crash and wall clocks jump by hours',
    options,
    play: leaseOverLeaders,
  },
];
