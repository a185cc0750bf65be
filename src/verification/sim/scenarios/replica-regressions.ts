import { knowsDirectoryOf } from '../data-loss.ts';
import { membersOf } from '../../../replication/replica/members/membership.ts';
import type { SimServer } from '../sim-server.ts';
import type { Scenario } from './scenario.ts';
import { SMALL_LOG, type Stage } from './stage.ts';

const RARE_HEARTBEATS = { ...SMALL_LOG, tickMs: 100, heartbeatIntervalMs: 400, electionTimeoutMs: 4_000 };

const appliedOf = (server: SimServer): number => server.open?.store.position.index ?? 0;

/** Keeps a follower down until the leader has compacted its log past the follower's position. */
function fallBehind(stage: Stage): SimServer {
  const work = stage.clients.append({ clients: 2, thinkMs: 10, padding: 200 });
  const away = stage.others(stage.leader())[0] as SimServer;
  const lastIndex = away.open?.replica.node.lastIndex ?? 0;
  away.crash();
  stage.until("the log is compacted past the follower's position", () => {
    return (stage.cluster.leader()?.open?.replica.node.firstIndex ?? 0) > lastIndex + 1;
  });
  work.stop();
  stage.until('the clients are idle', () => stage.clients.idle);
  return away;
}

/** A follower acknowledges a whole snapshot and dies before installing it. */
function crashBeforeInstall(stage: Stage): void {
  const away = fallBehind(stage);
  let lastChunk = Infinity;
  let staged = false;
  const release = stage.hold((message, from, to) => {
    if (message.type === 'SnapshotChunk' && to === away.id && message.last) lastChunk = message.seq;
    const acknowledges = message.type === 'SnapshotAck' && from === away.id && message.next > lastChunk;
    if (acknowledges && !staged) stage.scheduler.schedule(0, () => away.process?.pause(1_000));
    staged ||= acknowledges;
    return false;
  });
  away.start();
  stage.until('the follower has staged the snapshot', () => staged);
  release('deliver');
  stage.run(20);
  away.crash();
  const before = appliedOf(stage.leader());
  stage.run(50);
  away.start();
  stage.until('the idle leader sends another snapshot', () => appliedOf(away) >= before, 15_000);
}

/**
 * A server's durable entries are replaced by committed ones that are not yet durable there. Its checkpointed
 * state must not run ahead of its log.
 */
function conflictTakesDurabilityBack(stage: Stage): void {
  const old = stage.leader();
  stage.clients.mustCall('c', old, { kind: 'append', key: 'k', value: 'x;' });
  stage.run(100);
  stage.partition([old], stage.others(old));
  old.run(() => {
    const node = old.open?.replica.node;
    for (let i = 0; i < 40; i++) node?.propose(new Uint8Array(0), node.lastStampMs);
  });
  const { lastIndex = 0 } = old.open?.replica.node ?? {};
  stage.until(
    "the uncommitted entries are on the old leader's disk",
    () => old.open?.wal.durableIndex === lastIndex,
  );
  const next = stage.leader(stage.others(old));
  const value = 'y'.repeat(300);
  for (let i = 0; i < 20; i++) stage.clients.mustCall('c', next, { kind: 'append', key: 'k', value });
  holdUpLog(old);
  stage.heal();
  stage.until('the old leader has applied the replacement entries', () => appliedOf(old) >= appliedOf(next));
  stage.run(200);
  stage.expect(
    (old.open?.wal.durableIndex ?? 0) < appliedOf(old),
    'the replacement entries are not on its disk yet',
  );
  old.losePower();
  old.start();
}

/** Makes this process's log appends take seconds from now on. Other writes are unaffected. */
function holdUpLog({ open, disk: { faults } }: SimServer): void {
  if (open === null) return;
  const append = open.wal.append.bind(open.wal);
  const { writeMsMin, writeMsMax } = faults;
  open.wal.append = (batch, done) => {
    Object.assign(faults, { writeMsMin: 5_000, writeMsMax: 5_000 });
    append(batch, done);
    Object.assign(faults, { writeMsMin, writeMsMax });
  };
}

/**
 * A rebuild is interrupted after the log has bound the new incarnation to its data directory, and is repeated
 * with a new directory.
 */
function rebuildInterrupted(stage: Stage): void {
  const work = stage.clients.append({ clients: 2, thinkMs: 10 });
  work.progress(10);
  const lost = stage.others(stage.leader())[0] as SimServer;
  stage.rebuild(lost);
  stage.until('the log binds the server to its data directory', () =>
    stage.others(lost).every((other) => knowsDirectoryOf(other, lost)),
  );
  lost.crash();
  stage.rebuild(lost);
  stage.until('the rebuilt server votes', () => stage.cluster.isWhole());
  work.progress(10);
}

/** The change that adds a rebuilt server as a learner reaches only that server before the leader dies. */
function rebuildForgotten(stage: Stage): void {
  const work = stage.clients.append({ clients: 2, thinkMs: 10 });
  work.progress(10);
  const leader = stage.leader();
  const lost = stage.others(leader)[0] as SimServer;
  const release = stage.hold((message, from, to) => {
    if (message.type !== 'AppendEntries' || from !== leader.id || to === lost.id) return false;
    return message.entries.some(({ type }) => type === 'conf-change');
  });
  stage.rebuild(lost);
  stage.until('the rebuilt server considers itself a member', () => {
    const conf = lost.open?.replica.node.confState();
    return conf !== undefined && membersOf(conf).includes(lost.member);
  });
  leader.crash();
  release('drop');
  stage.leader(stage.others(leader));
  leader.start();
  stage.until('the rebuilt server votes', () => stage.cluster.isWhole());
  work.progress(10);
}

/** A follower's entry is often committed without it, so it must also be sent the commit index once it has the entry. */
function writesThroughFollower(stage: Stage): void {
  const follower = stage.others(stage.leader())[0] as SimServer;
  for (let i = 0; i < 50; i++) {
    const sentMs = stage.scheduler.nowMs;
    stage.clients.mustCall('c', follower, { kind: 'append', key: 'k', value: 'x;' });
    const tookMs = stage.scheduler.nowMs - sentMs;
    stage.expect(
      tookMs < RARE_HEARTBEATS.heartbeatIntervalMs / 4,
      `the reply is prompt, but it took ${tookMs} ms`,
    );
  }
}

/** Regression tests for bugs found by simulations and users, each reduced to a few steps. */
export const replicaRegressions: readonly Scenario[] = [
  {
    name: 'CrashBeforeInstall',
    about: 'a follower that dies with a staged snapshot gets another one, though the leader is idle',
    options: { servers: 3, replica: SMALL_LOG, checkpointBytes: 500 },
    play: crashBeforeInstall,
  },
  {
    name: 'ConflictTakesDurabilityBack',
    about: 'a checkpoint waits for entries that replace durable ones',
    options: { servers: 3, checkpointBytes: 500 },
    play: conflictTakesDurabilityBack,
  },
  {
    name: 'RebuildInterrupted',
    about: 'an interrupted rebuild can be repeated with a new incarnation',
    options: { servers: 3 },
    play: rebuildInterrupted,
  },
  {
    name: 'RebuildForgotten',
    about: 'a rebuilt server whose membership was never committed asks to join again',
    options: {},
    play: rebuildForgotten,
  },
  {
    name: 'WritesThroughFollower',
    about: 'a follower answers a write promptly, without waiting for the next heartbeat',
    options: { servers: 3, replica: RARE_HEARTBEATS },
    play: writesThroughFollower,
  },
];
