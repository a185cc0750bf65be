import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { test } from 'node:test';
import { promisify } from 'node:util';
import type { Allocations } from './allocations.ts';

/** In MiB; large enough that no garbage collection runs during the measurement. */
const YOUNG_GENERATION = 256;
const REQUESTS = 4_000;

async function allocations(work: string, waste = 0): Promise<number> {
  const { stdout } = await promisify(execFile)(process.execPath, [
    ...[
      '--expose-gc',
      // Optimized code allocates less, so the time of optimization must not depend on machine load.
      '--no-concurrent-recompilation',
      `--min-semi-space-size=${YOUNG_GENERATION}`,
      `--max-semi-space-size=${YOUNG_GENERATION}`,
    ],
    join(import.meta.dirname, 'allocations.js'),
    ...[work, '50', '16', String(REQUESTS), String(waste)],
  ]);
  const { heapBytes, collections } = JSON.parse(stdout) as Allocations;
  assert.equal(collections, 0, 'a garbage collection invalidated the measurement');
  return heapBytes;
}

/**
 * Heap bytes per request on three servers, including the simulated disks. The limits leave at least 25%
 * headroom on Node.js 26, because its versions differ.
 */
const WRITE_BYTES_MAX = 7_300;
const READ_BYTES_MAX = 1_600;
/** Extra objects per operation in the simulated regression. */
const WASTE = 100;

test('writes and reads stay within their allocation limits, and extra allocations are detected', async () => {
  const [write, read] = await Promise.all([allocations('write'), allocations('read')]);
  assert.ok(write > 0 && write <= WRITE_BYTES_MAX, `a write: ${write} bytes`);
  assert.ok(read > 0 && read <= READ_BYTES_MAX, `a read: ${read} bytes`);
  const [wasted, wastedRead] = await Promise.all([allocations('write', WASTE), allocations('read', WASTE)]);
  assert.ok(wasted > WRITE_BYTES_MAX, `a wasteful write: ${wasted} bytes`);
  assert.ok(wastedRead > READ_BYTES_MAX, `a wasteful read: ${wastedRead} bytes`);
});
