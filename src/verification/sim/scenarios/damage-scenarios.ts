import { DataLoss } from '../data-loss.ts';
import type { SimServer } from '../sim-server.ts';
import type { Scenario } from './scenario.ts';
import { SMALL_LOG, type Stage } from './stage.ts';

/** Bits flip in a stored log. The server reports the damage instead of voting and is rebuilt, with no data lost. */
function damagedDisk(stage: Stage): void {
  const loss = new DataLoss(stage.cluster, stage.prng, stage.world);
  const work = stage.clients.append({ clients: 3, thinkMs: 10, padding: 60 });
  for (let round = 0; round < 2; round++) {
    work.progress(20);
    stage.until(
      'the cluster is complete and has a leader',
      () => stage.cluster.isWhole() && stage.leader() !== null,
    );
    const server = stage.others(stage.leader())[round] as SimServer;
    // Repeat, because some bytes of a file are unused.
    for (let tries = 0; server.refusal === null && tries < 20; tries++) {
      server.crash();
      server.disk.writeBack();
      server.isDamaged = false;
      stage.expect(loss.damage(server) !== null, 'a byte of the log is corrupted');
      server.start();
    }
    stage.expect(server.refusal !== null, 'a damaged server does not start');
    stage.say(`server ${server.id} reports: ${server.refusal}`);
    work.progress(20);
    stage.until('the server is rebuilt and votes', () => server.isIntact && stage.cluster.isWhole());
  }
  stage.say('crash the leader, so that the rebuilt servers are needed for a quorum');
  stage.leader().crash();
  work.progress(10);
}

/**
 * A single write on a follower contains both the entries that replace its own and their commit index. Power
 * fails when only the start of that write is on disk.
 */
function commitAheadOfEntries(stage: Stage): void {
  const { clients } = stage;
  for (let round = 0; round < 4; round++) {
    const old = stage.leader();
    clients.mustCall('c', old, { kind: 'append', key: 'k', value: 'x;' });
    stage.run(100);
    stage.partition([old], stage.others(old));
    const value = 'y'.repeat(400);
    const own = { kind: 'append', key: `lost-${round}`, value } as const;
    for (let i = 0; i < 3; i++) clients.send(`lost-${round}-${i}`, old, own, () => undefined);
    const tail = (old.open?.wal.durableIndex ?? 0) + 1;
    stage.until('the old leader has uncommitted entries', () => (old.open?.wal.durableIndex ?? 0) >= tail);
    const next = stage.leader(stage.others(old));
    for (let i = 0; i < 5; i++) clients.mustCall('c', next, { kind: 'append', key: 'k', value });
    Object.assign(old.disk.faults, { syncMsMin: 50, syncMsMax: 50 });
    stage.heal();
    const isWriting = (): boolean => old.disk.unsyncedSectors().filter(({ path }) => isLog(path)).length > 4;
    stage.until("the entries that replace the old leader's tail are being written", isWriting);
    loseEntries(old);
    Object.assign(old.disk.faults, { syncMsMin: 0.1, syncMsMax: 0.5 });
    old.start();
    clients.mustCall('c', stage.leader(), { kind: 'append', key: 'k', value: 'z;' });
  }
}

/** Cuts the power so that only the first record of the pending log write survives. That record is not an entry. */
function loseEntries(server: SimServer): void {
  const first = server.disk.unsyncedSectors().find(({ path }) => isLog(path));
  server.losePower({
    // Each record was written separately, so version 1 of the first sector contains only the first record.
    sector: (path, sector) => ({
      version: path === first?.path && sector === first.sector ? 1 : 0,
      tornAt: null,
    }),
  });
}

const isLog = (path: string): boolean => path.startsWith('data/log/') && !path.includes('hard-state');

/** Processes crash during blocking disk operations, starting with the very first ones during bootstrap. */
function crashPoints(stage: Stage): void {
  const work = stage.clients.append({ clients: 3, thinkMs: 10, padding: 100 });
  work.progress(20);
  for (const server of stage.servers) server.crashPointsOn = false;
  work.progress(10);
}

/**
 * Two of five servers cannot record the peers that they meet. Only those two exit, and the others bootstrap
 * the cluster.
 */
function fullDiskWhileFounding(stage: Stage): void {
  const full = stage.servers.slice(0, 2);
  for (const { disk } of full) disk.capacityBytes = disk.usedBytes;
  const work = stage.clients.append({ clients: 2, thinkMs: 10 });
  work.progress(10);
  for (const { disk } of full) disk.capacityBytes = Infinity;
  work.progress(10);
}

/** The leader's disk fills at a random point between two quorum checks. Another server must take over promptly. */
function fullDiskOfLeader(stage: Stage): void {
  stage.clients.append({ clients: 2, thinkMs: 5 }).progress(5);
  const server = stage.leader();
  stage.run(stage.prng.float() * stage.world.replica.electionTimeoutMs);
  server.disk.capacityBytes = server.disk.usedBytes;
  stage.until('the leader rejects writes', () => server.open?.replica.status().refusal !== '');
  stage.until('the leader steps down', () => !server.leads, 500);
}

/** Scenarios with disks that lose or corrupt data. */
export const damageScenarios: readonly Scenario[] = [
  {
    name: 'DamagedDiskRebuilt',
    about: 'a server with a damaged log does not vote and is rebuilt, with no data lost',
    options: { servers: 3, replica: SMALL_LOG, checkpointBytes: 500 },
    play: damagedDisk,
  },
  {
    name: 'CommitIndexBeforeItsEntries',
    about: 'a commit index that survives without its entries does not commit other entries',
    options: { servers: 3, requestTimeoutMs: 500 },
    play: commitAheadOfEntries,
  },
  {
    name: 'CrashPointsFromTheStart',
    about: 'processes crash during disk operations, both during and after bootstrap',
    options: { crashPointChance: 0.15 },
    play: crashPoints,
  },
  {
    name: 'FullDiskWhileFounding',
    about: 'servers with full disks during bootstrap do not bring down the others',
    options: { requestTimeoutMs: 500 },
    play: fullDiskWhileFounding,
  },
  {
    name: 'FullDiskOfTheLeader',
    about: 'a leader without disk space hands over at once',
    options: { servers: 3, checkpointBytes: 500 },
    play: fullDiskOfLeader,
  },
];
