import { TextParser } from '#dist/server/protocols/text/wire/text-parser.js';
import {
  textRequestLimits,
  type TextRequest,
  type TextRequestLimits,
} from '#dist/server/protocols/text/wire/text-requests.js';

/** A request with its value as text, one byte per character, so that it compares and prints well. */
export type Parsed = Record<string, string | number | boolean>;

/** Small limits, so that tests can exceed them with little input. */
export const smallLimits: TextRequestLimits = {
  ...textRequestLimits,
  keyBytesMax: 10,
  valueBytesMax: 20,
  lineBytesMax: 60,
  skippedBytesMax: 100,
};

const toParsed = (request: TextRequest): Parsed =>
  'value' in request ? { ...request, value: Buffer.from(request.value).toString('latin1') } : { ...request };

/** Parses the chunks in order, each from its own buffer, and returns the requests. */
export function parseChunks(chunks: readonly string[], limits: TextRequestLimits = smallLimits): Parsed[] {
  const parser = new TextParser(limits);
  const requests: TextRequest[] = [];
  for (const part of chunks) parser.parse(Buffer.from(part, 'latin1'), requests);
  return requests.map(toParsed);
}

/** Yields every split of the input into one or two chunks, and the split into single bytes. */
export function* cuts(input: string): Generator<string[]> {
  yield [input];
  for (let at = 1; at < input.length; at++) yield [input.slice(0, at), input.slice(at)];
  yield input.split('');
}
