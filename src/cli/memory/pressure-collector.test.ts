import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ManualClock } from '#test/support/replication/net/transport.js';
import { collectUnderPressure } from './pressure-collector.ts';

const MIB = 2 ** 20;

function server(liveMib: number) {
  const clock = new ManualClock();
  const state = { clock, garbageMib: 0, collections: 0, measurements: 0, peakMib: 0 };
  const announce = collectUnderPressure({
    clock,
    bytesMax: 256 * MIB,
    usedBytes() {
      state.measurements++;
      return (liveMib + state.garbageMib) * MIB;
    },
    bufferBytes: () => 0,
    collect() {
      state.collections++;
      state.garbageMib = 0;
    },
  });
  const run = (ms: number, mibPerMs: number): void => {
    for (let at = 0; at < ms; at++) {
      state.garbageMib += mibPerMs;
      state.peakMib = Math.max(state.peakMib, liveMib + state.garbageMib);
      clock.advance(1);
    }
  };
  return { state, run, announce };
}

test('garbage is collected before it takes the memory, and not earlier', () => {
  const { state, run } = server(100);
  run(1_000, 0.05);
  assert.equal(state.collections, 0);
  run(10_000, 1);
  assert(state.peakMib < 180, `${state.peakMib} MiB`);
  assert(state.collections <= 10_000 / 60, `${state.collections} collections`);
});

test('live data above the threshold is not collected again and again', () => {
  const { state, run } = server(200);
  run(10_000, 0);
  assert.equal(state.collections, 1);
  assert(state.measurements < 120, `${state.measurements} measurements`);
});

test('announced copies are collected even if no time passes', () => {
  for (const mib of [1, 8, 16]) {
    const { state, announce } = server(150);
    for (let copies = 0; copies < 200; copies++) {
      announce(mib * MIB);
      state.garbageMib += mib;
      assert(state.garbageMib <= 17 + mib, `${state.garbageMib} MiB in copies of ${mib}`);
    }
  }
});

/** Allocates a gibibyte of short-lived buffers, whose memory the allocator never returns. */
function churnBuffers(limitMib: number) {
  const state = { garbageMib: 0, retainedMib: 0, collections: 0 };
  const announce = collectUnderPressure({
    clock: new ManualClock(),
    bytesMax: limitMib * MIB,
    usedBytes: () => (120 + state.retainedMib) * MIB,
    bufferBytes: () => state.garbageMib * MIB,
    collect() {
      state.collections++;
      state.garbageMib = 0;
    },
  });
  for (let mib = 0; mib < 1_024; mib++) {
    announce(MIB);
    // V8 itself collects at about 100 MiB.
    state.garbageMib = (state.garbageMib + 1) % 100;
    state.retainedMib = Math.max(state.retainedMib, state.garbageMib);
  }
  return state;
}

test('memory that the allocator keeps does not grow from one collection to the next', () => {
  const { retainedMib, collections } = churnBuffers(256);
  assert(retainedMib <= 24, `${retainedMib} MiB`);
  assert(collections <= 1_024 / 20, `${collections} collections`);
});

test('a server with ample memory leaves its buffers to V8', () => {
  assert.equal(churnBuffers(512).collections, 0);
});
