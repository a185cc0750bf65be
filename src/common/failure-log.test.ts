import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ManualClock } from '#test/support/replication/net/transport.js';
import { silentLogger } from '../base/logger.ts';
import { FailureLog } from './failure-log.ts';
import { ExceptionLog } from './guard.ts';

function open() {
  const clock = new ManualClock();
  const lines: string[] = [];
  const log = (_: object, message: string): void => void lines.push(message);
  return { clock, lines, failures: FailureLog.of({ ...silentLogger, warn: log, error: log }, clock) };
}

test('a lasting failure is logged once, and reported until its task succeeds', () => {
  const { clock, lines, failures } = open();
  for (let day = 0; day < 3; day++) {
    failures.failed('scrub', 'cannot read', { error: 'EACCES' });
    clock.advance(86_400_000);
  }
  assert.deepEqual(failures.current, [{ task: 'scrub', cause: 'cannot read: EACCES', count: 3 }]);
  assert.deepEqual(lines, ['cannot read']);
  failures.succeeded('scrub');
  assert.deepEqual(failures.current, []);
  failures.failed('scrub', 'cannot read', { error: 'EACCES' });
  assert.equal(lines.length, 2);
});

test('a burst of refused connections, as from a port scan, is not reported and cannot flood the log', () => {
  const { clock, lines, failures } = open();
  for (let scan = 0; scan < 3; scan++) {
    for (let at = 0; at < 100; at++) failures.failed('tls-handshake', String(at));
    clock.advance(12_000);
    assert.deepEqual(failures.current, []);
    clock.advance(60_000);
  }
  assert.equal(lines.length, 3);
});

test('a repeating failure is reported for each peer, until it succeeds or stops', () => {
  const { clock, failures } = open();
  const peers = (): unknown[] => failures.current.map(({ peer }) => peer);
  for (let attempt = 0; attempt < 6; attempt++) {
    assert.deepEqual(peers(), []);
    clock.advance(2_000);
    for (const peer of [1, 2]) failures.failed('peer-handshake', 'x'.repeat(9_999), { peer });
  }
  assert.deepEqual(peers(), [1, 2]);
  assert.equal(failures.current[0]?.cause.length, 500);
  failures.succeeded('peer-handshake', { peer: 1 });
  failures.forget('snapshot-send');
  assert.deepEqual(peers(), [2]);
  clock.advance(15_000);
  assert.deepEqual(peers(), []);
});

test('an exception is reported for ten minutes, without its text', () => {
  const { clock, failures } = open();
  new ExceptionLog(clock, failures).report(new Error('AUTH hunter2'));
  clock.advance(599_000);
  assert.equal(failures.current[0]?.task, 'exception');
  assert.doesNotMatch(JSON.stringify(failures.current), /hunter2/);
  clock.advance(1_000);
  assert.deepEqual(failures.current, []);
});
