/** The generated part of docs/redis-server.md. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { namesOf, ROWS, type Row } from '#dist/operations/redis-server/directives.js';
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

/** Returns the whole page, with the current table of directives. */
export async function directivesPage(): Promise<string> {
  const generated = Object.entries(TITLES).flatMap(([action, title]) => [
    `\n### ${title}\n`,
    ...ROWS.filter((row) => row.action === action).map(itemOf),
  ]);
  const [written] = readFileSync(DIRECTIVES_PAGE, 'utf8').split(MARKER);
  return formatted(DIRECTIVES_PAGE, `${written}${MARKER}\n${generated.join('\n')}\n`);
}
