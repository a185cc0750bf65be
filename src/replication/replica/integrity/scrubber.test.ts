import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Scrub } from '../../../common/damage.ts';
import { silentLogger } from '../../../base/logger.ts';
import { FailureLog } from '../../../common/failure-log.ts';
import { nodeClock } from '../../../base/node-clock.ts';
import { createPrng } from '../../../base/prng.ts';
import { Scrubber } from './scrubber.ts';

interface Files {
  readonly stepBytes?: number;
  readonly stepMs?: number;
  /** The error codes with which reading the log and the entries fails. */
  readonly log?: string;
  readonly entries?: string;
}

/** Runs one pass of 300 steps in virtual time. */
function scrubbed({ stepBytes = 1, stepMs = 0, log, entries }: Files) {
  const intervalMs = 100_000;
  let nowMs = 0;
  const timers: { delayMs: number; callback: () => void }[] = [];
  const events: string[] = [];
  const logger = FailureLog.of({ ...silentLogger, warn: () => events.push('warned') }, nodeClock);
  function* scrub(code?: string): Scrub {
    if (code !== undefined) throw Object.assign(new Error(code), { code });
    for (let step = 0; step < 100; step++, nowMs += stepMs) yield stepBytes;
  }
  const scrubber = new Scrubber({
    identity: { verify: () => undefined },
    wal: { scrub: () => scrub(log) },
    store: { scrubEntries: () => scrub(entries), scrubFiles: scrub, fail: () => events.push('failed') },
    damage: { report: () => events.push('reported') },
    logger,
    clock: {
      ...nodeClock,
      monotonicMs: () => nowMs,
      setTimer(delayMs, callback) {
        timers.push({ delayMs, callback });
        return { cancel: () => undefined };
      },
    },
    prng: createPrng(1),
    intervalMs,
  });
  scrubber.start();
  timers.shift()?.callback();
  for (const { delayMs, callback } of timers) {
    if (delayMs >= 10_000) break;
    nowMs += delayMs;
    callback();
  }
  const retry = (): void => {
    entries = undefined;
    assert.ok(timers.at(-1)!.delayMs <= 20_000);
    timers.at(-1)!.callback();
  };
  return {
    logger,
    retry,
    tookMs: nowMs,
    events,
    bytes: scrubber.bytes,
    isComplete: scrubber.completedAtMs !== null,
  };
}

test('a scrub reads about 8 MB per second, and takes at most 2% of the time on a slow disk', () => {
  const { tookMs, bytes, isComplete } = scrubbed({ stepBytes: 80_000 });
  assert.deepEqual([Math.round(tookMs / 1_000), bytes, isComplete], [3, 24_000_000, true]);
  assert.ok((300 * 4) / scrubbed({ stepMs: 4 }).tookMs < 0.021);
});

test('an unreadable file is damage, but a lack of file descriptors is not', () => {
  for (const [files, event] of [
    [{ log: 'EIO' }, 'reported'],
    [{ entries: 'EIO' }, 'failed'],
    [{ entries: 'EMFILE' }, 'warned'],
  ] as const) {
    const { events, isComplete } = scrubbed(files);
    assert.deepEqual([events, isComplete], [[event], false]);
  }
});

test('a scrub that cannot read is reported, and is repeated soon', () => {
  const { logger, retry } = scrubbed({ entries: 'EACCES' });
  assert.deepEqual(logger.current, [{ task: 'scrub', cause: 'cannot scrub the data: EACCES', count: 1 }]);
  retry();
  assert.deepEqual(logger.current, []);
});
