import assert from 'node:assert/strict';
import fs, { existsSync, mkdirSync, readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { aofOf, directoryWith, multiPart } from '#test/support/aof.js';
import { fileOf } from '#test/support/rdb.js';
import { silentLogger } from '../../base/logger.ts';
import { hasGuard } from '../../migration/aof/guard.ts';
import { SECRET_FILE } from '../config/new-config.ts';
import { fileToLoad, fingerprintsOf } from './redis-files.ts';
import { digestOf } from './replicas/position.ts';
import { archiveFiles } from './save-files.ts';
import { isGuarded, placeGuard, removeGuard } from './start-guard.ts';
import { translate } from './translate.ts';
import { Volume } from './volume.ts';

const LAYOUTS = {
  'a snapshot': [{ 'dump.rdb': fileOf('') }, 'no', '10'],
  'the append-only file of Redis 7': [multiPart(fileOf(''), aofOf('SET a 1')), 'yes', '10'],
  'the append-only file of Redis 6': [{ 'appendonly.aof': fileOf('') }, 'yes', '9'],
} as const;

async function loaded(
  t: TestContext,
  [files, appendOnly, rdbVersion]: (typeof LAYOUTS)[keyof typeof LAYOUTS],
) {
  const directory = directoryWith(t, files);
  for (const name of ['single-server', 'server-0'])
    mkdirSync(join(directory, 'kvraft', name), { recursive: true });
  for (const name of ['config.json', SECRET_FILE])
    writeFileSync(join(directory, 'kvraft', 'single-server', name), '');
  const [volume, { files: names }] = [
    new Volume(directory),
    translate(['--appendonly', appendOnly], directory),
  ];
  volume.recordSync({ files: await fingerprintsOf(directory, names), names, rdbVersion });
  return { directory, volume, names };
}

/** The files outside kvraft's directory, with their contents. */
const contentsOf = (directory: string): string[][] =>
  readdirSync(directory, { recursive: true, encoding: 'utf8' })
    .filter((name) => !name.startsWith('kvraft'))
    .sort()
    .map((name) => [
      name,
      statSync(join(directory, name)).isFile() ? readFileSync(join(directory, name), 'latin1') : '',
    ]);

const CHANGES = [
  'appendFileSync',
  'ftruncateSync',
  'mkdirSync',
  'renameSync',
  'rmdirSync',
  'rmSync',
  'writeFileSync',
] as const;

/** Lets every change of a file fail after the first `count`, as after a crash or on a full disk. Returns whether one has failed. */
function interrupted(t: TestContext, count: number, work: () => void): boolean {
  let left = count;
  for (const name of CHANGES) {
    const original = fs[name] as (...args: unknown[]) => unknown;
    t.mock.method(fs, name, (...args: unknown[]) =>
      left-- > 0 ? original(...args) : assert.fail('crashed'),
    );
  }
  syncBuiltinESMExports();
  try {
    work();
  } catch (error) {
    if (left >= 0) throw error;
  } finally {
    t.mock.restoreAll();
    syncBuiltinESMExports();
  }
  return left < 0;
}

for (const [name, layout] of Object.entries(LAYOUTS)) {
  test(`kvraft reads ${name} as if it had no guard`, async (t) => {
    const { directory, volume, names } = await loaded(t, layout);
    const read = async (): Promise<unknown> => {
      const file = (await fileToLoad(directory, names, [], silentLogger)) ?? '';
      const hashes = (await fingerprintsOf(directory, names)).map(({ hash }) => hash);
      return [file, hashes, await digestOf(directory, 0).then(({ sums }) => sums)];
    };
    const before = await read();
    placeGuard(volume, names);
    assert.ok(isGuarded(directory, names));
    assert.equal(hasGuard(join(directory, 'appendonly.aof')), layout[2] === '9');
    assert.deepEqual(await read(), before);
  });

  test(`a crash at any step of guarding ${name} is no change, and the files return unchanged`, async (t) => {
    for (let count = 0, hasCrashed = true; hasCrashed; count++) {
      const { directory, volume, names } = await loaded(t, layout);
      const before = contentsOf(directory);
      hasCrashed = interrupted(t, count, () => {
        placeGuard(volume, names);
        removeGuard(directory, names, volume);
      });
      const { changed, restored } = await new Volume(directory).compare(names);
      assert.deepEqual([changed, restored], [[], []]);
      placeGuard(volume, names);
      assert.ok(isGuarded(directory, names));
      removeGuard(directory, names, volume);
      assert.deepEqual(contentsOf(directory), before);
    }
  });
}

test("the guard stays at every step of moving Redis's files aside, and the archive has them unchanged", async (t) => {
  for (let count = 0, hasCrashed = true; hasCrashed; count++) {
    const { directory, volume, names } = await loaded(t, LAYOUTS['the append-only file of Redis 7']);
    const before = contentsOf(directory);
    placeGuard(volume, names);
    let archive = '';
    hasCrashed = interrupted(t, count, () => void (archive = archiveFiles(volume, ['appendonlydir'])));
    assert.ok(isGuarded(directory, names));
    assert.deepEqual((await volume.compare(names)).changed, []);
    if (hasCrashed) continue;
    assert.deepEqual(contentsOf(archive), before);
    removeGuard(directory, names, volume);
    assert.ok(!existsSync(join(directory, 'appendonlydir')));
  }
});

test('release 6 finds the guard in the record, and moves it aside with the files', async (t) => {
  const { directory, volume, names } = await loaded(t, LAYOUTS['a snapshot']);
  volume.updateRecord({ isWriteBack: true });
  const stored = JSON.parse(
    readFileSync(join(directory, 'kvraft', 'single-server', 'redis.json'), 'utf8'),
  ) as Volume['record'];
  assert.deepEqual(
    [stored.isWriteBack, stored.files.map((file) => file.name)],
    [false, [names.snapshot, 'appendonlydir/appendonly.aof.manifest']],
  );
  assert.deepEqual([volume.record.isWriteBack, volume.record.files.length], [true, 1]);
});
