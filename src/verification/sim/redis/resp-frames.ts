/** Parses RESP replies with their types. It shares no code with the server's parser and encoder. */
import { SimFailure } from '../failure.ts';

export interface Frame {
  /** The first byte, such as `$`; `null$` or `null*` for the nulls of RESP2. */
  readonly type: string;
  /** Empty for an aggregate. */
  readonly text: string;
  /** The items of an aggregate. Those of a map are its keys and values in turn. */
  readonly items: readonly Frame[];
}

/** Returns the frame at `start` and the position after it, or null if it is incomplete. */
export function parseFrame(input: string, start = 0): [Frame, end: number] | null {
  const lineEnd = input.indexOf('\r\n', start);
  if (lineEnd < 0) return null;
  const type = input.charAt(start);
  const line = input.slice(start + 1, lineEnd);
  let end = lineEnd + 2;
  const size = Number(line);
  if ('+-:,#(_'.includes(type)) return [{ type, text: line, items: [] }, end];
  if (!'$=*%~>'.includes(type) || !/^(?:\d+|-1)$/.test(line))
    throw new SimFailure(`a server sent malformed RESP: ${JSON.stringify(type + line)}`);
  if (size < 0) return [{ type: `null${type}`, text: '', items: [] }, end];
  if (type === '$' || type === '=') {
    const text = input.slice(end, end + size);
    return end + size + 2 > input.length ? null : [{ type, text, items: [] }, end + size + 2];
  }
  const items: Frame[] = [];
  while (items.length < (type === '%' ? 2 * size : size)) {
    const parsed = parseFrame(input, end);
    if (parsed === null) return null;
    items.push(parsed[0]);
    end = parsed[1];
  }
  return [{ type, text: '', items }, end];
}
