/**
 * The content of a snapshot or a log segment: "kvraft stream 1\n", and then blocks as in a backup (state/backup/format.ts). The head
 * is an `ObjectHead`. The other blocks hold the chunks of the snapshot or the pages of the log (replication/replica/log/log-export.ts).
 */
import { KvraftError, messageOf } from '../../common/errors.ts';
import type { ReleaseDraft } from '../../common/releases.ts';
import { decompress, encodeBlock } from '../../state/backup/format.ts';
import { ByteSource, damaged, parseJson, readBlock, truncated } from '../blocks.ts';
import type { Chunks } from '../storage/storage.ts';

const MAGIC = 'kvraft stream 1\n';

export interface ObjectHead {
  /** The object's name without `.age`, so that the checksum covers what the name says. */
  readonly name: string;
  /** In a snapshot: the log time of its last entry, and the cluster version. */
  readonly snapshot?: ReleaseDraft & { readonly stampMs: number };
  /** In a segment: the state hash after its last entry, if that is known. */
  readonly stateHash?: string | undefined;
}

const plainName = (name: string): string => name.replace(/\.age$/, '');

/** Encodes an object from blocks that are already compressed. */
export async function* encodeObject(head: ObjectHead, blocks: Chunks | Iterable<Uint8Array>): Chunks {
  let number = 0;
  const json = JSON.stringify({ ...head, name: plainName(head.name) });
  yield Buffer.concat([Buffer.from(MAGIC), encodeBlock(number++, 'head', Buffer.from(json))]);
  for await (const block of blocks) yield encodeBlock(number++, 'entries', block);
  yield encodeBlock(number, 'end', Buffer.from('{}'));
}

export interface OpenObject {
  readonly head: ObjectHead;
  /** The decompressed blocks. */
  readonly blocks: Chunks;
}

/** Starts to read an object. This and its blocks throw `STORE_DAMAGED`. `prefix` is that of the storage. */
export async function decodeObject(chunks: Chunks, prefix: string, name: string): Promise<OpenObject> {
  const location = prefix + name;
  const source = new ByteSource(chunks);
  const magic = (await source.take(MAGIC.length))?.toString('latin1');
  if (magic === undefined) throw truncated(location, source.end);
  if (magic !== MAGIC)
    throw new KvraftError(
      'STORE_DAMAGED',
      `${location} is damaged, or was written by a newer version of kvraft`,
    );
  const head = parseJson((await readBlock(source, location, 0)).content, location) as ObjectHead;
  if (head.name !== plainName(name)) throw damaged(location, `it has the content of ${head.name}`);
  async function* blocks(): Chunks {
    for (let number = 1; ; number++) {
      const { kind, content } = await readBlock(source, location, number);
      if (kind === 'end') break;
      yield await decompress(content).catch((cause: unknown) => {
        throw damaged(location, `block ${number} cannot be decompressed: ${messageOf(cause)}`);
      });
    }
    if ((await source.take(1)) !== null) throw damaged(location, 'unexpected data after the last block');
  }
  return { head, blocks: blocks() };
}
