/**
 * Lets a load write the state of a running server directly (docs/adr/0084-the-first-state-is-built-directly.md). The server must be the only
 * member of its cluster. Until `publish` has resolved, the state is incomplete and does not follow from the log, so a caller that is
 * interrupted must delete the data directory.
 */
import { nodeClock } from '../../base/node-clock.ts';
import { poll } from '../../base/retry.ts';
import { KvraftError } from '../../common/errors.ts';
import type { OpenReplica } from '../../replication/replica/open/open-replica.ts';
import type { Done } from '../../storage/store/backend.ts';
import type { Store } from '../../storage/store/store.ts';
import { encodeCommand } from '../../state/commands.ts';
import type { KvStateMachine } from '../../state/machine/machine.ts';

/** The rest of the server's limit is for the log's own entries, which would otherwise wait. */
const DIRTY_SHARE = 1 / 4;
const ENTRY_MS_MAX = 600_000;
const POLLING = { delayMs: 1 } as const;

export class DirectLoad {
  readonly machine: KvStateMachine;
  readonly store: Store;
  readonly dirtyBytesMax: number;
  readonly #open: OpenReplica<KvStateMachine>;
  readonly #isStopping: () => boolean;

  constructor(open: OpenReplica<KvStateMachine>, dirtyBytesMax: number, isStopping: () => boolean) {
    this.machine = open.machine;
    this.store = open.store;
    this.dirtyBytesMax = DIRTY_SHARE * dirtyBytesMax;
    this.#open = open;
    open.machine.isLoading = true;
    this.#isStopping = isStopping;
  }

  /** Throws if the load cannot continue. */
  check(): void {
    const { replica, space, machine, store } = this.#open;
    if (this.#isStopping()) throw new KvraftError('STOPPED', 'the server has stopped');
    const failure = replica.damage.refusal ?? store.checkpointError;
    if (failure !== null) throw failure;
    if (space.refusal !== '' || machine.isNearlyFull)
      throw new KvraftError('NO_SPACE', space.refusal || 'the disk is nearly full');
    if (replica.engine.members.length > 1)
      throw new KvraftError('ABORTED', 'a server was added to the cluster before the load was complete');
  }

  /** Applies a log entry, which brings the state's time up to date. */
  advance(): Promise<void> {
    const [command, deadlineMs] = [
      encodeCommand({ command: 'expire' }),
      nodeClock.monotonicMs() + ENTRY_MS_MAX,
    ];
    return this.#wait((done) =>
      this.#open.replica.propose(command, deadlineMs, (outcome) => done(outcome.ok ? null : outcome.error)),
    );
  }

  /** Makes the state durable, and discards the log, so that every other server and every continuous backup starts from a snapshot. */
  async publish(): Promise<void> {
    const { replica, store, wal } = this.#open;
    const { node } = replica;
    // A state hash or a checkpoint from before the load must not have the same index as one from after it.
    await this.advance();
    while (store.durablePosition.index < node.lastIndex) await this.#wait((done) => store.whenDurable(done));
    const { index, term } = store.durablePosition;
    node.compact(index);
    // A compaction removes only whole segments, so the next start would find the entries again.
    const hardState = { term: node.term, votedFor: node.votedFor, commitIndex: index };
    await this.#wait((done) => wal.reset(index, term, hardState, () => done(null)));
  }

  /** Admits the clients of other protocols than Redis's. Call this once the data directory is certain to be kept. */
  end(): void {
    this.machine.isLoading = false;
  }

  /** A write to a full disk is retried without end, so this also polls for failures. */
  async #wait(start: (done: Done) => void): Promise<void> {
    let outcome: Error | null | undefined;
    start((error) => (outcome = error));
    await poll(() => (this.check(), outcome !== undefined), POLLING);
    if (outcome instanceof Error) throw outcome;
  }
}
