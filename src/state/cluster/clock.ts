import type { ClockReading } from '../../common/state-machine.ts';
import type { StateKey, StateStorage } from '../../storage/store/store.ts';
import type { History } from '../history/history.ts';
import type { Moment } from '../history/moment.ts';
import { NO_OFFSETS, timeBase, type TimeBase, type TimeOffsets } from '../format/records.ts';
import { MetadataEntry, readMetadata } from '../format/metadata.ts';
import { namespaces } from '../format/namespaces.ts';
import type { StateHash } from '../format/state-hash.ts';

/** A step back of the cluster's clock that it has not made up yet. A move forward may be its correction, instead of downtime. */
export interface Setback {
  /** The epoch before the step. After several steps, the latest of these epochs. */
  readonly fromMs: number;
  /** True if a downtime could not be measured, so that the correction can go beyond `fromMs`. */
  readonly hidesDowntime: boolean;
  /** The log time from which the clock is assumed to be correct. */
  readonly untilMs: number;
}

/** Smaller steps are routine adjustments. */
const SETBACK_MS_MIN = 1_000;
/** The step may itself have corrected a clock that was years ahead. Without a limit, downtime would then never count again. */
const SETBACK_KEPT_MS = 7 * 86_400_000;

interface Saved {
  /** The wall-clock time at log time 0. */
  readonly epochMs: number;
  /** The upper bound of the last reading, or null if it had none. */
  readonly epochMsMax: number | null;
  /** The total time for which log time has stood still. */
  readonly downtimeMs: number;
  /** The store's version at the last change. */
  readonly changedAt: number;
  /** Present while imported keys do not expire. */
  readonly holdsImported?: true;
  readonly setback?: Setback;
}

const NAME = 'clock';
const STORAGE_KEY: StateKey = namespaces.machine + NAME;

const offsetsOf = (saved: Saved | null): TimeOffsets =>
  saved === null ? NO_OFFSETS : [0, saved.downtimeMs, saved.epochMs, saved.holdsImported ? 0 : saved.epochMs];

export const savedOffsets = (state: Pick<StateStorage, 'get'>): TimeOffsets =>
  offsetsOf(readMetadata<Saved>(state, NAME));

const offsetsIn = (historyValue: Uint8Array): TimeOffsets =>
  savedOffsets({ get: () => (historyValue.length === 0 ? undefined : historyValue) });

/**
 * The cluster's wall clock and its total downtime, both as offsets from log time. Only clock commands change them.
 * See docs/adr/0041-one-clock.md.
 */
export class ClusterClock {
  readonly #storage: StateStorage;
  readonly #history: History;
  readonly #metadata: MetadataEntry<Saved>;
  /** The tuple is replaced on every change, so a caller can keep it. */
  offsets = NO_OFFSETS;

  constructor(storage: StateStorage, hash: StateHash, history: History) {
    this.#storage = storage;
    this.#history = history;
    this.#metadata = new MetadataEntry(storage, hash, NAME);
  }

  load(): void {
    this.#metadata.load();
    this.offsets = offsetsOf(this.#metadata.value);
  }

  /** The wall-clock time at log time 0, or null before the first clock command. */
  get epochMs(): number | null {
    return this.#metadata.value?.epochMs ?? null;
  }

  /** The latest epoch that may have been correct at the last reading. */
  get epochMsMax(): number {
    return this.#metadata.value?.epochMsMax ?? Infinity;
  }

  get setback(): Setback | null {
    return this.#metadata.value?.setback ?? null;
  }

  /** The offsets at a moment in the history. */
  at(moment: Moment): TimeOffsets {
    const isCurrent = moment.version > (this.#metadata.value?.changedAt ?? -1);
    const before = isCurrent ? null : this.#history.find(STORAGE_KEY, moment);
    return before === null ? this.offsets : offsetsIn(before);
  }

  /** The time for which log time has stood still since the change with this version, which must be in the history. */
  downtimeSinceMs(version: number): number {
    const { downtimeMs = 0, changedAt = 0 } = this.#metadata.value ?? {};
    if (downtimeMs === 0 || version > changedAt) return 0;
    return downtimeMs - this.at(this.#history.after(version))[timeBase.elapsed];
  }

  /**
   * Returns the store's version when a clock last showed a time, or null if that is before the history or before the clock was first
   * set. A time that the clock has skipped, as during downtime, gives the last version before the move.
   */
  versionAt(timeMs: number, base: TimeBase): number | null {
    const history = this.#history;
    let [offsets, last] = [this.offsets, history.version];
    for (const { value, moment } of history.entriesOf(STORAGE_KEY, history.present)) {
      if (timeMs - offsets[base] >= moment.stampMs) break;
      [offsets, last] = [offsetsIn(value), moment.version];
    }
    if (base === timeBase.wall && offsets === NO_OFFSETS) return null;
    const version = history.versionAt(Math.max(0, timeMs - offsets[base]));
    return version === null || last < history.oldestVersion('main') ? null : Math.min(version, last);
  }

  /** The offsets after the smallest move from `fromMs`, the epoch so far, into the range of a reading. */
  after(
    { epochMsMin, epochMsMax, isAfterDowntime }: ClockReading,
    fromMs: number | null,
    stampMs: number,
  ): TimeOffsets {
    // An unconfirmed reading is only better than no time at all.
    const epochMs =
      epochMsMax === null ? (fromMs ?? epochMsMin) : Math.min(Math.max(fromMs ?? 0, epochMsMin), epochMsMax);
    // The move up to the last upper bound may make up for an earlier downtime, which must not shorten the TTLs set since.
    const setback = this.#setbackAt(stampMs);
    const boundMs = setback?.hidesDowntime ? Infinity : Math.max(this.epochMsMax, setback?.fromMs ?? 0);
    const lostMs = isAfterDowntime ? Math.max(0, epochMs - boundMs) : 0;
    return [0, this.offsets[1] + lostMs, epochMs, this.#metadata.value?.holdsImported ? 0 : epochMs];
  }

  /** The setback that remains after a move to these offsets. */
  setbackAfter(offsets: TimeOffsets, { isAfterDowntime }: ClockReading, stampMs: number): Setback | null {
    const toMs = offsets[timeBase.wall];
    const fromMs = this.epochMs ?? toMs;
    const earlier = this.#setbackAt(stampMs);
    const hidesDowntime = isAfterDowntime || earlier?.hidesDowntime === true;
    if (fromMs - toMs < SETBACK_MS_MIN)
      return earlier !== null && earlier.fromMs - toMs >= SETBACK_MS_MIN
        ? { ...earlier, hidesDowntime }
        : null;
    const wasUncertain = this.epochMsMax - fromMs >= SETBACK_MS_MIN;
    return {
      fromMs: Math.max(fromMs, earlier?.fromMs ?? 0),
      hidesDowntime: hidesDowntime || wasUncertain,
      untilMs: stampMs + SETBACK_KEPT_MS,
    };
  }

  #setbackAt(stampMs: number): Setback | null {
    const { setback } = this;
    return setback !== null && stampMs < setback.untilMs ? setback : null;
  }

  set(offsets: TimeOffsets, epochMsMax: number | null, setback: Setback | null): void {
    const [, downtimeMs, epochMs, importedMs] = offsets;
    this.#history.append('note', STORAGE_KEY, this.#storage.get(STORAGE_KEY));
    this.#metadata.value = {
      epochMs,
      epochMsMax,
      downtimeMs,
      changedAt: this.#history.present.version,
      ...(importedMs !== epochMs && { holdsImported: true }),
      ...(setback !== null && { setback }),
    };
    this.offsets = offsets;
  }
}
