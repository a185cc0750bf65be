import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import v8 from 'node:v8';
import vm from 'node:vm';
import { createPrng } from '../../../base/prng.ts';
import { PrimaryBackup } from '../../primary-backup/primary-backup.ts';
import { defaultTuning, NO_CONF, type InitialLog } from '../../raft/config.ts';
import { RawNode } from '../../raft/raw-node.ts';
import type { Entry } from '../../raft/types.ts';
import type { Core } from '../engines/replica-engine.ts';

v8.setFlagsFromString('--expose-gc');
const collectGarbage = vm.runInNewContext('gc') as () => void;

const INCARNATION = { server: 1, folder: '0123456789abcdef', boot: 1 };

const cores: Readonly<Record<string, (initial: InitialLog) => Core>> = {
  raft: (initial) =>
    new RawNode({
      ...defaultTuning,
      id: 1,
      prng: createPrng(1),
      initial: { ...initial, confState: NO_CONF },
    }),
  'primary-backup': (initial) =>
    new PrimaryBackup({
      ...defaultTuning,
      incarnation: INCARNATION,
      servers: [1],
      unreachableTicks: 10,
      initial,
    }),
};

/** A core that has recovered one entry, which is already applied. */
function opened(coreOf: (initial: InitialLog) => Core): { core: Core; entry: WeakRef<Entry> } {
  const entry: Entry = { index: 1, term: 1, type: 'normal', stampMs: 0, data: Buffer.from('a') };
  const hardState = { term: 1, votedFor: 1, commitIndex: 1 };
  const core = coreOf({ hardState, baseIndex: 0, baseTerm: 0, entries: [entry], appliedIndex: 1 });
  return { core, entry: new WeakRef(entry) };
}

for (const [engine, coreOf] of Object.entries(cores)) {
  test(`${engine}: recovered entries are garbage-collected after log compaction`, async () => {
    const { core, entry } = opened(coreOf);
    await setImmediate();
    collectGarbage();
    assert.ok(entry.deref() !== undefined);
    core.compact(1);
    await setImmediate();
    collectGarbage();
    assert.equal(entry.deref(), undefined);
    assert.equal(core.lastIndex, 1);
  });
}
