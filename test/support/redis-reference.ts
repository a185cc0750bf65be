/** The generated part of docs/redis.md. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { commandGroups } from '#dist/state/redis/table.js';
import { portCommandGroups } from '#dist/server/protocols/redis/dispatch.js';
import { differences } from '../fuzz/redis-differential/differences.ts';
import { formatted } from './formatted.ts';
import { root } from './root.ts';

export const REDIS_PAGE = join(root, 'docs', 'redis.md');
const MARKER = '<!-- `npm run reference` generates the rest of this page. -->';

/** Returns the whole page, with the current differences and commands. */
export async function redisPage(): Promise<string> {
  const groups = new Map<string, Set<string>>();
  for (const [group, rows] of [...Object.entries(commandGroups), ...Object.entries(portCommandGroups)]) {
    const names = rows.map(({ name }) => name.toUpperCase().replace('|', ' '));
    groups.set(group, new Set([...(groups.get(group) ?? []), ...names]));
  }
  const generated = [
    '## Differences in data commands\n',
    'A seeded tester sends random commands to kvraft and to Redis 7.2, or to Valkey 9.1 and Redis 8.8 for what they add, and fails on any difference but these.\n',
    ...Object.entries(differences).map(([title, { text }]) => `- **${title}.** ${text}`),
    '\n## Commands\n',
    ...[...groups].map(([group, names]) => `- **${group}:** ${[...names].sort().join(', ')}`),
  ];
  const [written] = readFileSync(REDIS_PAGE, 'utf8').split(MARKER);
  return formatted(REDIS_PAGE, `${written}${MARKER}\n\n${generated.join('\n')}\n`);
}
