import type { SimServer } from '../../../verification/sim/sim-server.ts';
import type { LabStage } from '../engine/lab-stage.ts';
import type { Scene } from './scene.ts';

const HOUR_MS = 3_600_000;

/** A write does not wait for the slowest disk. */
function slowDisk(stage: LabStage): void {
  const slow = stage.leader();
  const others = stage.others(slow);
  Object.assign(slow.disk.faults, { syncMsMin: 150, syncMsMax: 150 });
  stage.recorder.look(slow);
  stage.narrate(
    `Server ${slow.id} is the leader, and its disk has become slow: each sync takes 150 ms.`,
    slow,
  );
  stage.run(60);
  const startMs = stage.scheduler.nowMs;
  const quick = stage.put('client A', slow, 'x', '1');
  stage.until('the write completes', () => quick.ended);
  const tookMs = Math.round(stage.scheduler.nowMs - startMs);
  stage.narrate(
    `A write still takes only ${tookMs} ms. The leader replicates entries in parallel with its own disk write, and three followers are a majority.`,
    ...others,
  );
  stage.run(200);
  Object.assign(slow.disk.faults, { syncMsMin: 60_000, syncMsMax: 60_000 });
  stage.recorder.look(slow);
  const stuck = stage.put('client A', slow, 'x', '2');
  stage.run(60);
  stage.narrate(
    'Now the disk stalls completely. Writes still commit, but a server that cannot store data should not remain the leader.',
    slow,
  );
  stage.until('another server is the leader', () => {
    const leader = stage.cluster.leader();
    return leader !== null && leader !== slow;
  });
  const next = stage.leader(others);
  stage.narrate(`After one second, the leader steps down. Server ${next.id} takes over.`, slow, next);
  stage.until('the pending write completes', () => stuck.ended);
  const done = stage.put('client B', next, 'x', '3');
  stage.until('the next write completes', () => done.ended);
  stage.narrate('Four healthy disks remain, and clients keep writing.', ...others);
}

/** Keys expire by the cluster's log time, not by the wall clock. */
function clock(stage: LabStage): void {
  const leader = stage.leader();
  const ttlMs = 900;
  const { clients } = stage;
  const set = { kind: 'set', key: 'lock', value: 'mine', ttlMs } as const;
  stage.narrate('A client acquires a lock for 900 ms by writing a key with a TTL.', leader);
  clients.mustCall('client A', leader, set, 'versioned');
  const endMs = stage.scheduler.nowMs + ttlMs;
  stage.run(60);
  leader.skew.wallOffsetMs += HOUR_MS;
  stage.recorder.look(leader);
  stage.narrate(`The clock of server ${leader.id} jumps one hour ahead.`, leader);
  const read = (server: SimServer): string =>
    clients.mustCall('client B', server, { kind: 'getm', key: 'lock' }, 'versioned').status;
  stage.expect(read(leader) === 'ok', 'a clock jump does not expire the lock');
  stage.narrate(
    'By that clock, the lock has expired. But it is still held, because TTLs count elapsed time and ignore the time of day.',
    leader,
  );
  leader.crash();
  const next = stage.leader(stage.others(leader));
  stage.expect(read(next) === 'ok', 'a failover does not expire the lock early');
  stage.narrate(
    `The leader crashes. Server ${next.id} knows how much time had elapsed, and continues the countdown.`,
    next,
  );
  stage.run(Math.max(0, endMs + 150 - stage.scheduler.nowMs));
  stage.expect(read(next) === 'not-found', 'the lock expires');
  stage.narrate('After 900 ms, the lock expires on time.', next);
}

/** Scenes about faulty disks and clocks. */
export const machines: readonly Scene[] = [
  {
    name: 'slow-disk',
    title: 'A slow disk',
    about: 'Why a write does not wait for the slowest disk, even the leader’s.',
    options: { requestTimeoutMs: 3_000, clientTimeoutMs: 4_000 },
    play: slowDisk,
  },
  {
    name: 'clock',
    title: 'A clock jump',
    about: 'Why a lock expires on time even when a clock is wrong.',
    options: { servers: 3 },
    play: clock,
  },
];
