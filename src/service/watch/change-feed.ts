import type { Clock } from '../../base/clock.ts';
import type { KvStateMachine } from '../../kv/machine.ts';

/** Notifies the watch hub of the changes that the local state machine applies. */
export class ChangeFeed {
  readonly #machine: KvStateMachine;
  readonly #clock: Clock;
  readonly #listeners = new Set<() => void>();
  /** The keys of the changes since the last notification. Reading them back from the history would add 5% to each write. */
  #keys: string[] = [];
  /** The version of the last of `#keys`. */
  #last = 0;
  #isScheduled = false;

  /** Takes over `machine.onChange`, `machine.onKeyChange` and `machine.isWatched` at the first subscription. */
  constructor(machine: KvStateMachine, clock: Clock) {
    this.#machine = machine;
    this.#clock = clock;
  }

  /** The keys of the changes from version `from` on, in order, at most `limit`. A flush has the empty key. */
  changedKeys(from: number, limit?: number): readonly string[] | 'compacted' {
    const { version } = this.#machine;
    const skipped = this.#keys.length - (version + 1 - from);
    if (limit === undefined && version === this.#last && skipped >= 0) return this.#keys.slice(skipped);
    return this.#machine.changedKeys(from, limit);
  }

  /** Changes below this version will soon be compacted. */
  get safeFrom(): number {
    return this.#machine.safeFrom;
  }

  /**
   * Calls the listener when the version has increased or a snapshot was installed: at most once per turn of the event loop, after
   * everything that the turn applied. Returns a function that unsubscribes.
   */
  subscribe(listener: () => void): () => void {
    const entry = (): void => listener();
    this.#listeners.add(entry);
    this.#machine.isWatched = true;
    this.#machine.onChange = this.#changed;
    this.#machine.onKeyChange = this.#keyChanged;
    return () => {
      this.#listeners.delete(entry);
      this.#machine.isWatched = this.#listeners.size > 0;
    };
  }

  readonly #keyChanged = (version: number, key: string): void => {
    if (this.#listeners.size === 0) return;
    // A snapshot or a restore skipped versions.
    if (version !== this.#last + 1) this.#keys = [];
    this.#keys.push(key);
    this.#last = version;
  };

  readonly #changed = (): void => {
    if (this.#isScheduled || this.#listeners.size === 0) return;
    this.#isScheduled = true;
    this.#clock.defer(this.#notify);
  };

  readonly #notify = (): void => {
    this.#isScheduled = false;
    for (const listener of this.#listeners) listener();
    this.#keys = [];
  };
}
