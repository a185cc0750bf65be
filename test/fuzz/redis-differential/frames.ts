/** RESP replies as they were sent, so that a comparison also sees their types. */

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
  if (!'$=*%~>'.includes(type)) return [{ type, text: line, items: [] }, end];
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

export const isError = (frame: Frame | undefined): boolean => frame?.type === '-';

export const isNull = ({ type }: Frame): boolean => type === '_' || type.startsWith('null');

const isAggregate = ({ type }: Frame): boolean => '*%~>'.includes(type);

/** Equal frames, and only those, are shown alike. */
export function show(frame: Frame): string {
  const { type, text, items } = frame;
  return isAggregate(frame) ? `${type}[${items.map(show).join(' ')}]` : type + JSON.stringify(text);
}

/** Shows each run of `size` items. */
export function rowsOf(items: readonly Frame[], size: number): string[] {
  return Array.from({ length: Math.ceil(items.length / size) }, (_, row) =>
    items
      .slice(row * size, (row + 1) * size)
      .map(show)
      .join(' '),
  );
}

/** Applies `change` to each scalar. It also receives the list that contains the scalar, and its index there. */
export function mapScalars(
  frame: Frame,
  change: (text: string, siblings: readonly Frame[], index: number) => string,
  siblings: readonly Frame[] = [],
  index = 0,
): Frame {
  if (!isAggregate(frame)) return { ...frame, text: change(frame.text, siblings, index) };
  return { ...frame, items: frame.items.map((item, at) => mapScalars(item, change, frame.items, at)) };
}
