/**
 * How release 3 runs some commands on collections: one element at a time, with all of them in memory. The replies are the same as in
 * later releases, but its logs must also replay with the same work and the same pages.
 */
import type { Reply } from '../../../api/redis/reply.ts';
import type { SortPlan } from '../commands/sort-plan.ts';
import type { Database } from '../database.ts';
import { compareItems } from '../sorter.ts';
import type { Tree } from '../tree.ts';
import { COST, costOfSorting } from '../work.ts';

/** LREM. `indexes` are in the order in which they were found. */
export function removeEach(list: Tree, indexes: number[], isReverse: boolean): number {
  for (const index of isReverse ? indexes : indexes.reverse()) list.remove(index, index + 1);
  return indexes.length;
}

export function sortInMemory(db: Database, plan: SortPlan): Reply {
  const { size, scan, weigh, lookUp, isDescending, from, to, get, store } = plan;
  let elements: string[] = [];
  scan(0, size, false, (element) => void elements.push(element));
  if (weigh !== null) {
    const items = elements.map((element) => ({ ...weigh(element), value: element }));
    const bytes = items.reduce((sum, { text }) => sum + text.length, 0);
    db.work.charge(costOfSorting(items.length, bytes));
    elements = items.sort(compareItems).map(({ value }) => value);
  }
  const page = (isDescending ? elements.reverse() : elements).slice(from, to);
  db.work.charge(COST.element * page.length * get.length);
  const values =
    get.length === 0 ? page : page.flatMap((element) => get.map((pattern) => lookUp(pattern, element)));
  if (store === null) return values;
  const collection = db.newCollection('list');
  for (const value of values) {
    db.checkSize(value?.length ?? 0);
    collection.trees[0].insertAt(collection.length, '', value ?? '');
  }
  return db.store(store, collection, 'sortstore');
}
