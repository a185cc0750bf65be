/**
 * The memory account of one Redis request (docs/adr/0070-memory-accounts.md). Everything that grows with the request's arguments or
 * data is charged here before it is allocated, or in steps while it grows.
 *
 * The charges are estimates for V8's heap and the buffers together. They are replicated behavior, because they decide which requests
 * fail: they must not depend on a cache, and changing one needs a new release.
 */
import { isList, type Reply } from '../../api/redis/reply.ts';
import { LimitExceeded } from './aborted.ts';

/** The memory of an item besides its text. */
export const MEMORY = {
  argument: 32,
  /** A string or number in a reply. */
  item: 56,
  /** A list, error or other typed part of a reply. */
  aggregate: 96,
  /** A key that the request has used, and again its record if it has one. */
  key: 256,
  changedKey: 512,
  collection: 768,
  event: 192,
  pendingEntry: 384,
} as const;

/** A written string is in the request, in its record and in the store. */
export const WRITTEN_COPIES = 3;
/** A reply is encoded, a stored string is decoded, and an element is copied into a page. */
export const CONVERTED_COPIES = 2;

/** The working set (`working-set.ts`) gets this share of the limit. */
export const WORKING_SET_SHARE = 1 / 8;

export class RequestMemory {
  #bytesMax = Infinity;
  /** The sum of the three parts below, and of everything that stays until the request ends. */
  #bytes = 0;
  #commandBytes = 0;
  #scriptBytes = 0;
  #pageBytes = 0;

  /** Starts the account of a request. */
  begin(bytesMax: number): void {
    this.#bytesMax = bytesMax;
    this.#bytes = this.#commandBytes = this.#scriptBytes = this.#pageBytes = 0;
  }

  /** Charges memory that stays until the request ends, or releases it if `bytes` is negative. Throws `LimitExceeded`. */
  keep(bytes: number): void {
    if ((this.#bytes += bytes) > this.#bytesMax) throw new LimitExceeded('redisRequestMemoryBytesMax');
  }

  /** Charges memory that the current command needs, including that of its unfinished reply. */
  use(bytes: number): void {
    this.#commandBytes += bytes;
    this.keep(bytes);
  }

  /** Releases what `use` has charged. */
  release(): void {
    this.#bytes -= this.#commandBytes;
    this.#commandBytes = 0;
  }

  /** Ends a command whose reply goes to the client, and charges that reply together with its encoding. */
  keepReply(reply: Reply): void {
    this.release();
    this.#bytes -= this.#scriptBytes;
    this.#scriptBytes = 0;
    this.keep(memoryOf(reply));
  }

  /** Sets the memory of the running script. */
  setScript(bytes: number): void {
    const growth = bytes - this.#scriptBytes;
    this.#scriptBytes = bytes;
    this.keep(growth);
  }

  /** Sets the memory of the collections' pages. */
  setPages(bytes: number): void {
    const growth = bytes - this.#pageBytes;
    this.#pageBytes = bytes;
    this.keep(growth);
  }
}

function memoryOf(reply: Reply): number {
  if (typeof reply === 'string') return MEMORY.item + CONVERTED_COPIES * reply.length;
  if (reply === null || typeof reply !== 'object') return MEMORY.item;
  if (!isList(reply) && !('items' in reply)) {
    const text = 'text' in reply ? reply.text : 'digits' in reply ? reply.digits : '';
    return MEMORY.aggregate + CONVERTED_COPIES * (reply.type === 'error' ? reply.message : text).length;
  }
  let bytes = MEMORY.aggregate;
  for (const item of isList(reply) ? reply : reply.items) bytes += memoryOf(item);
  return bytes;
}
