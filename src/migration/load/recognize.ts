/** Recognizes the files of Redis by their contents. */
import { createReadStream } from 'node:fs';
import { stat } from 'node:fs/promises';
import { buffer } from 'node:stream/consumers';
import { isRdb } from '../../api/export/load-formats.ts';
import { textOf } from '../../base/byte-strings.ts';

const HEAD_BYTES = 4_096;

export type RedisFormat = 'directory' | 'rdb' | 'commands' | 'manifest';

/** Whether the text can be the start of a command or an annotation, even one that a crash has cut off. */
export const startsCommands = (text: string): boolean => /^(?:\*\d*(?:\s|$)|#TS:|#T?S?$)/.test(text);

/** Returns null for a file of another program. An append-only file that starts with a snapshot counts as `rdb`. */
export async function redisFormatOf(path: string): Promise<RedisFormat | null> {
  if ((await stat(path)).isDirectory()) return 'directory';
  const head = await buffer(createReadStream(path, { start: 0, end: HEAD_BYTES - 1 }));
  const text = textOf(head);
  if (isRdb(head)) return 'rdb';
  if (startsCommands(text)) return 'commands';
  return /^(?:\xef\xbb\xbf)?(?:#.*\r?\n|\s)*(?:file|seq|type)[ \t].*\b(?:seq|type)[ \t]/i.test(text)
    ? 'manifest'
    : null;
}
