import { assert } from '../../base/assert.ts';
import { decodeBlock } from './backup-block.ts';
import {
  compress,
  encodeBlock,
  MAGIC,
  NOTHING,
  withEntries,
  type BackupHead,
  type BlockKind,
  type BackupTotals,
} from './format.ts';

/** The number of blocks compressed concurrently in the Node.js thread pool. */
const COMPRESSING_MAX = 4;

/** Writes a backup: the head, all blocks of entries, the end. */
export class BackupWriter {
  readonly #compress: typeof compress;
  readonly #write: (bytes: Uint8Array) => Promise<void>;
  /** The blocks that wait to be written, in order. */
  readonly #compressing: Promise<Buffer>[] = [];
  #number = 0;
  #totals = NOTHING;

  constructor(write: (bytes: Uint8Array) => Promise<void>, compressBlock: typeof compress = compress) {
    this.#compress = compressBlock;
    this.#write = write;
  }

  /** The totals of the entries added so far. */
  get totals(): BackupTotals {
    return this.#totals;
  }

  async begin(head: BackupHead): Promise<void> {
    await this.#write(Buffer.from(MAGIC));
    await this.#write(this.#json('head', head));
  }

  /** Takes the place of `begin` if the head depends on the entries. Another writer must then begin the backup. */
  skipHead(): void {
    this.#number++;
  }

  /** Adds a block of entries (kv/backup-block.ts). Resolves when the next block can be added. */
  async add(block: Uint8Array): Promise<void> {
    const entries = decodeBlock(block);
    assert(entries !== null, 'a server sends whole entries');
    this.#totals = withEntries(this.#totals, entries);
    const number = this.#number++;
    const encoded = this.#compress(block).then((content) => encodeBlock(number, 'entries', content));
    // Avoid an unhandled rejection. `#writeNext` reports the error.
    encoded.catch(() => undefined);
    this.#compressing.push(encoded);
    if (this.#compressing.length >= COMPRESSING_MAX) await this.#writeNext();
  }

  async finish(): Promise<BackupTotals> {
    while (this.#compressing.length > 0) await this.#writeNext();
    await this.#write(this.#json('end', this.totals));
    return this.totals;
  }

  async #writeNext(): Promise<void> {
    const next = this.#compressing.shift();
    if (next !== undefined) await this.#write(await next);
  }

  #json(kind: BlockKind, content: object): Buffer {
    return encodeBlock(this.#number++, kind, Buffer.from(JSON.stringify(content)));
  }
}
