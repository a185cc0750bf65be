import assert from 'node:assert/strict';
import { test } from 'node:test';
import { pause, poll, repeat, retry } from './retry.ts';

const faultOf = (error: unknown) => (error instanceof RangeError ? error.message : null);

test('retry reports each fault, backs off, and ends the fault when an attempt succeeds', async () => {
  const events: unknown[] = [];
  const result = await retry(
    async ({ failures }) => {
      if (failures < 2) throw new RangeError(`busy ${failures}`);
      return false;
    },
    { faultOf, onFault: (fault) => events.push(fault), delayMs: (failures) => (events.push(failures), 0) },
  );
  assert.equal(result, false);
  assert.deepEqual(events, ['busy 0', 1, 'busy 1', 2, null]);
});

test('an attempt that keeps running ends the fault and the backoff when it recovers', async () => {
  const events: unknown[] = [];
  let attempts = 0;
  const stream = retry(
    async ({ recovered }) => {
      if (++attempts === 3) for (let page = 0; page < 2; page++) recovered();
      throw attempts < 4 ? new RangeError('lost') : new TypeError('final');
    },
    { faultOf, onFault: (fault) => events.push(fault), delayMs: (failures) => (events.push(failures), 0) },
  );
  await assert.rejects(stream, TypeError);
  assert.deepEqual(events, ['lost', 1, 'lost', 2, null, 'lost', 1]);
});

test('both callbacks get the number of failures, so a caller can give up', async () => {
  const counts: number[] = [];
  const failing = retry(() => Promise.reject(new RangeError('busy')), {
    delayMs: 0,
    faultOf: (error, failures) => (failures <= 2 ? faultOf(error) : null),
    onFault: (_, failures) => counts.push(failures),
  });
  await assert.rejects(failing, RangeError);
  assert.deepEqual(counts, [1, 2]);
});

test('the signal ends the wait of pause, poll and retry with an error, and repeat without one', async () => {
  const stop = new AbortController();
  const options = { delayMs: 2 ** 40, signal: stop.signal };
  let runs = 0;
  const failing = [
    pause(options.delayMs, options),
    poll(() => void runs++, options),
    retry(() => Promise.reject(new RangeError(`${runs++}`)), { ...options, faultOf }),
  ];
  const repeating = repeat(async () => void runs++, options);
  // A delay that overflowed would have ended before this one.
  await pause(2);
  stop.abort();
  await Promise.all([repeating, ...failing.map((each) => assert.rejects(each, { name: 'AbortError' }))]);
  assert.equal(runs, 3);
});

test('poll returns the first result, even a falsy one, and checks once although the time is up', async () => {
  assert.equal(await poll((attempts) => [false, undefined, 0][attempts], { delayMs: 0 }), 0);
  assert.equal(await poll(() => 'found', { delayMs: 0, timeoutMs: 0 }), 'found');
  assert.equal(await poll(() => false, { delayMs: 1, timeoutMs: 3 }), undefined);
});
