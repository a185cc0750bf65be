/** Formats numbers, sizes and times for display. */
const whole = new Intl.NumberFormat('en', { maximumFractionDigits: 0 });
const short = new Intl.NumberFormat('en', { maximumSignificantDigits: 3 });
const rough = new Intl.NumberFormat('en', { maximumSignificantDigits: 2 });

export const countText = (count: number): string => whole.format(count);

/** Formats a count with its noun, such as `1 key` or `2,000 keys`. */
export const counted = (count: number, one: string, many = `${one}s`): string =>
  `${countText(count)} ${count === 1 ? one : many}`;

export const perSecondText = (rate: number): string => `${(rate < 10 ? rough : whole).format(rate)}/s`;

const byteUnits = ['bytes', 'KiB', 'MiB', 'GiB', 'TiB'];

export function bytesText(bytes: number): string {
  if (bytes === 1) return '1 byte';
  const unit = bytes < 1 ? 0 : Math.min(Math.floor(Math.log2(bytes) / 10), byteUnits.length - 1);
  return `${short.format(bytes / 1_024 ** unit)} ${byteUnits[unit]}`;
}

const timeUnits = [
  ['d', 86_400_000],
  ['h', 3_600_000],
  ['min', 60_000],
  ['s', 1_000],
] as const;

/** Formats a duration with at most two units, such as `4 min 10 s` or `12 ms`. */
export function spanText(ms: number): string {
  const at = timeUnits.findIndex(([, unitMs]) => ms >= unitMs);
  const [name, unitMs] = timeUnits[at] ?? ['ms', 1];
  if (at === -1) return `${(ms < 100 ? rough : whole).format(ms)} ms`;
  if (name === 's')
    return `${ms < 10_000 ? short.format(Math.floor(ms / 100) / 10) : Math.floor(ms / 1_000)} s`;
  const [lesser, lesserMs] = timeUnits[at + 1] ?? ['ms', 1];
  const rest = Math.floor((ms % unitMs) / lesserMs);
  return `${Math.floor(ms / unitMs)} ${name}${rest === 0 ? '' : ` ${rest} ${lesser}`}`;
}

const clock = new Intl.DateTimeFormat('en-GB', { timeStyle: 'medium' });

/** Formats the time of day in the local time zone. */
export const clockText = (atMs: number): string => clock.format(atMs);
