import type { ChangeEvent } from '../../../kv/change-event.ts';
import { prefixEnd } from '../../../kv/range.ts';
import { onlyKeyOf, type KeyRange } from '../../../kv/transactions/transaction.ts';
import type { KvReads } from '../../../service/kv-reader.ts';
import type { WatchHub, Watcher } from '../../../service/watch-hub.ts';
import { revisionOf } from '../etcd-backend.ts';
import { foundKeyOf, keyValueOf } from '../kv/key-values.ts';
import type { LeaseNames } from '../kv/lease-ids.ts';
import type { Draft, ValueOf } from '../wire/message.ts';
import type { WatchCreateRequest, WatchResponse } from '../wire/messages/watch.ts';

type Event = NonNullable<Draft<ValueOf<typeof WatchResponse>>['events']>[number];

/** Of one answer, but for a transaction that has more by itself. */
const EVENTS_MAX = 1_000;
const EVENT_BYTES_MAX = 1024 * 1024;
/** Keys that a flush removes one by one; where there were more, clients begin anew. */
const FLUSHED_KEYS_MAX = 1_000;

export interface KeyWatchHost {
  /** Whether events may be sent now. */
  readonly hasCapacity: boolean;
  /** It is to be added to the hub again when they may. */
  postponed(watch: KeyWatch): void;
  /** Why the client may not know of these keys any more; null: it may. */
  isRefused(range: KeyRange): boolean;
  refused(watch: KeyWatch): void;
  /** All changes up to this version that the watch is about, and has not told of. */
  send(watch: KeyWatch, events: readonly Event[], version: number): void;
  /** What it was to tell of next is not known any more. */
  lost(watch: KeyWatch): void;
  /** It has looked through some changes. */
  looked(): void;
}

interface KeyWatchParts {
  readonly reads: KvReads;
  readonly hub: WatchHub;
  readonly names: LeaseNames;
}

/** One watch of a client, which sees all changes of its keys from a version on: those of a transaction together. */
export class KeyWatch implements Watcher {
  readonly id: number;
  readonly range: KeyRange;
  readonly prefixes: readonly string[];
  /** It asks for nothing again: what it was told is all that counts. */
  readonly from = Infinity;
  next: number;
  readonly wantsProgress: boolean;
  readonly isFragmented: boolean;
  /** Whether it has sent something since it was last looked who needs to be told that there is nothing. */
  hasSent = false;
  readonly #request: ValueOf<typeof WatchCreateRequest>;
  readonly #reads: KvReads;
  readonly #hub: WatchHub;
  readonly #names: LeaseNames;
  readonly #host: KeyWatchHost;

  constructor(
    id: number,
    range: KeyRange,
    next: number,
    request: ValueOf<typeof WatchCreateRequest>,
    { reads, hub, names }: KeyWatchParts,
    host: KeyWatchHost,
  ) {
    this.id = id;
    this.range = range;
    this.prefixes = prefixesOf(range);
    this.next = next;
    this.wantsProgress = request.progress_notify;
    this.isFragmented = request.fragment;
    this.#request = request;
    this.#reads = reads;
    this.#hub = hub;
    this.#names = names;
    this.#host = host;
  }

  look(): void {
    if (!this.#host.hasCapacity) return this.#host.postponed(this);
    if (this.#host.isRefused(this.range)) return this.#host.refused(this);
    const events: Event[] = [];
    let bytes = 0;
    let isWhole = true;
    do {
      const changes = this.#hub.changes(this.next);
      if (changes === 'compacted') return this.#host.lost(this);
      for (const change of changes) {
        this.next = change.version + 1;
        isWhole = (change.transaction ?? change.version) === change.version;
        const added = change.type === 'flush' ? this.#flushed(change) : this.#eventsOf(change);
        if (added === null) return this.#host.lost(this);
        for (const event of added) {
          events.push(event);
          bytes += (event.kv?.value?.length ?? 0) + (event.prev_kv?.value?.length ?? 0) + change.key.length;
        }
        if (isWhole && (events.length >= EVENTS_MAX || bytes >= EVENT_BYTES_MAX)) break;
      }
    } while (!isWhole);
    if (events.length > 0) {
      this.hasSent = true;
      this.#host.send(this, events, this.next - 1);
    }
    this.#hub.add(this);
    this.#host.looked();
  }

  #eventsOf({ type, key, record, version, previous, transaction = version }: ChangeEvent): readonly Event[] {
    const { start, end } = this.range;
    if (key < start || (end !== null && key >= end)) return none;
    const isPut = type === 'put' && record !== null;
    if (this.#request.filters.includes(isPut ? 'NOPUT' : 'NODELETE')) return none;
    const before =
      this.#request.prev_kv && previous
        ? { prev_kv: keyValueOf(foundKeyOf(key, previous), this.#names) }
        : undefined;
    if (isPut) return [{ type: 'PUT', kv: keyValueOf(foundKeyOf(key, record), this.#names), ...before }];
    return [
      {
        type: 'DELETE',
        kv: { key: Buffer.from(key, 'latin1'), mod_revision: revisionOf(transaction) },
        ...before,
      },
    ];
  }

  /** What a flush has removed; null: too much, or it is not known any more. */
  #flushed({ version }: ChangeEvent): readonly Event[] | null {
    if (this.#request.filters.includes('NODELETE')) return none;
    const at = version - 1;
    if (at < this.#reads.oldestVersion) return null;
    const query = { ...this.range, limit: FLUSHED_KEYS_MAX, bytesMax: EVENT_BYTES_MAX, withHistory: true };
    const { entries, next } = this.#reads.range(query, { at });
    if (next !== null) return null;
    return entries.map(({ key, record }) => ({
      type: 'DELETE',
      kv: { key: Buffer.from(key, 'latin1'), mod_revision: revisionOf(version) },
      ...(this.#request.prev_kv && { prev_kv: keyValueOf(foundKeyOf(key, record), this.#names) }),
    }));
  }
}

const none: readonly never[] = [];

/** Of a range that no prefix describes: more are looked up for each change. */
const PREFIXES_MAX = 16;

/** What the keys of a range begin with: the longer, the fewer changes wake who is not concerned. */
export function prefixesOf(range: KeyRange): readonly string[] {
  const { start, end } = range;
  if (onlyKeyOf(range) !== null || end === prefixEnd(start)) return [start];
  if (end === null) return [''];
  let length = 0;
  while (length < start.length && start[length] === end[length]) length++;
  const common = start.slice(0, length);
  const first = start.charCodeAt(length);
  const last = end.charCodeAt(length) - (end.length === length + 1 ? 1 : 0);
  // What comes between the two, one character further; not where the start is shorter.
  if (length === start.length || last - first >= PREFIXES_MAX) return [common];
  return Array.from({ length: last - first + 1 }, (_, i) => common + String.fromCharCode(first + i));
}
