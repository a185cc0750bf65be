import assert from 'node:assert/strict';
import { getEventListeners } from 'node:events';
import { test } from 'node:test';
import { onAbort } from './on-abort.ts';

test('all registered callbacks run on abort, through a single listener', () => {
  const { signal, abort } = controller();
  const reported: number[] = [];
  const forget = Array.from({ length: 100 }, (_, i) => onAbort(signal, () => reported.push(i)));
  assert.equal(getEventListeners(signal, 'abort').length, 1);
  for (const each of forget.slice(2)) each();
  abort();
  assert.deepEqual(reported, [0, 1]);
});

test('removing the last callback removes the listener, and the signal can be used again', () => {
  const { signal, abort } = controller();
  const first = onAbort(signal, () => assert.fail('a removed callback was called'));
  first();
  assert.equal(getEventListeners(signal, 'abort').length, 0);
  let reported = 0;
  onAbort(signal, () => reported++);
  first();
  abort();
  assert.equal(reported, 1);
});

function controller(): { readonly signal: AbortSignal; readonly abort: () => void } {
  const made = new AbortController();
  return { signal: made.signal, abort: () => made.abort() };
}
