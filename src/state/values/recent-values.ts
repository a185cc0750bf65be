import { sortable32 } from '../../api/redis/encoding.ts';
import { hashKey } from '../../base/key-hash.ts';
import { Slabs } from '../../base/slabs.ts';
import { ByteMap } from '../../common/byte-map.ts';
import { sortableNumber } from '../format/binary.ts';
import type { Reference } from '../format/reference.ts';

/** The size of a usual value in a file, such as a page of a collection. */
const USUAL_BYTES = 2 * 1024;
/** A larger value would evict too many others. */
const VALUE_SHARE_MAX = 1 / 16;

/**
 * The values in files that are read repeatedly, which spares them a system call and a checksum. A value in a file never changes, so
 * nothing is invalidated. It enters at its second read, so that a scan, or random reads of much more data, copy and evict little.
 * The trial of a prefetched request counts as a read.
 */
export class RecentValues {
  readonly #values = new ByteMap(new Slabs());
  readonly #bytesMax: number;
  /** The hashes of the values that were last read from their files, each in the slot that it selects. */
  readonly #missed: Int32Array;

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
    this.#missed = new Int32Array(Math.max(1, Math.ceil(bytesMax / USUAL_BYTES)));
  }

  get bytes(): number {
    return this.#values.usedBytes;
  }

  get(reference: Reference): Uint8Array | undefined {
    const name = this.nameOf(reference);
    return this.#values.get(name, hashKey(name)) ?? undefined;
  }

  /** Call this with a verified value that `get` did not have. */
  missed(reference: Reference, value: Uint8Array): void {
    if (value.length > VALUE_SHARE_MAX * this.#bytesMax) return;
    const name = this.nameOf(reference);
    const hash = hashKey(name);
    const slot = (hash >>> 0) % this.#missed.length;
    if (this.#missed[slot] !== hash) return void (this.#missed[slot] = hash);
    this.#values.put(name, hash, value);
    while (this.bytes > this.#bytesMax && this.#values.retireOldest(false));
  }

  nameOf({ file, offset }: Reference): string {
    return sortable32(file) + sortableNumber(offset);
  }
}
