/**
 * Distances on the globe, and the cells that a search must read. The constants and the order of the operations decide the last digit
 * of a distance, and the cells decide the order of an unsorted reply, so both agree with Redis.
 */
import { LATITUDES, LEVEL_MAX, LONGITUDES, scoresOfCell, type Axis, type Point } from './geohash.ts';
import { asin, atan2, cos, sin } from './trigonometry.ts';

const EARTH_RADIUS_METERS = 6_372_797.560_856;
const HALF_EQUATOR_METERS = 20_037_726.37;
const DEGREE = Math.PI / 180;

/** A circle or a box. Its sizes are measured from its center, in units of `unitMeters`. */
interface Centered {
  readonly isBox: boolean;
  readonly halfWidth: number;
  readonly halfHeight: number;
  readonly unitMeters: number;
}

/** Its edges are straight in degrees. */
interface Polygon {
  readonly vertices: readonly Point[];
  readonly unitMeters: 1;
}

export type Shape = Centered | Polygon;

/** The center from which the distances in a polygon are measured: the direction of the sum of its vertices in space. */
export function centerOf(vertices: readonly Point[]): Point {
  let [x, y, z] = [0, 0, 0];
  for (const { longitude, latitude } of vertices) {
    x += cos(latitude * DEGREE) * cos(longitude * DEGREE);
    y += cos(latitude * DEGREE) * sin(longitude * DEGREE);
    z += sin(latitude * DEGREE);
  }
  return { longitude: atan2(y, x) / DEGREE, latitude: atan2(z, Math.sqrt(x * x + y * y)) / DEGREE };
}

/** A point is inside if an odd number of edges lies to its east. */
function encloses(vertices: readonly Point[], { longitude, latitude }: Point): boolean {
  let isInside = false;
  let previous = vertices.at(-1) as Point;
  for (const vertex of vertices) {
    const [east, north] = [previous.longitude - vertex.longitude, previous.latitude - vertex.latitude];
    const spans = vertex.latitude > latitude !== previous.latitude > latitude;
    if (spans && longitude < (east * (latitude - vertex.latitude)) / north + vertex.longitude)
      isInside = !isInside;
    previous = vertex;
  }
  return isInside;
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
export function metersWithin(shape: Shape, center: Point, point: Point): number | null {
  if ('vertices' in shape) return encloses(shape.vertices, point) ? metersBetween(center, point) : null;
  const { isBox, halfWidth, halfHeight, unitMeters } = shape;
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
  const cover = 'vertices' in shape ? coverOfPolygon(shape.vertices, center) : coverOf(shape, center);
  const columns = new Extent(LONGITUDES, center.longitude, ...cover.longitudes);
  const rows = new Extent(LATITUDES, center.latitude, ...cover.latitudes);
  let { level } = cover;
  if (level > 1 && (columns.exceedsNeighbors(level) || rows.exceedsNeighbors(level))) level--;
  return MOVES.filter(([x, y]) => level === 1 || (columns.reaches(x, level) && rows.reaches(y, level)))
    .map(([x, y]) => scoresOfCell(columns.cell(x, level), rows.cell(y, level), level))
    .filter(([min, max], at, all) => at === all.findIndex((other) => other[0] === min && other[1] === max));
}

/** The degrees that a shape covers, and the level of the cells to search first. */
interface Cover {
  readonly level: number;
  readonly longitudes: readonly [min: number, max: number];
  readonly latitudes: readonly [min: number, max: number];
}

function coverOf(shape: Centered, center: Point): Cover {
  const { isBox, halfWidth, halfHeight, unitMeters } = shape;
  const { longitude, latitude } = center;
  const radius = isBox ? Math.sqrt(halfWidth * halfWidth + halfHeight * halfHeight) : halfWidth;
  const level = levelFor(radius * unitMeters, center);
  // Level 1 has four cells, all of which are searched.
  const [east, north] = level === 1 ? [Infinity, Infinity] : reachOf(shape, center);
  return {
    level,
    longitudes: [longitude - east, longitude + east],
    latitudes: [latitude - north, latitude + north],
  };
}

function coverOfPolygon(vertices: readonly Point[], center: Point): Cover {
  const spanOf = (axis: keyof Point): [number, number] => [
    vertices.reduce((min, vertex) => Math.min(min, vertex[axis]), Infinity),
    vertices.reduce((max, vertex) => Math.max(max, vertex[axis]), -Infinity),
  ];
  const [longitudes, latitudes] = [spanOf('longitude'), spanOf('latitude')];
  const corners = longitudes.flatMap((longitude) => latitudes.map((latitude) => ({ longitude, latitude })));
  const meters = Math.max(...corners.map((corner) => metersBetween(center, corner)));
  return { level: levelFor(meters, center), longitudes, latitudes };
}

/** A level whose cells are somewhat larger than a circle. Cells become narrower towards the poles. */
function levelFor(radiusMeters: number, { latitude }: Point): number {
  let level = -1 - Number(Math.abs(latitude) > 66) - Number(Math.abs(latitude) > 80);
  for (let meters = radiusMeters; meters < HALF_EQUATOR_METERS && level < LEVEL_MAX; meters *= 2) level++;
  return Math.max(1, level);
}

/** How far the shape extends from its center, in degrees. It is widest at the edge that is closer to a pole. */
function reachOf(
  { halfWidth, halfHeight, unitMeters }: Centered,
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

  constructor(axis: Axis, center: number, min: number, max: number) {
    this.#axis = axis;
    this.#center = center;
    this.#min = min;
    this.#max = max;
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
