import { isDeepStrictEqual } from 'node:util';

type Fields = Readonly<Record<string, unknown>>;

const isObject = (value: unknown): value is Fields =>
  typeof value === 'object' && value !== null && !Array.isArray(value);

/** Merges two edits of the same JSON value, field by field. If both changed a field, `ours` wins. */
export function merge(base: unknown, ours: unknown, theirs: unknown): unknown {
  if (isDeepStrictEqual(ours, base)) return theirs;
  if (!isObject(ours) || !isObject(theirs)) return ours;
  const before = isObject(base) ? base : {};
  const names = new Set([...Object.keys(theirs), ...Object.keys(ours)]);
  // A removed field becomes `undefined`, which JSON.stringify omits.
  return Object.fromEntries([...names].map((name) => [name, merge(before[name], ours[name], theirs[name])]));
}
