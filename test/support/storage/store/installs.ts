import assert from 'node:assert/strict';
import { test } from 'node:test';
import { at, bytes, contents, checkpointAt, installed, snapshotOf, stage, type Harness } from './store.ts';

/** Waits for `count` event-loop iterations. */
async function turns(harness: Harness, count: number): Promise<void> {
  let passed = 0;
  const turn = (): void => {
    passed++;
    if (passed < count) harness.clock.defer(turn);
  };
  harness.clock.defer(turn);
  await harness.until(() => passed >= count);
}

/** Tests replacing the state with a snapshot. */
export function testInstalls(name: string, makeOne: () => Harness): void {
  const whole = { ka: 'new', kx: 'new', xa: 'new' };

  test(`${name}: an installed snapshot replaces the whole state, in memory and on disk`, async () => {
    const harness = makeOne();
    const store = harness.open({});
    const deleted = ['k0', 'k1', 'k2', 'k3', 'k4', 'k5', 'k6', 'ka', 'kaa'];
    await checkpointAt(harness, store, 3, {
      ...Object.fromEntries(deleted.map((key) => [key, 'old'])),
      kb: 'old',
    });
    store.put('kc', bytes('in the overlay'));
    for (const key of deleted) store.delete(key);
    store.advance(at(4));
    const first = { start: 'k', end: 'l', limit: 1 };
    assert.deepEqual(contents(store, first), [['kb', 'old']]);
    const install = store.beginInstall(at(9));
    assert.equal(await stage(harness, install, snapshotOf(at(9), whole)), null);
    assert.equal(store.get('ka'), undefined, 'the staged state is invisible before the commit');
    install.commit();
    for (const opened of [() => store, () => harness.open({})]) {
      const now = opened();
      assert.deepEqual(contents(now, first), [['ka', 'new']]);
      assert.deepEqual(contents(now), Object.entries(whole));
      assert.equal(now.get('kb'), undefined);
      assert.deepEqual(now.position, at(9));
      assert.deepEqual(now.durablePosition, at(9));
      assert.equal(now.installedIndex, 9);
      assert.equal(now.dirtyBytes, 0);
      if (now === store) await harness.crash();
    }
  });

  test(`${name}: writes continue after an install, and the next checkpoint clears installedIndex`, async () => {
    const harness = makeOne();
    const store = harness.open({});
    await checkpointAt(harness, store, 3, { ka: 'old' });
    await installed(harness, store, at(9), snapshotOf(at(9), whole));
    await checkpointAt(harness, store, 10, { kb: 'after' });
    assert.equal(store.installedIndex, 0);
    await installed(harness, store, at(20), snapshotOf(at(20), { kz: 'second' }));
    await checkpointAt(harness, store, 21, { kzz: 'after' });
    await harness.crash();
    const reopened = harness.open({});
    assert.equal(reopened.installedIndex, 0);
    assert.deepEqual(reopened.position, at(21));
    assert.deepEqual(contents(reopened), [
      ['kz', 'second'],
      ['kzz', 'after'],
    ]);
  });

  test(`${name}: an install cancels the checkpoint in progress`, async () => {
    // Depending on the number of iterations, the checkpoint is encoding, writing or about to finish.
    for (const turnsMax of [0, 1, 2, 4, 8]) {
      const harness = makeOne();
      const store = harness.open({});
      await checkpointAt(harness, store, 1, { ka: 'old' });
      const install = store.beginInstall(at(9));
      assert.equal(await stage(harness, install, snapshotOf(at(9), whole)), null);
      for (let i = 0; i < 2_000; i++) store.put(`kduring${i}`, bytes('x'.repeat(100)));
      store.advance(at(2));
      store.setLogDurable(100);
      store.checkpoint();
      await turns(harness, turnsMax);
      store.onCheckpoint = () => assert.equal(store.durablePosition.index, 10);
      install.commit();
      assert.equal(store.dirtyBytes, 0);
      // Staging another snapshot ensures that the writer has answered all earlier requests.
      const next = store.beginInstall(at(20));
      assert.equal(await stage(harness, next, snapshotOf(at(20), {})), null);
      next.abort();
      assert.equal(store.installedIndex, 9);
      assert.deepEqual(store.durablePosition, at(9));
      await checkpointAt(harness, store, 10, { kb: 'after' });
      await harness.crash();
      assert.deepEqual(contents(harness.open({})), Object.entries({ ...whole, kb: 'after' }).sort());
    }
  });

  test(`${name}: an aborted install leaves no trace, and the next one works`, async () => {
    const harness = makeOne();
    const store = harness.open({});
    await checkpointAt(harness, store, 3, { ka: 'old' });
    const chunks = snapshotOf(at(9), whole);
    for (const count of [0, 1, 2, chunks.length]) {
      const install = store.beginInstall(at(9));
      if (count === chunks.length) assert.equal(await stage(harness, install, chunks), null);
      else await stage(harness, install, chunks.slice(0, count));
      install.abort();
      install.abort();
    }
    const install = store.beginInstall(at(9));
    install.write(chunks[0] ?? bytes(''), () => assert.fail('no callback runs after an abort'));
    install.abort();
    assert.deepEqual(contents(store), [['ka', 'old']]);
    await installed(harness, store, at(9), chunks);
    assert.deepEqual(contents(store), Object.entries(whole));
  });

  test(`${name}: a snapshot that is truncated, corrupted or for another position is rejected`, async () => {
    const harness = makeOne();
    const store = harness.open({});
    await checkpointAt(harness, store, 3, { ka: 'old' });
    const chunks = snapshotOf(at(9), whole);
    const flipped = chunks.map((chunk) => chunk.slice());
    const middle = flipped[1];
    assert.ok(middle !== undefined);
    middle[20] = (middle[20] ?? 0) ^ 4;
    const bad = [
      chunks.slice(0, -1),
      chunks.slice(1),
      [],
      flipped,
      snapshotOf(at(8), whole),
      [...chunks, bytes('more')],
    ];
    for (const parts of bad) {
      const install = store.beginInstall(at(9));
      const error = await stage(harness, install, parts);
      assert.equal((error as { code?: string } | null)?.code, 'PROTOCOL');
      install.abort();
    }
    assert.deepEqual(contents(store), [['ka', 'old']]);
  });

  test(`${name}: a crash during an install leaves the old state before the commit and the new state after it`, async () => {
    const chunks = snapshotOf(at(9), whole);
    for (const steps of [0, 1, 2, 3, 4]) {
      const harness = makeOne();
      const store = harness.open({});
      await checkpointAt(harness, store, 3, { ka: 'old' });
      const install = steps > 0 ? store.beginInstall(at(9)) : null;
      const parts = steps > 2 ? chunks : chunks.slice(0, 2);
      if (install !== null && steps > 1)
        assert.equal((await stage(harness, install, parts)) === null, steps > 2);
      if (steps > 3) install?.commit();
      await harness.crash();
      const reopened = harness.open({});
      assert.deepEqual(contents(reopened), steps > 3 ? Object.entries(whole) : [['ka', 'old']]);
      assert.deepEqual(reopened.position, steps > 3 ? at(9) : at(3));
      await checkpointAt(harness, reopened, 20, { kb: 'still writable' });
    }
  });
}
