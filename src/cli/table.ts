import { coloured } from './colours.ts';

/** Columns of text, the first row in bold. `isNumeric` selects the columns that are aligned to the right. */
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
