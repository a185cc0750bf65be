/** Recognizes the files of Redis by their contents. */
import { createReadStream } from 'node:fs';
import { buffer } from 'node:stream/consumers';
import { textOf } from '../../base/byte-strings.ts';
import { KvraftError } from '../../common/errors.ts';
import { isRdb } from '../../api/export/load-formats.ts';
import type { SourceFile } from '../../common/source-file.ts';

const HEAD_BYTES = 256;

export const APPEND_ONLY =
  'this is an append-only file of Redis, not a snapshot; start Redis with it, and then use kvraft import redis, or SAVE and load dump.rdb';

/** Whether the text starts with a command, a timestamp or a line of a manifest. */
export const isAppendOnly = (text: string): boolean =>
  /^(?:\*\d+\r\n\$|#TS:\d|file .+ seq \d+ type )/.test(text);

/** Throws for an append-only file. */
export async function isRdbFile({ path, name }: SourceFile): Promise<boolean> {
  const head = await buffer(createReadStream(path, { start: 0, end: HEAD_BYTES - 1 }));
  if (isAppendOnly(textOf(head)))
    throw new KvraftError('INVALID_ARGUMENT', `nothing was loaded from ${name}: ${APPEND_ONLY}`);
  return isRdb(head);
}
