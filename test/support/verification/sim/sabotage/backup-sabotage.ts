import { KeySpace } from '#dist/state/keys/key-space.js';
import { KvStateMachine } from '#dist/state/machine/machine.js';
import { playRestores } from '../scenarios/incarnations.ts';
import { onStart, patch, patchGetter } from './patch.ts';
import type { Sabotage } from './sabotage.ts';

/** Injected bugs in backup and restore. */
export const backupSabotages: readonly Sabotage[] = [
  {
    name: 'back up the local state without waiting for acknowledged writes',
    seedsMax: 2,
    play: playRestores,
    apply: () =>
      onStart(({ open: { replica, store } }) => {
        replica.holdState = (_stale, _deadlineMs, done) => {
          const state = store.holdState();
          done({ ok: true, state, stampMs: state.position.stampMs });
        };
      }),
  },
  {
    name: 'start the versions of every restored cluster at the same number',
    seedsMax: 1,
    play: playRestores,
    apply: () =>
      patch(KeySpace.prototype, 'restart', (restart) => {
        return function (this: KeySpace) {
          restart.call(this, 2 ** 41);
        };
      }),
  },
  {
    name: 'serve a partly restored backup',
    seedsMax: 20,
    play: playRestores,
    apply: () => patchGetter(KvStateMachine.prototype, 'isHalfRestored', () => () => false),
  },
];
