import assert from 'node:assert/strict';
import { test } from 'node:test';
import { batch, DIRECTORY, entry, imageVfs, WalBench } from '#test/support/storage/wal/wal-bench.js';
import { retainedBytes } from '#test/support/retained-bytes.js';
import { dumpWal } from './dump.ts';
import { BASE_RECORD_BYTES, SEGMENT_HEADER_BYTES } from './format.ts';
import { readLog } from './recovery.ts';
import { segmentName } from './segment.ts';
import type { Vfs } from './vfs.ts';

const MIB = 1024 * 1024;
const PATH = `${DIRECTORY}/${segmentName(1)}`;
const BATCH_ENTRIES = 1_000;

/** The files of a log whose first segment, of 2 MiB, has all of the entries. */
function logOf(count: number): Map<string, Uint8Array> {
  const bench = new WalBench({ segmentBytes: 32 * MIB });
  for (let first = 1; first <= count; first += BATCH_ENTRIES) {
    let isDone = false;
    const entries = Array.from({ length: BATCH_ENTRIES }, (_, at) => entry(first + at, 1, ''));
    bench.wal.append(batch(entries), () => (isDone = true));
    bench.until(() => isDone);
  }
  bench.close();
  const vfs = bench.disk.peek();
  const paths = vfs.list(DIRECTORY).map((name) => `${DIRECTORY}/${name}`);
  return new Map(paths.map((path) => [path, Buffer.from(vfs.readFile(path))]));
}

/** The memory that a reader of the log holds when it first reaches the end of the first segment. */
function memoryAtEnd(image: ReadonlyMap<string, Uint8Array>, read: (vfs: Vfs) => void): number {
  const vfs = imageVfs(image);
  const before = retainedBytes();
  let grown: number | undefined;
  const openReader: Vfs['openReader'] = (path) => {
    const reader = vfs.openReader(path);
    return {
      size: () => reader.size(),
      close: () => reader.close(),
      read(bytes, position) {
        if (path === PATH && position + bytes.length >= reader.size()) grown ??= retainedBytes() - before;
        return reader.read(bytes, position);
      },
    };
  };
  read({ ...vfs, openReader });
  return grown ?? assert.fail('the segment was read to its end');
}

for (const count of [2_000, 20_000])
  test(`recovery and the dump keep nothing for each of ${count} records, whether they are intact or follow damage`, () => {
    const image = logOf(count);
    const check = (what: string, read: (vfs: Vfs) => void): void => {
      const bytes = memoryAtEnd(image, read);
      assert.ok(bytes < MIB, `${what}: ${bytes} bytes for ${count} records`);
    };
    check('recovery', (vfs) => assert.equal(readLog(vfs, DIRECTORY).recovered.lastIndex, count));
    check('dump', (vfs) => {
      for (const line of dumpWal(vfs, DIRECTORY)) assert.notEqual(line, '');
    });
    const { segments } = readLog(imageVfs(image), DIRECTORY);
    const firstEntry = SEGMENT_HEADER_BYTES + BASE_RECORD_BYTES;
    const firstBatchEnd = firstEntry + (((segments[0]?.end ?? 0) - firstEntry) * BATCH_ENTRIES) / count;
    (image.get(PATH) as Uint8Array)[firstEntry]! ^= 1;
    const message = new RegExp(
      `a later record in .* says that the log was durable up to byte ${firstBatchEnd}\\b`,
    );
    check('damage', (vfs) => assert.throws(() => readLog(vfs, DIRECTORY), { code: 'LOG_DAMAGED', message }));
  });
