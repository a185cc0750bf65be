/** The generated table of docs/diagnosis.md. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { RULES } from '#dist/server/problems/problems.js';
import { formatted, withTables } from './formatted.ts';
import { root } from './root.ts';

export const PROBLEMS_PAGE = join(root, 'docs', 'diagnosis.md');

/** Returns the whole page, with the current table of problem codes. */
export function problemsPage(): Promise<string> {
  const rows = Object.entries(RULES)
    .toSorted(([a], [b]) => (a < b ? -1 : 1))
    .map(([code, { severity, meaning }]) => [`\`${code}\``, severity, meaning]);
  const tables = { 'problem codes': [['Code', 'Severity', 'Meaning'], ...rows] };
  return formatted(PROBLEMS_PAGE, withTables(readFileSync(PROBLEMS_PAGE, 'utf8'), tables));
}
