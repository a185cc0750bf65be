import assert from 'node:assert/strict';
import { test } from 'node:test';
import { createPrng } from '../../base/prng.ts';
import { reconnectDelayMs } from './backoff.ts';

test('the reconnect delay doubles from 50 ms to 2 s, with jitter of up to half', () => {
  const prng = createPrng(1);
  assert.equal(reconnectDelayMs(0, prng), 0);
  for (const [failures, longest] of [
    [1, 50],
    [2, 100],
    [6, 1_600],
    [7, 2_000],
    [1_000_000, 2_000],
  ] as const) {
    const delays = Array.from({ length: 200 }, () => reconnectDelayMs(failures, prng));
    assert.ok(Math.min(...delays) >= longest / 2 && Math.min(...delays) < longest * 0.6);
    assert.ok(Math.max(...delays) <= longest && Math.max(...delays) > longest * 0.9);
  }
});
