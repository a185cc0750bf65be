/**
 * Turns a data directory on which no replica runs into the start of a new cluster (docs/adr/0047-recovery-in-place.md):
 *
 * 1. The caller records the recovery in the identity. From then on, the directory cannot return to its old cluster.
 * 2. An empty entry of a new term is appended to the log.
 * 3. The whole log is applied. The changes for the new cluster are applied with that last entry, in one checkpoint.
 * 4. The log is discarded. It does not contain these changes, so all other members must start from a snapshot.
 * 5. The identity records that the recovery is finished.
 *
 * Each step is atomic. After a crash, `finishRecovery` continues with the first step that is not durable.
 */
import { assert } from '../../../base/assert.ts';
import type { Clock } from '../../../base/clock.ts';
import { KvraftError } from '../../../common/errors.ts';
import type { StateMachine } from '../../../common/state-machine.ts';
import type { InitialLog } from '../../raft/config.ts';
import { NO_MEMBER, type Entry } from '../../raft/types.ts';
import type { Position } from '../../store/store.ts';
import type { Done } from '../../wal/vfs.ts';
import { releaseNeeded } from '../cluster-release.ts';
import { LogReplay } from '../log-replay.ts';
import type { OpenDataDirectory } from '../open-data-directory.ts';
import type { ReplicaOptions } from '../options.ts';
import type { SlicedCommands } from '../sliced-commands.ts';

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

/** Runs steps 2 to 5. `changeState` makes the changes of step 3. Rejects with `NO_SPACE` if the disk is full. */
export async function finishRecovery(
  member: StoppedMember,
  changeState: (stampMs: number) => void,
): Promise<void> {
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
  if (store.position.index < index) {
    const sliced = await applyBefore(index, member);
    sliced.retain([]);
    changeState(stampMs);
    store.advance({ index, term, stampMs });
  }
  await written(member, (done) => store.whenDurable(done));
  await written(member, (done) => wal.reset(index, term, hardState, () => done(null)));
  identity.finishRecovery(releaseNeeded(store, []));
}

/**
 * Applies all entries before `index`, and returns the commands that remain incomplete. Entries beyond the commit index
 * are included, because a leader acknowledges a write before its followers learn that it is committed.
 */
async function applyBefore(index: number, member: StoppedMember): Promise<SlicedCommands> {
  const { store, machine, initial, options } = member;
  const replay = new LogReplay(store, machine);
  store.beforeFreeze = (bytesMax) => {
    replay.sliced.save();
    return machine.save(bytesMax);
  };
  for (const entry of initial.entries) {
    if (entry.index <= store.position.index || entry.index >= index) continue;
    replay.apply(entry);
    if (store.dirtyBytes > options.dirtyBytesMax) await written(member, (done) => store.whenDurable(done));
  }
  return replay.sliced;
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
