/** The generated parts of docs/redis-server.md and docs/redis-replicas.md. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { namesOf, ROWS, type Row } from '#dist/operations/redis-server/directives.js';
import { differences } from '../fuzz/redis-operations/differences.ts';
import { differences as ofReplicas } from '../fuzz/redis-operations/replication/differences.ts';
import { formatted } from './formatted.ts';
import { root } from './root.ts';

export const DIRECTIVES_PAGE = join(root, 'docs', 'redis-server.md');
export const REPLICAS_PAGE = join(root, 'docs', 'redis-replicas.md');
const MARKER = '<!-- `npm run reference` generates the rest of this page. -->';

const TITLES: Readonly<Record<Row['action'], string>> = {
  translated: 'Translated',
  refused: 'Refused',
  ignored: 'Ignored',
};

const itemOf = (row: Row): string => `- \`${namesOf(row).join('`, `')}\`: ${row.text}.`;

function pageWith(page: string, generated: readonly string[]): Promise<string> {
  const [written] = readFileSync(page, 'utf8').split(MARKER);
  return formatted(page, `${written}${MARKER}\n${generated.join('\n')}\n`);
}

/** Returns the whole page, with the current table of directives and the differences. */
export async function directivesPage(): Promise<string> {
  const generated = Object.entries(TITLES).flatMap(([action, title]) => [
    `\n### ${title}\n`,
    ...ROWS.filter((row) => row.action === action).map(itemOf),
  ]);
  generated.push(
    '\n## Differences in operation\n',
    'A seeded tester operates kvraft and Valkey 9 in the same way, and fails on any difference but these.\n',
    ...differences.markdown,
  );
  return pageWith(DIRECTIVES_PAGE, generated);
}

/** Returns the whole page, with the current differences. */
export const replicasPage = (): Promise<string> =>
  pageWith(REPLICAS_PAGE, [
    '\n## Differences in operation\n',
    'A seeded tester operates the same deployments of kvraft and of Valkey 9, with one or two replicas, and with and without Sentinels. ' +
      'It compares the roles, the replies and where each write ends up, and fails on any difference but these and ' +
      '[those of a single server](redis-server.md#differences-in-operation).\n',
    ...ofReplicas.markdown,
  ]);
