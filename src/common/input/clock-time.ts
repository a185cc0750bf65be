// oxlint-disable no-restricted-globals -- this converts between time zones, and reads no clock

const DATE = /(?:(?<year>\d{4})[-/](?<month>\d\d?)[-/](?<day>\d\d?)|(?<relative>today|yesterday))/;
const TIME =
  /(?<hour>\d\d?):(?<minute>[0-5]\d)(?::(?<second>[0-5]\d)(?:[.,](?<fraction>\d+))?)? ?(?<half>am|pm)?/;
const ZONE = /(?<utc>z|utc|gmt)?(?:(?<sign>[+-])(?<zoneHours>0?\d|1[0-4])(?::?(?<zoneMinutes>[0-5]\d))?)?/;
const CLOCK_TIME = new RegExp(`^(?:${DATE.source}(?:t|,? ))?${TIME.source} ?${ZONE.source}$`);

const UNIX_TIME = /^@(\d{1,13})(?:\.(\d+))?$/;
/** A Unix time from this number on is in milliseconds. In seconds, it would be after the year 5000. */
const UNIX_MS_MIN = 1e11;

const MINUTE_MS = 60_000;
const DAY_MS = 24 * 60 * MINUTE_MS;

/** Describes the accepted format, for error messages. */
export const CLOCK_TIME_RULE =
  'write a clock time as in 14:05Z, "yesterday 23:10+01:00" or 2026-01-30T13:05:30Z';

type Groups = Readonly<Record<string, string | undefined>>;

/**
 * Parses a time of day with an optional date and offset. Without a date, it is today's. A local time that occurs twice, at the
 * end of daylight saving time, means the earlier one. Returns milliseconds since 1970, or null if there is no such time.
 */
export function parseClockTime(text: string, nowMs: number): number | null {
  const groups = CLOCK_TIME.exec(text.trim().toLowerCase().replaceAll(/\s+/g, ' '))?.groups;
  if (groups === undefined) return null;
  const offsetMs = offsetOf(groups);
  const shownMs = dayOf(groups, nowMs + (offsetMs ?? localOffsetMs(nowMs))) + timeOfDay(groups);
  if (Number.isNaN(shownMs)) return null;
  if (offsetMs !== null) return shownMs - offsetMs;
  // Without the final Z, an ISO time is local.
  const atMs = Date.parse(new Date(shownMs).toISOString().slice(0, -1));
  return atMs + localOffsetMs(atMs) === shownMs ? atMs : null;
}

/** Parses a Unix time in seconds or milliseconds, which follows an `@` as in GNU date. Returns milliseconds, or null. */
export function parseUnixTime(text: string): number | null {
  const [, whole, fraction = ''] = UNIX_TIME.exec(text) ?? [];
  if (whole === undefined) return null;
  const number = Number(whole);
  return number >= UNIX_MS_MIN ? number : number * 1_000 + Number(fraction.slice(0, 3).padEnd(3, '0'));
}

/** Returns advice to append to an error about a version that looks like a recent Unix time. Otherwise, it is empty. */
export function unixTimeAdvice(version: number): string {
  const time = new Date(parseUnixTime(`@${version}`) ?? 0);
  const isRecent = time.getUTCFullYear() >= 2020 && time.getUTCFullYear() < 2100;
  return isRecent ? `; for the Unix time ${time.toISOString()}, write @${version}` : '';
}

/**
 * Returns the offset of the local zone, such as `+01:00`, if a valid clock time names no zone and means another moment in UTC.
 * Returns null otherwise.
 */
export function impliedOffset(text: string, nowMs: number): string | null {
  const [localMs, utcMs] = [parseClockTime(text, nowMs), parseClockTime(`${text}Z`, nowMs)];
  if (localMs === null || utcMs === null || localMs === utcMs) return null;
  const offsetMs = localOffsetMs(localMs);
  return (offsetMs < 0 ? '-' : '+') + new Date(Math.abs(offsetMs)).toISOString().slice(11, 16);
}

const localOffsetMs = (atMs: number): number => -new Date(atMs).getTimezoneOffset() * MINUTE_MS;

function offsetOf({ utc, sign, zoneHours, zoneMinutes = '0' }: Groups): number | null {
  if (sign === undefined) return utc === undefined ? null : 0;
  return (sign === '-' ? -1 : 1) * (Number(zoneHours) * 60 + Number(zoneMinutes)) * MINUTE_MS;
}

/** Returns the start of the day as if it were in UTC, or NaN. `todayMs` is the current time plus the zone's offset. */
function dayOf({ year, month, day, relative }: Groups, todayMs: number): number {
  if (year === undefined) return (Math.floor(todayMs / DAY_MS) - (relative === 'yesterday' ? 1 : 0)) * DAY_MS;
  const date = new Date(Date.UTC(Number(year), Number(month) - 1, Number(day)));
  const exists = date.getUTCFullYear() === Number(year) && date.getUTCMonth() === Number(month) - 1;
  return exists ? date.getTime() : NaN;
}

/** Returns the milliseconds since midnight, or NaN. */
function timeOfDay({ hour, minute, second = '0', fraction = '', half }: Groups): number {
  if (Number(hour) > (half === undefined ? 23 : 12)) return NaN;
  const hours = half === undefined ? Number(hour) : (Number(hour) % 12) + (half === 'pm' ? 12 : 0);
  const ms = Number(fraction.slice(0, 3).padEnd(3, '0'));
  return (hours * 60 + Number(minute)) * MINUTE_MS + Number(second) * 1_000 + ms;
}
