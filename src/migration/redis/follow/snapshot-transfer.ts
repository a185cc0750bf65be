/**
 * The framing of the RDB file that follows FULLRESYNC. Newlines come first, as heartbeats, and then one of:
 *
 *     $<length> CR LF <file>              from disk
 *     $EOF:<mark> CR LF <file> <mark>     diskless; nothing follows until the replica acknowledges
 */
import { KvraftError } from '../../../common/errors.ts';
import type { Spool } from '../../spool.ts';

const HEADER_BYTES_MAX = 1_024;

/** Stores the file, and returns the bytes that have arrived after it. */
export async function receiveSnapshot(
  bytes: AsyncIterator<Buffer, never>,
  file: Pick<Spool, 'write'>,
): Promise<Buffer> {
  const next = async (): Promise<Buffer> => (await bytes.next()).value;
  let text = '';
  while (!text.includes('\r\n') && text.length < HEADER_BYTES_MAX)
    text = (text + (await next()).toString('latin1')).replace(/^\n+/, '');
  const [header, length, mark] = /^\$(?:(\d+)|EOF:(.{40}))\r\n/.exec(text) ?? [];
  if (header === undefined)
    throw new KvraftError('ABORTED', `Redis sent no snapshot: ${JSON.stringify(text.slice(0, 100))}`);
  let chunk: Buffer = Buffer.from(text.slice(header.length), 'latin1');
  if (mark === undefined) {
    let left = Number(length);
    for (; chunk.length < left; chunk = await next()) {
      await file.write(chunk);
      left -= chunk.length;
    }
    await file.write(chunk.subarray(0, left));
    return chunk.subarray(left);
  }
  for (;;) {
    const tail = chunk.subarray(-mark.length);
    await file.write(chunk.subarray(0, -mark.length));
    if (tail.toString('latin1') === mark) return Buffer.alloc(0);
    chunk = Buffer.concat([tail, await next()]);
  }
}
