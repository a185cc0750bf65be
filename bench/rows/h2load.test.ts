import assert from 'node:assert/strict';
import { test } from 'node:test';
import { parseH2load } from './h2load.ts';

const summary = (outcomes: string, dataBytes: number): string => `
finished in 2.00s, 500.00 req/s, 30.00KB/s
requests: 1000 total, 1050 started, 1000 done, ${outcomes}, 0 timeout
status codes: 1000 2xx, 0 3xx, 0 4xx, 0 5xx
traffic: 60.00KB (61440) total, 4.00KB (4096) headers (space savings 90.00%), 29.30KB (${dataBytes}) data
`;

test('a run of h2load fails if a request got an HTTP error or a gRPC error', () => {
  const succeeded = '1000 succeeded, 0 failed, 0 errored';
  assert.deepEqual(parseH2load(summary(succeeded, 30_000), 25), { operations: 1_000, perSecond: 500 });
  assert.throws(() => parseH2load(summary(succeeded, 29_970), 25), /1 of 1000 requests got a gRPC error/);
  assert.throws(
    () => parseH2load(summary('990 succeeded, 10 failed, 0 errored', 30_000), 25),
    /h2load failed/,
  );
  assert.throws(() => parseH2load('', 25), /h2load failed/);
});
