import { KvraftError } from '../../common/errors.ts';
import type { StateKey, StateStorage } from '../../storage/store/store.ts';
import { readUint53, writeUint53 } from '../format/binary.ts';
import type { Share } from '../format/history-shares.ts';
import { namespaces } from '../format/namespaces.ts';
import { decodeReference, LOCATION_BYTES, type Reference, writeLocation } from '../format/reference.ts';

/** The queue is stored in rows, each of which is one storage entry with this many references. A larger row would not fit in an LMDB page. */
const ROW_SLOTS = 64;

const rowKey = (share: Share, id: number): StateKey =>
  `${namespaces.machine}${share === 'main' ? 'retained' : 'redisRetained'}/${Math.floor(id / ROW_SLOTS)
    .toString(16)
    .padStart(12, '0')}`;

const offsetOf = (id: number): number => (id % ROW_SLOTS) * LOCATION_BYTES;

export interface SavedQueue {
  /** The ids in the queue: from `first` up to, but excluding, `next`. */
  readonly first: number;
  readonly next: number;
}

export interface RetainedValue {
  readonly id: number;
  /** The position of the history entry that needs the value. */
  readonly position: number;
  readonly reference: Reference;
}

/**
 * A queue of the references that one log of the history needs, oldest first. A history entry cannot change, so it holds an id in
 * this queue, and garbage collection updates the reference here when it moves the value.
 *
 * A slot is a reference without its head, whose marker is replaced by the position (u64).
 */
export class RetainedValues implements SavedQueue {
  readonly #storage: StateStorage;
  readonly #share: Share;
  readonly #row = new Uint8Array(ROW_SLOTS * LOCATION_BYTES);
  first: number;
  next: number;

  constructor(storage: StateStorage, share: Share, { first, next }: SavedQueue) {
    this.#share = share;
    this.#storage = storage;
    this.first = first;
    this.next = next;
  }

  /** Returns the id of the new slot. Positions never decrease. */
  push(position: number, reference: Reference): number {
    this.set({ id: this.next, position, reference });
    return this.next++;
  }

  /** Removes the oldest slot. */
  shift(): void {
    if (++this.first % ROW_SLOTS === 0) this.#storage.delete(rowKey(this.#share, this.first - 1));
  }

  set({ id, position, reference }: RetainedValue): void {
    const key = rowKey(this.#share, id);
    const row = this.#row;
    if (id === this.next && id % ROW_SLOTS === 0) row.fill(0);
    else row.set(this.#read(key, true));
    writeLocation(row, offsetOf(id), reference);
    writeUint53(row, offsetOf(id), position);
    this.#storage.put(key, row);
  }

  get(id: number): Reference {
    if (id < this.first || id >= this.next) throw missing(`value ${id}`);
    return decodeReference(this.#read(rowKey(this.#share, id), false), offsetOf(id));
  }

  /** Returns the slots from this id to the end of its row. The result is empty at the end of the queue. */
  from(first: number): RetainedValue[] {
    if (first >= this.next) return [];
    const row = this.#read(rowKey(this.#share, first), true);
    const end = Math.min(this.next, first - (first % ROW_SLOTS) + ROW_SLOTS);
    const slots: RetainedValue[] = [];
    for (let id = first; id < end; id++)
      slots.push({
        id,
        position: readUint53(row, offsetOf(id)),
        reference: decodeReference(row, offsetOf(id)),
      });
    return slots;
  }

  /** Yields all slots. The queue must not change during the scan. */
  *all(): Generator<RetainedValue, undefined> {
    for (let id = this.first; id < this.next; id += ROW_SLOTS - (id % ROW_SLOTS)) yield* this.from(id);
    return undefined;
  }

  #read(key: StateKey, forUpdate: boolean): Uint8Array {
    const row = this.#storage.get(key, forUpdate);
    if (row === undefined) throw missing(`row ${JSON.stringify(key)}`);
    return row;
  }
}

const missing = (what: string): KvraftError =>
  new KvraftError('STORE_DAMAGED', `the history's ${what} is missing: rebuild this server from the others`);
