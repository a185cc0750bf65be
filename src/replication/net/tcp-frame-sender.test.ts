import assert from 'node:assert/strict';
import { test } from 'node:test';
import { EMPTY_FRAME, FRAME_HEADER_BYTES } from '../../common/frame.ts';
import { netLimits } from './net-limits.ts';
import { newCounters } from './tcp-context.ts';
import { FrameSender, type SenderSocket } from './tcp-frame-sender.ts';

const MIB = 1024 * 1024;

/** A socket whose writes complete only when the test says so. */
class FakeSocket implements SenderSocket {
  readonly writes: Buffer[][] = [];
  readonly #dones: (() => void)[] = [];
  /** The message of the error that the socket was destroyed with. */
  fault = '';

  sealed(frame: readonly Buffer[]): readonly Buffer[] {
    return frame;
  }

  write(buffers: readonly Buffer[], done?: () => void): void {
    this.writes.push([...buffers]);
    if (done !== undefined) this.#dones.push(done);
  }

  destroy(error: Error | null): void {
    this.fault = error?.message ?? 'nothing';
  }

  /** Completes the oldest write. */
  take(): void {
    this.#dones.shift()?.();
  }

  get bytes(): number {
    return this.writes.flat().reduce((sum, buffer) => sum + buffer.length, 0);
  }
}

function makeSender(): { socket: FakeSocket; sender: FrameSender } {
  const socket = new FakeSocket();
  return { socket, sender: new FrameSender(socket, 'control', newCounters()) };
}

const ticks = (sender: FrameSender, count: number): void => {
  for (let i = 0; i < count; i++) sender.tick();
};

const answer = EMPTY_FRAME.subarray(FRAME_HEADER_BYTES);

test('frames queued in one event-loop iteration are sent in one write', () => {
  const { socket, sender } = makeSender();
  for (let i = 0; i < 100; i++) sender.push([Buffer.of(i)]);
  assert.equal(socket.writes.length, 0);
  sender.send();
  assert.equal(socket.writes.length, 1);
  assert.deepEqual(socket.writes[0], [Buffer.from(Array.from({ length: 100 }, (_, i) => i))]);
});

test('the socket buffer limit is respected, and the rest is written as writes complete', () => {
  const { socket, sender } = makeSender();
  const bytes = 3 * MIB + 17;
  sender.push([Buffer.alloc(bytes)]);
  sender.send();
  assert.equal(socket.bytes, netLimits.socketBytesMax);
  assert.equal(sender.unsentBytes, bytes);
  for (let taken = 0; taken < bytes; taken += netLimits.writeBytesMax) {
    assert.ok(socket.bytes <= taken + netLimits.socketBytesMax);
    socket.take();
  }
  assert.equal(socket.bytes, bytes);
  assert.equal(sender.unsentBytes, 0);
});

test('a full queue has no capacity until it drains', () => {
  const { socket, sender } = makeSender();
  sender.push([Buffer.alloc(netLimits.socketBytesMax)]);
  sender.send();
  sender.push([Buffer.alloc(netLimits.controlQueueBytesMax - 1)]);
  assert.equal(sender.hasCapacity, true);
  sender.push([Buffer.of(1)]);
  assert.equal(sender.hasCapacity, false);
  socket.take();
  assert.equal(sender.hasCapacity, true);
});

test('a busy connection sends a heartbeat each second, but only after the previous reply', () => {
  const { socket, sender } = makeSender();
  sender.tick();
  assert.deepEqual(socket.writes, [[EMPTY_FRAME]]);
  sender.tick();
  assert.equal(socket.writes.length, 1);
  sender.onFrame(answer);
  sender.push([Buffer.alloc(5_000)]);
  sender.tick();
  assert.equal(socket.writes.length, 2);
});

test('a nearly idle connection sends a heartbeat every five seconds', () => {
  const { socket, sender } = makeSender();
  let asked = 0;
  for (let second = 0; second < 50; second++) {
    const before = asked;
    sender.push([Buffer.alloc(100)]);
    sender.send();
    sender.tick();
    asked = socket.writes.flat().filter(({ length }) => length === EMPTY_FRAME.length).length;
    if (asked > before) sender.onFrame(answer);
  }
  assert.equal(asked, 10);
});

test('a connection without heartbeat replies is closed, even if writes still complete', () => {
  const { socket, sender } = makeSender();
  sender.tick();
  for (let i = 0; i < netLimits.silentTicksMax; i++) {
    sender.push([Buffer.of(1)]);
    sender.send();
    socket.take();
    sender.tick();
  }
  assert.equal(socket.fault, '');
  sender.tick();
  assert.match(socket.fault, /heartbeat timed out/);
});

test('a long-lived connection stays open while heartbeats are answered', () => {
  const { socket, sender } = makeSender();
  for (let i = 0; i < 1_000; i++) {
    ticks(sender, netLimits.silentTicksMax);
    socket.take();
    sender.onFrame(answer);
  }
  assert.equal(socket.fault, '');
});

test('a slow connection stays open while the data ahead of the heartbeat makes progress', () => {
  const { socket, sender } = makeSender();
  sender.push([Buffer.alloc(16 * MIB)]);
  sender.send();
  for (let taken = 0; taken < 16 * MIB; taken += netLimits.writeBytesMax) {
    ticks(sender, netLimits.silentTicksMax - 1);
    socket.take();
  }
  assert.equal(socket.fault, '');
  ticks(sender, netLimits.silentTicksMax + 1);
  assert.notEqual(socket.fault, '');
});

test('a connection whose writes never complete is closed', () => {
  const { socket, sender } = makeSender();
  sender.push([Buffer.alloc(16 * MIB)]);
  sender.send();
  ticks(sender, netLimits.silentTicksMax + 2);
  assert.notEqual(socket.fault, '');
});

test('any frame other than an expected heartbeat reply closes the connection', () => {
  const unasked = makeSender();
  unasked.sender.onFrame(answer);
  assert.match(unasked.socket.fault, /send-only connection/);
  const chatty = makeSender();
  chatty.sender.tick();
  chatty.sender.onFrame(Buffer.of(1));
  assert.match(chatty.socket.fault, /send-only connection/);
});

test('a long queue is written in large chunks, even if the socket accepts them at once while it is nearly full', () => {
  const { socket, sender } = makeSender();
  for (const bytes of [40, 16 * MIB]) {
    sender.push([Buffer.alloc(bytes)]);
    sender.send();
  }
  const pending = socket.writes.length;
  socket.write = (buffers, done) => {
    socket.writes.push([...buffers]);
    done?.();
  };
  for (let i = 0; i < pending; i++) socket.take();
  assert.equal(sender.unsentBytes, 0);
  assert.equal(socket.writes.length, 1 + (16 * MIB) / netLimits.writeBytesMax);
});
