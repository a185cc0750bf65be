import { KeySpace } from '../../../kv/key-space.ts';
import { KvStateMachine } from '../../../kv/machine.ts';
import { playLives } from '../scenarios/incarnations.ts';
import { onStart, patch, patchGetter } from './patch.test-support.ts';
import type { Sabotage } from './sabotage.test-support.ts';

/** Faults in backups, and in how a cluster begins with one. */
export const backupSabotages: readonly Sabotage[] = [
  {
    name: 'back up what is on disk, whatever was acknowledged since',
    seedsMax: 2,
    play: playLives,
    apply: () =>
      onStart(({ open: { replica, store } }) => {
        replica.holdState = (_stale, _deadlineMs, done) => done({ ok: true, state: store.holdState() });
      }),
  },
  {
    name: 'have the versions of every restored cluster begin at the same place',
    seedsMax: 1,
    play: playLives,
    apply: () =>
      patch(KeySpace.prototype, 'restart', (restart) => {
        return function (this: KeySpace) {
          restart.call(this, 2 ** 41);
        };
      }),
  },
  {
    name: 'serve a part of a backup',
    seedsMax: 2,
    play: playLives,
    apply: () => patchGetter(KvStateMachine.prototype, 'isHalfRestored', () => () => false),
  },
];
