import type { StateKey, StateStorage } from '../../storage/store/store.ts';
import type { History } from '../history/history.ts';
import type { Moment } from '../history/moment.ts';
import { namespaces } from '../format/namespaces.ts';
import { MetadataEntry, readMetadata } from '../format/metadata.ts';
import { recordVersion } from '../format/records.ts';
import type { StateHash } from '../format/state-hash.ts';
import { includesRange, isInRange, type KeyRange } from '../../api/transaction.ts';

/** Hides the records in its range that are older than `version`, until they have been removed. */
export interface RangeTombstone extends KeyRange {
  readonly version: number;
  /** No hidden record is stored below this key. */
  readonly cursor: string;
}

interface Saved {
  /** The records of the first one are removed next. */
  readonly list: readonly RangeTombstone[];
  /** The store's version when a tombstone was last added or removed. */
  readonly changedAt: number;
  readonly announcesLeases: boolean;
}

const NAME = 'tombstones';
const STORAGE_KEY: StateKey = namespaces.machine + NAME;
const EMPTY: Saved = { list: [], changedAt: -1, announcesLeases: false };

/** Every read checks each tombstone, so their number is limited. */
export const RANGE_TOMBSTONES_MAX = 64;

export function isHiddenBy(list: readonly RangeTombstone[], key: string, record: Uint8Array): boolean {
  for (const tombstone of list)
    if (recordVersion(record) < tombstone.version && isInRange(tombstone, key)) return true;
  return false;
}

export const savedTombstones = (state: Pick<StateStorage, 'get'>): readonly RangeTombstone[] =>
  (readMetadata<Saved>(state, NAME) ?? EMPTY).list;

/** The deletions of large ranges whose records are still stored. See docs/adr/0032-a-revision-is-one-state.md. */
export class RangeTombstones {
  readonly #storage: StateStorage;
  readonly #history: History;
  readonly #metadata: MetadataEntry<Saved>;

  constructor(storage: StateStorage, hash: StateHash, history: History) {
    this.#storage = storage;
    this.#history = history;
    this.#metadata = new MetadataEntry(storage, hash, NAME);
  }

  load(): void {
    this.#metadata.load();
  }

  /** The list is replaced on every change, so a caller can keep it. */
  get list(): readonly RangeTombstone[] {
    return this.#saved.list;
  }

  /**
   * True if the history announces the keys of every ended lease that is still stored. It is false only until the leases that
   * ended before release 3 have been removed and another one has needed an announcement.
   */
  get announcesLeases(): boolean {
    return this.#saved.announcesLeases;
  }

  startAnnouncingLeases(): void {
    if (!this.announcesLeases) this.#metadata.value = { ...this.#saved, announcesLeases: true };
  }

  /** The tombstones at a moment in the history. */
  at(moment: Moment): readonly RangeTombstone[] {
    const before = moment.version > this.#saved.changedAt ? null : this.#history.find(STORAGE_KEY, moment);
    return before === null
      ? this.list
      : savedTombstones({ get: () => (before.length === 0 ? undefined : before) });
  }

  /** The number of tombstones that would remain of the current ones if these ranges were deleted. */
  countOutside(ranges: readonly KeyRange[]): number {
    return this.list.filter((tombstone) => !ranges.some((range) => includesRange(range, tombstone))).length;
  }

  /** Adds a tombstone for the change with this version. It replaces those that it includes. */
  add({ start, end }: KeyRange, version: number): void {
    const added = { start, end, version, cursor: start };
    this.#replace([...this.list.filter((tombstone) => !includesRange(added, tombstone)), added]);
  }

  /** Records progress on the first tombstone, or removes it if the cursor is null. They take turns, so that small ones end soon. */
  advance(cursor: string | null): void {
    const [first, ...rest] = this.list;
    if (first === undefined || cursor === null) this.#replace(rest);
    else this.#metadata.value = { ...this.#saved, list: [...rest, { ...first, cursor }] };
  }

  clear(): void {
    if (this.list.length > 0) this.#replace([]);
  }

  get #saved(): Saved {
    return this.#metadata.value ?? EMPTY;
  }

  #replace(list: readonly RangeTombstone[]): void {
    this.#history.append('note', STORAGE_KEY, this.#storage.get(STORAGE_KEY));
    this.#metadata.value = { ...this.#saved, list, changedAt: this.#history.present.version };
  }
}
