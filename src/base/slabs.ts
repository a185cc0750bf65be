import type { Clock } from './clock.ts';
import { nodeClock } from './node-clock.ts';

/** Large enough for huge pages, which are much cheaper than small pages on a virtual machine. */
const SLAB_BYTES = 16 * 1024 * 1024;
const SLAB_BYTES_MIN = 4 * 1024;
/** Larger allocations get their own memory. */
const SHARED_BYTES_MAX = SLAB_BYTES / 16;
/** Each slab is this much larger than the last, and so at most a fifth of the total. This limits unused memory. */
const GROWTH = 1.25;
/**
 * A slab that took longer to fill was too large. On a quiet cluster, its last allocation could otherwise pin
 * it for hours.
 */
const FILLED_MS_MAX = 3_000;
/**
 * Slabs do not shrink below this size, because the C library returns only large blocks to the operating
 * system and keeps the holes left by small ones.
 */
const SLOW_BYTES_MAX = 512 * 1024;

let slabBytesMax = SLAB_BYTES;

/** Lowers the size of all slabs in this thread. One live allocation keeps its whole slab in memory. */
export function limitSlabs(bytesMax: number): void {
  slabBytesMax = Math.min(Math.max(bytesMax, 2 * SHARED_BYTES_MAX), SLAB_BYTES);
}

/**
 * An allocator for data that is freed in allocation order, such as log entries and state chunks. Consecutive
 * allocations share a slab, which is large enough for the C library to return it to the operating system once
 * it is unreferenced. Separate allocations would leave holes between longer-lived data, and the process would
 * keep that memory.
 */
export class Slabs {
  readonly #clock: Pick<Clock, 'monotonicMs'>;
  #slab = Buffer.alloc(0);
  /** The planned size of the current slab, and the time at which it was allocated. */
  #bytes = SLAB_BYTES_MIN / GROWTH;
  #sinceMs = 0;
  #used = 0;

  /** The clock affects only the size of slabs. */
  constructor(clock: Pick<Clock, 'monotonicMs'> = nodeClock) {
    this.#clock = clock;
  }

  /** Allocates uninitialized bytes. If all lengths are multiples of 8, all allocations are 8-byte aligned. */
  allocate(length: number): Buffer {
    if (length > SHARED_BYTES_MAX) return Buffer.allocUnsafeSlow(length);
    if (this.#used + length > this.#slab.length) this.#begin(length);
    const start = this.#used;
    this.#used += length;
    return this.#slab.subarray(start, this.#used);
  }

  copy(bytes: Uint8Array): Buffer {
    const copy = this.allocate(bytes.length);
    copy.set(bytes);
    return copy;
  }

  #begin(length: number): void {
    const nowMs = this.#clock.monotonicMs();
    const paceMax = (this.#bytes * FILLED_MS_MAX) / (nowMs - this.#sinceMs);
    this.#bytes = Math.min(GROWTH * this.#bytes, Math.max(SLOW_BYTES_MAX, paceMax), slabBytesMax);
    this.#slab = Buffer.allocUnsafeSlow(Math.max(length, Math.floor(this.#bytes)));
    this.#sinceMs = nowMs;
    this.#used = 0;
  }
}
