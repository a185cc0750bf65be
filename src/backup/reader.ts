import { isRdb } from '../api/export/load-formats.ts';
import { invalid, KvraftError, messageOf } from '../common/errors.ts';
import { decodeBlock, type BackupEntry } from '../state/backup/backup-block.ts';
import {
  decompress,
  MAGIC,
  NOTHING,
  withEntries,
  isSeal,
  SEAL_BYTES_MAX,
  type BackupHead,
  type BackupTotals,
} from '../state/backup/format.ts';
import { ByteSource, damaged, parseJson, readBlock, truncated } from './blocks.ts';

/** One block of entries from a backup. */
export interface EntryBlock {
  /** The encoded entries, in the form that a server accepts for a restore. */
  readonly bytes: Uint8Array;
  readonly entries: readonly BackupEntry[];
}

/** Reads and validates a backup. Throws `STORE_DAMAGED` with the kind and position of any damage. */
export class BackupFile {
  readonly head: BackupHead;
  readonly #source: ByteSource;
  readonly #name: string;
  #number = 1;

  private constructor(source: ByteSource, name: string, head: BackupHead) {
    this.#source = source;
    this.#name = name;
    this.head = head;
  }

  /** `name` identifies the file in error messages. */
  static async open(chunks: AsyncIterable<Uint8Array>, name: string): Promise<BackupFile> {
    const source = new ByteSource(chunks);
    await checkMagic(source, name);
    const { kind, content } = await readBlock(source, name, 0);
    if (kind !== 'head') throw damaged(name, 'it does not start with a header block');
    return new BackupFile(source, name, parseJson(content, name) as BackupHead);
  }

  /** The number of bytes read so far. */
  get offset(): number {
    return this.#source.offset;
  }

  /** Yields all entries block by block, and returns the totals after checking them against the entries. */
  async *blocks(): AsyncGenerator<EntryBlock, BackupTotals> {
    let found = NOTHING;
    for (;;) {
      const at = `block ${this.#number}`;
      const { kind, content } = await readBlock(this.#source, this.#name, this.#number++);
      if (kind === 'end') {
        const totals = parseJson(content, this.#name) as BackupTotals;
        if (totals.keys !== found.keys || totals.bytes !== found.bytes)
          throw damaged(
            this.#name,
            `it contains ${found.keys} keys, but its last block records ${totals.keys}`,
          );
        const { offset } = this.#source;
        const rest = (await this.#source.take(SEAL_BYTES_MAX + 1)) ?? this.#source.rest;
        if (rest.length > 0 && !isSeal(rest, offset))
          throw damaged(this.#name, `unexpected data after the last block, at byte ${offset}`);
        return totals;
      }
      if (kind !== 'entries') throw damaged(this.#name, `${at} is a second header block`);
      const block = await decompress(content).catch((cause: unknown) => {
        throw damaged(this.#name, `${at} cannot be decompressed: ${messageOf(cause)}`);
      });
      const entries = decodeBlock(block);
      if (entries === null) throw damaged(this.#name, `${at} contains no valid entries`);
      found = withEntries(found, entries);
      yield { bytes: block, entries };
    }
  }
}

/**
 * The magic number of an etcd database. It follows the first page header, which has the same length as our
 * own magic string.
 */
const BBOLT_MAGIC = Buffer.from('edda0ced', 'hex');

async function checkMagic(source: ByteSource, name: string): Promise<void> {
  const magic = ((await source.take(MAGIC.length)) ?? source.rest).toString('latin1');
  if (magic === MAGIC) return;
  const format = /^kvraft backup (\d+)/.exec(magic)?.[1];
  if (format !== undefined && format !== '1') {
    const message = `${name} is a backup of format ${format}, and this kvraft reads format 1: use a newer version`;
    throw new KvraftError('UNSUPPORTED_VERSION', message);
  }
  if (MAGIC.startsWith(magic) && magic !== '') throw truncated(name, source.end);
  const isOfEtcd = (await source.take(BBOLT_MAGIC.length))?.equals(BBOLT_MAGIC) === true;
  const hint = magic.startsWith('{')
    ? ': use kvraft load for JSON lines written by kvraft export'
    : isRdb(Buffer.from(magic, 'latin1'))
      ? ': it is an RDB file. kvraft restore takes only a local one, and only as a whole; kvraft load adds its keys to a cluster'
      : isOfEtcd
        ? ': it is an etcd snapshot. Restore it into etcd, then run kvraft import etcd'
        : '';
  throw invalid(`${name} is not a kvraft backup${hint}`);
}
