import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { setImmediate as nextTurn } from 'node:timers/promises';
import type { Clock } from '../../base/clock.ts';
import { FailureLog } from '../../common/failure-log.ts';
import { RELEASE } from '../../common/releases.ts';
import type { RedisHost } from '../../server/ports/redis-host.ts';
import type { StateDump } from '../../state/backup/dump.ts';
import { SECRET_FILE } from '../config/new-config.ts';
import { planLoad } from './first-load.ts';
import { fingerprintsOf } from './redis-files.ts';
import { Saves } from './saves.ts';
import { isGuarded } from './start-guard.ts';
import { translate } from './translate.ts';
import { Volume } from './volume.ts';

const ignore = (): void => undefined;

/** A loaded volume, and a server whose dump is the text of its version. Time passes only in `pass`, `onChunk` and `openingMs`. */
async function stageAt(t: TestContext, release: number, flags: readonly string[]) {
  const parent = mkdtempSync(join(tmpdir(), 'kvraft-test-'));
  t.after(() => rmSync(parent, { recursive: true }));
  const directory = join(parent, 'data');
  for (const name of ['single-server', 'server-0'])
    mkdirSync(join(directory, 'kvraft', name), { recursive: true });
  for (const name of ['config.json', SECRET_FILE])
    writeFileSync(join(directory, 'kvraft', 'single-server', name), '');
  writeFileSync(join(directory, 'dump.rdb'), 'original');
  const [volume, translation] = [new Volume(directory), translate(flags, directory)];
  volume.recordSync({
    files: await fingerprintsOf(directory, translation.files),
    version: 0,
    rdbVersion: '10',
  });
  const state = {
    nowMs: 0,
    version: 0,
    expiries: 0,
    release,
    freeBytes: Infinity,
    openingMs: 0,
    openDumps: 0,
    hasQuorum: true,
    onChunk: ignore,
    onTimer: ignore,
  };
  const clock = {
    monotonicMs: () => state.nowMs,
    wallMs: () => state.nowMs,
    setTimer: (_, callback) => ((state.onTimer = callback), { cancel: ignore }),
  } as Clock;
  const host: RedisHost = {
    async openDump() {
      state.nowMs += state.openingMs;
      const chunks = [Buffer.from('version '), Buffer.from(String(state.version))];
      const next = (): Buffer | null => (state.onChunk(), chunks.shift() ?? null);
      const totals = { keys: 1, estimatedBytes: 100, rdbVersion: 9, neededRdbVersion: 9 };
      state.openDumps++;
      return { version: state.version, totals, next, close: () => void state.openDumps-- } as StateDump;
    },
    disk: () => ({ freeBytes: state.freeBytes, reserveBytes: 10, stateBytes: 0 }),
    catchUp: () => Promise.resolve(state.hasQuorum),
    traffic: () => 0,
    hasSentinels: () => false,
    writes: () => state.version - state.expiries,
    drainClients: () => Promise.resolve(),
    admitClients: ignore,
    finishCheckpoint: () => Promise.resolve(),
  };
  const warnings: string[] = [];
  const warn = (_fields: unknown, message: string): void => void warnings.push(message);
  const logger = FailureLog.of({ debug: ignore, info: ignore, warn, error: ignore }, clock);
  const server = Object.assign(state, { redisHost: () => host });
  const saves = new Saves({ volume, translation, server, clock, logger, onShutdown: ignore });
  const read = (...path: string[]): string => readFileSync(join(directory, ...path), 'utf8');
  return {
    ...{ state, saves, volume, logger, warnings, read },
    isGuarded: () => isGuarded(directory, translation.files),
    pass: async (durationMs: number): Promise<string> => {
      state.nowMs += durationMs;
      state.onTimer();
      while (saves.info['rdb_bgsave_in_progress'] === 1) await nextTurn();
      return read('dump.rdb');
    },
    replaced: () =>
      readdirSync(join(volume.volume, 'replaced')).map((name) =>
        read('kvraft', 'replaced', name, 'dump.rdb'),
      ),
    shell: (script: string) => void execFileSync('sh', ['-ec', script], { cwd: directory }),
    start: (...more: string[]) =>
      planLoad(new Volume(directory), translate([...flags, ...more], directory), logger),
  };
}

const stage = (t: TestContext, ...flags: string[]) => stageAt(t, RELEASE, flags);

test("a rule needs its time and its changes, leaves a break after a long save, and keeps Redis's file", async (t) => {
  const { state, saves, pass, replaced } = await stage(t, '--save', '10 2');
  state.version = 1;
  assert.equal(await pass(20_000), 'original');
  assert.equal(saves.info['rdb_changes_since_last_save'], 1);
  state.version = 2;
  assert.equal(await pass(0), 'version 2');
  state.version = 4;
  assert.equal(await pass(9_000), 'version 2');
  state.onChunk = () => void (state.nowMs += 10_000);
  assert.equal(await pass(1_000), 'version 4');
  state.version = 6;
  assert.equal(await pass(119_000), 'version 4');
  assert.equal(await pass(1_000), 'version 6');
  assert.deepEqual(
    [replaced(), state.openDumps, saves.info['rdb_changes_since_last_save']],
    [['original'], 0, 0],
  );
});

test('the wait for a checkpoint does not lengthen the break after a save', async (t) => {
  const { state, pass } = await stage(t, '--save', '1 1');
  Object.assign(state, { version: 1, openingMs: 60_000 });
  assert.equal(await pass(1_000), 'version 1');
  state.version = 2;
  assert.equal(await pass(1_000), 'version 2');
});

test('an append-only file is brought up to date without rules, hourly and at a stop', async (t) => {
  const { state, saves, pass, read } = await stage(t, '--save', '', '--appendonly', 'yes');
  state.version = 1;
  await pass(3_600_000);
  assert.equal(read('appendonly.aof'), 'version 1');
  state.version = 2;
  await saves.leave('default');
  assert.equal(read('appendonly.aof'), 'version 2');
});

test('the log warns that only saves update an append-only file', async (t) => {
  for (const setting of ['yes', 'no']) {
    const { warnings } = await stage(t, '--appendonly', setting);
    assert.equal(/^appendonly: .*only saves/m.test(warnings.join('\n')), setting === 'yes');
  }
});

test('rewrites without an append-only file leave no copies behind, and do not pass for a BGSAVE', async (t) => {
  const { state, saves, replaced, read } = await stage(t);
  for (let count = 0; count < 2; count++) {
    const lastSaveS = saves.lastSaveS;
    state.nowMs += 5_000;
    const [rewrite, snapshot] = [saves.save('rewrite'), saves.save('bgsave')];
    assert.deepEqual([await rewrite, saves.lastSaveS], ['', lastSaveS]);
    assert.deepEqual([await snapshot, saves.lastSaveS], ['', lastSaveS + 5]);
  }
  assert.deepEqual(replaced(), ['original']);
  assert.throws(() => read('appendonly.aof'), /ENOENT/);
});

test('the rules wait longer after each failure', async (t) => {
  const { state, saves, pass } = await stage(t, '--save', '1 1');
  Object.assign(state, { version: 1, freeBytes: 0 });
  for (let seconds = 0; seconds < 100; seconds++) await pass(1_000);
  assert.equal(saves.info['rdb_saves'], 5);
});

test('a save that would take too much of the disk is a problem, until one succeeds', async (t) => {
  const { state, saves, logger, pass, read } = await stage(t, '--save', '1 1');
  Object.assign(state, { version: 1, freeBytes: 219 });
  assert.equal(await pass(1_000), 'original');
  assert.match(logger.current[0]?.cause ?? '', /too little space/);
  assert.equal(await saves.shutDown(1, 'default', false), false);
  state.freeBytes = 109;
  assert.match(await saves.save('save'), /too little space/);
  state.freeBytes = 110;
  assert.equal(await saves.save('save'), '');
  assert.deepEqual([read('dump.rdb'), logger.current, state.openDumps], ['version 1', [], 0]);
});

test('a requested save replaces one by rule, which lacks its writes', async (t) => {
  const { state, saves, logger, pass, read } = await stage(t, '--save', '1 1');
  let requested: Promise<string> | undefined;
  state.version = 1;
  state.onChunk = () => {
    state.version = 2;
    requested ??= saves.save('save');
  };
  assert.equal(await pass(1_000), 'original');
  assert.deepEqual([await requested, read('dump.rdb'), logger.current], ['', 'version 2', []]);
});

test('a file that is copied into place during a save is not overwritten', async (t) => {
  const { state, saves, volume, read } = await stage(t);
  state.onChunk = () => writeFileSync(join(volume.directory, 'dump.rdb'), 'backup');
  assert.match(await saves.save('save'), /has changed dump\.rdb/);
  assert.equal(read('dump.rdb'), 'backup');
});

const WRITE_BACK = { isAppendOnly: false, choices: [] };
const REPLICA = ['--replicaof', 'primary', '6379'];

/** The steps follow one write. `alone` makes the server lose its quorum. */
const STOPS: readonly (readonly [server: string, steps: string, canRedisStart: boolean])[] = [
  ['single server', 'stop', true],
  ['single server', 'stop expire', true],
  ['single server', 'save nosave', true],
  ['single server', 'nosave', false],
  ['single server', 'fill-disk stop', false],
  ['single server', 'write-back write nosave', false],
  ['member', 'stop', false],
  ['member', 'save nosave', false],
  ['member', 'save alone stop', false],
  ['member', 'write-back alone stop', true],
  ['member', 'write-back expire stop expire', true],
  ['member', 'write-back write stop', false],
  ['member', 'write-back write alone stop', false],
  ['replica', 'nosave', false],
  ['replica', 'write-back expire alone nosave', true],
  ['replica', 'write-back write alone nosave', false],
];

for (const [server, steps, canRedisStart] of STOPS)
  test(`Redis ${canRedisStart ? 'can' : 'cannot'} start after these steps of a ${server}: ${steps}`, async (t) => {
    const { state, saves, volume, ...rest } = await stage(t, ...(server === 'replica' ? REPLICA : []));
    if (server !== 'single server') volume.updateMember({ stage: 'member' });
    const actions: Record<string, () => unknown> = {
      write: () => state.version++,
      expire: () => (state.version++, state.expiries++),
      alone: () => (state.hasQuorum = false),
      'fill-disk': () => (state.freeBytes = 0),
      save: () => saves.save('save'),
      'write-back': () => saves.writeBack(WRITE_BACK),
      stop: () => saves.leave('default'),
      nosave: () => saves.leave('nosave'),
    };
    for (const step of ['write', ...steps.split(' ')]) {
      await actions[step]!();
      assert.ok(rest.isGuarded());
    }
    saves.stopped();
    assert.equal(rest.isGuarded(), !canRedisStart);
  });

test('Redis cannot start without the append-only file that its configuration expects', async (t) => {
  const { state, saves, ...rest } = await stage(t, '--appendonly', 'yes');
  state.version = 1;
  saves.isAppendOnly = false;
  await saves.leave('default');
  saves.stopped();
  assert.deepEqual([rest.read('dump.rdb'), rest.isGuarded()], ['version 1', true]);
});

test('the guard stays if a write completes during the last save', async (t) => {
  for (const isLate of [false, true]) {
    const { state, saves, isGuarded } = await stage(t);
    state.version = 1;
    if (isLate) state.onChunk = () => void (state.version = 2);
    await saves.leave('default');
    saves.stopped();
    assert.equal(isGuarded(), isLate);
  }
});

test('a replica gets its guard when the upgrade is finished', async (t) => {
  const { state, pass, ...rest } = await stageAt(t, 6, REPLICA);
  await pass(500);
  assert.ok(!rest.isGuarded());
  state.release = RELEASE;
  await pass(500);
  assert.ok(rest.isGuarded());
});

test('a guard that cannot be written is a problem, until a retry succeeds', async (t) => {
  const { saves, volume, logger, pass, ...rest } = await stage(t);
  const path = join(volume.directory, 'appendonlydir');
  rmSync(path, { recursive: true });
  writeFileSync(path, '');
  saves.guard();
  assert.equal(logger.current.length, 1);
  rmSync(path);
  await pass(5_000);
  assert.deepEqual([rest.isGuarded(), logger.current], [true, []]);
});

const skip = process.platform === 'win32';

const SCRIPTS: readonly (readonly [script: string, isRestore: boolean])[] = [
  ['cp ../backup dump.rdb', true],
  ['cp -p ../backup dump.rdb', true],
  ['mv ../backup dump.rdb; chmod -R u+r .', true],
  ['chmod -R u+r .', false],
  ['rm dump.rdb', false],
  ['cp -a . ../copy; rm -r ./*; mv ../copy/* .', false],
];

for (const [script, isRestore] of SCRIPTS)
  test(`after ${script}, the start ${isRestore ? 'asks' : 'keeps the data'}`, { skip }, async (t) => {
    const { saves, volume, shell, start } = await stage(t);
    await saves.save('save');
    shell('cp -p dump.rdb ../backup');
    const stoppedAtMs = Date.now() + 1;
    volume.updateRecord({ stoppedAtMs });
    // The clock of a file system is coarser.
    while (Date.now() < stoppedAtMs + 20) await nextTurn();
    shell(script);
    if (!isRestore) return assert.equal(await start(), null);
    assert.match(await saves.save('stop'), /copied into place/);
    const message = await start().then(String, String);
    const [, choice = ''] =
      /dump\.rdb has been copied into place[^]*--use-data (redis-\S+)/.exec(message) ?? [];
    assert.match((await start('--use-data', choice))?.file ?? '', /dump\.rdb$/);
  });

test('a restored snapshot is not silently passed over for the append-only file', { skip }, async (t) => {
  const { saves, volume, shell, start } = await stage(t, '--appendonly', 'yes');
  await saves.save('save');
  volume.mark('unchanged');
  shell('echo backup > dump.rdb');
  const message = await start().then(String, String);
  const [, choice = ''] = /would load appendonly\.aof instead[^]*--use-data (redis-\S+)/.exec(message) ?? [];
  assert.match((await start('--use-data', choice))?.file ?? '', /dump\.rdb$/);
});
