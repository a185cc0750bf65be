import assert from 'node:assert/strict';
import { test } from 'node:test';
import { createPrng } from '../../base/prng.ts';
import { virtualTime } from '#test/support/storage/store/store.js';
import { collectWhenIdle } from './idle-collector.ts';

const MIB = 1024 * 1024;

/** A simulated process whose garbage collector frees memory in the background, after a delay. */
class FakeProcess {
  busyShare = 0;
  otherBytes = 50 * MIB;
  heldBytes = 0;
  garbageBytes = 0;
  collections = 0;
  readonly #scheduler;

  constructor(seed = 1) {
    const { scheduler, startIncarnation } = virtualTime();
    const clock = startIncarnation();
    this.#scheduler = scheduler;
    collectWhenIdle({
      clock,
      prng: createPrng(seed),
      busyShare: () => this.busyShare,
      bytes: () => this.otherBytes + this.heldBytes + this.garbageBytes,
      heldBytes: () => this.heldBytes,
      collect: () => {
        const found = this.garbageBytes;
        this.collections++;
        clock.setTimer(100, () => (this.garbageBytes -= found));
      },
    });
    this.runFor(5_000);
    this.collections = 0;
  }

  runFor(ms: number): void {
    this.#scheduler.runFor(ms);
  }
}

test('garbage is collected once after a load, and again only when more has accumulated', () => {
  const server = new FakeProcess();
  server.busyShare = 0.9;
  server.garbageBytes = 400 * MIB;
  server.runFor(10_000);
  assert.equal(server.collections, 0, 'never under load');
  server.busyShare = 0.01;
  server.runFor(10_000);
  assert.deepEqual([server.collections, server.garbageBytes], [1, 0]);
  server.garbageBytes = 5 * MIB;
  server.runFor(10_000);
  assert.equal(server.collections, 1);
  server.garbageBytes = 10 * MIB;
  server.runFor(10_000);
  assert.deepEqual([server.collections, server.garbageBytes], [2, 0]);
});

/** Returns the seconds at which a server with a steady load collects, and the most garbage that it has. */
function underLightLoad(busyShare: number, seed: number) {
  const server = new FakeProcess(seed);
  server.busyShare = busyShare;
  const seconds: number[] = [];
  let peakBytes = 0;
  for (let second = 0; second < 600; second++) {
    peakBytes = Math.max(peakBytes, (server.garbageBytes += MIB));
    server.runFor(1_000);
    if (server.collections > seconds.length) seconds.push(second);
  }
  return { seconds, peakBytes };
}

test('a lightly loaded server collects every 20 to 40 seconds, before V8 would compact its heap', () => {
  for (const busyShare of [0.1, 0.25, 0.5]) {
    const { seconds, peakBytes } = underLightLoad(busyShare, 1);
    assert(seconds.length >= 14 && seconds.length <= 30, `${seconds.length} collections`);
    assert(peakBytes <= 42 * MIB, `${peakBytes / MIB} MiB`);
  }
});

test('servers with the same load rarely collect at the same time', () => {
  const [one, other] = [1, 2].map((seed) => underLightLoad(0.25, seed).seconds);
  assert(one!.filter((second) => other!.includes(second)).length <= 2);
});

test('memory that is released at any time after the load is also collected', () => {
  for (const laterMs of [50, 500, 5_000]) {
    const server = new FakeProcess();
    server.heldBytes = 100 * MIB;
    server.garbageBytes = 100 * MIB;
    while (server.collections === 0) server.runFor(10);
    server.runFor(laterMs);
    server.heldBytes = 0;
    server.garbageBytes += 100 * MIB;
    server.runFor(5_000);
    assert.deepEqual([server.collections, server.garbageBytes], [2, 0], `${laterMs} ms later`);
  }
});

test('garbage from a load that directly follows a collection is collected', () => {
  const server = new FakeProcess();
  server.garbageBytes = 100 * MIB;
  while (server.collections === 0) server.runFor(10);
  server.busyShare = 0.9;
  server.garbageBytes += 300 * MIB;
  server.runFor(1_000);
  server.busyShare = 0;
  server.runFor(5_000);
  assert.deepEqual([server.collections, server.garbageBytes], [2, 0]);
});

test('the collection threshold falls when live memory shrinks', () => {
  const server = new FakeProcess();
  server.otherBytes = 150 * MIB;
  server.runFor(5_000);
  server.otherBytes = 50 * MIB;
  server.runFor(5_000);
  const { collections } = server;
  server.garbageBytes = 10 * MIB;
  server.runFor(5_000);
  assert.equal(server.collections, collections + 1);
});

test('short pauses in a load trigger no collection', () => {
  const server = new FakeProcess();
  server.otherBytes += 100 * MIB;
  for (let second = 0; second < 20; second++) {
    server.busyShare = second % 2 === 0 ? 0.9 : 0;
    server.runFor(1_000);
  }
  assert.equal(server.collections, 0);
});

test('the CPU time of a collection neither counts as load nor triggers another collection', () => {
  const server = new FakeProcess();
  server.garbageBytes = 10 * MIB;
  while (server.collections === 0) server.runFor(10);
  server.busyShare = 0.15;
  server.runFor(1_000);
  server.busyShare = 0;
  server.otherBytes += 5 * MIB;
  server.runFor(10_000);
  assert.equal(server.collections, 1);
});
