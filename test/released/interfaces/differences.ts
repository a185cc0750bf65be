/**
 * The stored form of a record: its difference from the record of the previous release. Indexes start at 0, and
 * ranges include their end.
 *
 * A `.json` record is a list of requests with their responses. Its difference has three kinds of items:
 * - `{ "request": …, "answer": … }` is a new item.
 * - `{ "same": [2, 7] }` stands for these items of the previous record.
 * - `{ "request": …, "like": 8, "changed": … }` has the response of that item, with new or changed fields.
 *
 * A `.d.ts` record is a list of statements. In its difference, `// same: 2-7` stands for those of the previous record.
 */
import { isDeepStrictEqual } from 'node:util';

/** A request and the release's response. */
export interface Answered {
  readonly request: unknown;
  readonly answer: unknown;
  /** If the release's response was wrong: the reason why the record was changed. */
  readonly corrected?: string;
}

interface Same {
  readonly same: [first: number, last: number];
}

type Changed = Omit<Answered, 'answer'> & { readonly like: number; readonly changed: unknown };

/** Converts between the text of a whole record and that of its difference. `previous` is empty for a new record. */
interface Form {
  differenceOf(previous: string, whole: string): string;
  wholeOf(previous: string, difference: string): string;
}

const answersIn = (text: string): Answered[] => (text === '' ? [] : (JSON.parse(text) as Answered[]));

const answers: Form = {
  differenceOf(previous, whole) {
    const earlier = answersIn(previous);
    return JSON.stringify(withRanges(earlier, answersIn(whole), (item) => shortestFormOf(item, earlier)));
  },
  wholeOf(previous, difference) {
    const earlier = answersIn(previous);
    const items = (JSON.parse(difference) as (Answered | Same | Changed)[]).flatMap((item) => {
      if ('same' in item) return earlier.slice(item.same[0], item.same[1] + 1);
      if (!('like' in item)) return item;
      const { like, changed, ...rest } = item;
      return { ...rest, answer: merged(earlier[like]?.answer, changed) };
    });
    return JSON.stringify(items);
  },
};

const statementsIn = (text: string): string[] => text.split(/^(?=export |import )/m);

const declarations: Form = {
  differenceOf: (previous, whole) =>
    withRanges(statementsIn(previous), statementsIn(whole), (statement) => statement)
      .map((item) => (typeof item === 'string' ? item : `// same: ${item.same.join('-')}\n`))
      .join(''),
  wholeOf(previous, difference) {
    const earlier = statementsIn(previous);
    return difference.replaceAll(/^\/\/ same: (\d+)-(\d+)\n/gm, (_, first: string, last: string) =>
      earlier.slice(Number(first), Number(last) + 1).join(''),
    );
  },
};

export const formOf = (file: string): Form => (file.endsWith('.json') ? answers : declarations);

/** Replaces the items that `earlier` also has with ranges of its indexes, and converts the others. */
function withRanges<Item, Other>(
  earlier: readonly Item[],
  items: readonly Item[],
  convert: (item: Item) => Other,
): (Same | Other)[] {
  const result: (Same | Other)[] = [];
  let range: Same['same'] | null = null;
  for (const item of items) {
    if (range !== null && isDeepStrictEqual(earlier[range[1] + 1], item)) {
      range[1]++;
      continue;
    }
    const at = earlier.findIndex((each) => isDeepStrictEqual(each, item));
    range = at < 0 ? null : [at, at];
    result.push(range === null ? convert(item) : { same: range });
  }
  return result;
}

/** Expresses a response as the change of an earlier one to the same request, if that is shorter. */
function shortestFormOf(item: Answered, earlier: readonly Answered[]): Answered | Changed {
  const { request, answer, ...rest } = item;
  const forms = earlier.flatMap((each, like) => {
    if (!isDeepStrictEqual(each.request, request)) return [];
    const changed = changesOf(each.answer, answer);
    // A change cannot remove a field.
    return isDeepStrictEqual(merged(each.answer, changed), answer)
      ? [{ request, like, changed, ...rest }]
      : [];
  });
  const [shortest = item] = [item, ...forms].sort(
    (a, b) => JSON.stringify(a).length - JSON.stringify(b).length,
  );
  return shortest;
}

const isObject = (value: unknown): value is Record<string, unknown> =>
  typeof value === 'object' && value !== null;

/** The fields of `now` that are new or different, at any depth. The items of a list count as its fields. */
function changesOf(then: unknown, now: unknown): unknown {
  if (!isObject(then) || !isObject(now)) return now;
  const changed = Object.entries(now).filter(([name, value]) => !isDeepStrictEqual(then[name], value));
  return Object.fromEntries(changed.map(([name, value]) => [name, changesOf(then[name], value)]));
}

function merged(then: unknown, changes: unknown): unknown {
  if (!isObject(then) || !isObject(changes)) return changes;
  const fields = Object.entries(changes).map(([name, value]) => [name, merged(then[name], value)] as const);
  return Object.assign(Array.isArray(then) ? [] : {}, then, Object.fromEntries(fields));
}
