import { ANY_KEY } from '../../state/format/change-event.ts';
import type { KvStateMachine } from '../../state/machine/machine.ts';

const byWorld = new WeakMap<object, Set<number>>();

/** The versions at which the servers of a simulation have hidden keys. Clients cannot see these changes, but checks must. */
export function announcementsOf(world: object): Set<number> {
  const versions = byWorld.get(world) ?? new Set();
  byWorld.set(world, versions);
  return versions;
}

/** Call after the service has taken over the machine's callbacks. */
export function recordAnnouncements(machine: KvStateMachine, world: object): void {
  const { onKeyChange } = machine;
  machine.onKeyChange = (version, key) => {
    if (key >= ANY_KEY) announcementsOf(world).add(version);
    onKeyChange(version, key);
  };
}
