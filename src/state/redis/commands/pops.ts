/** The commands that pop from the first of several lists or sorted sets that exists. */
import type { CollectionType } from '../../format/records.ts';
import { atLeast, choice, syntaxError, timeoutMs, type Args } from '../arguments.ts';
import { blocking, write, type Command } from '../command.ts';
import type { Database } from '../database.ts';
import { countedKeys, keysAt } from '../key-spec.ts';
import { NULL_ARRAY, type Reply } from '../../../api/redis/reply.ts';

/** Removes up to `count` elements from a key. `end` is 0 for its start, and 1 for its end. */
type Pop = (db: Database, key: string, end: number, count: number) => Reply[];

interface Query {
  readonly keys: readonly string[];
  readonly end: number;
  readonly count: number;
}

function popFirst(db: Database, pop: Pop, { keys, end, count }: Query): [string, Reply[]] | null {
  for (const key of keys) {
    const popped = pop(db, key, end, count);
    if (popped.length > 0) return [key, popped];
  }
  return null;
}

/** Parses the arguments of LMPOP or ZMPOP, whose number of keys is at index `at`. */
function queryOf(args: Args, at: number, ends: readonly string[]): Query {
  const endAt = at + 1 + atLeast(1, args[at], 'numkeys should be greater than 0');
  const end = choice(args[endAt], ...ends);
  const keys = args.slice(at + 1, endAt);
  if (args.length === endAt + 1) return { keys, end, count: 1 };
  choice(args[endAt + 1], 'count');
  const count = atLeast(1, args[endAt + 2], 'count should be greater than 0');
  return args.length > endAt + 3 ? syntaxError() : { keys, end, count };
}

/** LMPOP or ZMPOP, and its blocking form. `ends` are the options that name the start and the end. */
export const multiPopCommands = (
  name: string,
  type: CollectionType,
  ends: readonly string[],
  pop: Pop,
): Command[] => [
  write(
    name,
    -4,
    'slow poll',
    'waived',
    countedKeys(1, 'RW access delete'),
    (db, args) => popFirst(db, pop, queryOf(args, 1, ends)) ?? NULL_ARRAY,
  ),
  blocking(
    type,
    write(`b${name}`, -5, 'slow poll', 'waived', countedKeys(2, 'RW access delete'), (db, args) => {
      const query = queryOf(args, 2, ends);
      const waitMs = timeoutMs(args[1]);
      return popFirst(db, pop, query) ?? db.block(query.keys, waitMs);
    }),
  ),
];

/** The keys of `blockingPop`, which precede the timeout. */
export const POPPED_KEYS = keysAt(1, -2, 'RW access delete');

/** BLPOP or one of its relatives, which reply with the key and one element in a flat list. */
export const blockingPop =
  (end: number, pop: Pop): Command['run'] =>
  (db, args) => {
    const waitMs = timeoutMs(args.at(-1));
    const keys = args.slice(1, -1);
    const popped = popFirst(db, pop, { keys, end, count: 1 });
    return popped === null ? db.block(keys, waitMs) : [popped[0], ...popped[1].flat()];
  };
