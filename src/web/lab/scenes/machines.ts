import type { SimServer } from '../../../verification/sim/sim-server.ts';
import type { LabStage } from '../engine/lab-stage.ts';
import type { Scene } from './scene.ts';

const HOUR_MS = 3_600_000;

/** A majority does not wait for its slowest disk. */
function slowDisk(stage: LabStage): void {
  const slow = stage.leader();
  const others = stage.others(slow);
  Object.assign(slow.disk.faults, { syncMsMin: 150, syncMsMax: 150 });
  stage.recorder.look(slow);
  stage.tell(`Server ${slow.id} leads, and its disk has become slow: each write takes 150 ms.`, slow);
  stage.run(60);
  const startMs = stage.scheduler.nowMs;
  const quick = stage.put('client A', slow, 'x', '1');
  stage.until('the write is answered', () => quick.ended);
  const tookMs = Math.round(stage.scheduler.nowMs - startMs);
  stage.tell(
    `A write takes ${tookMs} ms all the same. The leader sends entries while it writes them, and three other disks are a majority.`,
    ...others,
  );
  stage.run(200);
  Object.assign(slow.disk.faults, { syncMsMin: 60_000, syncMsMax: 60_000 });
  stage.recorder.look(slow);
  const stuck = stage.put('client A', slow, 'x', '2');
  stage.run(60);
  stage.tell(
    'Now the disk does not answer at all. Writes still get through, but a leader that stores nothing should not stay one.',
    slow,
  );
  stage.until('another one leads', () => {
    const leader = stage.cluster.leader();
    return leader !== null && leader !== slow;
  });
  const next = stage.leader(others);
  stage.tell(`After a second it gives its leadership up. Server ${next.id} takes over.`, slow, next);
  stage.until('the write is over', () => stuck.ended);
  const done = stage.put('client B', next, 'x', '3');
  stage.until('a write is answered', () => done.ended);
  stage.tell('Four good disks are left, and clients write on.', ...others);
}

/** Keys that expire go by the cluster's own time. */
function clock(stage: LabStage): void {
  const leader = stage.leader();
  const ttlMs = 900;
  const { clients } = stage;
  const set = { kind: 'set', key: 'lock', value: 'mine', ttlMs } as const;
  stage.tell('A client takes a lock for 900 ms: a key that goes away by itself.', leader);
  clients.mustCall('client A', leader, set, 'versioned');
  const endMs = stage.scheduler.nowMs + ttlMs;
  stage.run(60);
  leader.skew.wallOffsetMs += HOUR_MS;
  stage.recorder.look(leader);
  stage.tell(`Somebody sets the clock of server ${leader.id} an hour ahead.`, leader);
  const read = (server: SimServer): string =>
    clients.mustCall('client B', server, { kind: 'getm', key: 'lock' }, 'versioned').status;
  stage.expect(read(leader) === 'ok', 'no clock ends a lock');
  stage.tell(
    'By that clock the lock is over. It is still there: servers measure how much time passes, and never look at the hour.',
    leader,
  );
  leader.crash();
  const next = stage.leader(stage.others(leader));
  stage.expect(read(next) === 'ok', 'no leader ends a lock before its time');
  stage.tell(
    `The leader dies. Server ${next.id} knows from it how much time had passed, and goes on counting.`,
    next,
  );
  stage.run(Math.max(0, endMs + 150 - stage.scheduler.nowMs));
  stage.expect(read(next) === 'not-found', 'the lock ends');
  stage.tell('After 900 ms the lock is gone, neither early nor late.', next);
}

/** Machines that are not what they should be. */
export const machines: readonly Scene[] = [
  {
    name: 'slow-disk',
    title: 'A disk is slow',
    about: 'Why a write need not wait for the slowest disk, not even the leader’s.',
    options: { requestTimeoutMs: 3_000, clientTimeoutMs: 4_000 },
    play: slowDisk,
  },
  {
    name: 'clock',
    title: 'A clock jumps',
    about: 'Why a lock ends in its time, whatever the clocks say.',
    options: { servers: 3 },
    play: clock,
  },
];
