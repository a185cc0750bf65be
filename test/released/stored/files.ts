import { readdirSync, readFileSync } from 'node:fs';
import type { Client } from 'kvraft';
import { checkHistory, parseHistory } from '#dist/verification/linearizability/index.js';
import { listed, shown } from './shown.ts';

/** The properties of all keys that an export preserves. TTLs keep running, so they are reduced to a flag. */
export async function describeEntries(client: Client): Promise<object> {
  const entries: object[] = [];
  for await (const { key, keyBytes, value, flags, ttl } of client.range()) {
    // Skip the keys that record the progress of `kvraft load`.
    if (key.startsWith('.kvraft/')) continue;
    entries.push({ key: shown(keyBytes), value: shown(value), flags, expires: ttl !== null });
  }
  return listed(entries, (entry) => entry);
}

/** The verdict of `kvraft check` for each history in a directory. */
export function describeHistories(folder: string): object {
  return Object.fromEntries(
    readdirSync(folder).map((name) => {
      const history = parseHistory(readFileSync(`${folder}/${name}`));
      const { verdict, model, checked, keys } = checkHistory(history);
      return [name, { verdict, model, operations: history.operations.length, checked, keys: keys.length }];
    }),
  );
}
