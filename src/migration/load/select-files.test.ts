import assert from 'node:assert/strict';
import { rmSync, utimesSync } from 'node:fs';
import { join, relative } from 'node:path';
import { test } from 'node:test';
import { aofOf, directoryWith, multiPart, savedAt } from '#test/support/aof.js';
import { fileOf } from '#test/support/rdb.js';
import { silentReporter } from '../../common/reporter.ts';
import { selectFiles } from './select-files.ts';

const HOUR_MS = 3_600_000;
const COMMANDS = aofOf('SET k v');
const LOG = multiPart(fileOf(''), COMMANDS);
const PARTS = ['appendonlydir/appendonly.aof.1.base.rdb', 'appendonlydir/appendonly.aof.1.incr.aof'];
const dumpAt = (hours: number): Buffer => fileOf(savedAt(Date.now() + hours * HOUR_MS));

/** Returns the selected files, followed by the warnings. */
async function selected(directory: string, name = ''): Promise<string[]> {
  const [path, warnings] = [join(directory, name), [] as string[]];
  const { files } = await selectFiles(
    { path, name: path },
    { ...silentReporter, warn: (text) => void warnings.push(text) },
  );
  return [...files.map((file) => relative(directory, file.path)), ...warnings];
}

function touch(directory: string, name: string, hours: number): void {
  const time = new Date(Date.now() + hours * HOUR_MS);
  utimesSync(join(directory, name), time, time);
}

test('a directory, its appendonlydir and its manifest select the same files, whatever a rewrite has left', async (t) => {
  const directory = directoryWith(t, {
    ...LOG,
    ...{ 'dump.rdb': dumpAt(-1), 'temp-7.rdb': '', 'temp-rewriteaof-7.aof': '', 'appendonly.aof': COMMANDS },
    ...{ 'appendonlydir/temp-appendonly.aof.manifest': '', 'appendonlydir/appendonly.aof.2.base.rdb': '' },
  });
  for (const name of ['', 'appendonlydir', 'appendonlydir/appendonly.aof.manifest'])
    assert.deepEqual(await selected(directory, name), PARTS);
});

test('the snapshot is used if the first rewrite did not finish', async (t) => {
  const files = { 'other.rdb': dumpAt(-1), 'appendonlydir/temp-appendonly.aof.incr': COMMANDS };
  assert.deepEqual(await selected(directoryWith(t, files)), ['other.rdb']);
});

test('the file of Redis 6 is found while Redis 7 adopts it', async (t) => {
  const files = {
    'appendonly.aof': COMMANDS,
    'appendonlydir/appendonly.aof.manifest': 'file appendonly.aof seq 1 type b\n',
  };
  assert.deepEqual(await selected(directoryWith(t, files)), ['appendonly.aof']);
});

test('a snapshot takes precedence only if both its own time and that of its file are later', async (t) => {
  const directory = directoryWith(t, {
    ...LOG,
    'dump.rdb': dumpAt(1),
    'copied/dump.rdb': dumpAt(-1),
    'copied/appendonly.aof': COMMANDS,
  });
  touch(directory, 'dump.rdb', -1);
  assert.deepEqual(await selected(directory), PARTS);
  touch(directory, 'dump.rdb', 1);
  assert.match((await selected(directory)).join('\n'), /^dump.rdb\n.*saved after the last write/);
  assert.deepEqual(await selected(directory, 'dump.rdb'), ['dump.rdb']);
  touch(directory, 'copied/dump.rdb', 1);
  assert.deepEqual(await selected(directory, 'copied'), ['copied/appendonly.aof']);
});

test('a snapshot beside a newer append-only file gets a warning', async (t) => {
  const directory = directoryWith(t, { ...LOG, 'dump.rdb': dumpAt(-1) });
  assert.match(
    (await selected(directory, 'dump.rdb')).join('\n'),
    /^dump.rdb\n.*can lack the later writes.*manifest$/,
  );
});

test('missing and ambiguous files are refused', async (t) => {
  await assert.rejects(selected(directoryWith(t, { 'redis.conf': '' })), { code: 'NOT_FOUND' });
  await assert.rejects(selected(directoryWith(t, { 'a.rdb': '', 'b.rdb': '' })), /name the one to load/);
  const directory = directoryWith(t, { ...LOG, 'dump.rdb': dumpAt(-1) });
  await assert.rejects(selected(directory, PARTS[1]), /only a part/);
  rmSync(join(directory, PARTS[1]!));
  await assert.rejects(selected(directory), /incr.aof is missing/);
  rmSync(join(directory, 'appendonlydir/appendonly.aof.manifest'));
  await assert.rejects(selected(directory), /manifest is missing/);
});
