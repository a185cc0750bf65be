import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Op } from '../../api/ops.ts';
import type { PageStore } from '../pages/pages.ts';
import { BatchCache } from './batch-cache.ts';

const REDIS: Op = { op: 'redis', request: null };

function setUp() {
  const pages = { releases: 0, endBatch: (): void => void pages.releases++ };
  const cache = new BatchCache(pages as unknown as PageStore);
  const run = (request: () => void, next: Op | undefined): void => {
    const apply = () => {
      request();
      return { status: 'ok', version: 0 } as const;
    };
    cache.run(apply, REDIS, next);
  };
  return { pages, cache, run };
}

for (const [when, outcome, next, isKept] of [
  ['between committed requests', 'commit', REDIS, true],
  ['after a request that does not commit', 'abort', REDIS, false],
  ['after a flush', 'flush', REDIS, false],
  ['before an operation of another protocol', 'commit', { op: 'flush' }, false],
  ['at the end of the batch', 'commit', undefined, false],
] as const) {
  test(`keys and pages are ${isKept ? 'kept' : 'released'} ${when}`, () => {
    const { pages, cache, run } = setUp();
    let slots: unknown;
    run(() => {
      slots = cache.begin(false);
      if (outcome !== 'abort') cache.commit([], outcome === 'flush');
    }, next);
    assert.equal(pages.releases, isKept ? 0 : 1);
    run(() => assert.equal(cache.begin(false) === slots, isKept), undefined);
  });
}

test('the pages are released even if the last request is not executed', () => {
  const { pages, run } = setUp();
  run(() => undefined, REDIS);
  assert.equal(pages.releases, 0);
  run(() => undefined, undefined);
  assert.equal(pages.releases, 1);
});

test('the keys cannot be used outside an operation', () => {
  assert.throws(() => setUp().cache.begin(false), /inside BatchCache.run/);
});
