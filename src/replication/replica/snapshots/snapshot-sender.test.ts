import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { SnapshotChunk } from '../../net/transport.ts';
import { SnapshotSender } from './snapshot-sender.ts';

const CHUNKS = 50;

/**
 * Sends a snapshot over a link that takes `chunkMs` per chunk and drops the chunks that `isLost` selects. The
 * follower acknowledges what it receives. Returns the outcome and the number of chunks sent.
 */
function send(chunkMs: number, isLost: (sent: number) => boolean = () => false) {
  const line: SnapshotChunk[] = [];
  const arrived = new Set<number>();
  let [sent, next, busyMs] = [0, 0, 0];
  let end: string | null | undefined;
  let left = CHUNKS;
  const sender = new SnapshotSender({
    to: 2,
    transfer: 1,
    term: 1,
    snapshot: {
      position: { index: 9, term: 1, stampMs: 0 },
      next: () => (left-- > 0 ? new Uint8Array(1) : null),
      close: () => undefined,
    },
    conf: new Uint8Array(0),
    nowMs: 0,
    send: (chunk) => {
      if (!isLost(sent++)) line.push(chunk);
    },
    onEnd: (error) => (end = error),
  });
  for (let nowMs = 0; end === undefined; nowMs += 100) {
    const chunk = line[0];
    busyMs = chunk === undefined ? 0 : busyMs + 100;
    if (chunk !== undefined && busyMs >= chunkMs) {
      line.shift();
      busyMs = 0;
      arrived.add(chunk.seq);
      const isNews = chunk.seq >= next;
      const before = next;
      while (arrived.has(next)) next++;
      if (!isNews || next > before) {
        sender.onAck({ type: 'SnapshotAck', transfer: 1, next, failed: false }, nowMs);
      }
    }
    sender.tick(nowMs);
  }
  return { end, sent };
}

test('a snapshot completes over a link that takes seconds per chunk, with few retransmissions', () => {
  for (const chunkMs of [100, 900, 1_500, 4_000, 10_000]) {
    const { end, sent } = send(chunkMs);
    assert.equal(end, null, `${chunkMs} ms`);
    assert.ok(sent < 1.2 * CHUNKS, `${sent} chunks of ${chunkMs} ms`);
  }
});

test('lost chunks are retransmitted', () => {
  const { end } = send(100, (sent) => sent % 7 === 3);
  assert.equal(end, null);
});

test('a transfer fails when the follower stops responding', () => {
  const { end } = send(100, (sent) => sent > 20);
  assert.equal(end, 'the follower is not responding');
});
