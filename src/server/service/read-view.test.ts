import assert from 'node:assert/strict';
import { test } from 'node:test';
import { limits } from '../../common/limits.ts';
import { Client, open, run, set } from '#test/support/state/kv.js';
import { ManualClock } from '#test/support/server/protocols/text/connection.js';
import type { Scan } from './read-view.ts';
import { TestService } from '#test/support/server/service/service.js';

const all = { start: '', end: null, limit: 10, bytesMax: 1e6 };

function start() {
  const clock = new ManualClock();
  const { machine } = open();
  const service = new TestService(clock, machine);
  const pinnedScan = (): Scan => {
    let scan: Scan | undefined;
    service.read(service.self, Infinity, (view) => (scan = view.ok ? view.scan(all) : undefined), true);
    assert(scan !== undefined);
    scan.pin();
    return scan;
  };
  return { clock, machine, client: new Client(machine), pinnedScan };
}

test('a scan releases its pin after the time limit, and expires once its version is compacted', () => {
  const { clock, machine, client, pinnedScan } = start();
  client.do(0, set('a', 'v'));
  const scan = pinnedScan();
  client.do(0, set('b', 'v'));
  clock.advance(limits.pinMsMax - 1);
  assert.equal(scan.page(all).entries.length, 1);
  clock.advance(1);
  assert.deepEqual([machine.pinned.count, scan.page(all).entries.length], [0, 1]);
  client.do(0, set('c', 'v'));
  run(machine, { command: 'compact', version: machine.version + 1 }, 0);
  assert.throws(() => scan.page(all), { code: 'SNAPSHOT_EXPIRED', message: /60 s/ });
  assert.throws(() => scan.get('a'), { code: 'SNAPSHOT_EXPIRED' });
});

test('the number of pinned scans is limited, and unpinning one frees a slot', () => {
  const { pinnedScan } = start();
  const scans = Array.from({ length: limits.pinsMax }, pinnedScan);
  assert.throws(pinnedScan, { code: 'OVERLOADED', retryable: true });
  scans[0]?.unpin();
  pinnedScan();
});
