/** The generated part of docs/redis-server.md. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { namesOf, ROWS, type Row } from '#dist/operations/redis-server/directives.js';
import { differences } from '../fuzz/redis-operations/differences.ts';
import { formatted } from './formatted.ts';
import { root } from './root.ts';

export const DIRECTIVES_PAGE = join(root, 'docs', 'redis-server.md');
const MARKER = '<!-- `npm run reference` generates the rest of this page. -->';

const TITLES: Readonly<Record<Row['action'], string>> = {
  translated: 'Translated',
  refused: 'Refused',
  ignored: 'Ignored',
};

const itemOf = (row: Row): string => `- \`${namesOf(row).join('`, `')}\`: ${row.text}.`;

/** Returns the whole page, with the current table of directives and the differences. */
export async function directivesPage(): Promise<string> {
  const generated = Object.entries(TITLES).flatMap(([action, title]) => [
    `\n### ${title}\n`,
    ...ROWS.filter((row) => row.action === action).map(itemOf),
  ]);
  generated.push(
    '\n## Differences in operation\n',
    'A seeded tester operates kvraft and Valkey 9 in the same way, and fails on any difference but these.\n',
    ...Object.entries(differences).map(([title, { text }]) => `- **${title}.** ${text}`),
  );
  const [written] = readFileSync(DIRECTIVES_PAGE, 'utf8').split(MARKER);
  return formatted(DIRECTIVES_PAGE, `${written}${MARKER}\n${generated.join('\n')}\n`);
}
