import assert from 'node:assert/strict';
import { test } from 'node:test';
import { virtualTime } from '../store/store.test-support.ts';
import { collectWhenIdle } from './idle-collector.ts';

const MIB = 1024 * 1024;

/** A process whose collector frees in the background: what it found shows only later. */
class FakeProcess {
  busyShare = 0;
  otherBytes = 50 * MIB;
  heldBytes = 0;
  garbageBytes = 0;
  collections = 0;
  readonly #scheduler;

  constructor() {
    const { scheduler, startIncarnation } = virtualTime();
    const clock = startIncarnation();
    this.#scheduler = scheduler;
    collectWhenIdle({
      clock,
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

test('garbage is collected once a load is over, and not again before there is more of it', () => {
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

test('a server that always has a little to do is given time for more garbage at once', () => {
  const server = new FakeProcess();
  server.busyShare = 0.1;
  server.garbageBytes = 12 * MIB;
  server.runFor(10_000);
  assert.equal(server.collections, 0);
  server.garbageBytes = 20 * MIB;
  server.runFor(10_000);
  assert.deepEqual([server.collections, server.garbageBytes], [1, 0]);
});

test('what is let go after the load is collected, too, whenever that is', () => {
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

test('a load right after a collection leaves garbage like any other', () => {
  const server = new FakeProcess();
  server.garbageBytes = 100 * MIB;
  while (server.collections === 0) server.runFor(10);
  server.busyShare = 0.5;
  server.garbageBytes += 300 * MIB;
  server.runFor(1_000);
  server.busyShare = 0;
  server.runFor(5_000);
  assert.deepEqual([server.collections, server.garbageBytes], [2, 0]);
});

test('where less is in use than there was, garbage shows as soon', () => {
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

test('short rests within a load bring no collections', () => {
  const server = new FakeProcess();
  server.otherBytes += 100 * MIB;
  for (let second = 0; second < 20; second++) {
    server.busyShare = second % 2 === 0 ? 0.5 : 0;
    server.runFor(1_000);
  }
  assert.equal(server.collections, 0);
});

test('a collection that keeps a slow machine busy for a moment is no load, and not the reason for the next one', () => {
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
