import assert from 'node:assert/strict';
import { test } from 'node:test';
import { checkSaved, expire, set } from '#test/support/state/kv.js';
import { Redis } from '#test/support/state/redis/redis.js';
import type { QuotaLimits } from '../../api/access-change.ts';
import type { SpaceLevel } from '../../common/state-machine.ts';
import { decodeCommand, encodeCommand } from '../commands.ts';

const DISK_BYTES = 160_000;
/** With its key, each value takes 1,000 bytes. */
const VALUE = 'v'.repeat(990);

class Cache extends Redis {
  readonly machine = this.opened.machine;
  /** The disk space that the eviction of a key frees. */
  freedBytesPerKey = 1_000;
  #keys = 0;

  constructor(limits: QuotaLimits = { bytes: 1e9, evict: 'volatile-lru' }) {
    super();
    this.client.do(1, { op: 'access', change: { action: 'set-quota', prefix: 'c/', ...limits } });
    this.machine.space.fitTo(DISK_BYTES, 0);
    this.settle();
    this.fill(100);
  }

  put(ttlMs = 1e9): string {
    return this.client.do(this.nowMs, set(`c/${String(this.#keys++).padStart(8, '0')}`, VALUE, { ttlMs }))
      .status;
  }

  /** Writes without letting time pass. */
  fill(count: number, ttlMs?: number): void {
    for (let at = 0; at < count; at++) {
      assert.equal(this.put(ttlMs), 'ok');
      this.runDue();
    }
  }

  runDue(): void {
    while ((this.machine.nextDeadlineMs() ?? Infinity) <= this.nowMs) expire(this.machine, this.nowMs);
  }

  /** Returns the number of keys after this level has lasted for some seconds. */
  after(level: SpaceLevel, seconds = 0): number {
    this.machine.space.report(level, level);
    this.runDue();
    for (let second = 0; second < seconds; second++) {
      this.nowMs += 1_000;
      this.machine.space.fitTo(DISK_BYTES, this.freedBytesPerKey * (this.#keys - this.machine.keyCount));
      this.runDue();
    }
    return this.machine.keyCount;
  }
}

test('a cache stops growing when the disks are short, shrinks while they stay so, and grows again afterwards', () => {
  const cache = new Cache();
  assert.equal(cache.after('short'), 100);
  assert.equal(cache.machine.eviction.lastForDisk, null);
  cache.fill(50);
  assert.equal(cache.machine.keyCount, 100);
  assert.equal(cache.machine.eviction.lastForDisk!.limitBytes, 100_000);
  assert.equal(cache.after('short', 1), 93);
  checkSaved(cache.opened);
  cache.machine.load();
  cache.after('ample');
  cache.fill(50);
  assert.equal(cache.machine.keyCount, 143);
});

test('a shortage that lasts leaves a small cache, and all keys that the policy does not cover', () => {
  const cache = new Cache();
  cache.fill(20, 0);
  assert.equal(cache.after('nearly-full', 100), 20 + 10);
});

test('eviction stops on a nearly full disk on which it frees nothing, and continues once it does', () => {
  const cache = new Cache();
  cache.freedBytesPerKey = 0;
  const kept = cache.after('nearly-full', 100);
  assert.ok(kept > 66 && kept <= 75, `${kept} keys`);
  assert.equal(cache.after('nearly-full', 100), kept);
  cache.freedBytesPerKey = 1_000;
  assert.equal(cache.after('nearly-full', 100), 10);
});

test('writes wait for eviction once they are an eighth above the limit', () => {
  const cache = new Cache();
  cache.after('short');
  assert.equal(Array.from({ length: 20 }, () => cache.put()).indexOf('deferred'), 13);
});

test('nothing is evicted under a policy without a limit', () => {
  assert.equal(new Cache({ evict: 'allkeys-lru' }).after('short', 5), 100);
  const command = { command: 'expire', diskLimit: 0 } as const;
  assert.deepEqual(decodeCommand(encodeCommand(command)), command);
});
