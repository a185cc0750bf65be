/** The generated tables of docs/diagnosis.md. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { RULES, type ProblemCode } from '#dist/server/problems/problems.js';
import { formatted, withTables } from './formatted.ts';
import { root } from './root.ts';

export const PROBLEMS_PAGE = join(root, 'docs', 'diagnosis.md');

const TABLES = {
  critical: { title: 'critical problems', heading: 'Critical problem' },
  warning: { title: 'warnings', heading: 'Warning' },
  notice: { title: 'notices', heading: 'Notice' },
} satisfies Record<(typeof RULES)[ProblemCode]['severity'], object>;

const rowsOf = (severity: string): string[][] =>
  Object.entries(RULES)
    .filter(([, rule]) => rule.severity === severity)
    .toSorted(([a], [b]) => (a < b ? -1 : 1))
    .map(([code, { meaning }]) => [`\`${code}\``, meaning]);

/** Returns the whole page, with the current table of problem codes for each severity. */
export function problemsPage(): Promise<string> {
  const tables = Object.fromEntries(
    Object.entries(TABLES).map(([severity, { title, heading }]) => [
      title,
      [[heading, 'Meaning'], ...rowsOf(severity)],
    ]),
  );
  return formatted(PROBLEMS_PAGE, withTables(readFileSync(PROBLEMS_PAGE, 'utf8'), tables));
}
