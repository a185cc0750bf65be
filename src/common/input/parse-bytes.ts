/** Unit prefixes: powers of 1000, or of 1024 if followed by `i` (IEC 80000-13). */
const UNITS = ['', 'k', 'm', 'g', 't', 'p'];
const FORM = /^(\d+(?:\.\d+)?) *([kmgtp]?)(i?)b?$/i;

export const BYTES_RULE = 'must be a size such as 500, 64KiB, 1.5GiB or 20GB';

/** Parses a byte size. Returns null if the text is invalid. */
export function parseBytes(text: string): number | null {
  const [, number = '', unit = '', binary = ''] = FORM.exec(text.trim()) ?? [];
  if (number === '' || (unit === '' && binary !== '')) return null;
  const bytes = Number(number) * (binary === '' ? 1_000 : 1_024) ** UNITS.indexOf(unit.toLowerCase());
  return Number.isSafeInteger(Math.round(bytes)) ? Math.round(bytes) : null;
}

/** Formats a byte size in the largest binary unit that fits. */
export function bytesText(bytes: number): string {
  let left = bytes;
  let unit = 0;
  for (; left >= 1_024 && unit < UNITS.length - 1; unit++) left /= 1_024;
  if (unit === 0) return `${bytes} B`;
  return `${Number(left.toPrecision(3))} ${UNITS[unit]?.toUpperCase()}iB`;
}
