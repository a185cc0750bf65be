/**
 * Turns a data directory on which no replica runs into the start of a new cluster (docs/adr/0047-recovery-in-place.md):
 *
 * 1. The whole log is applied, followed by the changes for the new cluster. Nothing that the old cluster could contradict
 *    reaches the disk, so a crash or a failure here changes nothing.
 * 2. The caller records the recovery in the identity. From then on, the directory cannot return to its old cluster.
 * 3. An empty entry of a new term is appended to the log, and the state is saved at its position.
 * 4. The log is discarded. It does not contain the changes, so all other members must start from a snapshot.
 * 5. The identity records that the recovery is finished.
 *
 * After a crash in steps 3 to 5, all steps are repeated with the recorded plan, and skip what is already durable.
 */
import { assert } from '../../../base/assert.ts';
import type { Clock } from '../../../base/clock.ts';
import { KvraftError } from '../../../common/errors.ts';
import { OLDEST_RELEASE } from '../../../common/releases.ts';
import type { StateMachine } from '../../../common/state-machine.ts';
import type { InitialLog } from '../../raft/config.ts';
import { NO_MEMBER, type Entry } from '../../raft/types.ts';
import type { Position } from '../../../storage/store/store.ts';
import type { Done } from '../../../storage/wal/vfs.ts';
import { releaseNeeded } from '../members/cluster-release.ts';
import { LogReplay, type ReplayedMachine } from '../apply/log-replay.ts';
import { releaseNeededBy } from '../log/envelope.ts';
import type { Recovery } from '../members/identity.ts';
import { recordTerm } from '../members/timeline.ts';
import { unappliedChanges, type OpenDataDirectory } from '../open/open-data-directory.ts';
import type { ReplicaOptions } from '../options.ts';

const SPACE_CHECK_MS = 1_000;

/** An open data directory on which no replica runs. */
export interface StoppedMember<
  Machine extends StateMachine = StateMachine,
> extends OpenDataDirectory<Machine> {
  readonly initial: Required<InitialLog>;
  readonly clock: Clock;
  readonly options: Pick<ReplicaOptions, 'dirtyBytesMax'>;
}

/** The position of the last entry that the log had when it was opened. */
export const lastPosition = ({ initial }: Pick<StoppedMember, 'initial'>): Position =>
  initial.entries.at(-1) ?? {
    index: initial.baseIndex,
    term: initial.baseTerm,
    stampMs: initial.appliedStampMs,
  };

/** Reads the entries that followed the state when the log was opened. Throws `LOG_DAMAGED` and I/O errors. */
export const unappliedEntries = (member: Pick<StoppedMember, 'initial' | 'wal'>): Iterable<Entry> =>
  member.wal.entries.read(member.initial.appliedIndex + 1, lastPosition(member).index + 1);

/** How the old log is applied. */
export interface Replaying {
  readonly machine: ReplayedMachine;
  /** The first entry that is not applied as the old cluster would, or Infinity. */
  readonly skipsFrom: number;
}

/**
 * Runs step 1, up to the position `start` of the new cluster. Entries beyond the commit index are included, because a leader
 * acknowledges a write before its followers learn that it is committed.
 */
export async function prepareState(
  member: StoppedMember,
  start: Pick<Recovery, 'index' | 'term'>,
  replaying: Replaying,
  changeState: (stampMs: number) => void,
): Promise<void> {
  const { store, machine, initial, options } = member;
  const { index, term } = start;
  if (store.position.index >= index) return;
  const isUpgradedAgain = (releaseNeededBy(unappliedChanges(initial))?.release ?? 0) > OLDEST_RELEASE;
  const lastUnchangedIndex = Math.min(replaying.skipsFrom, index) - 1;
  // The store saves no state that is ahead of this index.
  let settledIndex = Math.min(initial.hardState.commitIndex, lastUnchangedIndex);
  store.setLogDurable(settledIndex);
  const replay = new LogReplay(store, replaying.machine);
  store.beforeFreeze = (bytesMax) => {
    replay.sliced.save();
    return machine.save(bytesMax);
  };
  try {
    for (const entry of unappliedEntries(member)) {
      if (entry.index <= store.position.index || entry.index >= index) continue;
      replay.apply(entry);
      if (machine.needsReload === true && isUpgradedAgain && entry.index > settledIndex) {
        // The next upgrade needs a checkpoint here. Its leader had applied this entry, which is therefore committed.
        if (entry.index > lastUnchangedIndex) throw unskippable();
        settledIndex = entry.index;
        store.setLogDurable(settledIndex);
      }
      const needsCheckpoint = store.dirtyBytes > options.dirtyBytesMax || machine.needsReload === true;
      if (!needsCheckpoint || entry.index > settledIndex) continue;
      await written(member, (done) => store.whenDurable(done));
      if (machine.needsReload === true) machine.load();
    }
    const { stampMs } = lastPosition(member);
    replay.sliced.retain([]);
    changeState(stampMs);
    recordTerm(store, start);
    store.advance({ index, term, stampMs });
  } catch (error) {
    // An entry may be half applied, so no checkpoint must follow.
    store.onFatal = () => undefined;
    store.fail(new Error('the recovery has failed', { cause: error }));
    throw error;
  }
}

const unskippable = (): KvraftError =>
  new KvraftError(
    'UNSUPPORTED_VERSION',
    'a request from before the last two upgrades cannot be skipped: recover another server, or restore a backup',
  );

/** Runs steps 3 to 5. Rejects with `NO_SPACE` if the disk is full. */
export async function finishRecovery(member: StoppedMember): Promise<void> {
  const { identity, store, wal } = member;
  assert(identity.recovery !== null, 'the recovery has begun');
  const { index, term } = identity.recovery;
  const { index: lastIndex, stampMs } = lastPosition(member);
  const hardState = { term, votedFor: NO_MEMBER, commitIndex: index };
  if (lastIndex < index) {
    const entries: Entry[] = [{ index, term, stampMs, type: 'normal', data: new Uint8Array(0) }];
    await written(member, (done) => wal.append({ hardState, entries, mustSync: true }, () => done(null)));
  }
  store.setLogDurable(index);
  await written(member, (done) => store.whenDurable(done));
  await written(member, (done) => wal.reset(index, term, hardState, () => done(null)));
  identity.finishRecovery(releaseNeeded(store, []));
}

/** Waits for a write. The log and the store would retry forever on a full disk, so this rejects instead. */
function written({ clock, space }: StoppedMember, write: (done: Done) => void): Promise<void> {
  return new Promise((resolve, reject) => {
    const check = (): void => {
      if (space.refusal === '') timer = clock.setTimer(SPACE_CHECK_MS, check);
      else reject(new KvraftError('NO_SPACE', `${space.refusal}: free some space and try again`));
    };
    let timer = clock.setTimer(SPACE_CHECK_MS, check);
    write((error) => {
      timer.cancel();
      if (error === null) resolve();
      else reject(error);
    });
  });
}
