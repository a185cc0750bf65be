import { assert } from '../../base/assert.ts';
import type { Clock, Timer } from '../../base/clock.ts';
import { isDamage } from '../../common/damage.ts';
import { KvraftError } from '../../common/errors.ts';
import { limits } from '../../common/limits.ts';
import { mergeLayers, withoutDeleted } from '../../base/merge-layers.ts';
import type { BackendSnapshot } from './backend.ts';
import type { Generation } from './generation.ts';
import { LAST_KEY } from './keys.ts';
import { SnapshotEncoder } from './snapshot-format.ts';
import type { HeldState, Position, SavedState, StoreSnapshot } from './store.ts';

/** Allows one snapshot for every other server in a cluster. */
const SNAPSHOTS_MAX = limits.serversMax - 1;
/** Held states have their own limit, so that they never prevent a follower from getting a snapshot. */
const HELD_MAX = 2;

/**
 * While a state is held, writes need new disk pages. The hold expires once the store has grown by this many
 * bytes or by its own size, whichever is larger.
 */
const GROWTH_BYTES_MIN = 1024 * 1024 * 1024;

/**
 * Tracks the saved states that are being read. Each one prevents page reuse, so their number is limited and
 * idle ones expire.
 */
export class OpenSnapshots {
  /** Receives the damage that a reader finds, before it is thrown to that reader. */
  onDamage: (error: Error) => void = () => undefined;
  readonly #clock: Clock;
  readonly #idleMsMax: number;
  readonly #snapshots = new Set<Hold>();
  readonly #held = new Set<Hold>();

  constructor(clock: Clock, idleMsMax: number) {
    this.#clock = clock;
    this.#idleMsMax = idleMsMax;
  }

  get count(): number {
    return this.#snapshots.size + this.#held.size;
  }

  /** How long the oldest held state has been open, or null if there is none. */
  get heldMs(): number | null {
    const [oldest] = this.#held;
    return oldest === undefined ? null : this.#clock.monotonicMs() - oldest.openedMs;
  }

  /** Throws `OVERLOADED` when too many are open. */
  open(openInBackend: () => BackendSnapshot): StoreSnapshot {
    const hold = this.#open(this.#snapshots, SNAPSHOTS_MAX, openInBackend);
    const { position } = hold;
    const entries = hold.read((state) => state.range({ start: '', end: LAST_KEY }));
    const encoder = new SnapshotEncoder(position, entries, limits.snapshotChunkBytes);
    return { position, next: () => hold.read(() => encoder.next()), close: () => hold.close() };
  }

  /** Like `open`, for a caller that reads arbitrary keys. `bytesOnDisk` returns the current size of the store. */
  hold(openInBackend: () => BackendSnapshot, bytesOnDisk: () => number): HeldState {
    const hold = this.#open(this.#held, HELD_MAX, openInBackend);
    const bytesBefore = bytesOnDisk();
    const growthMax = Math.max(GROWTH_BYTES_MIN, bytesBefore);
    return {
      position: hold.position,
      read(reading) {
        if (bytesOnDisk() - bytesBefore > growthMax)
          hold.end('it was read too slowly, and concurrent writes have doubled the disk usage');
        return hold.read(reading);
      },
      close: () => hold.close(),
    };
  }

  /** Expires all snapshots and holds, because their state is about to be closed or replaced. */
  closeAll(): void {
    for (const hold of [...this.#snapshots, ...this.#held]) hold.end('its state was closed');
  }

  #open(open: Set<Hold>, countMax: number, openInBackend: () => BackendSnapshot): Hold {
    if (open.size >= countMax) {
      throw new KvraftError('OVERLOADED', `${countMax} snapshots are already being read`, {
        retryable: true,
      });
    }
    const hold: Hold = new Hold(openInBackend(), this.#clock.monotonicMs(), {
      startTimer: () =>
        this.#clock.setTimer(this.#idleMsMax, () => hold.end(`it was not read for ${this.#idleMsMax} ms`)),
      onEnd: () => open.delete(hold),
      onDamage: (error) => this.onDamage(error),
    });
    open.add(hold);
    return hold;
  }
}

/** Overlays a snapshot with a generation that the backend has applied only partly, or not at all. */
export function completed(snapshot: BackendSnapshot, generation: Generation | undefined): BackendSnapshot {
  assert(generation !== undefined, 'a write in progress stays in memory until it completes');
  return {
    ...snapshot,
    isWhole: true,
    get(key) {
      const written = generation.get(key);
      return written === undefined ? snapshot.get(key) : (written ?? undefined);
    },
    range: (options) =>
      withoutDeleted(
        mergeLayers([generation.range(options.start, options.end, false), snapshot.range(options)], false),
      ),
  };
}

interface Holder {
  /** Starts the idle timer that expires the hold. */
  startTimer(): Timer;
  onEnd(): void;
  onDamage(error: Error): void;
}

class Hold implements HeldState {
  readonly position: Position;
  readonly openedMs: number;
  readonly #backend: BackendSnapshot;
  readonly #holder: Holder;
  #timer: Timer;
  #ended: string | null = null;

  constructor(backend: BackendSnapshot, openedMs: number, holder: Holder) {
    this.openedMs = openedMs;
    this.position = backend.position;
    this.#backend = backend;
    this.#holder = holder;
    this.#timer = holder.startTimer();
  }

  read<T>(reading: (state: SavedState) => T): T {
    if (this.#ended !== null) {
      throw new KvraftError('SNAPSHOT_EXPIRED', `the snapshot can no longer be read: ${this.#ended}`, {
        retryable: true,
      });
    }
    // Only idle time is limited, not the total: a large state may be sent over a slow link.
    this.#timer.cancel();
    this.#timer = this.#holder.startTimer();
    try {
      return reading(this.#backend);
    } catch (error) {
      if (isDamage(error)) this.#holder.onDamage(error);
      throw error;
    }
  }

  close(): void {
    this.end('it was closed');
  }

  end(reason: string): void {
    if (this.#ended !== null) return;
    this.#ended = reason;
    this.#timer.cancel();
    this.#backend.close();
    this.#holder.onEnd();
  }
}
