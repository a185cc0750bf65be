import { readdirSync, readFileSync } from 'node:fs';
import type { Client } from 'kvraft';
import { checkHistory, parseHistory } from '#dist/verification/linearizability/index.js';
import { listed, shown } from './shown.ts';

/** What an export keeps of all keys. Times to live go on. */
export async function describeEntries(client: Client): Promise<object> {
  const entries: object[] = [];
  for await (const { key, keyBytes, value, flags, ttl } of client.range()) {
    // How far a load has come.
    if (key.startsWith('.kvraft/')) continue;
    entries.push({ key: shown(keyBytes), value: shown(value), flags, expires: ttl !== null });
  }
  return listed(entries, (entry) => entry);
}

/** What `kvraft check` says of each history in a folder. */
export function describeHistories(folder: string): object {
  return Object.fromEntries(
    readdirSync(folder).map((name) => {
      const history = parseHistory(readFileSync(`${folder}/${name}`));
      const { verdict, model, checked, keys } = checkHistory(history);
      return [name, { verdict, model, operations: history.operations.length, checked, keys: keys.length }];
    }),
  );
}
