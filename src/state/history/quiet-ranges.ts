import { copyText } from '../../api/redis/encoding.ts';
import type { KeyRange } from '../../api/transaction.ts';
import { commonPrefix, lowerBound } from '../../base/sorted-keys.ts';
import type { StateKey, StateStorage } from '../../storage/store/store.ts';
import { namespaces } from '../format/namespaces.ts';

const KEY: StateKey = `${namespaces.machine}quietRanges`;
const GROUPS_MAX = 512;
const PREFIX_LENGTH_MAX = 64;
/** Sorts after every byte. */
const TOP = '\uffff';

/** One storage key, or all those with a prefix. A burst is a series of changes, each made before the previous one was compacted. */
interface Group {
  readonly first: StateKey;
  /** The same as `first`, or that followed by `TOP`. */
  readonly last: string;
  /** The versions of the last change before the latest burst, and of the first and the last change in it. */
  before: number;
  burstStart: number;
  latest: number;
}

const merge = (a: Group, b: Group): Group => {
  const first = commonPrefix(a.first, b.first);
  return {
    ...{ first, last: first + TOP, before: Math.max(a.before, b.before) },
    ...{ burstStart: Math.min(a.burstStart, b.burstStart), latest: Math.max(a.latest, b.latest) },
  };
};

/**
 * Records in a fixed space when the keys of the main log last changed. etcd's clients resume a watch from its last event, however old
 * that is, and this shows that the watch has missed nothing in the compacted history. It can overestimate the time of a change, but never
 * underestimates it. The state hash leaves it out, because it starts empty in a state from before release 6.
 */
export class QuietRanges {
  readonly #storage: StateStorage;
  /** Sorted, and without overlaps. */
  #groups: Group[] = [];
  #lasts: string[] = [];
  /** Any key may have changed before this version. */
  #knownFrom = 0;
  #isSaved = false;

  constructor(storage: StateStorage) {
    this.#storage = storage;
  }

  changed(key: StateKey, version: number, compactedTo: number): void {
    this.#isSaved = false;
    const at = lowerBound(this.#lasts, key);
    const group = this.#groups[at];
    if (group === undefined || group.first > key) return this.#add(at, key, version);
    if (group.latest < compactedTo) [group.before, group.burstStart] = [group.latest, version];
    group.latest = version;
  }

  /** No range counts as quiet from an earlier version. */
  forgetBefore(version: number): void {
    if (version <= this.#knownFrom) return;
    this.#knownFrom = version;
    this.#isSaved = false;
  }

  /** The lowest version from `from` on at which a key in the ranges may have changed, or Infinity. */
  nextChange(ranges: readonly KeyRange[], from: number): number {
    const overlaps = ({ first, last }: Group): boolean =>
      ranges.some(
        ({ start, end }) =>
          namespaces.record + start <= last && (end === null || namespaces.record + end > first),
      );
    if (from < this.#knownFrom) return from;
    const changed = this.#groups.filter((group) => group.latest >= from && overlaps(group));
    return Math.min(
      ...changed.map(({ before, burstStart }) => (before >= from ? from : Math.max(from, burstStart))),
    );
  }

  /** Starts with no knowledge of the changes up to this version. */
  restart(version: number): void {
    this.#setGroups([]);
    this.#knownFrom = version + 1;
    this.#isSaved = false;
  }

  save(): void {
    if (this.#isSaved) return;
    const rows = this.#groups.map(({ first, last, before, burstStart, latest }) => [
      first,
      Number(last !== first),
      before,
      burstStart,
      latest,
    ]);
    this.#storage.put(KEY, Buffer.from(JSON.stringify([this.#knownFrom, rows]), 'latin1'));
    this.#isSaved = true;
  }

  load(version: number): void {
    const saved = this.#storage.get(KEY);
    if (saved === undefined) return this.restart(version);
    const [knownFrom, rows] = JSON.parse(Buffer.from(saved).toString('latin1')) as [
      number,
      [StateKey, 0 | 1, number, number, number][],
    ];
    this.#setGroups(
      rows.map(([first, isPrefix, before, burstStart, latest]) => ({
        first,
        last: isPrefix === 1 ? first + TOP : first,
        before,
        burstStart,
        latest,
      })),
    );
    this.#knownFrom = knownFrom;
    this.#isSaved = true;
  }

  #add(at: number, key: StateKey, version: number): void {
    const first = copyText(key.slice(0, PREFIX_LENGTH_MAX));
    const last = first.length === PREFIX_LENGTH_MAX ? first + TOP : first;
    this.#groups.splice(at, 0, { first, last, before: 0, burstStart: version, latest: version });
    this.#lasts.splice(at, 0, last);
    if (this.#groups.length > GROUPS_MAX) this.#halve();
  }

  /** Merges the neighbors that share the longest prefixes. */
  #halve(): void {
    const groups = this.#groups;
    const shared = groups.map(({ first }, at) => commonPrefix(first, groups[at - 1]?.first ?? '').length);
    const median = shared.toSorted((a, b) => a - b)[shared.length >> 1] as number;
    const merged: Group[] = [];
    for (const [at, group] of groups.entries())
      merged.push((shared[at] as number) >= median ? merge(merged.pop() as Group, group) : group);
    this.#setGroups(merged);
  }

  #setGroups(groups: Group[]): void {
    this.#groups = groups;
    this.#lasts = groups.map(({ last }) => last);
  }
}
