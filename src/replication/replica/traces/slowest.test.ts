import assert from 'node:assert/strict';
import { test } from 'node:test';
import { createPrng } from '../../../base/prng.ts';
import { Slowest } from './traces.ts';

interface Request {
  readonly totalMs: number;
  readonly index: number;
}

test('the slowest requests and one ordinary request are kept for every ten seconds', () => {
  const prng = createPrng(5);
  const slowest = new Slowest<Request>();
  const all: Request[] = [];
  for (let index = 0; index < 2_000; index++) {
    const request = { index, totalMs: prng.float() * 100 };
    all.push(request);
    if (slowest.wants(request.totalMs, index * 10)) slowest.add(request, index * 10);
  }
  const expected = [all.slice(0, 1_000), all.slice(1_000)].flatMap(([first, ...others]) => [
    first,
    ...others.toSorted((a, b) => a.totalMs - b.totalMs).slice(-4),
  ]);
  assert.deepEqual(slowest.all(20_000), expected);
});

test('of the requests with the same index, only the slowest is kept', () => {
  const slowest = new Slowest<Request>();
  slowest.add({ index: 1, totalMs: 1 }, 0);
  for (const totalMs of [5, 9, 7]) slowest.add({ index: 2, totalMs }, 1);
  assert.deepEqual(slowest.all(1), [
    { index: 1, totalMs: 1 },
    { index: 2, totalMs: 9 },
  ]);
});

test('requests older than ten minutes are dropped', () => {
  const slowest = new Slowest<Request>();
  for (let minute = 0; minute < 30; minute++)
    slowest.add({ index: minute, totalMs: minute }, minute * 60_000);
  assert.equal(slowest.all(30 * 60_000).length, 10);
  assert.equal(slowest.all(60 * 60_000).length, 0);
});
