import { KeySpace } from '../../../kv/key-space.ts';
import { patch } from './patch.test-support.ts';
import type { Sabotage } from './sabotage.test-support.ts';
import { roughWorld } from './world.test-support.ts';

const world = { ...roughWorld, clients: 1, furtherClients: 3, mixesReleases: false };

/** Faults in transactions that go by conditions. */
export const transactionSabotages: readonly Sabotage[] = [
  {
    name: 'decide which way a transaction goes without a look at the keys',
    seedsMax: 2,
    world,
    apply: () =>
      patch(KeySpace.prototype, 'visibleIn', (visibleIn) => {
        return function (this: KeySpace) {
          return visibleIn.call(this, { start: '', end: '' });
        };
      }),
  },
  {
    name: 'give each change of a transaction a version of its own alone',
    seedsMax: 2,
    world,
    apply: () => patch(KeySpace.prototype, 'beginTransaction', () => () => undefined),
  },
];
