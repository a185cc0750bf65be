import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Clock } from '../../../base/clock.ts';
import { MemoryAccount } from '../../../common/memory-account.ts';
import { createPrng } from '../../../base/prng.ts';
import { ScanCursors } from './cursors.ts';

const timers: (() => void)[] = [];
let nowMs = 0;
const clock = {
  monotonicMs: () => nowMs,
  setTimer: (_delayMs: number, callback: () => void) => (timers.push(callback), { cancel: () => undefined }),
} as unknown as Clock;
let lastId = 0;

/** `reaches` decides whether a server gets what another one shares. */
function cluster(reaches: () => boolean): [ScanCursors, ScanCursors] {
  const create = (): ScanCursors =>
    new ScanCursors(
      { redis: { cursors: { positionOf: () => undefined } } },
      clock,
      new MemoryAccount(),
      () => `id ${++lastId}`,
      (fields, done) => {
        for (const server of servers) if (reaches()) server.learn(fields);
        done();
      },
    );
  const servers: [ScanCursors, ScanCursors] = [create(), create()];
  return servers;
}

function issue(server: ScanCursors, given: string, position: number | string): string {
  const cursor = server.issue('ada', given, String(position));
  server.afterSharing(() => undefined);
  return cursor;
}

test('a cursor never skips keys, whichever positions are lost and whichever cursors are used again', () => {
  const prng = createPrng(1);
  const servers = cluster(() => prng.chance(0.9));
  const issued = [{ cursor: '0', position: 0 }];
  for (let page = 0, server = servers[0]; page < 3_000; page++) {
    if (prng.chance(0.05)) server = servers[prng.below(2)]!;
    const last = issued.at(prng.chance(0.95) ? -1 : prng.below(issued.length))!;
    const start = server.positionOf('ada', last.cursor);
    if (start === last.cursor && start !== '0') continue;
    if (server.isMissing('ada', last.cursor)) assert.ok(Number(start) < last.position);
    else assert.equal(Number(start), last.position);
    const position = Number(start) + 1 + prng.below(10);
    issued.push({ cursor: issue(server, last.cursor, position), position });
  }
  assert.ok(issued.length > 2_000);
});

test('a scan waits for a position that was not shared, and then continues from an earlier one', () => {
  const [issuer, other] = cluster(() => true);
  let cursor = '0';
  for (let position = 1; position <= 20; position++) cursor = issue(issuer, cursor, position);
  const resumed: string[] = [];
  other.waitFor('ada', [cursor], () => resumed.push(other.positionOf('ada', cursor)));
  assert.equal(resumed.length, 0);
  timers.at(-1)?.();
  assert.deepEqual(resumed, ['7']);
  assert.equal(issuer.positionOf('another user', cursor), '0');
});

test('a scan that keeps losing its cursor fails instead of restarting forever', () => {
  const servers = cluster(() => false);
  let cursor = '0';
  for (const server of [...servers, ...servers]) {
    assert.equal(server.positionOf('ada', cursor), '0');
    cursor = issue(server, cursor, 10);
  }
  assert.equal(servers[0].positionOf('ada', cursor), cursor);
});

test('a long scan evicts its own earlier cursors, but not that of a slow scan', () => {
  const [server] = cluster(() => false);
  const [slow, first] = [issue(server, '0', 1), issue(server, '0', 2)];
  const long = '1'.repeat(24_000);
  for (let bytes = 0, cursor = first; bytes < new MemoryAccount().shareOf('cursors'); bytes += long.length)
    cursor = issue(server, cursor, long);
  assert.deepEqual([server.isMissing('ada', slow), server.isMissing('ada', first)], [false, true]);
});

test('a repeated scan shares nothing, unless its positions have changed or were shared long ago', () => {
  let shared = 0;
  const [first, second] = cluster(() => ++shared > 0);
  const shares = (server: ScanCursors, ...positions: number[]): boolean => {
    shared = 0;
    let cursor = '0';
    for (const position of positions) {
      cursor = issue(server, cursor, position);
      for (const each of [first, second]) assert.equal(each.positionOf('ada', cursor), String(position));
    }
    return shared > 0;
  };
  assert.deepEqual(
    [first, first, second].map((server) => shares(server, 1, 2, 3, 4)),
    [true, false, false],
  );
  assert.deepEqual([shares(first, 1, 2, 5, 6), shares(first, 1, 2, 5, 6)], [true, false]);
  nowMs += 60_000;
  assert.deepEqual([shares(first, 1, 2, 3), shares(first, 1, 2, 3)], [true, false]);
});

test("one user's many scans do not evict the cursors of another", () => {
  const [server] = cluster(() => false);
  const [other, own] = [server.issue('grace', '0', '1'), issue(server, '0', 1)];
  const long = '1'.repeat(24_000);
  for (let bytes = 0; bytes < new MemoryAccount().shareOf('cursors') / 2; bytes += long.length)
    issue(server, '0', long + bytes);
  assert.deepEqual([server.isMissing('grace', other), server.isMissing('ada', own)], [false, true]);
});
