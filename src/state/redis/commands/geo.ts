/** Geospatial commands. An index is a sorted set whose scores are positions (`geo/geohash.ts`). */
import { formatFixed } from '../../../api/redis/numbers.ts';
import { NULL_ARRAY, type Reply } from '../../../api/redis/reply.ts';
import { option, syntaxError, type Args } from '../arguments.ts';
import type { Source } from '../collection.ts';
import { read, write, type Command } from '../command.ts';
import type { Database } from '../database.ts';
import { keysAt, oneKey, twoKeys, type KeySpec } from '../key-spec.ts';
import { geohashOf, pointOf, scoreOf, type Point } from '../geo/geohash.ts';
import {
  DETAILS,
  pointAt,
  radiusDestination,
  radiusQuery,
  searchQuery,
  unitMetersOf,
  type Query,
} from '../geo/query.ts';
import { metersBetween, metersWithin, rangesCovering } from '../geo/shapes.ts';
import { decodeScore, encodeScore, SCORE_BYTES } from '../scores.ts';
import type { Scored, SortedSet } from '../sorted-set.ts';
import { Sorter } from '../sorter.ts';
import { addOptionsOf, addScored, sortedSetAt, storeSorted } from './sorted-sets.ts';

/** The work of choosing the cells of a search, of computing a distance, and of printing a distance or a position. */
const GEO_COST = { cells: 300, distance: 30, printing: 100 } as const;
/** The approximate size of a distance, score or position in a reply. */
const DETAIL_BYTES = { withdist: 16, withhash: 16, withcoord: 64 } as const;

export const geoCommands: readonly Command[] = [
  write('geoadd', -5, 'slow', 'enforced', oneKey('RW update'), geoadd),
  read('geopos', -2, 'slow', oneKey('RO access'), (db, args) =>
    mapPoints(db, args, NULL_ARRAY, (point) => pointReply(db, point)),
  ),
  read('geohash', -2, 'slow', oneKey('RO access'), (db, args) => mapPoints(db, args, null, geohashOf)),
  read('geodist', -4, 'slow', oneKey('RO access'), geodist),
  read('geosearch', -7, 'slow', oneKey('RO access'), (db, args) => geosearch(db, args, args[1], null)),
  write('geosearchstore', -8, 'slow', 'enforced', twoKeys('OW update', 'RO access'), (db, args) =>
    geosearch(db, args, args[2], args[1]),
  ),
  ...radiusCommands('georadius', -6, false),
  ...radiusCommands('georadiusbymember', -5, true),
];

function radiusCommands(name: string, arity: number, isByMember: boolean): Command[] {
  const run = (db: Database, args: Args, canStore: boolean): Reply => {
    const sorted = sortedSetAt(db, args[1]);
    return answer(db, sorted, radiusQuery(sorted, args, isByMember, canStore), 'georadiusstore');
  };
  const keys: KeySpec = {
    ...keysAt(1, 1, 'RO access', 'OW update'),
    find: radiusDestination,
    searches: ['STORE', 'STOREDIST'].map((keyword) => ({
      use: 'OW update',
      by: 'keyword',
      keyword,
      from: -arity,
      keys: 'one',
    })),
  };
  return [
    {
      ...write(name, arity, 'slow', 'enforced', keys, (db, args) => run(db, args, true)),
      mayWrite: (args) => radiusDestination(args).length > 0,
    },
    read(`${name}_ro`, arity, 'slow', oneKey('RO access'), (db, args) => run(db, args, false)),
  ];
}

function geosearch(db: Database, args: Args, key: string, destination: string | null): Reply {
  const sorted = sortedSetAt(db, key);
  return answer(db, sorted, searchQuery(sorted, args, destination), 'geosearchstore');
}

function geoadd(db: Database, args: Args): Reply {
  const flags = new Set<string>();
  let at = 2;
  while (['nx', 'xx', 'ch'].includes(option(args[at]))) flags.add(option(args[at++]));
  if (at === args.length || (args.length - at) % 3 !== 0 || (flags.has('nx') && flags.has('xx')))
    syntaxError();
  const given: Scored[] = [];
  for (; at < args.length; at += 3) {
    db.work.charge(GEO_COST.distance);
    given.push([args[at + 2] as string, scoreOf(pointAt(args, at))]);
  }
  return addScored(db, args[1], given, addOptionsOf(flags));
}

function mapPoints(
  db: Database,
  [, key, ...members]: Args,
  missing: Reply,
  replyOf: (point: Point) => Reply,
): Reply {
  const sorted = sortedSetAt(db, key);
  return sorted.members.mapKeys(members, (member) => {
    db.work.charge(GEO_COST.printing);
    const score = sorted.score(member);
    return score === undefined ? missing : replyOf(pointOf(score));
  });
}

function geodist(db: Database, args: Args): Reply {
  if (args.length > 5) syntaxError();
  const unitMeters = args.length === 5 ? unitMetersOf(args[4]) : 1;
  const sorted = sortedSetAt(db, args[1]);
  const [from, to] = [sorted.score(args[2]), sorted.score(args[3])];
  if (from === undefined || to === undefined) return null;
  db.work.charge(GEO_COST.distance + GEO_COST.printing);
  return distanceReply(metersBetween(pointOf(from), pointOf(to)) / unitMeters);
}

/** Redis multiplies before it rounds to four decimals. */
function distanceReply(distance: number): string {
  const digits = formatFixed(distance * 10_000, 0).padStart(5, '0');
  return `${digits.slice(0, -4)}.${digits.slice(-4)}`;
}

const pointReply = ({ resp }: Database, { longitude, latitude }: Point): Reply =>
  [longitude, latitude].map((degrees): Reply => {
    const printed = formatFixed(degrees, 17).replace(/\.?0+$/, '');
    return resp === 2 ? printed : { type: 'double', value: Number(printed), printed };
  });

type Visit = (member: string, score: number, meters: number) => void;

/** Visits the members within the shape, cell by cell. */
function scanMatches(
  db: Database,
  sorted: SortedSet,
  { shape, center, count, isAny }: Query,
  visit: Visit,
): void {
  let left = isAny ? count : Infinity;
  const edges = 'vertices' in shape ? shape.vertices.length : 0;
  db.work.charge(GEO_COST.cells + GEO_COST.distance * edges);
  for (const [min, max] of rangesCovering(shape, center)) {
    if (left === 0) return;
    sorted.scanScores(min, max, (member, score) => {
      db.work.charge(GEO_COST.distance + edges);
      const meters = metersWithin(shape, center, pointOf(score));
      if (meters === null) return true;
      visit(member, score, meters);
      return --left > 0;
    });
  }
}

/** Visits the selected members in the query's order. In both directions, those at the same distance keep the order of the scan. */
function select(db: Database, sorted: SortedSet, query: Query, visit: Visit): void {
  if (query.order === null) return scanMatches(db, sorted, query, visit);
  const sign = query.order === 'asc' ? 1 : -1;
  const sorter = new Sorter(db.newCollection('list'), false, query.count);
  scanMatches(db, sorted, query, (member, score, meters) =>
    sorter.add({ score: sign * meters, text: '', value: encodeScore(score) + member }),
  );
  sorter.drain(({ score, value }) => visit(value.slice(SCORE_BYTES), decodeScore(value), Math.abs(score)));
}

function answer(db: Database, sorted: SortedSet, query: Query, storeEvent: string): Reply {
  const { destination, storesDistances, shape } = query;
  if (destination === null) return listMatches(db, sorted, query);
  const members: Source<number> = (add) =>
    select(db, sorted, query, (member, score, meters) =>
      add(member, storesDistances ? meters / shape.unitMeters : score),
    );
  return storeSorted(db, destination, members, storeEvent);
}

function listMatches(db: Database, sorted: SortedSet, query: Query): Reply {
  const details = DETAILS.filter((detail) => query.details.has(detail));
  const detailBytes = details.reduce((sum, detail) => sum + DETAIL_BYTES[detail], 0);
  const replies: Reply[] = [];
  select(db, sorted, query, (member, score, meters) => {
    db.work.charge(GEO_COST.printing * details.length);
    db.work.collect(member.length + detailBytes, 1 + 4 * details.length);
    const items = details.map((detail): Reply => {
      if (detail === 'withdist') return distanceReply(meters / query.shape.unitMeters);
      return detail === 'withhash' ? BigInt(Math.trunc(score)) : pointReply(db, pointOf(score));
    });
    replies.push(items.length === 0 ? member : [member, ...items]);
  });
  return replies;
}
