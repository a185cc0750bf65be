import { KeySpace } from '#dist/state/keys/key-space.js';
import { patch } from './patch.ts';
import type { Sabotage } from './sabotage.ts';
import { roughWorld } from './world.ts';

const world = { ...roughWorld, clients: 1, furtherClients: 3, mixesReleases: false };

/** Injected bugs in conditional transactions. */
export const transactionSabotages: readonly Sabotage[] = [
  {
    name: "choose a transaction's branch without reading the keys",
    seedsMax: 2,
    world,
    apply: () =>
      patch(KeySpace.prototype, 'storedIn', (storedIn) => {
        return function (this: KeySpace) {
          return storedIn.call(this, { start: '', end: '' });
        };
      }),
  },
  {
    name: 'give each write of a transaction its own version',
    seedsMax: 2,
    world,
    apply: () => patch(KeySpace.prototype, 'beginTransaction', () => () => undefined),
  },
];
