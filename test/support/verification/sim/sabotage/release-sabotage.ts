import { needFor, RELEASE } from '#dist/common/releases.js';
import { Migration } from '#dist/state/keys/record-migration.js';
import { ClusterRelease } from '#dist/replication/replica/members/cluster-release.js';
import { patch } from './patch.ts';
import type { Sabotage } from './sabotage.ts';
import { roughWorld } from './world.ts';

const mixedWorld = { ...roughWorld, mixesReleases: true };

/** Injected bugs in cluster version upgrades. */
export const releaseSabotages: readonly Sabotage[] = [
  {
    name: 'assume that every server supports the newest release',
    seedsMax: 3,
    world: mixedWorld,
    apply: () =>
      patch(ClusterRelease.prototype, 'admit', (admit) => {
        return function (this: ClusterRelease, peer) {
          return admit.call(this, { ...peer, ...needFor(RELEASE) });
        };
      }),
  },
  {
    name: 'migrate records at a different pace on each server',
    seedsMax: 3,
    world: { ...mixedWorld, clients: 8 },
    apply: () => {
      const paces = new WeakMap<Migration, number>();
      let servers = 0;
      return patch(Migration.prototype, 'run', (run) => {
        return function (this: Migration, stampMs, options) {
          const pace = paces.get(this) ?? 1 + (servers++ % 3);
          paces.set(this, pace);
          run.call(this, stampMs, { ...options, purgedRecordsMax: pace });
        };
      });
    },
  },
];
