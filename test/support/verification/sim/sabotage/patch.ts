import type { OpenReplica } from '#dist/replication/replica/open/open-replica.js';
import type { KvStateMachine } from '#dist/state/machine/machine.js';
import type { SimProcess } from '#dist/verification/sim/process.js';
import { SimMachine, type OpenParts } from '#dist/verification/sim/machine.js';
import { SimServer } from '#dist/verification/sim/sim-server.js';

/** Reverts a patch. */
export type Undo = () => void;

/** Replaces a method of a class for all its instances. */
export function patch<T extends object, K extends keyof T>(
  prototype: T,
  name: K,
  make: (original: T[K]) => T[K],
): Undo {
  return define(prototype, name, (before) => ({
    ...before,
    value: make(before.value as T[K]),
  }));
}

/** Replaces a getter of a class for all its instances. */
export function patchGetter<T extends object, K extends keyof T>(
  prototype: T,
  name: K,
  make: (original: (this: T) => T[K]) => (this: T) => T[K],
): Undo {
  return define(prototype, name, (before) => ({
    ...before,
    get: make(Reflect.get(before, 'get') as (this: T) => T[K]),
  }));
}

function define(
  prototype: object,
  name: PropertyKey,
  change: (before: PropertyDescriptor) => PropertyDescriptor,
): Undo {
  const before = Object.getOwnPropertyDescriptor(prototype, name);
  if (before === undefined) throw new Error(`there is no ${String(name)} to patch`);
  Object.defineProperty(prototype, name, change(before));
  return () => Object.defineProperty(prototype, name, before);
}

export function all(...undos: readonly Undo[]): Undo {
  return () => {
    for (const undo of undos) undo();
  };
}

/** Patches the components of every Raft server as it starts, before it handles any event. */
export function onStart(
  change: (parts: { open: OpenReplica<KvStateMachine>; process: SimProcess }) => void,
): Undo {
  return patch(SimMachine.prototype as SimMachine<OpenParts>, 'start', (start) => {
    return function (this: SimMachine<OpenParts>) {
      const wasUp = this.isUp;
      start.call(this);
      if (!(this instanceof SimServer)) return;
      const { open, process } = this;
      if (!wasUp && open !== null && process !== null) change({ open, process });
    };
  });
}
