import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { SpaceLevel } from '../../../common/state-machine.ts';
import { SpaceReserve } from './space-reserve.ts';

const MIB = 1024 * 1024;
const NO_FOLLOWERS = {
  absent: [] as number[],
  lentBytes: () => 0,
  awaitOrAbandon: (_waitedMs: number): boolean => false,
};

test('ticks stop computing the level of the cluster once every disk has recovered', () => {
  const reported: SpaceLevel[] = [];
  const parts = {
    node: { id: 0 },
    store: { files: {} },
    space: {},
    wal: { limitSegments: () => undefined },
    machine: { space: { report: (_: SpaceLevel, cluster: SpaceLevel) => reported.push(cluster) } },
    transport: { connected: () => true },
  };
  const hooks = { engine: { voters: { members: [0, 1], quorum: 2 } } };
  const reserve = new SpaceReserve(parts as never, hooks as never);
  const recoveries = [() => reserve.onNotice(1, { level: 'ample' }), () => reserve.onConnected(1)];
  for (const recover of recoveries) {
    reserve.onNotice(1, { level: 'nearly-full' });
    reserve.tick(0);
    recover();
    for (let ticks = 0; ticks < 3; ticks++) reserve.tick(0);
    assert.deepEqual(reported.splice(0), ['nearly-full', 'ample']);
  }
});

test('a disk that keeps becoming short is logged once, with the space that is already needed', () => {
  const lines: object[] = [];
  const store = {
    files: { freeBytes: () => 520 * MIB },
    bytesOnDisk: 9_000 * MIB,
    freePageBytes: 0,
    heldBytes: 0,
    dirtyBytes: 0,
    position: { index: 0 },
    durablePosition: { index: 0 },
    whenDurable: () => undefined,
    snapshotCount: 1,
    holdSpace: () => undefined,
    checkpoint: () => undefined,
  };
  const wal = {
    entries: { bytesBetween: () => 0 },
    bytesOnDisk: 128 * MIB,
    segmentBytes: 64 * MIB,
    newSegmentBytes: 64 * MIB,
    limitSegments: () => undefined,
    conserveSpace: () => undefined,
  };
  const parts = {
    store,
    wal,
    space: {},
    machine: {},
    logger: { warn: (fields: object) => lines.push(fields) },
  };
  const reserve = new SpaceReserve(
    parts as never,
    { engine: { members: [], voters: { members: [] } }, followers: NO_FOLLOWERS } as never,
  );
  const levels = [8, 0, 8].map((dirtyMib, nowMs) => {
    store.dirtyBytes = dirtyMib * MIB;
    reserve.tick(nowMs);
    return reserve.level;
  });
  assert.deepEqual(levels, ['short', 'ample', 'short']);
  assert.deepEqual(lines, [{ freeBytes: 520 * MIB, pendingBytes: 16 * MIB, reserveBytes: 256 * MIB }]);
});

/** A server with a reserve of 256 MiB. `tickAt` applies an entry, which takes a millisecond, and returns `mustWait` and what the reserve has started. */
function shortServer(entryBytes = 0) {
  const notices: object[] = [];
  const limits: number[] = [];
  const calls: string[] = [];
  const disk = { freeBytes: 200 * MIB };
  const store = {
    ...{
      files: { freeBytes: () => disk.freeBytes, isFull: false },
      bytesOnDisk: 9_000 * MIB,
      freePageBytes: 0,
      heldBytes: 0,
      holdsPages: false,
      dirtyBytes: 0,
    },
    ...{
      position: { index: 1 },
      durablePosition: { index: 1 },
      snapshotCount: 0,
      checkpointError: null as Error | null,
      checkpointFailures: 0,
    },
    whenDurable: (done: () => void) => done(),
    checkpoint: () => calls.push('checkpoint'),
    holdSpace: () => undefined,
    shrink: () => undefined,
  };
  const user = {
    ...{ unsavedBytes: 0, isDefragmenting: true, fitTo: () => undefined, report: () => undefined },
    reclaim: (isUrgent: boolean) => calls.push(isUrgent ? 'urgent' : 'reclaim'),
    shed: () => calls.push('shed'),
  };
  const sizes = { bytesOnDisk: 128 * MIB, segmentBytes: 64 * MIB, newSegmentBytes: 64 * MIB };
  const entries = { bytesBetween: (index: number, lastIndex: number) => (lastIndex - index) * entryBytes };
  const wal = { ...sizes, entries, limitSegments: () => undefined, conserveSpace: () => undefined };
  const parts = {
    store,
    wal,
    node: { id: 0 },
    space: { isFull: false, refusal: '' },
    clock: { monotonicMs: () => store.position.index },
    machine: { space: user, limitChanges: (bytesMax: number) => limits.push(bytesMax) },
    transport: { send: (_: number, notice: object) => notices.push(notice), connected: () => true },
    logger: { warn: () => undefined, info: () => undefined },
  };
  const engine = { members: [0, 1], voters: { members: [0], quorum: 1 } };
  const followers = { ...NO_FOLLOWERS };
  const reserve = new SpaceReserve(parts as never, { engine, followers });
  const tickAt = (freeMib: number): unknown[] => {
    disk.freeBytes = freeMib * MIB;
    reserve.tick(store.position.index++);
    return [reserve.mustWait, ...calls.splice(0)];
  };
  return { reserve, store, wal, user, notices, limits, space: parts.space, engine, followers, tickAt };
}

test('a server whose free space becomes unknown keeps none of its limits', () => {
  const { reserve, user, tickAt } = shortServer();
  while (reserve.level !== 'nearly-full') tickAt(200);
  user.unsavedBytes = 33 * MIB;
  assert.equal(tickAt(200)[0], true);
  assert.equal(tickAt(Infinity)[0], false);
  assert.deepEqual(
    [reserve.level, reserve.backlogBytesMax, reserve.isConserving],
    ['ample', Infinity, false],
  );
});

test('a nearly full server waits for checkpoints and garbage collection, unless its checkpoint does not fit', () => {
  const { reserve, store, user, tickAt } = shortServer();
  assert.deepEqual(tickAt(200), [false, 'reclaim']);
  while (reserve.level !== 'nearly-full') tickAt(200);
  user.unsavedBytes = 33 * MIB;
  assert.deepEqual(tickAt(200), [true, 'checkpoint']);
  user.unsavedBytes = 0;
  // The next entry can change 64 MiB.
  assert.deepEqual(tickAt(128), [true, 'urgent']);
  assert.deepEqual(tickAt(127), [true, 'shed', 'urgent']);
  store.snapshotCount = 1;
  assert.deepEqual(tickAt(128), [true], 'the files of a backup or a snapshot are not rewritten');
  store.checkpointError = new Error('the disk is full');
  assert.equal(reserve.mustWait, false);
});

test('a disk that is kept full holds no proposals, and paces entries until its held space has proven too small', () => {
  const { reserve, store, user, tickAt } = shortServer();
  store.files.isFull = true;
  store.heldBytes = 12 * MIB;
  store.holdsPages = true;
  tickAt(0);
  assert.deepEqual([reserve.level, reserve.holdsProposals], ['nearly-full', false]);
  user.unsavedBytes = 2 * MIB;
  store.checkpointError = new Error('the disk is full');
  store.checkpointFailures = 1;
  assert.equal(reserve.mustWait, true);
  store.checkpointFailures = 3;
  assert.equal(reserve.mustWait, false);
});

test('the log and the pace give way to a failed checkpoint if only a leftover journal holds space', (t) => {
  for (const holdsPages of [false, true]) {
    const { store, wal, user, space, tickAt } = shortServer();
    const { mock } = t.mock.method(wal, 'limitSegments');
    Object.assign(store, { heldBytes: MIB, holdsPages, checkpointError: new Error('the disk is full') });
    store.files.isFull = space.isFull = true;
    user.unsavedBytes = 2 * MIB;
    const [mustWait] = tickAt(0);
    assert.deepEqual([mustWait, mock.calls.at(-1)?.arguments], holdsPages ? [true, [2 * MIB]] : [false, [0]]);
  }
});

test('entries that change nothing also wait for a checkpoint, before their log takes the free space', () => {
  for (const [freeMib, allowedMib] of [
    [300, 32],
    [200, 25],
    [80, 10],
    [20, 8],
  ] as const) {
    const { reserve, store, user, tickAt } = shortServer(MIB);
    user.isDefragmenting = false;
    for (let applied = 1; applied <= allowedMib; applied++) assert.equal(tickAt(freeMib)[0], false);
    assert.deepEqual(tickAt(freeMib).slice(0, 2), [true, 'checkpoint'], `${freeMib} MiB are free`);
    assert.equal(reserve.backlogBytesMax, allowedMib * MIB);
    store.checkpointError = new Error('the disk is full');
    assert.equal(reserve.mustWait, false, 'a removal can make the checkpoint fit');
    store.checkpointError = null;
    store.durablePosition.index = store.position.index;
    assert.equal(reserve.mustWait, false);
  }
});

test('changes wait for a checkpoint before it would take the reserve, also while the space is ample', () => {
  const { reserve, user, tickAt } = shortServer();
  assert.deepEqual([tickAt(1_056), reserve.level], [[false], 'ample']);
  user.unsavedBytes = 200 * MIB;
  assert.equal(reserve.mustWait, false);
  user.unsavedBytes++;
  assert.deepEqual(tickAt(1_056), [true, 'checkpoint']);
  assert.equal(reserve.backlogBytesMax, 200 * MIB);
});

test('below the reserve, proposals wait for as long as a checkpoint is pending or space is being freed', () => {
  const { reserve, store, tickAt } = shortServer();
  const after = (ms: number, freeMib: number): string => {
    for (let ticks = 0; ticks < ms; ticks++) tickAt(freeMib);
    return `${reserve.level}${reserve.holdsProposals ? ', held' : ''}`;
  };
  const waiters: (() => void)[] = [];
  store.whenDurable = (done) => void waiters.push(done);
  assert.equal(after(2_000, 100), 'short, held');
  for (const done of waiters.splice(0)) done();
  assert.equal(after(7_000, 100), 'short, held', 'slow checkpoints free space slowly');
  assert.equal(after(1, 300), 'short');

  store.whenDurable = (done) => done();
  for (const freeMib of [200, 210, 220]) assert.equal(after(1_000, freeMib), 'short, held');
  assert.equal(after(1_000, 221), 'nearly-full');
  assert.equal(after(1, 300), 'nearly-full', 'recovering takes a margin');
});

test('proposals wait for a follower that holds space on the leader, although a quorum has enough', () => {
  const { reserve, engine, followers, tickAt } = shortServer();
  engine.voters = { members: [0, 1, 2], quorum: 2 };
  const after = (ms: number): string => {
    for (let ticks = 0; ticks < ms; ticks++) tickAt(200);
    return `${reserve.level}${reserve.holdsProposals ? ', held' : ''}`;
  };
  followers.awaitOrAbandon = (waitedMs) => waitedMs < 3_000;
  assert.equal(after(2_000), 'short, held');
  followers.lentBytes = () => 60 * MIB;
  assert.equal(after(1), 'short', 'the transfer has advanced');
  followers.lentBytes = () => 0;
  assert.equal(after(4_000), 'short, held', 'what was given up takes time to be freed');
  assert.equal(after(1_000), 'nearly-full');
});

test('proposals wait for a follower that is freeing space if the other one is still catching up', () => {
  const { reserve, engine, followers, tickAt } = shortServer();
  engine.voters = { members: [0, 1, 2], quorum: 2 };
  reserve.onNotice(1, { level: 'nearly-full', isFreeing: true });
  const holds = [[], [2], [1]].map((absent) => {
    followers.absent = absent;
    tickAt(4_000);
    return reserve.holdsProposals;
  });
  assert.deepEqual(holds, [false, true, false]);
});

test('nothing waits for a disk on which a write has failed', () => {
  const { reserve, space, tickAt } = shortServer();
  space.refusal = 'the disk is full';
  tickAt(0);
  assert.deepEqual([reserve.level, reserve.holdsProposals], ['nearly-full', false]);
});

test('removals are accepted from the moment at which a write fails, whatever was measured before', () => {
  for (const freeMib of [40_000, 400, 100])
    for (const members of [[0], [0, 1, 2]]) {
      const { reserve, wal, space, engine, tickAt } = shortServer();
      engine.voters = { members, quorum: Math.ceil(members.length / 2) };
      Object.assign(wal, { unusedBytes: MIB });
      tickAt(freeMib);
      Object.assign(space, { isFull: true, refusal: 'the disk is full' });
      // A server whose peers have space hands over instead.
      const expected = members.length === 1 ? [true, ''] : [false, space.refusal];
      assert.deepEqual([reserve.acceptsOnlyRemovals, reserve.refusal], expected, `${freeMib} MiB`);
      tickAt(0);
      assert.deepEqual([reserve.acceptsOnlyRemovals, reserve.refusal], expected, `${freeMib} MiB, next tick`);
      assert.equal(reserve.level, 'nearly-full');
    }
});

test('peers learn that a server is freeing space', () => {
  const { notices, tickAt } = shortServer();
  tickAt(200);
  assert.deepEqual(notices, [
    { type: 'DiskSpace', level: 'nearly-full', isFreeing: true, changeBytesMax: 64 * MIB },
  ]);
});

test('after a large change, garbage is collected until another one of the same limit fits', () => {
  const { user, limits, tickAt } = shortServer();
  assert.deepEqual(tickAt(4_000), [false]);
  user.unsavedBytes = 1_000 * MIB;
  assert.deepEqual(tickAt(4_000), [true, 'checkpoint']);
  assert.deepEqual(tickAt(1_900), [true, 'checkpoint', 'urgent']);
  user.unsavedBytes = 0;
  assert.deepEqual(tickAt(1_900), [true, 'urgent']);
  assert.deepEqual(tickAt(2_100), [false]);
  assert.deepEqual([...new Set(limits)], [1_000 * MIB, 475 * MIB]);
});

test('a removal can use the last free space for the log, until a write has failed', () => {
  const { reserve, wal, space, tickAt } = shortServer();
  Object.assign(wal, { unusedBytes: 10_000 });
  while (!reserve.acceptsOnlyRemovals) tickAt(1);
  assert.equal(reserve.sizeRefusal(200_000), '');
  space.isFull = true;
  assert.match(reserve.sizeRefusal(200_000), /at most 5000 bytes/);
});

test('once the log of a full disk is used up, the refusal advises freeing other space', () => {
  const { reserve, wal, space, tickAt } = shortServer();
  Object.assign(wal, { unusedBytes: 100 });
  Object.assign(space, { isFull: true, refusal: 'the disk is full' });
  tickAt(0);
  assert.match(reserve.refusal, /^the disk is full; not even removals fit, so free some megabytes/);
});
