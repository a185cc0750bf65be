/** Reads the arguments of the geospatial commands, with the errors of Redis in the same order. */
import { formatFixed } from '../../../api/redis/numbers.ts';
import { fail, float, integer, option, syntaxError, type Args } from '../arguments.ts';
import type { SortedSet } from '../sorted-set.ts';
import { LATITUDES, LONGITUDES, pointOf, type Point } from './geohash.ts';
import { centerOf, type Shape } from './shapes.ts';

export type Detail = (typeof DETAILS)[number];

/** What a reply can add to each member, in the order of the reply. */
export const DETAILS = ['withdist', 'withhash', 'withcoord'] as const;

export interface Query {
  center: Point;
  shape: Shape;
  readonly details: Set<Detail>;
  order: 'asc' | 'desc' | null;
  /** Infinite without COUNT. */
  count: number;
  /** Whether the search stops at the first `count` matches, instead of finding the closest. */
  isAny: boolean;
  destination: string | null;
  storesDistances: boolean;
}

const UNIT_METERS = new Map(Object.entries({ m: 1, km: 1_000, ft: 0.3048, mi: 1_609.34 }));

export const unitMetersOf = (text: string | undefined): number =>
  UNIT_METERS.get(option(text)) ?? fail('unsupported unit provided. please use M, KM, FT, MI');

export function pointAt(args: Args, at: number): Point {
  const [longitude, latitude] = [float(args[at]), float(args[at + 1])];
  if (Math.abs(longitude) > LONGITUDES.limit || Math.abs(latitude) > LATITUDES.limit)
    fail(`invalid longitude,latitude pair ${formatFixed(longitude, 6)},${formatFixed(latitude, 6)}`);
  return { longitude, latitude };
}

function circleAt(args: Args, at: number): Shape {
  const radius = float(args[at], 'need numeric radius');
  if (radius < 0) fail('radius cannot be negative');
  return { isBox: false, halfWidth: radius, halfHeight: radius, unitMeters: unitMetersOf(args[at + 1]) };
}

function boxAt(args: Args, at: number): Shape {
  const [width, height] = [float(args[at], 'need numeric width'), float(args[at + 1], 'need numeric height')];
  if (width < 0 || height < 0) fail('height or width cannot be negative');
  return {
    isBox: true,
    halfWidth: width / 2,
    halfHeight: height / 2,
    unitMeters: unitMetersOf(args[at + 2]),
  };
}

/** The count at index `at`, and the vertices after it. */
function verticesAt(args: Args, at: number): Point[] {
  const length = integer(args[at], 'invalid number of vertices');
  if (length < -(2 ** 31) || length >= 2 ** 31) fail('invalid number of vertices');
  if (length < 3 || at + 2 * length >= args.length) fail('GEOSEARCH BYPOLYGON must have at least 3 vertices');
  return Array.from({ length }, (_, index) => pointAt(args, at + 1 + 2 * index));
}

const pointOfMember = (sorted: SortedSet, member: string): Point =>
  pointOf(sorted.score(member) ?? fail('could not decode requested zset member'));

/** The center and the shape stay like this only for a missing key, where any search finds nothing. */
const newQuery = (): Query => ({
  center: { longitude: 0, latitude: 0 },
  shape: { isBox: false, halfWidth: 0, halfHeight: 0, unitMeters: 1 },
  details: new Set(),
  order: null,
  count: Infinity,
  isAny: false,
  destination: null,
  storesDistances: false,
});

/** Reads an option that all searches have. Returns the number of its arguments. */
function readOption(query: Query, args: Args, at: number): number {
  const name = option(args[at]);
  if (name === 'asc' || name === 'desc') query.order = name;
  else if (name === 'any') query.isAny = true;
  else if (name !== 'count') query.details.add(DETAILS.find((detail) => detail === name) ?? syntaxError());
  else if ((query.count = integer(args[at + 1])) <= 0) fail('COUNT must be > 0');
  return Number(name === 'count');
}

function refuseStoredDetails({ destination, details }: Query, subject: string): void {
  if (destination !== null && details.size > 0)
    fail(`${subject} is not compatible with WITHDIST, WITHHASH and WITHCOORD options`);
}

function completed(query: Query): Query {
  if (query.isAny && query.count === Infinity) fail('the ANY argument requires COUNT argument');
  if (!query.isAny && query.count < Infinity) query.order ??= 'asc';
  return query;
}

const isStoreAt = (args: readonly string[], at: number): boolean =>
  at + 1 < args.length && /^store(dist)?$/.test(option(args[at]));

/** The key to which GEORADIUS or GEORADIUSBYMEMBER writes, if any. */
export function radiusDestination(args: readonly string[]): string[] {
  let found: string[] = [];
  for (let at = 5; at < args.length; at++) if (isStoreAt(args, at)) found = [args[++at] as string];
  return found;
}

/** GEORADIUS and its variants. */
export function radiusQuery(sorted: SortedSet, args: Args, isByMember: boolean, canStore: boolean): Query {
  const query = newQuery();
  const optionsAt = isByMember ? 5 : 6;
  if (!isByMember || sorted.size > 0) {
    query.center = isByMember ? pointOfMember(sorted, args[2]) : pointAt(args, 2);
    query.shape = circleAt(args, optionsAt - 2);
  }
  for (let at = optionsAt; at < args.length; at++) {
    if (canStore && isStoreAt(args, at)) {
      query.storesDistances = option(args[at]) === 'storedist';
      query.destination = args[++at] as string;
    } else at += readOption(query, args, at);
  }
  refuseStoredDetails(query, 'STORE option in GEORADIUS');
  return completed(query);
}

/** The options of GEOSEARCH that describe the area: the number of their arguments, and the option that each one excludes. */
const AREA_OPTIONS = new Map([
  ['frommember', { length: 1, rival: 'fromlonlat' }],
  ['fromlonlat', { length: 2, rival: 'frommember' }],
  ['byradius', { length: 2, rival: 'bybox' }],
  ['bybox', { length: 3, rival: 'byradius' }],
]);

/** GEOSEARCH or, with a destination, GEOSEARCHSTORE. A polygon excludes all of the `AREA_OPTIONS`. */
export function searchQuery(sorted: SortedSet, args: Args, destination: string | null): Query {
  const query = { ...newQuery(), destination };
  const given = new Set<string>();
  for (let at = destination === null ? 2 : 3; at < args.length; at++) {
    const name = option(args[at]);
    const area = AREA_OPTIONS.get(name);
    given.add(name);
    if (name === 'storedist' && destination !== null) query.storesDistances = true;
    else if (name === 'bypolygon') {
      if (at + 2 >= args.length || [...AREA_OPTIONS.keys()].some((rival) => given.has(rival))) syntaxError();
      const vertices = verticesAt(args, at + 1);
      query.shape = { vertices, unitMeters: 1 };
      query.center = centerOf(vertices);
      at += 1 + 2 * vertices.length;
    } else if (area === undefined) at += readOption(query, args, at);
    else if (given.has(area.rival) || given.has('bypolygon') || at + area.length >= args.length)
      syntaxError();
    else if (name === 'byradius') query.shape = circleAt(args, at + 1);
    else if (name === 'bybox') query.shape = boxAt(args, at + 1);
    else if (name === 'fromlonlat') query.center = pointAt(args, at + 1);
    else if (sorted.size > 0) query.center = pointOfMember(sorted, args[at + 1] as string);
    at += area?.length ?? 0;
  }
  refuseStoredDetails(query, 'GEOSEARCHSTORE');
  if (given.has('bypolygon')) return completed(query);
  if (!given.has('frommember') && !given.has('fromlonlat'))
    fail(`exactly one of FROMMEMBER or FROMLONLAT can be specified for ${args[0]}`);
  if (!given.has('byradius') && !given.has('bybox'))
    fail(`exactly one of BYRADIUS and BYBOX can be specified for ${args[0]}`);
  return completed(query);
}
