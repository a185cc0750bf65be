/** Inspects and prints RESP replies. */
import type { Frame } from '#dist/verification/sim/redis/resp-frames.js';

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
