import type { HeldState } from '#dist/storage/store/store.js';
import type { Opened } from '../kv.ts';

/** Saves the machine and returns its state as held at this log time. */
export function heldAt({ machine, storage }: Opened, stampMs: number): HeldState {
  machine.save();
  const state = storage.copy();
  return {
    position: { index: 1, term: 1, stampMs },
    read: (reading) => reading(state),
    close: () => undefined,
  };
}
