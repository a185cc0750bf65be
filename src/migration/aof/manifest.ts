/**
 * The manifest of a multi-part append-only file, which Redis 7 and Valkey write. Each line is a comment that starts with `#`, or pairs
 * of words that are quoted as in an inline command:
 *
 *     file appendonly.aof.2.base.rdb seq 2 type b
 *
 * The type is `b` for the base, `i` for an incremental file, or `h` for a file that a rewrite has replaced. Other pairs are ignored.
 */
import { decodeUtf8 } from '../../base/byte-strings.ts';
import { KvraftError } from '../../common/errors.ts';
import { splitLine } from '../../server/protocols/redis/wire/resp-parser.ts';

/** Returns the names of the files to load, in order. `text` has one byte per character, and `name` is for messages. */
export function parseManifest(text: string, name: string): string[] {
  const lines = text.replace(/^\xef\xbb\xbf/, '').split('\n');
  const base: string[] = [];
  const incremental: string[] = [];
  let lastSequence = 0;
  for (const [at, line] of lines.entries()) {
    if (/^(?:#|[ \t\r]*$)/.test(line)) continue;
    const invalid = (reason: string): never => {
      throw new KvraftError('INVALID_ARGUMENT', `${name}:${at + 1}: the manifest is invalid: ${reason}`);
    };
    const fields = fieldsOf(line) ?? invalid('expected pairs of words');
    const [file = '', sequence = '', type] = ['file', 'seq', 'type'].map((key) => fields.get(key));
    if (file === '' || !/^\d+$/.test(sequence) || type === undefined) invalid('expected file, seq and type');
    if (/[/\\\0]/.test(file)) invalid('expected the name of a file, without a directory');
    if (type === 'b') {
      if (base.push(decodeUtf8(file)) > 1) invalid('it has a second base file');
    } else if (type === 'i') {
      if (Number(sequence) <= lastSequence) invalid('the incremental files are out of order');
      lastSequence = Number(sequence);
      incremental.push(decodeUtf8(file));
    } else if (type !== 'h') invalid('expected the type b, i or h');
  }
  if (base.length + incremental.length === 0)
    throw new KvraftError('INVALID_ARGUMENT', `the manifest ${name} lists no files`);
  return [...base, ...incremental];
}

function fieldsOf(line: string): Map<string, string> | null {
  const words = splitLine(line);
  if (words === null || words.length % 2 === 1) return null;
  return new Map(
    words.flatMap((word, at) => (at % 2 === 0 ? [[word.toLowerCase(), words[at + 1] ?? '']] : [])),
  );
}
