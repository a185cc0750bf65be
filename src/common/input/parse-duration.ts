const SECOND = 1_000;
const MINUTE = 60 * SECOND;
const HOUR = 60 * MINUTE;
const DAY = 24 * HOUR;

/** The accepted spellings of each unit, and its length in milliseconds. */
export const DURATION_UNITS: readonly (readonly [RegExp, number])[] = [
  [/^(ms|msecs?|milliseconds?)$/, 1],
  [/^(s|secs?|seconds?)$/, SECOND],
  [/^(m|mins?|minutes?)$/, MINUTE],
  [/^(h|hrs?|hours?)$/, HOUR],
  [/^(d|days?)$/, DAY],
  [/^(w|weeks?)$/, 7 * DAY],
];

const PART = /(\d+(?:\.\d+)?)\s*([a-z]*)\s*/gy;

/** Describes the accepted format, for error messages. */
export const DURATION_RULE =
  'a duration is a number above 0, in seconds or with its unit (ms, s, m, h, d, w), as in 30, 500ms, 2 min or 1h30m';

/**
 * Parses a duration such as `90`, `1.5h`, `2 min` or `1h30m`. A number without a unit must be the whole text,
 * and counts in `unitMs` (seconds by default). Returns whole milliseconds, at least 1, or null if the text is
 * invalid.
 */
export const parseDuration = (text: string, unitMs = SECOND): number | null =>
  parseDurationOrZero(text, unitMs) || null;

/** Like `parseDuration`, for a setting that has its own minimum. Zero often turns something off, so no other duration is rounded to it. */
export function parseDurationOrZero(text: string, unitMs = SECOND): number | null {
  const words = text.trim().toLowerCase();
  let sumMs = 0;
  let end = 0;
  for (const [part, number, unit = ''] of words.matchAll(PART)) {
    const isAlone = part.length === words.length;
    const ms = unit === '' && isAlone ? unitMs : DURATION_UNITS.find(([names]) => names.test(unit))?.[1];
    if (ms === undefined) return null;
    sumMs += Number(number) * ms;
    end += part.length;
  }
  const milliseconds = Math.round(sumMs);
  const isComplete = end > 0 && end === words.length;
  return isComplete && (milliseconds > 0 || sumMs === 0) && Number.isSafeInteger(milliseconds)
    ? milliseconds
    : null;
}
