import assert from 'node:assert/strict';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import type { MigratingMachine } from '#dist/state/frozen/migrating-machine.js';
import type { KvStateMachine } from '#dist/state/machine/machine.js';
import type { KvOptions } from '#dist/state/options.js';
import type { MemoryStorage } from '#dist/state/values/memory-storage.js';
import { moduleOf } from '../support/built-module.ts';
import type { Opened } from '../support/state/kv.ts';

const MIGRATING = 'state/frozen/migrating-machine.js';

/** Opens the state machines of one build, as its servers do. */
export interface Machines {
  open(options: Partial<KvOptions>, storage: MemoryStorage): Opened;
  /** Opens the empty state of a new cluster at this cluster version. */
  found(release: number, options?: Partial<KvOptions>, storage?: MemoryStorage): Opened;
}

export async function machinesOf(build: string): Promise<Machines> {
  // Version 0.6.0 has no frozen machine.
  const canMigrate = existsSync(join(build, 'dist', MIGRATING));
  const Machine = canMigrate
    ? (await moduleOf<{ MigratingMachine: typeof MigratingMachine }>(build, MIGRATING)).MigratingMachine
    : (await moduleOf<{ KvStateMachine: typeof KvStateMachine }>(build, 'state/machine/machine.js'))
        .KvStateMachine;
  const storages = await moduleOf<{ MemoryStorage: typeof MemoryStorage }>(
    build,
    'state/values/memory-storage.js',
  );
  const open: Machines['open'] = (options, storage) => {
    const machine = new Machine(storage, options);
    machine.load();
    return { machine, storage };
  };
  return {
    open,
    found(release, options = {}, storage = new storages.MemoryStorage()) {
      const { machine } = open(options, storage);
      machine.upgrade(release, 0);
      // The frozen machine founds a cluster of the oldest release, and hands over here.
      machine.save();
      machine.load();
      assert.ok(!machine.isFrozen && machine.release === release);
      return { machine, storage };
    },
  };
}
