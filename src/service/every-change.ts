import type { ChangeEvent } from '../kv/change-event.ts';
import type { ReadScope } from './access/read-scope.ts';
import type { Found, Find, Watched, WatchingParts } from './watching.ts';

export interface FoundChanges extends Found {
  readonly changes: readonly ChangeEvent[];
}

/** Of what is told at once; one change may have more bytes. */
interface Limits {
  readonly changesMax: number;
  readonly bytesMax: number;
}

/** Finds each change that a client is to know, as many as he is told at once. */
export function everyChange(
  { hub, withPrevious }: Pick<WatchingParts, 'hub' | 'withPrevious'>,
  { prefixes }: Pick<Watched, 'prefixes'>,
  { changesMax, bytesMax }: Limits,
): Find<FoundChanges> {
  const isAboutAll = prefixes.includes('');
  const concerns = ({ type, key }: ChangeEvent, scope: ReadScope): boolean =>
    type === 'flush' || (prefixes.some((prefix) => key.startsWith(prefix)) && scope.has(key));
  return (from, scope) => {
    const changes = hub.changes(from, withPrevious);
    if (changes === 'compacted') return changes;
    const last = changes.at(-1);
    if (last !== undefined && isAboutAll && scope.isWhole && changes.length <= changesMax) {
      // The same list for everybody: what is made of it can be shared, too.
      return { changes, isEmpty: false, next: last.version + 1 };
    }
    const selected: ChangeEvent[] = [];
    let next = from;
    let bytes = 0;
    for (const change of changes) {
      if (concerns(change, scope)) {
        bytes += bytesOf(change);
        if (selected.length > 0 && (bytes > bytesMax || selected.length >= changesMax)) break;
        selected.push(change);
      }
      next = change.version + 1;
    }
    return { changes: selected, isEmpty: selected.length === 0, next };
  };
}

export const bytesOf = ({ key, record, previous }: ChangeEvent): number =>
  key.length + (record?.value.length ?? 0) + (previous?.value.length ?? 0);
