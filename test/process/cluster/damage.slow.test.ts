/**
 * Bits flip in the files of real servers. Each fault happens once, with one engine and in one role. The soak runs the other
 * combinations, and `src/server/integrity/simulation.slow.test.ts` simulates them.
 */
import assert from 'node:assert/strict';
import fs from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { nodeClock } from '#dist/base/node-clock.js';
import { createPrng } from '#dist/base/prng.js';
import { POSITION_KEY } from '#dist/storage/store/keys.js';
import { openLmdbStore } from '#dist/storage/store/lmdb-backend.js';
import { openEnv } from '#dist/storage/store/lmdb-env.js';
import { writeJournal } from '#dist/storage/store/lmdb-journal.js';
import { NODE } from '#dist/storage/store/lmdb-layout.js';
import { decodePosition, encodePosition } from '#dist/storage/store/position-record.js';
import { visibleStatus } from '#dist/server/status/status.js';
import { flipBit, offsetsOf } from '../../support/damage.ts';
import {
  checkpointed,
  checkValues,
  connectTo,
  createWithTls,
  fileWith,
  flipValue,
  LARGE,
  OLD,
  pathIn,
  repaired,
  runAsAdmin,
  SMALL,
  startWithData,
  stateOf,
  underLoad,
  untilIn,
  untilIntegrity,
  whole,
} from '../../support/known-data.ts';
import { freePorts } from '../../support/ports.ts';
import { ProcessCluster, until } from '../../support/processes.ts';
import { cannotMount, SmallDisk } from '../../support/small-disk.ts';
import { soak } from '../../support/full.ts';

/** A few election timeouts, with a margin for a busy machine. */
const FAILOVER_MS_MAX = 10_000;
const SCRUBBED = { scrubIntervalMs: 1_000 };

interface Kind {
  readonly reported: RegExp;
  readonly flip: (cluster: ProcessCluster, id: number) => Promise<void> | void;
  readonly only?: 'running' | 'stopped';
}

const flipLog: Kind['flip'] = (cluster, id) => flipBit(pathIn(cluster, id, 'log', '0000000001.wal'), 600);

const kinds: Readonly<Record<string, Kind>> = {
  log: { reported: /0000000001\.wal/, flip: flipLog },
  'LMDB file': { reported: /stored value of/, flip: (cluster, id) => flipValue(cluster, id, SMALL) },
  'value file': { reported: /values-00000001/, flip: (cluster, id) => flipValue(cluster, id, LARGE) },
  history: { reported: /file [\da-f]{10} is damaged/, flip: (cluster, id) => flipValue(cluster, id, OLD) },
  identity: {
    reported: /identity\.json/,
    flip: (cluster, id) => flipBit(pathIn(cluster, id, 'identity.json'), 6),
  },
  'state pointer': {
    reported: /CURRENT/,
    flip: (cluster, id) => flipBit(pathIn(cluster, id, 'state', 'CURRENT'), 3),
  },
  // A start tolerates one bad slot, and a server that takes writes overwrites both.
  'hard state': {
    only: 'stopped',
    reported: /hard-state/,
    flip: (cluster, id) => [30, 4_126].forEach((at) => flipBit(pathIn(cluster, id, 'log', 'hard-state'), at)),
  },
  // Only a start after a crash during a checkpoint reads the journal.
  journal: { only: 'stopped', reported: /journal/, flip: (cluster, id) => flipJournal(stateOf(cluster, id)) },
  // LMDB itself would crash on such a page.
  'LMDB page header': {
    only: 'stopped',
    reported: /data\.mdb is damaged at page/,
    async flip(cluster, id) {
      const path = await fileWith(cluster, id, SMALL);
      for (const at of offsetsOf(path, SMALL)) flipBit(path, at - (at % 4_096) + 21, 6);
    },
  },
};

async function flipJournal(state: string): Promise<void> {
  const env = openEnv(state, false);
  const record = decodePosition(env.get(POSITION_KEY), state);
  writeJournal(state, []);
  env.putSync(POSITION_KEY, encodePosition({ ...record, hasJournal: true }));
  await env.close();
  flipBit(join(state, 'journal'), 4);
}

/** Damages a page that every start reads, beyond the part of the file that every start verifies. */
async function stopWithDamagedPage(cluster: ProcessCluster, id: number): Promise<void> {
  await using db = await connectTo(cluster, [id]);
  await Promise.all(Array.from({ length: 2_000 }, (_, i) => db.put(`key-${i}`, Buffer.alloc(200))));
  await checkpointed(cluster, id);
  await cluster.kill('SIGTERM', id);
  const path = join(stateOf(cluster, id), 'data.mdb');
  const bytes = fs.readFileSync(path);
  // The key can also be in a branch page, whose nodes have no value.
  const isInLeaf = (at: number): boolean => bytes.readUInt16LE(at - (at % 4_096) + 18) === 2;
  // The header's size now points far beyond the end of the file.
  for (const at of offsetsOf(path, 'vheader').filter(isInLeaf))
    bytes.writeUInt32LE(1 << 24, at - NODE.key + NODE.valueBytes);
  fs.writeFileSync(path, bytes);
}

const ENGINES = ['raft', 'primary-backup'];

/** The selection has every combination of engine, moment and role. */
const casesOf = (engine: string) =>
  Object.entries(kinds).flatMap(([name, kind], at) =>
    (kind.only === undefined ? ['running', 'stopped'] : [kind.only]).flatMap((when, turn) => {
      const isSelected = engine === ENGINES[(Math.floor(at / 2) + turn) % 2];
      const roles = soak ? [true, false] : isSelected ? [(at + turn) % 2 === 0] : [];
      return roles.map((isLeader) => ({ ...kind, name, when, isLeader }));
    }),
  );

const copiesOf = (cluster: ProcessCluster, id: number): string[] =>
  fs.readdirSync(pathIn(cluster, id)).filter((name) => name.startsWith('replaced-'));

for (const engine of ENGINES) {
  const onlyWith = (selected: string) => ({ skip: !soak && engine !== selected && 'only in the soak' });

  test(`${engine}: a server repairs a flipped bit in any file, while clients get correct replies`, async (t) => {
    await using cluster = await createWithTls(engine, SCRUBBED);
    await startWithData(cluster);
    await using db = await connectTo(cluster);
    for (const { name, when, isLeader, flip, reported } of casesOf(engine)) {
      const id = (await whole(cluster))[isLeader ? 0 : 1];
      await checkpointed(cluster, id);
      const slowestMs = await underLoad(db, async () => {
        if (when === 'stopped') await cluster.kill('SIGTERM', id);
        await flip(cluster, id);
        if (when === 'stopped') cluster.start(id);
        await repaired(cluster, id, reported);
      });
      t.diagnostic(`${name} of a ${when} ${isLeader ? 'leader' : 'follower'}: ${Math.round(slowestMs)} ms`);
      assert.ok(slowestMs < FAILOVER_MS_MAX);
      assert.equal(copiesOf(cluster, id).length, 1);
    }
    await cluster.converged();
    for (const id of cluster.ids) {
      await untilIntegrity(
        cluster,
        id,
        ({ lastScrubAt, confirmedIndex }) => lastScrubAt !== null && confirmedIndex > 0,
      );
      assert.ok(!fs.existsSync(pathIn(cluster, id, 'repairs.json')), 'no sound server was repaired');
    }
    const { code, stdout } = await runAsAdmin(cluster, 'status');
    assert.equal(code, 0);
    assert.match(stdout, /replaced its damaged data/);
  });

  test(
    `${engine}: a server whose start reads a damaged page is repaired without a crash`,
    onlyWith('primary-backup'),
    async () => {
      await using cluster = await createWithTls(engine, {});
      await startWithData(cluster);
      const [, id] = await whole(cluster);
      await stopWithDamagedPage(cluster, id);
      cluster.start(id);
      await repaired(cluster, id, /data\.mdb is damaged at page/);
    },
  );

  test(`${engine}: recover refuses a damaged survivor, whether it is running or stopped`, async () => {
    await using cluster = await createWithTls(engine, { scrubIntervalMs: 0 });
    await startWithData(cluster);
    const [first, second, id] = await whole(cluster);
    await fileWith(cluster, id, LARGE);
    await cluster.kill('SIGKILL', first, second);
    await untilIn(
      cluster,
      'the survivor is accepted',
      async () => (await runAsAdmin(cluster, 'recover', String(id), '--dry-run')).code === 0,
    );
    const identity = fs.readFileSync(pathIn(cluster, id, 'identity.json'));
    const refuses = async (damage: RegExp): Promise<void> => {
      const { code, stderr } = await runAsAdmin(cluster, 'recover', String(id), '--yes');
      assert.equal(code, 3, stderr);
      assert.match(stderr, damage);
      assert.match(stderr, /recover another survivor/);
      assert.doesNotMatch(stderr, /rebuild/);
      assert.deepEqual(fs.readFileSync(pathIn(cluster, id, 'identity.json')), identity);
    };
    await flipValue(cluster, id, LARGE);
    await refuses(/values-00000001/);
    await cluster.kill('SIGTERM', id);
    await refuses(/values-00000001/);
    await flipValue(cluster, id, SMALL);
    await refuses(/stored value of/);
  });

  test(
    `${engine}: a server whose state has diverged with valid checksums is outvoted and repaired`,
    onlyWith('raft'),
    async () => {
      await using cluster = await createWithTls(engine, SCRUBBED);
      await startWithData(cluster);
      const [leader, id] = await whole(cluster);
      await fileWith(cluster, id, SMALL);
      await cluster.kill('SIGTERM', id);
      const store = openLmdbStore(pathIn(cluster, id, 'state'), { clock: nodeClock, prng: createPrng(1) });
      store.setLogDurable(Infinity);
      store.delete('kpadding');
      await new Promise((resolve) => store.whenDurable(resolve));
      await new Promise((resolve) => store.close(resolve));
      cluster.start(id);
      await using db = await connectTo(cluster, [leader]);
      await db.put('padding', 'replaced');
      await repaired(cluster, id, /differs from that of a majority/);
      await cluster.converged();
    },
  );
}

for (const remedy of ['rebuilds itself', 'can be recovered']) {
  test(`an old copy counts as no voter after a restart, and ${remedy}`, async () => {
    await using cluster = await createWithTls('raft', { electionTimeoutMs: 3_000 });
    await startWithData(cluster);
    const [leader, id, other] = await whole(cluster);
    const copy = join(cluster.folder, 'copy');
    await cluster.kill('SIGTERM', id);
    fs.cpSync(pathIn(cluster, id), copy, {
      recursive: true,
      filter: (path) => !fs.statSync(path).isSocket(),
    });
    cluster.start(id);
    await using db = await connectTo(cluster, [leader]);
    await whole(cluster);
    // Only an entry that the server has acknowledged proves later that the copy is old.
    cluster.signal('SIGSTOP', other);
    await db.put('after', '1');
    cluster.signal('SIGCONT', other);
    await whole(cluster);
    await cluster.kill('SIGTERM', id);
    fs.rmSync(pathIn(cluster, id), { recursive: true });
    fs.renameSync(copy, pathIn(cluster, id));
    // The limit on repairs delays the rebuild.
    const repair = { at: Date.now(), damage: 'earlier' };
    fs.writeFileSync(pathIn(cluster, id, 'repairs.json'), JSON.stringify([repair, repair, repair]));
    cluster.start(id);
    await untilIntegrity(cluster, id, ({ verdict }) => verdict === 'stale');
    await cluster.kill('SIGKILL', id, leader);
    fs.rmSync(pathIn(cluster, id, 'repairs.json'));
    cluster.start(id);
    await untilIntegrity(cluster, id, ({ verdict }) => verdict === 'stale');
    const { stdout } = await runAsAdmin(cluster, 'status');
    assert.match(stdout, new RegExp(`server ${id} does not vote or serve`));
    assert.match(stdout, /1 of 3 voters/);
    if (remedy === 'rebuilds itself') {
      cluster.start(leader);
      await repaired(cluster, id, /older copy/);
    } else {
      const preferred = await runAsAdmin(cluster, 'recover', String(other), '--dry-run');
      assert.equal(preferred.code, 0, preferred.stderr);
      await cluster.kill('SIGKILL', other);
      const recovery = await runAsAdmin(cluster, 'recover', String(id), '--yes');
      assert.equal(recovery.code, 0, recovery.stderr);
      await using recovered = await connectTo(cluster, [id]);
      assert.equal((await recovered.get('small'))?.string(), SMALL);
    }
    assert.doesNotMatch(fs.readdirSync(pathIn(cluster, id)).join(), /distrusted-/);
  });
}

test('damage that a backup, a read or a write meets is repaired without a scrub', async () => {
  await using cluster = await createWithTls('raft', { scrubIntervalMs: 0 });
  await startWithData(cluster);
  const [leader, ...followers] = await whole(cluster);
  const [first, second] = [Math.min(...followers), Math.max(...followers)];
  await flipValue(cluster, first, LARGE);
  const file = join(cluster.folder, 'backup.kvb');
  const backup = await runAsAdmin(cluster, 'backup', file);
  assert.equal(backup.code, 0, backup.stderr);
  await repaired(cluster, first, /value file/);

  await flipValue(cluster, second, LARGE);
  await using reader = await connectTo(cluster, [second]);
  await reader.get('large').then(
    (entry) => assert.equal(entry?.string(), LARGE),
    (error: unknown) => assert.match(String(error), /damaged/),
  );
  await repaired(cluster, second, /value file/);

  await using db = await connectTo(cluster);
  const appended = '<appended>'.padEnd(300_000, '.');
  await db.put('appended', appended);
  await db.put('padding', '<more>'.padEnd(300_000, '.'));
  await fileWith(cluster, leader, '<more>');
  await flipValue(cluster, leader, '<appended>');
  await db.append('appended', '!');
  await repaired(cluster, leader, /value file/);
  assert.equal((await db.get('appended'))?.string(), `${appended}!`);
  await cluster.converged();
});

test('damage that the garbage collection of value files meets is repaired', async () => {
  await using cluster = await createWithTls('raft', {
    scrubIntervalMs: 0,
    historyMsMax: 1_000,
    historyBytesMax: 16 << 20,
  });
  await startWithData(cluster);
  const [leader, id] = await whole(cluster);
  await flipValue(cluster, id, LARGE);
  await using db = await connectTo(cluster, [leader]);
  const keys = Array.from({ length: 30 }, (_, i) => `garbage-${i}`);
  for (const key of keys) await db.put(key, `<${key}>`.padEnd(900_000));
  await fileWith(cluster, id, '<garbage-29>');
  for (const key of keys) await db.delete(key);
  // These changes push the deleted values out of the history.
  for (let i = 0; i < 30; i++) await db.put('tick', Buffer.alloc(900_000));
  await untilIn(cluster, 'a checkpoint collects the garbage', async () => {
    const tick = `<tick ${performance.now()}>`.padEnd(2_000, '.');
    await db.put('tick', tick);
    await fileWith(cluster, leader, tick);
    return (await cluster.status(id))?.integrity?.lastRepair?.damage.includes('values-00000001');
  });
  await whole(cluster);
});

test('a leader that finds damage while it sends a snapshot lets the sound server send it', async () => {
  await using cluster = await createWithTls('raft', { scrubIntervalMs: 0, logBytesMax: 1 << 20 });
  await startWithData(cluster);
  await using db = await connectTo(cluster);
  for (let i = 0; i < 100; i++) await db.put(`key-${i}`, Buffer.alloc(30_000));
  const [leader, rebuilt] = await whole(cluster);
  await untilIn(
    cluster,
    'the log is compacted',
    async () => ((await cluster.status(leader))?.logBytes ?? Infinity) < 1 << 20,
  );
  await flipValue(cluster, leader, LARGE);
  await cluster.kill('SIGKILL', rebuilt);
  cluster.startRebuild(rebuilt);
  await repaired(cluster, leader, /state file values-00000001/);
  await using copy = await connectTo(cluster, [rebuilt]);
  await checkValues(copy);
});

test('a damaged majority keeps its files, reports the damage, and returns after a recovery', async () => {
  await using cluster = await createWithTls('raft', SCRUBBED);
  await startWithData(cluster);
  const [sound, ...damaged] = await whole(cluster);
  await using admin = await connectTo(cluster, [sound]);
  await using stale = await connectTo(cluster, [damaged[0]]);
  // Without the third server, neither can be repaired before the other has found its damage.
  await cluster.kill('SIGTERM', sound);
  for (const id of damaged) await flipValue(cluster, id, SMALL);
  for (const id of damaged) await untilIntegrity(cluster, id, ({ isQuarantined }) => isQuarantined);
  cluster.start(sound);
  await admin.put('after', '1');
  await checkValues(admin);
  await assert.rejects(stale.get('large', { consistency: 'stale', timeout: 500 }));
  const status = (await cluster.status(damaged[0])) ?? assert.fail();
  const user = { enforcedPermissions: { mayAll: () => false } } as unknown as Parameters<
    typeof visibleStatus
  >[1];
  assert.match(JSON.stringify(status), /small/);
  assert.doesNotMatch(JSON.stringify(visibleStatus(status, user)), /small/);
  for (const id of damaged)
    await untilIntegrity(cluster, id, ({ repairObstacle }) => /found 1/.test(repairObstacle));
  const { code, stdout } = await runAsAdmin(cluster, 'status');
  assert.equal(code, 3);
  assert.match(stdout, /is damaged and refuses requests: .*; it cannot repair itself yet/);
  assert.match(
    (await runAsAdmin(cluster, 'recover', String(sound), '--yes')).stderr,
    /#a-majority-is-damaged/,
  );

  assert.deepEqual(await cluster.kill('SIGTERM', ...damaged), [0, 0]);
  for (const id of damaged) cluster.configure(id, { electionTimeoutMs: 50, heartbeatIntervalMs: 10 });
  cluster.start(...damaged);
  assert.deepEqual(await Promise.all(damaged.map((id) => cluster.exitOf(id))), [3, 3]);
  for (const id of damaged) assert.deepEqual(copiesOf(cluster, id), []);

  // A supervisor may keep restarting the damaged servers.
  for (const id of damaged) cluster.configure(id, {});
  cluster.start(...damaged);
  const recovery = await runAsAdmin(cluster, 'recover', String(sound), '--yes');
  assert.equal(recovery.code, 0, recovery.stderr);
  await cluster.kill('SIGKILL', ...damaged);
  for (const id of damaged) cluster.startRebuild(id);
  await whole(cluster);
  await using rebuilt = await connectTo(cluster, [damaged[0]]);
  assert.equal((await rebuilt.get('small'))?.string(), SMALL);
  assert.equal((await rebuilt.get('after'))?.string(), '1');
});

test(
  'a repair waits for disk space, on the damaged server and in the remaining quorum',
  { skip: cannotMount() },
  async () => {
    await using cluster = await createWithTls('raft', SCRUBBED);
    using own = SmallDisk.mount(pathIn(cluster, 0), 256);
    using other = SmallDisk.mount(pathIn(cluster, 1), 256);
    await startWithData(cluster);
    other.keepFull();
    await using db = await connectTo(cluster, [2]);
    await db.put('more', LARGE);
    await untilIn(cluster, 'a checkpoint fails', async () => Boolean((await cluster.status(1))?.refusal));
    await flipLog(cluster, 0);
    await untilIntegrity(cluster, 0, ({ repairObstacle }) => /found 1/.test(repairObstacle));
    own.keepFull();
    other.free();
    await untilIntegrity(cluster, 0, ({ repairObstacle }) => /MiB more disk space/.test(repairObstacle));
    assert.deepEqual(copiesOf(cluster, 0), []);
    own.free();
    await repaired(cluster, 0, /\.wal/);
  },
);

test('a single server reports a damaged log and serves on, but stops for a damaged state', async () => {
  const [HttpPort] = await freePorts(1);
  await using cluster = await ProcessCluster.create(1, SCRUBBED, () => ({ HttpPort }));
  const directory = join(cluster.folder, 'data', 'server-0');
  const data = join(directory, 'state', 'state-1', 'data.mdb');
  const metrics = async (): Promise<string> => (await fetch(`http://127.0.0.1:${HttpPort}/metrics`)).text();
  cluster.startAll();
  await cluster.leader();
  await until('a scrub is complete', async () =>
    /^kvraft_scrub_timestamp_seconds [1-9]/m.test(await metrics()),
  );
  assert.match(await metrics(), /^kvraft_damaged 0/m);
  assert.equal(fs.statSync(join(directory, 'starts')).size, 0);
  flipBit(join(directory, 'log', '0000000001.wal'), 600);
  await until('the damage is reported', async () => /^kvraft_damaged 1/m.test(await metrics()));
  const client = await cluster.client(0);
  assert.match(await client.set('small', Buffer.from(SMALL)), /^OK/);
  client.close();
  await until('the value is stored', async () => offsetsOf(data, SMALL).length > 0);
  const offsets = offsetsOf(data, SMALL);
  for (const at of offsets) flipBit(data, at);
  assert.equal(await cluster.exitOf(0), 3);
  assert.ok(fs.existsSync(data));

  // The verdict holds even if the next start would not find the damage.
  for (const at of offsets) flipBit(data, at);
  flipBit(join(directory, 'log', '0000000001.wal'), 600);
  cluster.start(0);
  assert.equal(await cluster.exitOf(0), 3);
  assert.match(cluster.logs.get(0) ?? '', /recorded in .*distrusted-/);
  cluster.configure(0, { scrubIntervalMs: 0 });
  cluster.start(0);
  await cluster.leader();
});
