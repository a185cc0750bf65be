import assert from 'node:assert/strict';
import { test } from 'node:test';
import { BulkLink, type BulkLimits } from './bulk-link.ts';
import { Scheduler } from './scheduler.ts';

/** Sends the messages over a link, and describes the packets that pass. */
function packetsOf(limits: BulkLimits, messages: readonly [atMs: number, bytes: number][]): string[] {
  const scheduler = new Scheduler();
  const link = new BulkLink(scheduler);
  link.limits = limits;
  const packets: string[] = [];
  const record = (bytes: number, isLast: boolean): void => {
    packets.push(`${bytes}${isLast ? '' : '+'} at ${scheduler.nowMs}`);
  };
  for (const [atMs, bytes] of messages) scheduler.schedule(atMs, () => link.push(bytes, record));
  scheduler.runFor(60_000);
  return packets;
}

test('a slow link passes messages in order, packet by packet', () => {
  const packets = packetsOf({ bytesPerSecond: 10_000 }, [
    [0, 10_000],
    [1, 100],
  ]);
  assert.deepEqual(packets, ['9000+ at 900', '1000 at 1000', '100 at 1010']);
});

test('a lost packet blocks all later messages until the connection is reset', () => {
  const packets = packetsOf({ packetBytesMax: 1_400 }, [
    [0, 1_400],
    [1, 1_401],
    [10_000, 10],
    [10_002, 20],
  ]);
  assert.deepEqual(packets, ['1400 at 0', '20 at 10002']);
});
