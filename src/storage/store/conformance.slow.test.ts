import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { createPrng } from '../../base/prng.ts';
import { SimDisk } from '../../verification/sim/disk.ts';
import { testConformance } from '#test/support/storage/store/conformance.js';
import { openLmdbStore } from './lmdb-backend.ts';
import { openSimStore } from '../../verification/sim/store/backend.ts';
import { realClock, virtualTime, type Harness } from '#test/support/storage/store/store.js';
import type { Store } from './store.ts';

function simHarness(): Harness {
  const { scheduler, startIncarnation } = virtualTime();
  const disk = new SimDisk({
    prng: createPrng(5),
    schedule: (delayMs, run) => scheduler.schedule(delayMs, run),
  });
  let vfs = disk.mount();
  let clock = startIncarnation();
  return {
    get clock() {
      return clock;
    },
    open: (options) => openSimStore('server/state', { ...options, vfs, clock, prng: createPrng(6) }),
    until: async (condition) => {
      if (!scheduler.runUntil(condition, Infinity)) throw new Error('the simulation ran out of events');
    },
    crash: async () => {
      disk.losePower();
      vfs = disk.mount();
      clock = startIncarnation();
    },
    dispose: async () => undefined,
  };
}

/**
 * Simulates a crash by copying the files while the store is open. The lock file is left out because it
 * belongs to the process.
 */
function lmdbHarness(): Harness {
  const root = fs.mkdtempSync(path.join(os.tmpdir(), 'kvraft-store-'));
  const stores: Store[] = [];
  let incarnation = 0;
  return {
    clock: realClock,
    open: (options) => {
      const store = openLmdbStore(path.join(root, String(incarnation)), {
        ...options,
        clock: realClock,
        prng: createPrng(6),
      });
      const close = store.close.bind(store);
      store.close = (done) => {
        stores.splice(stores.indexOf(store), 1);
        close(done);
      };
      stores.push(store);
      return store;
    },
    until: async (condition) => {
      while (!condition()) await new Promise((resolve) => setImmediate(resolve));
    },
    crash: async () => {
      const from = path.join(root, String(incarnation));
      incarnation++;
      copyDirectory(from, path.join(root, String(incarnation)));
    },
    dispose: async () => {
      for (const store of [...stores]) await new Promise((resolve) => store.close(resolve));
      fs.rmSync(root, { recursive: true });
    },
  };
}

function copyDirectory(from: string, to: string): void {
  fs.mkdirSync(to);
  for (const name of fs.readdirSync(from)) {
    const filter = (file: string): boolean => path.basename(file) !== 'lock.mdb';
    try {
      fs.cpSync(path.join(from, name), path.join(to, name), { recursive: true, filter });
    } catch (error) {
      // After an install, another thread may be removing the old state.
      if ((error as { code?: string }).code !== 'ENOENT') throw error;
    }
  }
}

testConformance('simulated disk', simHarness, 200);
testConformance('LMDB', lmdbHarness, 10);
