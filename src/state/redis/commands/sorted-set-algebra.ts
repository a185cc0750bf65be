/** Unions, intersections and differences of sorted sets. A plain set takes part with the score 1. */
import { atLeast, choice, fail, float, integer, option, syntaxError, type Args } from '../arguments.ts';
import type { Source } from '../collection.ts';
import { read, write, type Command } from '../command.ts';
import type { Database } from '../database.ts';
import { countedKeys, oneKey } from '../key-spec.ts';
import { Dictionary, hashRanges, type HashRange } from '../dictionary.ts';
import { decodeScore } from '../scores.ts';
import type { Scored } from '../sorted-set.ts';
import { costOfSorting } from '../work.ts';
import { countShared, mapKeyOf, type Operation } from './sets.ts';
import { byScore, scoredReply, storeSorted } from './sorted-sets.ts';

interface Input {
  readonly members: Dictionary;
  weight: number;
  /** False with AGGREGATE COUNT, which treats every input like a plain set. */
  hasScores: boolean;
}

interface Query {
  readonly inputs: readonly [Input, ...Input[]];
  aggregate: (a: number, b: number) => number;
  withScores: boolean;
  limit: number;
}

const operations: Readonly<Record<string, Operation<Query, Scored>>> = {
  zunion: { combine: union, listed: ({ inputs }) => inputs.map(({ members }) => members) },
  zinter: { combine: intersection, listed: ({ inputs }) => [bySize(inputs)[0].members] },
  zdiff: { combine: difference, listed: ({ inputs }) => [inputs[0].members] },
};

const STORE_KEYS = countedKeys(2, 'RO access', oneKey('OW update'));

export const sortedSetAlgebraCommands: readonly Command[] = [
  ...Object.entries(operations).flatMap(([name, { combine, listed }]) => {
    const options = name === 'zdiff' ? [] : ['weights', 'aggregate'];
    return [
      read(name, -3, 'slow', countedKeys(1, 'RO access'), (db, args) => {
        const query = queryOf(db, args, 1, [...options, 'withscores']);
        const found = hashRanges(listed(query)).flatMap((range) => {
          const members = combine(query, range);
          for (const [member] of members) db.work.collect(member.length, 3);
          return members;
        });
        return scoredReply(db, sorted(db, found), query.withScores);
      }),
      write(`${name}store`, -4, 'slow', 'enforced', STORE_KEYS, (db, args) => {
        const query = queryOf(db, args, 2, options);
        const ranges = hashRanges(listed(query));
        const source: Source<number> = (add) => {
          for (const range of ranges) {
            const members = combine(query, range);
            // The dictionary of a small sorted set keeps the order in which it is filled.
            for (const member of ranges.length === 1 ? sorted(db, members) : members) add(...member);
          }
        };
        return storeSorted(db, args[1], source, `${name}store`);
      }),
    ];
  }),
  read('zintercard', -3, 'slow', countedKeys(1, 'RO access'), (db, args) => {
    const { inputs, limit } = queryOf(db, args, 1, ['limit']);
    const [{ members }, ...others] = bySize(inputs);
    return countShared(members, limit, (member) => others.every((other) => has(other, member)));
  }),
];

/** Infinite scores can cancel out, which Redis counts as 0. */
const orZero = (score: number): number => (Number.isNaN(score) ? 0 : score);

const sum: Query['aggregate'] = (a, b) => orZero(a + b);
const AGGREGATES: readonly Query['aggregate'][] = [sum, (a, b) => (b < a ? b : a), (a, b) => (b > a ? b : a)];

/** Parses the number of keys at index `countAt`, the keys, and any of these options. */
function queryOf(db: Database, args: Args, countAt: number, options: readonly string[]): Query {
  const count = integer(args[countAt]);
  if (count < 1) fail(`at least 1 input key is needed for '${option(args[0])}' command`);
  let at = countAt + 1 + count;
  if (at > args.length) syntaxError();
  const inputs = args.slice(countAt + 1, at).map((key) => {
    return {
      members: new Dictionary(db.collection(key, db.typeOf(key) === 'set' ? 'set' : 'zset')),
      weight: 1,
      hasScores: true,
    };
  });
  const query: Query = { inputs: inputs as [Input, ...Input[]], aggregate: sum, withScores: false, limit: 0 };
  while (at < args.length) {
    const name = options[choice(args[at++], ...options)];
    if (name === 'withscores') query.withScores = true;
    else if (name === 'limit') query.limit = atLeast(0, args[at++], "LIMIT can't be negative");
    else if (name === 'aggregate') {
      const counts = option(args[at]) === 'count';
      query.aggregate = counts ? sum : (AGGREGATES[choice(args[at], 'sum', 'min', 'max')] ?? sum);
      for (const input of inputs) input.hasScores = !counts;
      at++;
    } else if (at + count > args.length) syntaxError();
    else for (const input of inputs) input.weight = float(args[at++], 'weight value is not a float');
  }
  return query;
}

const weighted = ({ weight, hasScores }: Input, stored: string): number =>
  weight * (stored === '' || !hasScores ? 1 : decodeScore(stored));

const scoresOf = (input: Input, range: HashRange): Scored[] =>
  input.members.entriesIn(range).map(([member, stored]) => [member, orZero(weighted(input, stored))]);

const has = ({ members }: Input, member: string): boolean => members.get(member) !== undefined;

/** The order also decides how sums are rounded, and is that of Redis. */
const bySize = (inputs: Query['inputs']): Query['inputs'] =>
  inputs.toSorted((a, b) => a.members.size - b.members.size) as [Input, ...Input[]];

function sorted(db: Database, members: Scored[]): Scored[] {
  db.work.charge(costOfSorting(members.length));
  return members.sort(db.work.pulsing(byScore));
}

function union({ inputs, aggregate }: Query, range: HashRange): Scored[] {
  const scores = new Map<string, Scored>();
  for (const input of bySize(inputs)) {
    for (const [member, score] of scoresOf(input, range)) {
      const key = mapKeyOf(input.members, member);
      const before = scores.get(key)?.[1];
      scores.set(key, [member, before === undefined ? score : aggregate(before, score)]);
    }
  }
  return [...scores.values()];
}

function intersection({ inputs, aggregate }: Query, range: HashRange): Scored[] {
  const [smallest, ...others] = bySize(inputs);
  return scoresOf(smallest, range).flatMap(([member, first]): Scored[] => {
    let score = first;
    for (const other of others) {
      const stored = other.members.get(member);
      if (stored === undefined) return [];
      score = aggregate(score, weighted(other, stored));
    }
    return [[member, score]];
  });
}

function difference({ inputs: [first, ...others] }: Query, range: HashRange): Scored[] {
  return scoresOf(first, range).filter(([member]) => !others.some((other) => has(other, member)));
}
