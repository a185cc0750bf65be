/**
 * Sine, cosine and arcsine from operations that IEEE 754 defines exactly, so that all replicas compute the same bits. The results
 * are almost always the closest double, like those of the C library that Redis uses.
 */

/** The table has the sine and cosine of each multiple of 1 / `STEPS`. */
const STEPS = 256;
/** The table is computed in integers with this unit. */
const ONE = 1n << 160n;

/** The sum of two doubles. `high` has at most 26 significant bits, so that its product with another such number is exact. */
interface Wide {
  readonly high: number;
  readonly low: number;
}

interface Row {
  readonly sine: Wide;
  readonly cosine: Wide;
}

/** Each row is computed at its first use. */
const table = new Array<Row | undefined>(4 * STEPS);

/** Rounds to 26 significant bits (Veltkamp's splitting). */
function highHalf(value: number): number {
  const scaled = value * (2 ** 27 + 1);
  return scaled - (scaled - value);
}

/** Sums the Taylor series whose first term has this power: 0 for the cosine, and 1 for the sine. */
function taylor(step: number, firstPower: 0 | 1): Wide {
  const angle = (ONE * BigInt(step)) / BigInt(STEPS);
  let sum = 0n;
  for (let term = firstPower === 0 ? ONE : angle, power: number = firstPower; term !== 0n; power += 2) {
    sum += term;
    term = (-term * angle * angle) / (ONE * ONE * BigInt((power + 1) * (power + 2)));
  }
  const high = highHalf(Number(sum));
  return { high: high / Number(ONE), low: Number(sum - BigInt(high)) / Number(ONE) };
}

const rowAt = (step: number): Row => (table[step] ??= { sine: taylor(step, 1), cosine: taylor(step, 0) });

/** `a` cos `angle` + `b` sin `angle` − `subtracted`, for an angle below one step. Only the small terms are rounded before the end. */
function rotate(a: Wide, b: Wide, angle: number, subtracted: number): number {
  const square = angle * angle;
  const cosineTail = square * (-1 / 2 + square * (1 / 24 - square / 720));
  const sineTail = angle * square * (-1 / 6 + square * (1 / 120 - square / 5_040));
  const angleHigh = highHalf(angle);
  const product = b.high * angleHigh;
  const sum = a.high + product;
  // Knuth's two-sum recovers the rounding error of the addition.
  const added = sum - a.high;
  const error = a.high - (sum - added) + (product - added);
  const lows = error + a.low + b.low * angle + b.high * (angle - angleHigh);
  return sum - subtracted + (lows + (a.high + a.low) * cosineTail + (b.high + b.low) * sineTail);
}

function sineMinus(angle: number, subtracted: number): number {
  const step = Math.round(angle * STEPS);
  const { sine, cosine } = rowAt(step);
  return rotate(sine, cosine, angle - step / STEPS, subtracted);
}

/** For angles from −π to π. */
export const sin = (angle: number): number => (angle < 0 ? -sineMinus(-angle, 0) : sineMinus(angle, 0));

/** For angles from −π to π. */
export function cos(angle: number): number {
  const step = Math.round(Math.abs(angle) * STEPS);
  const { sine, cosine } = rowAt(step);
  return rotate(cosine, sine, step / STEPS - Math.abs(angle), 0);
}

/** For values that are not negative. One that rounding has pushed above 1 counts as 1. */
export function asin(value: number): number {
  if (value >= 1) return Math.PI / 2;
  const guess =
    value <= 0.5 ? arcsineSeries(value) : Math.PI / 2 - 2 * arcsineSeries(Math.sqrt((1 - value) / 2));
  // One step of Newton's method removes the rounding errors of the series.
  return guess - sineMinus(guess, value) / Math.sqrt((1 - value) * (1 + value));
}

function arcsineSeries(value: number): number {
  let sum = 0;
  for (let term = value, power = 1; sum + term > sum; power += 2) {
    sum += term;
    term *= (value * value * power * power) / ((power + 1) * (power + 2));
  }
  return sum;
}

/** The angle of the point (`x`, `y`), from −π to π. The arcsine is taken only where it is well conditioned. */
export function atan2(y: number, x: number): number {
  const radius = Math.sqrt(x * x + y * y);
  if (radius === 0) return 0;
  const [across, up] = [Math.abs(x), Math.abs(y)];
  const acute = up <= across ? asin(up / radius) : Math.PI / 2 - asin(across / radius);
  const angle = x < 0 ? Math.PI - acute : acute;
  return y < 0 ? -angle : angle;
}
