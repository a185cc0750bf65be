import type { Clock, Timer } from '../../../base/clock.ts';
import { KvraftError } from '../../../common/errors.ts';
import { limits } from '../../../common/limits.ts';
import { MemoryAccount } from '../../../common/memory-account.ts';
import type { KeyRange } from '../../../api/transaction.ts';
import { ANY_KEY, type Change } from '../../../state/format/change-event.ts';
import { scopeOf } from '../../../state/format/history-shares.ts';
import type { KvStateMachine } from '../../../state/machine/machine.ts';
import { PrefixIndex } from './prefix-index.ts';
import type { Principal } from '../access/principal.ts';

/** A connection can have this many watches even if few are left. */
const SHARE_MIN = limits.rpcWatchesMax;

/** The limits on changes and approximate bytes in one read of the history. */
const CHUNK_CHANGES = 4_096;
const CHUNK_BYTES = 1_024 * 1_024;
/** The time budget for watchers in one event-loop iteration. The rest run in later iterations. */
const TURN_MS_MAX = 5;
/** A watcher joins a scan that is at most this many changes behind it. Otherwise it would wait too long for the scan. */
const SCAN_SPAN = 64 * CHUNK_CHANGES;
/** Progress notifications are rate limited, so that thousands of idle watches do not slow down writes. */
const PROGRESS_EVERY_MS = 100;
const PROGRESS_BATCH = 50;

export interface Watcher {
  /** At least one prefix. Every key that the watcher covers starts with one of them. */
  readonly prefixes: readonly string[];
  /**
   * The version from which the client would resume after a failover; Infinity if it wants no progress notifications.
   */
  readonly resumeFrom: number;
  /** The first unprocessed version. The hub advances it past other keys' changes when it wakes the watcher. */
  next: number;
  covers(key: string): boolean;
  /** Processes some changes from `next` on. The watcher must be added again to process more. */
  run(): void;
}

/** Watchers that share one pass over the changed keys. None of them covers a change between its own `next` and this one. */
class Scan extends PrefixIndex<Watcher> {
  next: number;

  constructor(next: number) {
    super();
    this.next = next;
  }
}

/**
 * Wakes and schedules all watchers of a server. It never buffers changes: a watcher reads them from the history when it runs.
 *
 * - An idle watcher waits in the live scan, which follows the state machine. A write costs one lookup, however many watchers are idle.
 * - A watcher that is far behind, as after a failover, waits in a catch-up scan that it shares with others, until a key matches.
 * - Woken watchers and catch-up scans run in rounds, one chunk each, ordered by version so that consecutive ones share a read.
 */
export class WatchHub {
  readonly machine: KvStateMachine;
  readonly memory: MemoryAccount;
  readonly #clock: Clock;
  #live = new Scan(1);
  /** The keys of the changes that the live scan has not seen. Reading them back from the history would add 5% to each write. */
  #freshKeys: string[] = [];
  readonly #scanOf = new Map<Watcher, Scan>();
  readonly #round = new Set<Watcher | Scan>();
  readonly #nextRound = new Set<Watcher | Scan>();
  /** The watchers of the next round that join a catch-up scan instead of running. */
  readonly #farBehind = new Set<Watcher>();
  #count = 0;
  #hasSubscribers = false;
  /** The part of `#count` that each connection holds. */
  readonly #heldBy = new WeakMap<Principal['peer'], number>();
  #isTurnScheduled = false;
  #isDispatchScheduled = false;
  /** A lower bound of `resumeFrom` in the live scan. */
  #lowestResumeFrom = Infinity;
  #progressTimer: Timer | null = null;
  /** The last chunk that was read with previous records, and without. It is valid while the store is at version `at`. */
  readonly #chunks = new Map<
    string,
    { from: number; at: number; bytesMax: number; changes: readonly Change[] }
  >();

  /** Takes over `onChange`, `onKeyChange` and `isWatched` of the machine. */
  constructor(machine: KvStateMachine, clock: Clock, memory = new MemoryAccount()) {
    this.machine = machine;
    this.memory = memory;
    this.#clock = clock;
    machine.onKeyChange = (_version, key) => {
      if (this.#live.items.size > 0) this.#freshKeys.push(key);
    };
    machine.onChange = () => {
      if (this.#isDispatchScheduled || this.#live.items.size === 0) return;
      this.#isDispatchScheduled = true;
      clock.defer(this.#changed);
    };
  }

  /** The watches and lock waiters that count toward `limits.watchesMax`. */
  get count(): number {
    return this.#count;
  }

  /** Redis subscribers wait for log entries too, but count toward no limit here. */
  setHasSubscribers(hasSubscribers: boolean): void {
    this.#hasSubscribers = hasSubscribers;
    this.machine.isWatched = hasSubscribers || this.#count > 0;
  }

  /** Counts new watches, or returns why they exceed the limit. */
  reserve(principal: Principal, count: number): KvraftError | null {
    const refusal = this.#reserve(principal, count);
    if (refusal !== null) principal.refused('watches', {});
    return refusal;
  }

  #reserve({ peer }: Principal, count: number): KvraftError | null {
    if (this.#count + count > limits.watchesMax) {
      const message = `too many watches: a server accepts ${limits.watchesMax}, including waiting locks and elections; try another server`;
      return new KvraftError('OVERLOADED', message, { retryable: true });
    }
    const held = (this.#heldBy.get(peer) ?? 0) + count;
    if (peer.isOwner !== true && held > Math.max(SHARE_MIN, limits.watchesMax - this.#count - count)) {
      const message = `too many watches: a connection can have at most half of those that other connections leave of ${limits.watchesMax}; use another connection or server`;
      return new KvraftError('OVERLOADED', message, { retryable: true });
    }
    this.#heldBy.set(peer, held);
    this.#count += count;
    this.machine.isWatched = true;
    return null;
  }

  release({ peer }: Principal, count: number): void {
    this.#heldBy.set(peer, (this.#heldBy.get(peer) ?? 0) - count);
    this.#count -= count;
    if (this.#count > 0) return;
    this.machine.isWatched = this.#hasSubscribers;
    this.#chunks.clear();
    this.#progressTimer?.cancel();
    this.#progressTimer = null;
  }

  /**
   * A chunk of the changes from version `from` on: at least one, if there is one. `headers` omits the previous values. Unless the ranges
   * include Redis keys, the versions can have gaps.
   */
  changes(
    from: number,
    withPrevious: boolean | 'headers',
    ranges: readonly KeyRange[],
    bytesMax: number = CHUNK_BYTES,
  ): readonly Change[] | 'compacted' {
    const at = this.machine.version;
    if (from > at) return [];
    const scope = scopeOf(ranges);
    const kind = `${scope} ${withPrevious}`;
    const last = this.#chunks.get(kind);
    if (
      last?.at === at &&
      last.bytesMax === bytesMax &&
      (from === last.from || last.changes[from - last.from]?.version === from)
    )
      return from === last.from ? last.changes : last.changes.slice(from - last.from);
    const changes = this.machine.past.changes(from, CHUNK_CHANGES, bytesMax, {
      scope,
      withPrevious: withPrevious !== false,
      omits: withPrevious === 'headers' ? 'previous' : undefined,
    });
    if (changes !== 'compacted') this.#chunks.set(kind, { from, at, bytesMax, changes });
    return changes;
  }

  /** Runs the watcher once, never within this call, when it has a change to process or is due a progress notification. */
  add(watcher: Watcher): void {
    const { version } = this.machine;
    if (watcher.next > version) {
      if (this.#live.items.size === 0) this.#restartLive();
      this.#lowestResumeFrom = Math.min(this.#lowestResumeFrom, watcher.resumeFrom);
      return this.#join(this.#live, watcher);
    }
    if (version - watcher.next >= CHUNK_CHANGES && !watcher.prefixes.includes(''))
      this.#farBehind.add(watcher);
    this.#nextRound.add(watcher);
    this.#scheduleTurn();
  }

  remove(watcher: Watcher): void {
    this.#leave(watcher);
    this.#nextRound.delete(watcher);
    this.#round.delete(watcher);
    this.#farBehind.delete(watcher);
  }

  /** Whether the watcher has processed every change that it covers, up to the current version. */
  isIdle(watcher: Watcher): boolean {
    if (this.#live.next <= this.machine.version) {
      this.#dispatch();
      this.#scheduleTurn();
    }
    return this.#scanOf.get(watcher) === this.#live;
  }

  /**
   * A client that would resume below this version needs a progress notification. Otherwise it would rescan many
   * changes, or find them compacted.
   */
  get progressThreshold(): number {
    const { version, past, oldestVersion } = this.machine;
    return Math.max(version - CHUNK_CHANGES, past.safeFrom, oldestVersion);
  }

  readonly #changed = (): void => {
    this.#isDispatchScheduled = false;
    this.#dispatch();
    if (!this.#isTurnScheduled) this.#turn();
    this.#scheduleProgress();
  };

  #dispatch(): void {
    const live = this.#live;
    if (live.next + this.#freshKeys.length === this.machine.version + 1) this.#match(live, this.#freshKeys);
    else if (live.items.size > 0) {
      // A snapshot or a restore skipped versions, so the live scan becomes a catch-up scan.
      this.#nextRound.add(live);
      this.#live = new Scan(0);
    }
    this.#restartLive();
  }

  #restartLive(): void {
    this.#live.next = this.machine.version + 1;
    this.#freshKeys = [];
  }

  /** Advances a catch-up scan by one chunk. At its end, the remaining watchers run: they are due a progress notification, or an error. */
  #advance(scan: Scan): void {
    if (scan.items.size === 0) return;
    const keys = this.machine.past.changedKeys(scan.next, CHUNK_CHANGES);
    if (keys !== 'compacted') this.#match(scan, keys);
    if (keys !== 'compacted' && scan.next <= this.machine.version) this.#nextRound.add(scan);
    else for (const watcher of scan.items) this.#wake(watcher, scan.next);
  }

  /** Moves a scan past the next changes, and wakes each watcher at the first change that it covers. A flush has the empty key. */
  #match(scan: Scan, keys: readonly string[]): void {
    for (const key of keys) {
      const version = scan.next++;
      const isForAll = key === '' || key === ANY_KEY;
      for (const watcher of isForAll ? scan.items : scan.matching(key)) {
        if (watcher.next <= version && (isForAll || watcher.covers(key))) this.#wake(watcher, version);
      }
    }
  }

  #join(scan: Scan, watcher: Watcher): void {
    scan.add(watcher);
    this.#scanOf.set(watcher, scan);
  }

  #leave(watcher: Watcher): void {
    this.#scanOf.get(watcher)?.delete(watcher);
    this.#scanOf.delete(watcher);
  }

  #wake(watcher: Watcher, version: number): void {
    this.#leave(watcher);
    watcher.next = Math.max(watcher.next, version);
    this.#nextRound.add(watcher);
  }

  #scheduleProgress(): void {
    if (this.#lowestResumeFrom === Infinity || this.#live.items.size === 0) return;
    this.#progressTimer ??= this.#clock.setTimer(PROGRESS_EVERY_MS, () => {
      this.#progressTimer = null;
      this.#wakeForProgress();
    });
  }

  /** Wakes the watchers that have been idle for longest first. */
  #wakeForProgress(): void {
    const threshold = this.progressThreshold;
    if (this.#lowestResumeFrom >= threshold) return;
    let woken = 0;
    let lowest = Infinity;
    for (const watcher of this.#live.items) {
      const { resumeFrom } = watcher;
      if (resumeFrom >= threshold) lowest = Math.min(lowest, resumeFrom);
      else if (woken++ < PROGRESS_BATCH) this.#wake(watcher, this.#live.next);
      else break;
    }
    if (woken > PROGRESS_BATCH) this.#scheduleProgress();
    else this.#lowestResumeFrom = lowest;
    if (!this.#isTurnScheduled) this.#turn();
  }

  #scheduleTurn(): void {
    if (this.#isTurnScheduled || this.#round.size + this.#nextRound.size === 0) return;
    this.#isTurnScheduled = true;
    this.#clock.nextTurn(() => {
      this.#isTurnScheduled = false;
      this.#turn();
    });
  }

  #startRound(): void {
    let scan: Scan | null = null;
    for (const task of [...this.#nextRound].sort((a, b) => a.next - b.next)) {
      if (task instanceof Scan) this.#round.add((scan = task));
      else if (!this.#farBehind.delete(task)) this.#round.add(task);
      else {
        if (scan === null || task.next - scan.next >= SCAN_SPAN)
          this.#round.add((scan = new Scan(task.next)));
        this.#join(scan, task);
      }
    }
    this.#nextRound.clear();
  }

  #turn(): void {
    if (this.#round.size === 0 && this.#nextRound.size > 0) this.#startRound();
    const endMs = this.#clock.monotonicMs() + TURN_MS_MAX;
    for (const task of this.#round) {
      this.#round.delete(task);
      if (task instanceof Scan) this.#advance(task);
      else task.run();
      if (this.#clock.monotonicMs() >= endMs) break;
    }
    this.#scheduleTurn();
  }
}
