/** The size of a block of a file that has a saved checksum, and of a page, which has one in memory. */
export const BLOCK_BYTES = 128 * 1024;
export const PAGE_BYTES = 4 * 1024;

const PAGES_BYTES_MAX = 4 * 1024 * 1024;
/** This covers 2 GiB of files. */
const PAGE_SUMS_BYTES_MAX = 2 * 1024 * 1024;
/** The memory of a slot's entry in its table. */
const TABLE_ENTRY_BYTES = 64;

/** Maps the numbers of one file's pages or blocks to the offsets of their slots. A slot leaves its table when it is reused. */
export type SlotTable = Map<number, number>;

/** A buffer of equal slots that grows up to a limit. Then the oldest slot is reused, so a miss allocates nothing. */
export class Slots {
  /** Replaced while it grows. */
  bytes = Buffer.alloc(0);
  readonly #slotBytes: number;
  readonly #slotsMax: number;
  /** For each slot, its table and its number in there. */
  readonly #tables: SlotTable[] = [];
  readonly #numbers: number[] = [];
  #next = 0;

  /** Both sizes are powers of two. */
  constructor(slotBytes: number, bytesMax: number) {
    this.#slotBytes = slotBytes;
    this.#slotsMax = bytesMax / slotBytes;
  }

  get memoryBytes(): number {
    return this.#tables.length * (this.#slotBytes + TABLE_ENTRY_BYTES);
  }

  /** Adds a number that the table lacks, and returns the offset of its slot. The caller must fill the slot at once. */
  take(table: SlotTable, number: number): number {
    const slot = this.#next;
    const offset = slot * this.#slotBytes;
    if (offset === this.bytes.length) {
      const bytes = Buffer.allocUnsafeSlow(Math.max(this.#slotBytes, 2 * offset));
      bytes.set(this.bytes);
      this.bytes = bytes;
    }
    this.#tables[slot]?.delete(this.#numbers[slot] as number);
    this.#tables[slot] = table;
    this.#numbers[slot] = number;
    this.#next = (slot + 1) % this.#slotsMax;
    table.set(number, offset);
    return offset;
  }
}

/** What all files of a history keep of their contents in memory. Its limits do not depend on the size of the history. */
export class HistoryCache {
  /** Verified pages of the indexes of sealed segments. */
  readonly pages = new Slots(PAGE_BYTES, PAGES_BYTES_MAX);
  /** For a block that has been written or verified: its CRC-32 (u32) up to the end of each of its pages. */
  readonly pageSums = new Slots(4 * (BLOCK_BYTES / PAGE_BYTES), PAGE_SUMS_BYTES_MAX);

  get memoryBytes(): number {
    return this.pages.memoryBytes + this.pageSums.memoryBytes;
  }
}
