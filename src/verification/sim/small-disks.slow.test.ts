import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SegmentReserver } from '../../storage/wal/segment-reserver.ts';
import { FileSpace } from '../../state/machine/file-space.ts';
import { History } from '../../state/history/history.ts';
import { byTier } from '#test/support/full.js';
import { runSeeds } from '#test/support/verification/sim/run-seeds.js';
import { runPrimaryBackupWorld } from './primary-backup/world.ts';
import { SMALL_LOG, Stage } from './scenarios/stage.ts';
import { runWorld } from './world.ts';

/** Most runs only make writes wait, so it takes this many for a quorum to become nearly full. */
const SEEDS = byTier(40, 40, 400);
const ONLY_WORKLOAD = {
  typedClients: 0,
  furtherClients: 0,
  namedClients: 0,
  etcdClients: 0,
  redisClients: 0,
};

for (const [engine, run] of [
  ['Raft', runWorld],
  ['primary/backup', runPrimaryBackupWorld],
] as const) {
  test(`random simulations fill small disks, and run the code that manages their space: ${engine}`, ({
    mock,
  }) => {
    const reports = mock.method(FileSpace.prototype, 'report');
    const history = mock.method(History.prototype, 'conserveSpace');
    const log = mock.method(SegmentReserver.prototype, 'conserveSpace');
    const reclaims = mock.method(FileSpace.prototype, 'reclaim');
    const sheds = mock.method(FileSpace.prototype, 'shed');
    let failedWrites = 0;
    runSeeds(
      SEEDS,
      (seed) => {
        const result = run(seed, { world: ONLY_WORKLOAD });
        if (result.world.diskBytes !== undefined) failedWrites += result.details['noSpace'] ?? 0;
        return result;
      },
      () => {
        const reached = {
          'the log conserves space': log.mock.calls.some(({ arguments: [isOn] }) => isOn),
          'the history shrinks': history.mock.calls.some(({ arguments: [, isShrinking] }) => isShrinking),
          'garbage is collected': reclaims.mock.callCount() > 0,
          'writes are refused': reports.mock.calls.some(
            ({ arguments: [, level] }) => level === 'nearly-full',
          ),
          'a disk is full': failedWrites > 0,
          'a full disk drops its history': sheds.mock.callCount() > 0,
        };
        for (const [what, isReached] of Object.entries(reached)) assert.ok(isReached, what);
      },
    );
  });
}

test('disks that data has filled accept deletes, and then new data, across a power loss', () => {
  for (let seed = 1; seed <= byTier(1, 3, 20); seed++) {
    const stage = new Stage(seed, {
      servers: 3,
      diskBytes: 2_000_000,
      segmentBytes: 65_536,
      checkpointBytes: 100_000,
      mixesReleases: false,
    });
    const { clients } = stage;
    const value = 'v'.repeat(25_000);
    const set = (key: string) => clients.call('c', stage.leader(), { kind: 'set', key, value }, 'versioned');
    const isFull = (): boolean => stage.leader().open?.machine.isNearlyFull === true;
    stage.startAll();
    for (let round = 0; round < 2; round++) {
      const keys: string[] = [];
      // A refusal is temporary while space is being freed.
      do {
        while (set(`${round}/${keys.length}`).ok) keys.push(`${round}/${keys.length}`);
        stage.run(3_000);
      } while (!isFull());
      assert.ok(keys.length * value.length > 1_000_000, `seed ${seed}: only ${keys.length} keys fit`);
      const victim = stage.server(round);
      victim.losePower();
      victim.start();
      for (const key of keys) clients.mustCall('c', stage.leader(), { kind: 'delete', key }, 'versioned');
      stage.until('the cluster has space again', () => !isFull());
    }
    stage.finish();
  }
});

for (const through of ['leader', 'follower'])
  test(`a burst of writes through the ${through} waits while the disks can hold its data`, () => {
    for (let seed = 1; seed <= byTier(3, 12, 30); seed++) {
      const stage = new Stage(seed, {
        servers: 3,
        diskBytes: 1_000_000,
        segmentBytes: 32_768,
        checkpointBytes: 1_000_000,
        // A follower that lags by less than the burst needs no snapshot, which would not fit.
        // As on a real disk, a message of the leader takes at most an eighth of the reserve.
        replica: { ...SMALL_LOG, logBytesMax: 1_000_000, appendBytesMax: 15_000 },
        requestTimeoutMs: 60_000,
        clientTimeoutMs: 60_000,
        mixesReleases: false,
      });
      stage.startAll();
      const leader = stage.leader();
      const server = through === 'leader' ? leader : stage.server((leader.id + 1) % 3);
      const value = 'v'.repeat(10_000);
      const codes: string[] = [];
      // The values take 60% of a disk, and each is replaced once.
      const [keys, writes] = [60, 120];
      for (let at = 0; at < writes; at++) {
        const invocation = { kind: 'set', key: `${at % keys}`, value } as const;
        const done = (answer: ReturnType<typeof stage.clients.call>) =>
          void codes.push(answer.ok ? 'ok' : answer.code);
        stage.clients.send(`c${at}`, server, invocation, done, 'versioned');
      }
      stage.until('all writes are answered', () => codes.length === writes);
      assert.deepEqual(new Set(codes), new Set(['ok']), `seed ${seed}`);
      stage.finish();
    }
  });

test('a leader refuses requests promptly while a full disk keeps it from committing', () => {
  const stage = new Stage(1, {
    servers: 3,
    diskBytes: 2_000_000,
    requestTimeoutMs: 60_000,
    clientTimeoutMs: 60_000,
    mixesReleases: false,
  });
  stage.startAll();
  const leader = stage.leader();
  const [full, down] = [stage.server((leader.id + 1) % 3), stage.server((leader.id + 2) % 3)];
  const set = () =>
    stage.clients.call('c', leader, { kind: 'set', key: 'k', value: 'v'.repeat(2_000) }, 'versioned');
  assert.ok(set().ok);
  // Once this key is due, reads wait for the entry that expires it.
  stage.clients.mustCall('c', leader, { kind: 'set', key: 'brief', value: '', ttlMs: 1_500 }, 'versioned');
  down.losePower();
  full.disk.capacityBytes = 0;
  let answer = set();
  while (answer.ok) answer = set();
  assert.equal(answer.code, 'NO_SPACE');
  const removal = stage.clients.call('c', leader, { kind: 'delete', key: 'k' }, 'versioned');
  assert.equal(!removal.ok && removal.code, 'NO_SPACE');
  const read = stage.clients.call('c', leader, { kind: 'get', key: 'k' }, 'versioned');
  assert.equal(!read.ok && read.code, 'NO_SPACE');
  full.disk.capacityBytes = 2_000_000;
  stage.run(5_000);
  assert.ok(set().ok);
  down.start();
  stage.finish();
});

test('a new leader has the log that a connected follower lacks', () => {
  const stage = new Stage(1, { servers: 3, diskBytes: 2_000_000, mixesReleases: false });
  stage.startAll();
  const leader = stage.leader();
  const [next, slow] = [stage.server((leader.id + 1) % 3), stage.server((leader.id + 2) % 3)];
  let chunks = 0;
  const release = stage.hold((message, _from, to) => message.type === 'AppendEntries' && to === slow.id);
  // This is more than the log's limit, and less than a follower's allowance.
  for (let at = 0; at < 45; at++) {
    stage.clients.mustCall('c', leader, { kind: 'set', key: 'k', value: 'v'.repeat(2_000) }, 'versioned');
    stage.run(50);
  }
  leader.crash();
  release('drop');
  stage.hold((message) => {
    if (message.type === 'SnapshotChunk') chunks++;
    return false;
  });
  stage.leader([next]);
  assert.equal(chunks, 0);
  leader.start();
  stage.finish();
});
