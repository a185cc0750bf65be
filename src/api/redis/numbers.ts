/** Numbers as Redis parses and prints them. Parsers return null for invalid text. */

export const INT64_MAX = 2n ** 63n - 1n;
export const INT64_MIN = -(2n ** 63n);

const INTEGER = /^(?:0|-?[1-9]\d{0,18})$/;

/** An integer with this many characters is exact in a number. */
const EXACT_CHARS_MAX = 15;
const ZERO_CHAR = 0x30;

export function parseInt64(text: string): bigint | null {
  if (text.length <= EXACT_CHARS_MAX) {
    const exact = parseInteger(text);
    return exact === null ? null : BigInt(exact);
  }
  if (!INTEGER.test(text)) return null;
  const value = BigInt(text);
  return value < INT64_MIN || value > INT64_MAX ? null : value;
}

/** Accepts any signed 64-bit integer, and rounds it beyond 2^53. */
export function parseInteger(text: string): number | null {
  if (text.length > EXACT_CHARS_MAX) return parseInt64(text) === null ? null : Number(text);
  const first = text.startsWith('-') ? 1 : 0;
  if (text.length === first || (text.length > 1 && text.charCodeAt(first) === ZERO_CHAR)) return null;
  let value = 0;
  for (let at = first; at < text.length; at++) {
    const digit = text.charCodeAt(at) - ZERO_CHAR;
    if (digit < 0 || digit > 9) return null;
    value = 10 * value + digit;
  }
  return first === 0 ? value : -value;
}

/** The longest text that is parsed as a floating-point number, as in Redis. */
const FLOAT_CHARS_MAX = 5 * 1024 - 1;
const DECIMAL = /^([+-]?)(?=\.?\d)(\d*)(?:\.(\d*))?(?:e([+-]?\d+))?$/i;
const HEXADECIMAL = /^([+-]?)0x(?=\.?[\da-f])([\da-f]*)(?:\.([\da-f]*))?(?:p([+-]?\d+))?$/i;
const INFINITE = /^[+-]?inf(?:inity)?$/i;

/** Follows C's `strtod`. Unless `saturates`, a number that overflows or rounds to zero is invalid. */
export function parseDouble(text: string, saturates = false): number | null {
  if (text.length > FLOAT_CHARS_MAX) return null;
  const isDecimal = DECIMAL.test(text);
  if (!isDecimal && INFINITE.test(text)) return text.startsWith('-') ? -Infinity : Infinity;
  const value = isDecimal ? Number(text) : parseHexadecimal(text);
  if (value === null || saturates || (value !== 0 && Number.isFinite(value))) return value;
  const digits = isDecimal ? text.split(/e/i)[0] : text.split(/p/i)[0];
  return value === 0 && !/[1-9a-f]/i.test(digits ?? '') ? value : null;
}

function parseHexadecimal(text: string): number | null {
  const [, sign, whole = '', fraction = '', exponent = '0'] = HEXADECIMAL.exec(text) ?? [];
  if (sign === undefined) return null;
  let value = Number(BigInt(`0x0${whole}${fraction}`));
  // Doubling is exact, whereas `**` may differ between versions of Node.js.
  const shift = Math.max(-2_200, Math.min(2_200, Number(exponent) - 4 * fraction.length));
  for (let i = 0; i < Math.abs(shift); i++) value *= shift < 0 ? 0.5 : 2;
  return sign === '-' ? -value : value;
}

/** Prints the shortest digits that identify the number, in the notation that Redis 7.2 chooses. */
export function formatDouble(value: number): string {
  if (Number.isSafeInteger(value)) return Object.is(value, -0) ? '-0' : String(value);
  if (!Number.isFinite(value)) return Number.isNaN(value) ? 'nan' : value > 0 ? 'inf' : '-inf';
  if (Number.isInteger(value) && Math.abs(value) <= 4_611_686_018_427_387_904) return String(BigInt(value));
  const scientific = value.toExponential();
  const [mantissa = '', power = ''] = scientific.split('e');
  const sign = value < 0 ? '-' : '';
  const digits = mantissa.replace(/\D/g, '');
  const exponent = Number(power);
  const zeros = exponent - digits.length + 1;
  if (zeros >= 0) return exponent < digits.length + 7 ? sign + digits + '0'.repeat(zeros) : scientific;
  if (zeros <= -7 && Math.abs(exponent) >= 4) return scientific;
  if (exponent < 0) return `${sign}0.${'0'.repeat(-exponent - 1)}${digits}`;
  return `${sign}${digits.slice(0, exponent + 1)}.${digits.slice(exponent + 1)}`;
}

/** Follows C's `%.*f`, for up to 29 decimals. Unlike `toFixed`, it rounds a tie to even and never uses an exponent. */
export function formatFixed(value: number, decimals: number): string {
  if (!Number.isFinite(value)) return formatDouble(value);
  if (value < 0 || Object.is(value, -0)) return `-${formatFixed(-value, decimals)}`;
  if (value >= 1e21) return String(BigInt(value)) + (0).toFixed(decimals).slice(1);
  const text = value.toFixed(decimals);
  const isTie = (value * (2 << decimals)) % 2 === 1;
  return isTie ? text.slice(0, -1) + String(Number(text.at(-1)) & ~1) : text;
}

/**
 * A number with a 64-bit significand: C's `long double` on x86, in which Redis computes INCRBYFLOAT. With doubles, 0.1 + 0.2 would
 * not print as 0.3. The value is `significand` × 2^`exponent`.
 */
export type LongDouble = { readonly significand: bigint; readonly exponent: number } | 'infinite';

const EXPONENT_MIN = -16_445;
export const EXPONENT_MAX = 16_320;
const ZERO: LongDouble = { significand: 0n, exponent: 0 };

export function parseLongDouble(text: string): LongDouble | null {
  if (text.length > FLOAT_CHARS_MAX) return null;
  if (INFINITE.test(text)) return 'infinite';
  const decimal = DECIMAL.exec(text);
  const [, sign, whole = '', fraction = '', power = '0'] = decimal ?? HEXADECIMAL.exec(text) ?? [];
  if (sign === undefined) return null;
  const digits = BigInt(`${decimal === null ? '0x0' : ''}${whole}${fraction}`) * (sign === '-' ? -1n : 1n);
  if (digits === 0n) return ZERO;
  const exponent = Number(power) - fraction.length * (decimal === null ? 4 : 1);
  if (Math.abs(exponent) > (decimal === null ? 40_000 : 11_000)) return null;
  const scale = (decimal === null ? 2n : 10n) ** BigInt(Math.abs(exponent));
  const value = exponent < 0 ? rounded(digits, scale) : rounded(digits * scale, 1n);
  return value === 'infinite' || value.significand === 0n ? null : value;
}

export type FiniteLongDouble = Exclude<LongDouble, 'infinite'>;

export const LONG_DOUBLE_MAX: FiniteLongDouble = { significand: 2n ** 64n - 1n, exponent: EXPONENT_MAX };

export const negated = ({ significand, exponent }: FiniteLongDouble): FiniteLongDouble => ({
  significand: -significand,
  exponent,
});

function exactSum(a: FiniteLongDouble, b: FiniteLongDouble): FiniteLongDouble {
  const low = Math.min(a.exponent, b.exponent, 0);
  const total = (a.significand << BigInt(a.exponent - low)) + (b.significand << BigInt(b.exponent - low));
  return { significand: total, exponent: low };
}

export const isGreater = (a: FiniteLongDouble, b: FiniteLongDouble): boolean =>
  exactSum(a, negated(b)).significand > 0n;

export function roundedSum(a: FiniteLongDouble, b: FiniteLongDouble): LongDouble {
  const { significand, exponent } = exactSum(a, b);
  return rounded(significand, 1n << BigInt(-exponent));
}

/** Returns the sum with up to 17 decimals, or null if it is not finite. */
export function formatSum(a: LongDouble, b: LongDouble): string | null {
  const sum = a === 'infinite' || b === 'infinite' ? 'infinite' : roundedSum(a, b);
  return sum === 'infinite' ? null : formatLongDouble(sum);
}

/** Prints up to 17 decimals. */
export function formatLongDouble(value: FiniteLongDouble): string {
  const scaled = divided(magnitude(value.significand) * 10n ** 17n, 1n, -value.exponent);
  const digits = String(scaled).padStart(18, '0');
  const fraction = digits.slice(-17).replace(/0+$/, '');
  const sign = value.significand < 0n && scaled !== 0n ? '-' : '';
  return sign + digits.slice(0, -17) + (fraction === '' ? '' : `.${fraction}`);
}

function rounded(numerator: bigint, denominator: bigint): LongDouble {
  if (numerator === 0n) return ZERO;
  const size = magnitude(numerator);
  let exponent = Math.max(EXPONENT_MIN, size.toString(2).length - denominator.toString(2).length - 64);
  if (divided(size, denominator, exponent) > 2n ** 64n) exponent++;
  if (exponent > EXPONENT_MAX) return 'infinite';
  return { significand: divided(size, denominator, exponent) * (numerator < 0n ? -1n : 1n), exponent };
}

/** Rounds `numerator` ÷ (`denominator` × 2^`exponent`) to the nearest integer, and ties to even. */
function divided(numerator: bigint, denominator: bigint, exponent: number): bigint {
  const top = exponent < 0 ? numerator << BigInt(-exponent) : numerator;
  const bottom = exponent > 0 ? denominator << BigInt(exponent) : denominator;
  const quotient = top / bottom;
  const twice = 2n * (top % bottom);
  return twice > bottom || (twice === bottom && quotient % 2n === 1n) ? quotient + 1n : quotient;
}

const magnitude = (value: bigint): bigint => (value < 0n ? -value : value);

const MEMORY_UNITS: Readonly<Record<string, number>> = {
  ...{ k: 1e3, m: 1e6, g: 1e9 },
  ...{ kb: 1 << 10, mb: 1 << 20, gb: 1 << 30 },
};

/** Parses a size as Redis's configuration does, where `1k` is 1,000 bytes and `1kb` is 1,024. Returns null if it is invalid. */
export function parseMemory(text: string): number | null {
  const [, digits, unit = ''] = /^(\d+)([kmg]?b?)$/.exec(text.toLowerCase()) ?? [];
  if (digits === undefined) return null;
  const bytes = Number(digits) * (MEMORY_UNITS[unit] ?? 1);
  return Math.min(bytes, Number.MAX_SAFE_INTEGER - 1);
}
