/**
 * The pending entries of a consumer group, until its consumers claim them. A group can have millions, so they are packed outside the
 * heap. Redis writes them in ascending order, which allows a binary search. Those that are out of order go into a map.
 *
 *     record    id 16 bytes, time f64, deliveries f64; the time is -1 once the entry has been taken
 */

export type Delivery = readonly [atMs: number, count: number];

export const ID_BYTES = 16;
const [TIME_AT, COUNT_AT, RECORD_BYTES] = [16, 24, 32];
const BLOCK_RECORDS_MAX = 2_048;
const TAKEN = -1;

export class Deliveries {
  /** The number of distinct ids that have not been taken. */
  size = 0;
  readonly #blockRecords: number;
  readonly #blocks: Buffer[] = [];
  #length = 0;
  readonly #unordered = new Map<string, Delivery>();

  /** `expected` is only a hint, because the data can claim any number. */
  constructor(expected: number) {
    this.#blockRecords = Math.max(1, Math.min(expected, BLOCK_RECORDS_MAX));
  }

  /** Ignores an id that it already has. Call this before the first `take`. The time must not be negative. */
  add(id: Buffer, delivery: Delivery): void {
    if (this.#length === 0 || this.#compare(this.#length - 1, id) < 0) this.#append(id, delivery);
    else if (this.#indexOf(id) === -1) this.#unordered.getOrInsert(id.toString('latin1'), delivery);
    this.size = this.#length + this.#unordered.size;
  }

  take(id: Buffer): Delivery | undefined {
    const index = this.#indexOf(id);
    const delivery = index === -1 ? this.#takeUnordered(id.toString('latin1')) : this.#takeAt(index);
    if (delivery !== undefined) this.size--;
    return delivery;
  }

  #append(id: Buffer, [atMs, count]: Delivery): void {
    const start = this.#offsetOf(this.#length);
    if (start === 0) this.#blocks.push(Buffer.allocUnsafe(RECORD_BYTES * this.#blockRecords));
    const block = this.#blockOf(this.#length++);
    block.set(id, start);
    block.writeDoubleLE(atMs, start + TIME_AT);
    block.writeDoubleLE(count, start + COUNT_AT);
  }

  #takeAt(index: number): Delivery | undefined {
    const [block, start] = [this.#blockOf(index), this.#offsetOf(index)];
    const atMs = block.readDoubleLE(start + TIME_AT);
    block.writeDoubleLE(TAKEN, start + TIME_AT);
    return atMs === TAKEN ? undefined : [atMs, block.readDoubleLE(start + COUNT_AT)];
  }

  #takeUnordered(key: string): Delivery | undefined {
    const delivery = this.#unordered.get(key);
    this.#unordered.delete(key);
    return delivery;
  }

  #indexOf(id: Buffer): number {
    for (let low = 0, high = this.#length; low < high;) {
      const middle = Math.floor((low + high) / 2);
      const order = this.#compare(middle, id);
      if (order === 0) return middle;
      if (order < 0) low = middle + 1;
      else high = middle;
    }
    return -1;
  }

  /** For so few bytes, a loop is faster than `Buffer.compare`. */
  #compare(index: number, id: Buffer): number {
    const block = this.#blockOf(index);
    const start = this.#offsetOf(index);
    let order = 0;
    for (let at = 0; at < ID_BYTES && order === 0; at++)
      order = (block[start + at] as number) - (id[at] as number);
    return order;
  }

  #blockOf(index: number): Buffer {
    return this.#blocks[Math.floor(index / this.#blockRecords)] as Buffer;
  }

  #offsetOf(index: number): number {
    return RECORD_BYTES * (index % this.#blockRecords);
  }
}
