import assert from 'node:assert/strict';
import { Readable } from 'node:stream';
import { test } from 'node:test';
import { decodeLines, HEAD_BYTES, type Line } from './text.ts';

const utf16le = (text: string): Buffer => Buffer.from(text, 'utf16le');
const utf16be = (text: string): Buffer => utf16le(text).swap16();
const latin1 = (text: string): Buffer => Buffer.from(text, 'latin1');

async function decode(file: Buffer, chunkBytes = 3, after?: Line): Promise<Line[]> {
  const { endOffset: offset = 0, number = 0 } = after ?? {};
  const parts: Buffer[] = [];
  for (let at = offset; at < file.length; at += chunkBytes) parts.push(file.subarray(at, at + chunkBytes));
  const source = { name: 'f', head: file.subarray(0, HEAD_BYTES), chunks: Readable.from(parts) };
  const lines: Line[] = [];
  for await (const line of decodeLines({ ...source, offset, number: number + 1 })) lines.push(line);
  return lines;
}

test('every encoding, line ending and chunk size gives the same lines, also after a resume', async () => {
  // In UTF-16, the third line contains the bytes of a line feed across two characters.
  const texts = ['Müller', '', '\u0a15\u0100\u0a15\u010a', '😀 \ufeff \ufffd'];
  for (const text of [texts.join('\n'), `${texts.join('\r\n')}\r\n`]) {
    const marked = `\ufeff${text}`;
    for (const file of [Buffer.from(text), Buffer.from(marked), utf16le(marked), utf16be(marked)]) {
      for (const chunkBytes of [1, 2, 3, 7, 1_000]) {
        const lines = await decode(file, chunkBytes);
        assert.deepEqual(
          lines.map((line) => line.text),
          texts,
        );
        assert.equal(lines.at(-1)?.endOffset, file.length);
        for (const line of lines)
          assert.deepEqual(await decode(file, chunkBytes, line), lines.slice(line.number));
      }
    }
  }
});

test('an invalid encoding is refused with the file and the line', async () => {
  const cases: [Buffer, RegExp][] = [
    [latin1('a\nM\xfcller\n'), /^f:2: invalid UTF-8/],
    [latin1('a\n\n\xe2\x82'), /^f:3: invalid UTF-8/],
    [latin1('\xc3\n\xa4'), /^f:1: invalid UTF-8/],
    [latin1('\xc0\xaf'), /^f:1: invalid UTF-8/],
    [latin1('\xed\xa0\x80'), /^f:1: invalid UTF-8/],
    [utf16le('\ufeffa\n\ud800\n'), /^f:2: invalid UTF-16LE/],
    [utf16be('\ufeffa\n\udc00b'), /^f:2: invalid UTF-16BE/],
    [utf16le('\ufeffa\nbc').subarray(0, -1), /^f:2: invalid UTF-16LE/],
    [utf16le('{}'), /^f:1: .*UTF-16 without a byte order mark/],
    [utf16be('{}'), /^f:1: .*UTF-16 without a byte order mark/],
    [latin1('\xff\xfe\0\0{\0\0\0'), /^f:1: UTF-32/],
    [latin1('\0\0\xfe\xff\0\0\0{'), /^f:1: UTF-32/],
  ];
  for (const [file, message] of cases)
    await assert.rejects(decode(file), { code: 'INVALID_ARGUMENT', message }, file.toString('hex'));
});
