import { Sessions } from '#dist/state/sessions/sessions.js';
import { OverlayStore } from '#dist/storage/store/overlay-store.js';
import { RecordEncoder } from '#dist/storage/wal/format.js';
import { HardStateSlots } from '#dist/storage/wal/hard-state-slots.js';
import type { HardState } from '#dist/replication/raft/types.js';
import { NO_MEMBER } from '#dist/replication/raft/types.js';
import { SimDisk } from '#dist/verification/sim/disk.js';
import { all, onStart, patch, patchGetter } from './patch.ts';
import type { Sabotage } from './sabotage.ts';
import { roughWorld } from './world.ts';

const withoutVote = (hardState: HardState): HardState => ({ ...hardState, votedFor: NO_MEMBER });

/** Injected bugs in what is persisted, and when. */
export const diskSabotages: readonly Sabotage[] = [
  {
    name: 'acknowledge before the sync',
    seedsMax: 2,
    world: roughWorld,
    apply: () =>
      onStart(({ open, process }) => {
        const append = open.wal.append.bind(open.wal);
        open.wal.append = (batch, done) => {
          append(batch, () => undefined);
          process.after(0, done);
        };
      }),
  },
  {
    name: 'forget the vote on restart',
    seedsMax: 5,
    world: roughWorld,
    apply: () =>
      all(
        patch(RecordEncoder.prototype, 'add', (add) => {
          return function (this: RecordEncoder, record) {
            const forgets = record.type === 'hard-state';
            add.call(this, forgets ? { ...record, hardState: withoutVote(record.hardState) } : record);
          };
        }),
        patch(HardStateSlots.prototype, 'save', (save) => {
          return function (this: HardStateSlots, hardState, durable, done) {
            save.call(this, withoutVote(hardState), durable, done);
          };
        }),
      ),
  },
  {
    name: 'ignore a failed sync',
    seedsMax: 10,
    world: { ...roughWorld, rates: { ...roughWorld.rates, 'failing-disk': 4, 'power-loss': 4 } },
    apply: () =>
      patch(SimDisk.prototype, 'mount', (mount) => {
        return function (this: SimDisk) {
          const vfs = mount.call(this);
          const open = vfs.open.bind(vfs);
          const createPreallocated = vfs.createPreallocated.bind(vfs);
          const deaf = (file: ReturnType<typeof open>): ReturnType<typeof open> => ({
            ...file,
            sync: (done) => file.sync(() => done(null)),
          });
          return {
            ...vfs,
            open: (path, create) => deaf(open(path, create)),
            createPreallocated: (path, size, done) =>
              createPreallocated(path, size, (error, file) => done(error, file === null ? null : deaf(file))),
          };
        };
      }),
  },
  {
    name: 'skip the directory sync after a segment is created',
    seedsMax: 10,
    world: { ...roughWorld, rates: { ...roughWorld.rates, 'power-loss': 4 } },
    apply: () =>
      patch(SimDisk.prototype, 'mount', (mount) => {
        return function (this: SimDisk) {
          const vfs = mount.call(this);
          const elsewhere = vfs.openDirectory('nowhere');
          return { ...vfs, openDirectory: (path) => ({ ...elsewhere, path }) };
        };
      }),
  },
  {
    name: 'omit the sessions from checkpoints and snapshots',
    seedsMax: 5,
    world: roughWorld,
    apply: () => patch(Sessions.prototype, 'save', () => () => undefined),
  },
  {
    name: 'apply the first commands after a restart twice',
    seedsMax: 10,
    world: roughWorld,
    apply: () =>
      onStart(({ open: { machine } }) => {
        const apply = machine.apply.bind(machine);
        let left = 5;
        machine.apply = (bytes, stampMs) => {
          const reply = apply(bytes, stampMs);
          if (left-- > 0) apply(bytes, stampMs);
          return reply;
        };
      }),
  },
  {
    name: 'compact the log before the state is on disk',
    seedsMax: 10,
    world: { ...roughWorld, rates: { ...roughWorld.rates, crash: 5 }, checkpointBytes: 4_000 },
    apply: () =>
      patchGetter(OverlayStore.prototype, 'durablePosition', () => {
        return function (this: OverlayStore) {
          return this.position;
        };
      }),
  },
  {
    name: 'expire keys by the local clock',
    seedsMax: 5,
    world: { ...roughWorld, rates: { ...roughWorld.rates, 'wall-jump': 1 } },
    apply: () =>
      onStart(({ open: { machine }, process }) => {
        const get = machine.get.bind(machine);
        machine.get = (key) => {
          const record = get(key);
          const expires = record !== undefined && record.expiresAtMs > 0;
          return expires && record.expiresAtMs <= process.clock.wallMs() ? undefined : record;
        };
      }),
  },
];
