/** The generated parts of docs/redis-server.md and docs/redis-replicas.md. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { AS_IN_REDIS, namesOf, ROWS, type Row } from '#dist/operations/redis-server/directives.js';
import { differences } from '../fuzz/redis-operations/differences.ts';
import { differences as ofReplicas } from '../fuzz/redis-operations/replication/differences.ts';
import { formatted } from './formatted.ts';
import { root } from './root.ts';

export const DIRECTIVES_PAGE = join(root, 'docs', 'redis-server.md');
export const REPLICAS_PAGE = join(root, 'docs', 'redis-replicas.md');
const MARKER = '<!-- `npm run reference` generates the rest of this page. -->';

const namesIn = (rows: readonly Row[]): string => `\`${rows.flatMap(namesOf).join('`, `')}\``;
const itemOf = (row: Row): string => `- ${namesIn([row])}: ${row.text}.`;
const rowsWith = (action: Row['action']): Row[] => ROWS.filter((row) => row.action === action);

function pageWith(page: string, generated: readonly string[]): Promise<string> {
  const [written] = readFileSync(page, 'utf8').split(MARKER);
  return formatted(page, `${written}${MARKER}\n${generated.join('\n')}\n`);
}

/** Returns the whole page, with the current table of directives and the differences. */
export async function directivesPage(): Promise<string> {
  const [translated, ignored] = [rowsWith('translated'), rowsWith('ignored')];
  return pageWith(DIRECTIVES_PAGE, [
    '\n### Translated\n',
    `These work as in Redis: ${namesIn(translated.filter(({ text }) => text === AS_IN_REDIS))}.\n`,
    'The others need a note, or exist only in kvraft:\n',
    ...translated.filter(({ text }) => text !== AS_IN_REDIS).map(itemOf),
    '\n### Refused\n',
    `Unless its value changes nothing, each of these stops the server, which prints an alternative: ${namesIn(rowsWith('refused'))}.`,
    '\n### Ignored\n',
    `For these, the log and \`kvraft status\` say what applies instead: ${namesIn(ignored.filter(({ warns }) => warns))}.\n`,
    'These need no action:\n',
    ...ignored.filter(({ warns }) => !warns).map(itemOf),
    '\n## Differences in operation\n',
    'A single server differs from Valkey 9 in these ways:\n',
    ...differences.markdown,
  ]);
}

/** Returns the whole page, with the current differences. */
export const replicasPage = (): Promise<string> =>
  pageWith(REPLICAS_PAGE, [
    '\n## Differences in operation\n',
    'Besides the [differences of a single server](redis-server.md#differences-in-operation), replication differs from Valkey 9 in these ways:\n',
    ...ofReplicas.markdown,
  ]);
