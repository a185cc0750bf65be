import assert from 'node:assert/strict';
import { createPrng } from '#dist/base/prng.js';
import { FakeBackend } from './fake-backend.ts';
import { OverlayStore } from '#dist/storage/store/overlay-store.js';
import { bytes, virtualTime } from './store.ts';

/** Creates a store in virtual time, on a backend whose writes the test completes. */
export function makeStore(checkpointBytes = 10_000, checkpointIntervalMs = 30_000) {
  const backend = new FakeBackend();
  const { scheduler, startIncarnation } = virtualTime();
  const options = { clock: startIncarnation(), prng: createPrng(1), checkpointBytes, checkpointIntervalMs };
  const store = new OverlayStore(backend, options);
  const fatal: Error[] = [];
  const checkpoints: number[] = [];
  store.onFatal = (error) => fatal.push(error);
  store.onCheckpoint = () => checkpoints.push(store.durablePosition.index);
  /** Waits until a checkpoint reaches the backend, then completes it. */
  const finish = (error: Error | null = null): void => {
    for (let ms = 0; ms < 200 && backend.pending === null; ms++) scheduler.runFor(1);
    assert.ok(backend.pending !== null, 'a write is in progress');
    backend.pending.finish(error);
  };
  const fill = (from: number, to: number): void => {
    for (let i = from; i < to; i++) store.put(`k${String(i).padStart(6, '0')}`, bytes('x'.repeat(30)));
  };
  return { backend, scheduler, store, fatal, checkpoints, finish, fill };
}
