import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { ManualClock } from '#test/support/server/protocols/text/connection.js';
import { KvraftError } from '../../common/errors.ts';
import { PROBE_MS_MAX, ReadProbe } from './read-probe.ts';

test('on a slow disk, a check responds in time with the outcome of the last read', () => {
  const clock = new ManualClock();
  const leader = { isKnown: true, allowanceMs: 10_000 };
  const error = new KvraftError('TIMEOUT', 'too slow');
  let readMs = 2_000;
  const probe = new ReadProbe({
    clock,
    service: { leader },
    replicator: {
      readBarrier(deadlineMs, done) {
        const leftMs = deadlineMs - clock.monotonicMs();
        clock.setTimer(Math.min(readMs, leftMs), () =>
          done(readMs < leftMs ? { ok: true, stampMs: 0 } : { ok: false, error }),
        );
      },
    },
  });
  const isReady = (): boolean | undefined => {
    const results: boolean[] = [];
    probe.check((failure) => results.push(failure === null));
    for (let ms = 0; ms < PROBE_MS_MAX; ms += 100) clock.advance(100);
    const [inTime] = results;
    clock.advance(20_000);
    assert.equal(results.length, 1);
    return inTime;
  };
  assert.deepEqual([isReady(), isReady()], [false, true]);
  clock.advance(60_000);
  assert.deepEqual([isReady(), isReady()], [false, true], 'an old success does not count');
  readMs = Infinity;
  assert.deepEqual([isReady(), isReady()], [true, false]);
  readMs = 1;
  assert.equal(isReady(), true);
  readMs = 2_000;
  leader.isKnown = false;
  assert.equal(isReady(), false);
});

test('the last error does not keep alive what created it', async () => {
  setFlagsFromString('--expose-gc');
  let creator!: WeakRef<object>;
  const probe = new ReadProbe({
    clock: new ManualClock(),
    service: { leader: { isKnown: false, allowanceMs: 0 } },
    replicator: {
      readBarrier(_deadlineMs, done) {
        const batch = { fail: () => done({ ok: false, error: new KvraftError('TIMEOUT', 'too slow') }) };
        creator = new WeakRef(batch);
        batch.fail();
      },
    },
  });
  probe.check(() => undefined);
  await nextTurn();
  runInNewContext('gc')();
  assert.equal(creator.deref(), undefined);
  probe.check((error) => assert.equal(error?.code, 'TIMEOUT'));
});
