/** Converts a RESP2 reply to JSON in chunks. Its JSON can be six times as large, and a tree of its elements larger still. */
import { isUtf8 } from 'node:buffer';
import { answerJson, parseAnswer } from '../../../api/collections/commands.ts';

/** A multiple of three, so that the Base64 of the parts of a string can be concatenated. */
const CHUNK_BYTES = 48 * 1_024;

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
  const decoder = isUtf8(bytes) ? new TextDecoder('utf-8', { ignoreBOM: true }) : null;
  yield decoder === null ? '{"base64":"' : '"';
  for (let at = 0; at < bytes.length; at += CHUNK_BYTES) {
    const part = bytes.subarray(at, at + CHUNK_BYTES);
    yield decoder === null
      ? part.toString('base64')
      : JSON.stringify(decoder.decode(part, { stream: true })).slice(1, -1);
  }
  yield decoder === null ? '"}' : '"';
  return undefined;
}
