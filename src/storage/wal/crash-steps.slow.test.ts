import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { CrashChoices } from '../../verification/sim/disk.ts';
import { LogModel } from '#test/support/storage/wal/log-model.js';
import { WalBench, batch, hardState } from '#test/support/storage/wal/wal-bench.js';

interface Run {
  readonly bench: WalBench;
  readonly model: LogModel;
  finished: boolean;
}

/** Starts a script that covers every log operation: new segments, compaction, overwritten entries and a reset. */
function start(run: Run): void {
  const { bench, model } = run;
  const append = (back: number, count: number, term: number, bytes: number) => (): void => {
    const first = model.lastIndex + 1 - back;
    const list = Array.from({ length: count }, (_, at) => model.makeEntry(first + at, term, bytes));
    const state = term === model.last.hardState.term ? null : hardState(term, term % 3, 2);
    model.append(list, state);
    const acknowledge = model.acknowledge(true);
    bench.wal.append(batch(list, state), () => {
      acknowledge();
      next();
    });
  };
  const compact = (index: number) => (): void => {
    model.compactedTo = index;
    bench.wal.compact(index, model.last.entries[index - model.last.baseIndex - 1]!.term);
    next();
  };
  const reset = (index: number, term: number) => (): void => {
    const state = hardState(term, -1, index);
    model.reset(index, term, state);
    const acknowledge = model.acknowledge(true);
    bench.wal.reset(index, term, state, () => {
      acknowledge();
      next();
    });
  };
  const close = (): void => bench.wal.close(() => next());
  const steps = [
    append(0, 2, 1, 30),
    append(0, 9, 1, 150),
    append(3, 2, 2, 100),
    append(0, 12, 2, 60),
    compact(11),
    append(0, 3, 3, 40),
    reset(100, 4),
    append(0, 14, 4, 90),
    compact(112),
    append(0, 1, 4, 10),
    close,
  ];
  const next = (): void => {
    const step = steps.shift();
    if (step === undefined) run.finished = true;
    else step();
  };
  next();
}

/** Runs the script for the given number of events. */
function runTo(events: number): Run {
  const bench = new WalBench({ seed: 2, segmentBytes: 2_048 });
  const run: Run = { bench, model: new LogModel(bench.incarnation.recovered), finished: false };
  start(run);
  for (let count = 0; count < events && !run.finished; count++) assert.ok(bench.scheduler.step());
  return run;
}

const lost: CrashChoices = {
  sector: () => ({ version: 0, tornAt: null }),
  keepsDirectoryOperation: () => false,
};
const kept: CrashChoices = {
  sector: (_path, _sector, versions) => ({ version: versions, tornAt: null }),
  keepsDirectoryOperation: () => true,
};
const onlyNames: CrashChoices = { ...lost, keepsDirectoryOperation: () => true };
const onlySectors: CrashChoices = { ...kept, keepsDirectoryOperation: () => false };

test('after a crash at any event, the log recovers and accepts new writes', () => {
  const { bench: whole, model } = runTo(Infinity);
  const events = whole.scheduler.steps;
  assert.ok(events > 60 && model.durable === model.states.length - 1);
  for (let count = 0; count <= events; count++) {
    for (const choices of [lost, kept, onlyNames, onlySectors, {}, {}, 'kill'] as const) {
      const { bench, model } = runTo(count);
      const recovered = choices === 'kill' ? bench.killed() : bench.powerLost(choices);
      model.check(recovered, choices === 'kill' ? model.done : model.durable);
      const again = new LogModel(recovered);
      const list = Array.from({ length: 12 }, (_, at) => again.makeEntry(again.lastIndex + 1 + at, 9, 90));
      again.append(list, hardState(9, 1));
      bench.append(list, hardState(9, 1));
      bench.rest();
      again.check(bench.powerLost(), again.states.length - 1);
    }
  }
});

const allTorn: CrashChoices = {
  sector: (_path, _sector, versions) => ({ version: versions, tornAt: 20 }),
  keepsDirectoryOperation: () => false,
};

class Crash extends Error {}

test('a second crash at any step of recovery loses no durable data', () => {
  const { bench: whole } = runTo(Infinity);
  let crashes = 0;
  for (let count = 0; count <= whole.scheduler.steps; count++) {
    for (let changes = 0, opened = false; !opened; changes++) {
      const { bench, model } = runTo(count);
      bench.incarnation.end();
      bench.disk.crashProcess();
      let left = changes;
      bench.disk.onBlockingChange = () => {
        if (left-- === 0) throw new Crash();
      };
      try {
        bench.start();
        opened = true;
      } catch (error) {
        if (!(error instanceof Crash)) throw error;
        crashes++;
      }
      bench.disk.onBlockingChange = () => undefined;
      const recovered = bench.powerLost((count + changes) % 3 === 0 ? {} : allTorn);
      model.check(recovered, model.durable);
    }
  }
  assert.ok(crashes > 100);
});
