/** Converts a RESP2 reply to JSON in chunks. Its JSON can be six times as large, and a tree of its elements larger still. */
import { isUtf8 } from 'node:buffer';
import { answerJson, parseAnswer } from '../../../api/collections/commands.ts';
import { CHUNK_BYTES, LargeString } from './large-json.ts';

/** Yields the body of `POST /v1/redis` for the encoded replies of a block. */
export function* repliesJson(encoded: string): Generator<string, undefined> {
  let chunk = '{"replies":';
  /** The number of missing elements of each open array. */
  const open: number[] = [];
  let at = 0;
  do {
    const start = at;
    const lineEnd = encoded.indexOf('\r\n', at);
    const count = '*$'.includes(encoded.charAt(at)) ? Number(encoded.slice(at + 1, lineEnd)) : -1;
    at = lineEnd + 2;
    if (encoded[start] === '*' && count > 0) {
      open.push(count);
      chunk += '[';
      continue;
    }
    if (encoded[start] === '$' && count >= 0) at += count + 2;
    if (count > CHUNK_BYTES) {
      yield chunk;
      chunk = '';
      yield* largeString(Buffer.from(encoded.slice(lineEnd + 2, at - 2), 'latin1'));
    } else chunk += JSON.stringify(answerJson(parseAnswer(encoded.slice(start, at))));
    for (; open.at(-1) === 1; open.pop()) chunk += ']';
    if (open.length > 0) {
      open.push((open.pop() as number) - 1);
      chunk += ',';
    }
    if (chunk.length < CHUNK_BYTES) continue;
    yield chunk;
    chunk = '';
  } while (open.length > 0);
  yield `${chunk}}\n`;
  return undefined;
}

function* largeString(bytes: Buffer): Generator<string, undefined> {
  if (isUtf8(bytes)) return yield* new LargeString(bytes, 'utf8').chunks();
  yield '{"base64":';
  yield* new LargeString(bytes, 'base64').chunks();
  yield '}';
  return undefined;
}
