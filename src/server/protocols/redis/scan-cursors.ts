import { createHash } from 'node:crypto';

const BYTES_MAX = 8 * 1_024 * 1_024;
const ENTRY_OVERHEAD_BYTES = 128;
/** A short cursor has 16 digits and starts with 2, so it is a safe integer and differs from all long cursors. */
const SHORT_BASE = 2e15;

/**
 * The state machine's SCAN cursor spells out the next key, but most clients parse a cursor as a 64-bit or floating-point number.
 * This table replaces long cursors with short ones. A cursor that it no longer has, or that another server issued, is an error.
 */
export class ScanCursors {
  /** By user and short cursor, from the least recently issued. */
  readonly #long = new Map<string, string>();
  #bytes = 0;

  /** Replaces the cursor in an encoded reply of SCAN. */
  shorten(user: string, reply: string): string {
    const [head, long] = /^\*2\r\n\$\d+\r\n(\d{16,})\r\n/.exec(reply) ?? [];
    if (head === undefined || long === undefined) return reply;
    // A hash, unlike a counter, cannot mean two different positions on two servers.
    const short = String(SHORT_BASE + createHash('sha1').update(long).digest().readUIntBE(0, 6));
    const name = `${short} ${user}`;
    this.#forget(name);
    // Copied, because a slice would keep the whole reply in memory.
    this.#long.set(name, Buffer.from(long).toString());
    this.#bytes += long.length + ENTRY_OVERHEAD_BYTES;
    for (const oldest of this.#long.keys()) {
      if (this.#bytes <= BYTES_MAX) break;
      this.#forget(oldest);
    }
    return `*2\r\n$${short.length}\r\n${short}\r\n${reply.slice(head.length)}`;
  }

  /** Replaces the cursor in the arguments of SCAN. */
  expand(user: string, args: readonly string[]): readonly string[] {
    const long = this.#long.get(`${args[1]} ${user}`);
    return long === undefined ? args : args.with(1, long);
  }

  #forget(name: string): void {
    const long = this.#long.get(name);
    if (long !== undefined) this.#bytes -= long.length + ENTRY_OVERHEAD_BYTES;
    this.#long.delete(name);
  }
}
