import { Sessions } from '#dist/state/sessions/sessions.js';
import { Primacy } from '#dist/replication/primary-backup/primary.js';
import { Reading } from '#dist/replication/primary-backup/reading.js';
import type { Incarnation } from '#dist/replication/primary-backup/types.js';
import { ViewMachine } from '#dist/replication/primary-backup/view-machine.js';
import { ViewService } from '#dist/replication/primary-backup/view-service.js';
import { applyViewCommand, type ViewState } from '#dist/replication/primary-backup/view-state.js';
import type { MemberId } from '#dist/replication/raft/types.js';
import { all, patch, type Undo } from '../sabotage/patch.ts';
import type { Sabotage } from '../sabotage/sabotage.ts';
import { roughWorld } from '../sabotage/world.ts';
import { runPrimaryBackupWorld } from '#dist/verification/sim/primary-backup/world.js';
import type { PrimaryBackupWorldOptions } from '#dist/verification/sim/primary-backup/world-options.js';

const world: Partial<PrimaryBackupWorldOptions> = {
  ...roughWorld,
  viewServers: 1,
  pingIntervalMs: 10,
  deadPings: 5,
};

const inWorld =
  (more: Partial<PrimaryBackupWorldOptions> = {}) =>
  (seed: number): string | null =>
    runPrimaryBackupWorld(seed, { world: { ...world, ...more, seed } }).failure;

/** Patches the view service to accept any view that `change` proposes, ignoring the rules of succession. */
function lawless(change: (service: ViewService, state: ViewState) => ReturnType<ViewService['next']>): Undo {
  let isAsked = false;
  return all(
    patch(ViewService.prototype, 'next', (next) => {
      return function (this: ViewService, state) {
        const lawful = next.call(this, state);
        // `waiting` calls `next`, so guard against recursion.
        if (lawful !== null || isAsked) return lawful;
        isAsked = true;
        const command = change(this, state);
        isAsked = false;
        return command;
      };
    }),
    patch(ViewMachine.prototype, 'rule', () => {
      return function (this: ViewMachine, state, command) {
        const lawful = applyViewCommand(state, command);
        if (lawful !== state || command.command !== 'change' || command.after !== state.view.number)
          return lawful;
        const { primary, backup } = command;
        return { ...state, view: { number: state.view.number + 1, primary, backup }, inSync: false };
      };
    }),
  );
}

/** Records the latest incarnation of every server that has pinged each view service. */
function trackIncarnations(): { undo: Undo; of: (service: ViewService) => Map<MemberId, Incarnation> } {
  const incarnations = new WeakMap<ViewService, Map<MemberId, Incarnation>>();
  const of = (service: ViewService): Map<MemberId, Incarnation> => {
    const known = incarnations.get(service) ?? new Map<MemberId, Incarnation>();
    incarnations.set(service, known);
    return known;
  };
  const undo = patch(ViewService.prototype, 'ping', (ping) => {
    return function (this: ViewService, state, server, message) {
      of(this).set(server, { server, folder: message.folder, boot: message.boot });
      return ping.call(this, state, server, message);
    };
  });
  return { undo, of };
}

/** Bugs injected into the primary-backup engine and its view service, which the simulator must detect. */
export const primaryBackupSabotages: readonly Sabotage[] = [
  {
    name: 'reply before the backup has accepted',
    seedsMax: 5,
    play: inWorld(),
    apply: () =>
      patch(Primacy.prototype, 'maybeCommit', () => {
        return function (this: Primacy) {
          this.server.commitTo(this.server.persistedIndex);
        };
      }),
  },
  {
    name: 'serve reads without asking the backup',
    seedsMax: 40,
    // Short timeouts keep the clients of a deposed primary reading, instead of waiting for their writes.
    play: inWorld({ rates: { partition: 2 }, clients: 10, requestTimeoutMs: 100, clientTimeoutMs: 150 }),
    apply: () =>
      patch(Reading.prototype, 'startRound', (startRound) => {
        return function (this: Reading) {
          return startRound.call(this, false);
        };
      }),
  },
  {
    name: 'drop the duplicate table in the transfer',
    seedsMax: 5,
    play: inWorld(),
    apply: () => patch(Sessions.prototype, 'save', () => () => undefined),
  },
  {
    name: 'let an idle server become the primary',
    seedsMax: 10,
    play: inWorld(),
    apply: () => {
      const incarnations = trackIncarnations();
      return all(
        incarnations.undo,
        lawless((service, state) => {
          if (service.waiting(state) === '' || state.view.primary === null) return null;
          const named = [state.view.primary.server, state.view.backup?.server];
          const idle = service.servers().find((server) => !named.includes(server));
          const primary = idle === undefined ? undefined : incarnations.of(service).get(idle);
          if (primary === undefined) return null;
          return { command: 'change', after: state.view.number, primary, backup: null };
        }),
      );
    },
  },
  {
    name: 'promote a backup before it has the state',
    seedsMax: 10,
    play: inWorld(),
    apply: () => {
      const incarnations = trackIncarnations();
      return all(
        incarnations.undo,
        lawless((service, state) => {
          const { backup, number } = state.view;
          if (service.waiting(state) === '' || backup === null) return null;
          const isThere = incarnations.of(service).get(backup.server)?.boot === backup.boot;
          return isThere ? { command: 'change', after: number, primary: backup, backup: null } : null;
        }),
      );
    },
  },
  {
    name: 'advance the view without the acknowledgement',
    seedsMax: 20,
    play: inWorld({ rates: { crash: 3, 'isolate-leader': 3, pause: 1 } }),
    apply: () =>
      lawless((service, state) => {
        const { view } = state;
        if (view.primary === null || service.waiting(state) === '') return null;
        // Promote the backup as if the primary had acknowledged the view.
        const { backup } = view;
        if (backup === null || !service.servers().includes(backup.server)) return null;
        return { command: 'change', after: view.number, primary: backup, backup: null };
      }),
  },
];
