/**
 * Distances on the globe, and the cells that a search must read. The constants and the order of the operations decide the last digit
 * of a distance, and the cells decide the order of an unsorted reply, so both agree with Redis.
 */
import { LATITUDES, LEVEL_MAX, LONGITUDES, scoresOfCell, type Axis, type Point } from './geohash.ts';
import { asin, cos, sin } from './trigonometry.ts';

const EARTH_RADIUS_METERS = 6_372_797.560_856;
const HALF_EQUATOR_METERS = 20_037_726.37;
const DEGREE = Math.PI / 180;

/** A circle or a box. Its sizes are measured from its center, in units of `unitMeters`. */
export interface Shape {
  readonly isBox: boolean;
  readonly halfWidth: number;
  readonly halfHeight: number;
  readonly unitMeters: number;
}

const angleBetween = (from: number, to: number): number => to * DEGREE - from * DEGREE;

/** The haversine formula. */
export function metersBetween(a: Point, b: Point): number {
  const north = angleBetween(a.latitude, b.latitude);
  const east = angleBetween(a.longitude, b.longitude) / 2;
  if (east === 0) return EARTH_RADIUS_METERS * Math.abs(north);
  const northSine = sin(north / 2);
  const eastSine = sin(east);
  const eastTerm = cos(a.latitude * DEGREE) * cos(b.latitude * DEGREE) * eastSine * eastSine;
  return 2 * EARTH_RADIUS_METERS * asin(Math.sqrt(northSine * northSine + eastTerm));
}

/** The distance of a point from the center, or null if it is outside the shape. */
export function metersWithin(
  { isBox, halfWidth, halfHeight, unitMeters }: Shape,
  center: Point,
  point: Point,
): number | null {
  if (!isBox) {
    const meters = metersBetween(center, point);
    return meters > halfWidth * unitMeters ? null : meters;
  }
  const corner = { longitude: center.longitude, latitude: point.latitude };
  const isOutside =
    metersBetween(center, corner) > halfHeight * unitMeters ||
    metersBetween(point, corner) > halfWidth * unitMeters;
  return isOutside ? null : metersBetween(center, point);
}

/** The center's cell and its neighbors, in the order in which they are searched. */
// prettier-ignore
const MOVES: readonly (readonly [east: number, north: number])[] = [
  [0, 0], [0, 1], [0, -1], [1, 0], [-1, 0], [1, 1], [-1, 1], [1, -1], [-1, -1],
];

/** Up to nine disjoint ranges of scores that cover the shape. */
export function rangesCovering(shape: Shape, center: Point): [min: number, max: number][] {
  let level = levelFor(shape, center);
  // Level 1 has four cells, all of which are searched.
  const [east, north] = level === 1 ? [Infinity, Infinity] : reachOf(shape, center);
  const columns = new Extent(LONGITUDES, center.longitude, east);
  const rows = new Extent(LATITUDES, center.latitude, north);
  if (level > 1 && (columns.exceedsNeighbors(level) || rows.exceedsNeighbors(level))) level--;
  return MOVES.filter(([x, y]) => level === 1 || (columns.reaches(x, level) && rows.reaches(y, level)))
    .map(([x, y]) => scoresOfCell(columns.cell(x, level), rows.cell(y, level), level))
    .filter(([min, max], at, all) => at === all.findIndex((other) => other[0] === min && other[1] === max));
}

/** A level whose cells are somewhat larger than the shape. Cells become narrower towards the poles. */
function levelFor({ isBox, halfWidth, halfHeight, unitMeters }: Shape, { latitude }: Point): number {
  const radius = isBox ? Math.sqrt(halfWidth * halfWidth + halfHeight * halfHeight) : halfWidth;
  let level = -1 - Number(Math.abs(latitude) > 66) - Number(Math.abs(latitude) > 80);
  for (let meters = radius * unitMeters; meters < HALF_EQUATOR_METERS && level < LEVEL_MAX; meters *= 2)
    level++;
  return Math.max(1, level);
}

/** How far the shape extends from its center, in degrees. It is widest at the edge that is closer to a pole. */
function reachOf(
  { halfWidth, halfHeight, unitMeters }: Shape,
  { latitude }: Point,
): [east: number, north: number] {
  const north = (halfHeight * unitMeters) / EARTH_RADIUS_METERS / DEGREE;
  const narrowing = cos((Math.abs(latitude) + north) * DEGREE);
  return [(halfWidth * unitMeters) / EARTH_RADIUS_METERS / narrowing / DEGREE, north];
}

/** The part of one axis that a shape covers. A `move` is −1, 0 or 1 cells from that of the center. */
class Extent {
  readonly #axis: Axis;
  readonly #center: number;
  readonly #min: number;
  readonly #max: number;

  constructor(axis: Axis, center: number, reach: number) {
    this.#axis = axis;
    this.#center = center;
    this.#min = center - reach;
    this.#max = center + reach;
  }

  /** A move wraps around at the edge of the map. */
  cell(move: number, level: number): number {
    const own = this.#axis.cellOf(this.#center, level);
    return move === 0 ? own : (own + move) & ((1 << level) - 1);
  }

  reaches(move: number, level: number): boolean {
    if (move === 0) return true;
    return move < 0 ? this.#min <= this.#start(0, level) : this.#max >= this.#end(0, level);
  }

  exceedsNeighbors(level: number): boolean {
    return this.#min < this.#start(-1, level) || this.#max > this.#end(1, level);
  }

  #start(move: number, level: number): number {
    return this.#axis.startOf(this.cell(move, level), level);
  }

  #end(move: number, level: number): number {
    return this.#axis.startOf(this.cell(move, level) + 1, level);
  }
}
