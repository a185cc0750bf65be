import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import fs from 'node:fs';
import os from 'node:os';
import { after, test } from 'node:test';
import type { StoredRecord } from './batch-format.ts';
import { EnvWriter } from './env-writer.ts';
import { openEnv } from './lmdb-env.ts';
import { checkDataFile, DATA_FILE, dataFileBytes } from './lmdb-file.ts';

const root = fs.mkdtempSync(`${os.tmpdir()}/kvraft-data-file-`);
after(() => fs.rmSync(root, { recursive: true }));

const VALUE = new Uint8Array(900);

const records = (first: number, count: number, value: Uint8Array | null): StoredRecord[] =>
  Array.from({ length: count }, (_, i) => ({ key: `k${String(first + i).padStart(6, '0')}`, value }));

/** Opens an environment, commits each batch in one transaction, and closes it. Returns the pages that LMDB has allocated. */
async function commit(directory: string, ...batches: StoredRecord[][]): Promise<PageStats> {
  fs.mkdirSync(directory, { recursive: true });
  const env = openEnv(directory, false);
  const writer = new EnvWriter(directory, env);
  for (const batch of batches) await writer.writeInParts(batch, null);
  const stats = env.getStats() as PageStats;
  await writer.close();
  return stats;
}

type PageStats = Record<'pageSize' | 'lastPageNumber', number>;

test('a file whose last pages LMDB freed without writing them is not taken for truncated', async () => {
  const directory = `${root}/unwritten`;
  const fill = [records(0, 1_000, VALUE), records(1_000, 1_000, VALUE), records(2_000, 712, VALUE)];
  const { pageSize, lastPageNumber } = await commit(directory, ...fill, records(2_311, 401, null));
  // Which deletions leave such a file depends on the page size.
  if (pageSize === 4_096) assert.equal(dataFileBytes(directory), lastPageNumber * pageSize);
  const whole = fs.readFileSync(`${directory}/${DATA_FILE}`);
  assert.equal(checkDataFile(directory), true);
  await commit(directory, records(0, 1, null));
  assert.equal(checkDataFile(directory), true);

  for (const kept of [whole.length - 20 * pageSize, whole.length >> 1]) {
    fs.writeFileSync(`${directory}/${DATA_FILE}`, whole.subarray(0, kept));
    assert.throws(() => checkDataFile(directory), { code: 'STORE_DAMAGED', message: /is truncated/ });
  }
});

test('a file that the writer thread extends during the check is not taken for truncated', async (t) => {
  const directory = `${root}/growing`;
  const path = `${directory}/${DATA_FILE}`;
  await commit(directory, records(0, 10, VALUE));
  const before = fs.readFileSync(path);
  await commit(directory, records(10, 100, VALUE));
  const later = fs.readFileSync(path);
  const { readSync } = fs;
  for (const step of [0, 1]) {
    fs.writeFileSync(path, before);
    const { mock } = t.mock.method(fs, 'readSync');
    const commitFirst = (...parameters: Parameters<typeof readSync>): number => {
      fs.writeFileSync(path, later);
      return readSync(...parameters);
    };
    mock.mockImplementationOnce(commitFirst as typeof readSync, step);
    assert.equal(checkDataFile(directory), true);
    mock.restore();
  }
});

const STARVED = `
  import fs from 'node:fs';
  const [, module, directory] = process.argv;
  const { openEnv } = await import(module);
  const files = [];
  try {
    for (;;) files.push(fs.openSync('/dev/null'));
  } catch {}
  for (;;) {
    fs.closeSync(files.pop());
    try {
      await openEnv(directory, false).close();
      break;
    } catch (error) {
      fs.writeSync(1, error.code + ' ');
    }
  }`;

test('opening an environment with too few file descriptors fails, and can be retried', () => {
  const directory = `${root}/starved`;
  fs.mkdirSync(directory);
  const module = new URL('lmdb-env.js', import.meta.url).href;
  const command = 'ulimit -c 0; ulimit -n 64; exec "$0" --input-type=module -e "$@"';
  const output = execFileSync('sh', ['-c', command, process.execPath, STARVED, module, directory]);
  assert.match(output.toString(), /^(NO_SPACE )+$/);
});
