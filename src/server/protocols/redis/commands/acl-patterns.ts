/** Converts permissions, which are ranges of keys, to the glob patterns of Redis's ACL rules. */
import type { Permissions } from '../../../../state/access/permissions.ts';
import { rangeOf } from '../../../../api/transaction.ts';

const escaped = (text: string): string => text.replace(/[*?[\]\\ ]/g, '\\$&');

/** The patterns for the names whose first byte is at least `from` and below `to`. */
function startingWithin(from: number, to: number): string[] {
  if (from >= to) return [];
  const bytes = String.fromCharCode(...Array.from({ length: to - from }, (_, at) => from + at));
  return [bytes.length === 1 ? `${escaped(bytes)}*` : `[${escaped(bytes).replace(/[-^]/g, '\\$&')}]*`];
}

/** The patterns that match exactly the names from `start` to below `end`, where null is no bound. */
export function patternsOfRange(start: string, end: string | null): string[] {
  const patterns: string[] = [];
  const add = (head: string, tails: readonly string[]): void =>
    void patterns.push(...tails.map((tail) => escaped(head) + tail));
  let shared = 0;
  while (shared < start.length && start[shared] === end?.[shared]) shared++;
  // First the names that are below `end` at the byte where the bounds differ, and then those that share that byte with `end`.
  const isPrefixOfEnd = end !== null && shared === start.length;
  if (!isPrefixOfEnd) add(start, ['*']);
  for (let at = start.length - 1; at >= shared; at--)
    add(
      start.slice(0, at),
      startingWithin(start.charCodeAt(at) + 1, at === shared && end !== null ? end.charCodeAt(at) : 256),
    );
  if (end === null) return patterns;
  for (let at = isPrefixOfEnd ? shared : shared + 1; at < end.length; at++)
    add(end.slice(0, at), ['', ...startingWithin(0, end.charCodeAt(at))]);
  return patterns;
}

/** The patterns of the names below a prefix of the store on which a user has a permission. */
export const patternsOf = (permissions: Permissions, right: 'read' | 'write', prefix: string): string[] =>
  permissions
    .rangesIn(right, rangeOf(prefix))
    // A Redis write needs both permissions.
    .flatMap((part) => permissions.rangesIn('read', part))
    .flatMap(({ start, end }) =>
      patternsOfRange(
        start.slice(prefix.length),
        end?.startsWith(prefix) === true ? end.slice(prefix.length) : null,
      ),
    );
