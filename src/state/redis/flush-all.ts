/** FLUSHALL, whose cost must follow the databases that have keys, and not the number of databases. */
import { databasePrefix, DEFAULT_DATABASES } from '../../api/redis/request.ts';
import { rangeOf, type KeyRange } from '../../api/transaction.ts';
import type { KeySpace } from '../keys/key-space.ts';
import { FLUSHED_SINGLY_MAX, type Database } from './database.ts';
import { COST } from './work.ts';

/** Returns the number of deleted keys. */
export function flushAll(db: Database): number {
  const { state } = db.context;
  const hasFurther = db.databases > DEFAULT_DATABASES;
  const stored = state.databasesToVisit(db.databases);
  const indexes = hasFurther ? withChanged(db, stored) : stored;
  if (hasFurther) requireEach(db);
  for (const index of indexes) db.within(index, () => db.requireAll('write'));
  // Many small databases can have more keys than one request is allowed to delete.
  const isLarge =
    hasFurther && stored.reduce((sum, index) => sum + (state.keyCount(index) ?? 0), 0) > FLUSHED_SINGLY_MAX;
  const flush = (): number => db.flush(isLarge ? 0 : FLUSHED_SINGLY_MAX);
  const flushEach = (): number => indexes.reduce((keys, index) => keys + db.within(index, flush), 0);
  return state.observer === null ? flushEach() : state.observer.hiding(flushEach);
}

/** Adds the databases that only the request itself has written to. */
function withChanged({ slots, work, context: { state } }: Database, indexes: readonly number[]): number[] {
  work.examineSlots(slots.length);
  const all = new Set(indexes);
  for (const { key, isChanged } of slots) if (isChanged) all.add(state.databaseOf(key) as number);
  return [...all];
}

/** The permission is needed for empty databases too. Otherwise, a denial would reveal which ones have keys. */
function requireEach(db: Database): void {
  const { permissions } = db.context;
  if (permissions === null || permissions.mayAll('write') || db.isGranted) return;
  db.work.charge(COST.element * db.databases);
  for (let index = 0; index < db.databases; index++) {
    const { start, end } = rangeOf(databasePrefix(index));
    if (!permissions.mayRange('write', start, end)) db.within(index, () => db.requireAll('write'));
  }
}

/** Covers the flushed databases with few ranges, because every read checks each tombstone. It joins those that have no record in between. */
export function joinedRanges(prefixes: Iterable<string>, keys: Pick<KeySpace, 'storedIn'>): KeyRange[] {
  const ranges: KeyRange[] = [];
  for (const { start, end } of [...prefixes].sort().map(rangeOf)) {
    const last = ranges.at(-1);
    const [between] = last === undefined ? [] : keys.storedIn({ start: last.end as string, end: start });
    if (last === undefined || between !== undefined) ranges.push({ start, end });
    else ranges[ranges.length - 1] = { start: last.start, end };
  }
  return ranges;
}
