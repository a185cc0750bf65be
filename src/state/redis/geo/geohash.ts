/**
 * Positions as the scores of a sorted set. At level n, the map is a grid of 2^n by 2^n cells. A score interleaves the bits of the column
 * and the row at level 26, so the positions in a cell of any level have one range of scores.
 */

/** In degrees. */
export interface Point {
  readonly longitude: number;
  readonly latitude: number;
}

export const LEVEL_MAX = 26;

/** One direction of the grid, from −`limit` to `limit` degrees. */
export class Axis {
  readonly limit: number;

  constructor(limit: number) {
    this.limit = limit;
  }

  /** As in Redis, `limit` itself lies in a cell after the last one. */
  cellOf(degrees: number, level: number): number {
    return Math.floor(((degrees + this.limit) / (2 * this.limit)) * (1 << level));
  }

  startOf(cell: number, level: number): number {
    return (cell / (1 << level)) * (2 * this.limit) - this.limit;
  }

  /** For a cell of the highest level. */
  middleOf(cell: number): number {
    const middle = (this.startOf(cell, LEVEL_MAX) + this.startOf((cell + 1) >>> 0, LEVEL_MAX)) / 2;
    return Math.min(middle, this.limit);
  }
}

export const LONGITUDES = /* @__PURE__ */ new Axis(180);
/** The range of the Web Mercator projection. */
export const LATITUDES = /* @__PURE__ */ new Axis(85.051_128_78);
const STANDARD_LATITUDES = /* @__PURE__ */ new Axis(90);

/** Moves the low 16 bits to the even positions. */
function spread(value: number): number {
  let bits = (value & 0xff) | ((value & 0xff00) << 8);
  bits = (bits | (bits << 4)) & 0x0f0f_0f0f;
  bits = (bits | (bits << 2)) & 0x3333_3333;
  return (bits | (bits << 1)) & 0x5555_5555;
}

/** The inverse of `spread`. */
function gather(value: number): number {
  let bits = value & 0x5555_5555;
  bits = (bits | (bits >>> 1)) & 0x3333_3333;
  bits = (bits | (bits >>> 2)) & 0x0f0f_0f0f;
  bits = (bits | (bits >>> 4)) & 0x00ff_00ff;
  return (bits | (bits >>> 8)) & 0xffff;
}

const interleave16 = (column: number, row: number): number => 2 * spread(column) + spread(row);

/** The scores of a cell, from `min` up to but not including `max`. */
export function scoresOfCell(column: number, row: number, level: number): [min: number, max: number] {
  const [high, low] = [interleave16(column >>> 16, row >>> 16) * 2 ** 32, interleave16(column, row)];
  const side = 1 << (LEVEL_MAX - level);
  return [(high + low) * side * side, (high + (low + 1)) * side * side];
}

export function scoreOf({ longitude, latitude }: Point, latitudes = LATITUDES): number {
  return scoresOfCell(
    LONGITUDES.cellOf(longitude, LEVEL_MAX),
    latitudes.cellOf(latitude, LEVEL_MAX),
    LEVEL_MAX,
  )[0];
}

/** ZADD can store any score. It is converted to 64 bits as Redis does that on x86-64. */
export function pointOf(score: number): Point {
  const bits = Math.trunc(Math.max(-(2 ** 63), Math.min(score, 2 ** 64)));
  const [high, low] = [Math.floor(bits / 2 ** 32) | 0, bits | 0];
  return {
    longitude: LONGITUDES.middleOf(gather(high >>> 1) * 2 ** 16 + gather(low >>> 1)),
    latitude: LATITUDES.middleOf(gather(high) * 2 ** 16 + gather(low)),
  };
}

const BASE_32 = '0123456789bcdefghjkmnpqrstuvwxyz';

/** The standard geohash, whose grid reaches the poles. It has ten digits, to which Redis adds a zero. */
export function geohashOf({ longitude, latitude }: Point): string {
  const score = scoreOf({ longitude: longitude === 180 ? -180 : longitude, latitude }, STANDARD_LATITUDES);
  let text = '0';
  for (let rest = Math.floor(score / 4); text.length <= 10; rest = Math.floor(rest / 32))
    text = BASE_32.charAt(rest % 32) + text;
  return text;
}
