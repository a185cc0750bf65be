import { History } from '#dist/state/history/history.js';
import { KeySpace } from '#dist/state/keys/key-space.js';
import { PastReads } from '#dist/state/past/past-reads.js';
import { Scan } from '#dist/server/service/read-view.js';
import { WatchHub } from '#dist/server/service/watch/hub.js';
import { patch } from './patch.ts';
import type { Sabotage } from './sabotage.ts';
import { roughWorld } from './world.ts';

const world = { ...roughWorld, clients: 1, typedClients: 2, changeLogBytesMax: 500 };
const etcdWorld = { ...roughWorld, clients: 1, etcdClients: 3 };

/** Injected bugs in watches and range reads. */
export const watchSabotages: readonly Sabotage[] = [
  {
    name: 'send a watch only the last of the changes that it missed',
    seedsMax: 2,
    world,
    apply: () =>
      patch(WatchHub.prototype, 'changes', (changes) => {
        return function (this: WatchHub, ...asked) {
          const missed = changes.call(this, ...asked);
          return missed === 'compacted' ? missed : missed.slice(-1);
        };
      }),
  },
  {
    name: 'resume a watch past changes that are no longer in memory',
    seedsMax: 2,
    world,
    apply: () =>
      patch(PastReads.prototype, 'changes', (changes) => {
        return function (this: PastReads, from, ...rest) {
          return changes.call(this, Math.max(from, this.safeFrom), ...rest);
        };
      }),
  },
  {
    name: 'read each page of a range from the current state',
    seedsMax: 2,
    world,
    apply: () =>
      patch(Scan.prototype, 'page', (page) => {
        return function (this: Scan, ...read) {
          const { version } = this;
          this.unpin();
          Object.defineProperty(this, 'version', { value: version, configurable: true });
          return page.apply(this, read);
        };
      }),
  },
  {
    name: 'report watch progress before pending events are sent',
    seedsMax: 5,
    world: etcdWorld,
    apply: () => patch(WatchHub.prototype, 'isIdle', () => () => true),
  },
  {
    name: 'hide many keys without announcing them to watches',
    seedsMax: 5,
    world: { ...etcdWorld, mixesReleases: false },
    apply: () =>
      patch(KeySpace.prototype, 'announce', (announce) => {
        return function (this: KeySpace) {
          announce.call(this, null);
        };
      }),
  },
  {
    name: 'read the keys at a compacted version',
    seedsMax: 20,
    world: etcdWorld,
    apply: () =>
      patch(History.prototype, 'oldestVersion', (oldestVersion) => {
        return function (this: History, scope) {
          return Math.max(1, oldestVersion.call(this, scope) - 5);
        };
      }),
  },
];
