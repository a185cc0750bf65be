import { needFor, RELEASE } from '#dist/common/releases.js';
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
];
