import { coloured } from './colours.ts';

/** Formats a table with a bold header row. `isNumeric` selects the right-aligned columns. */
export function tableOf(
  rows: readonly (readonly string[])[],
  isNumeric = (_column: number): boolean => false,
): string {
  const widths = (rows[0] ?? []).map((_, at) => Math.max(...rows.map((row) => row[at]?.length ?? 0)));
  return rows
    .map((row, at) => {
      const line = row
        .map((cell, column) => cell[isNumeric(column) ? 'padStart' : 'padEnd'](widths[column] ?? 0))
        .join('  ')
        .trimEnd();
      return `${at === 0 ? coloured(process.stdout, 'bold', line) : line}\n`;
    })
    .join('');
}
