import assert from 'node:assert/strict';
import { test } from 'node:test';
import { memoryLeftForFiles, memoryOfFiles } from './memory-files.ts';

const MIB = 2 ** 20;
const skip = process.platform !== 'linux';

const tmpfs = (mib: number, usedMib = 0) => ({
  type: 0x0102_1994,
  bsize: MIB,
  blocks: mib,
  bfree: mib - usedMib,
});
const disk = { ...tmpfs(8_192), type: 0xef53 };

test('files on a tmpfs get the memory that the process does not need, up to its size', { skip }, () => {
  const shareOf = (limitMib: number, space = tmpfs(65_536)): number =>
    memoryOfFiles(space, limitMib * MIB) / MIB;
  assert.deepEqual(
    [256, 384, 512, 4_096, 32_768].map((mib) => shareOf(mib)),
    [64, 128, 256, 3_072, 29_696],
  );
  assert.deepEqual([shareOf(512, tmpfs(64)), shareOf(512, tmpfs(0)), shareOf(512, disk)], [64, 256, 0]);
});

test('the files of other control groups take none of that memory', { skip }, () => {
  const leftOn = (space: typeof disk, chargedMib: number | null): number =>
    memoryLeftForFiles(space, 512 * MIB, () => (chargedMib === null ? null : chargedMib * MIB)) / MIB;
  assert.equal(leftOn(tmpfs(8_192, 2_000), 56), 200);
  assert.equal(leftOn(tmpfs(8_192, 100), null), 156);
  assert.equal(leftOn(tmpfs(512, 100), 0), 156, 'the volume of a pod whose container has restarted');
  assert.equal(leftOn(tmpfs(8_192, 300), 300), 0);
  assert.deepEqual([leftOn(tmpfs(64, 10), 10), leftOn(disk, 0)], [Infinity, Infinity]);
});
