import { sortable32 } from '../../api/redis/encoding.ts';
import { hashKey } from '../../base/key-hash.ts';
import { ByteCache } from '../../common/byte-cache.ts';
import { sortableNumber } from '../format/binary.ts';
import type { Reference } from '../format/reference.ts';
import type { ValueFile } from './value-file.ts';

/**
 * The values in files that are read repeatedly, which spares them a system call and a checksum. A value in a file never changes, so
 * nothing is invalidated. It enters at its second read, so that a scan, or random reads of much more data, copy and evict little.
 * The trial of a prefetched request counts as a read.
 */
export class RecentValues {
  readonly #values: ByteCache;

  constructor(bytesMax: number) {
    this.#values = new ByteCache(bytesMax);
  }

  get bytes(): number {
    return this.#values.bytes;
  }

  get(reference: Reference): Uint8Array | undefined {
    const name = this.nameOf(reference);
    return this.#values.get(name, hashKey(name)) ?? undefined;
  }

  /** Like `get`, but reads a value that is not cached from its file. Throws `STORE_DAMAGED`. */
  read(reference: Reference, file: ValueFile): Uint8Array {
    const name = this.nameOf(reference);
    const hash = hashKey(name);
    const cached = this.#values.get(name, hash);
    if (cached) return cached;
    const value = file.read(reference);
    if (this.#values.missesAgain(hash)) this.#values.put(name, hash, value);
    return value;
  }

  nameOf({ file, offset }: Reference): string {
    return sortable32(file) + sortableNumber(offset);
  }
}
