import { Option, type Command } from 'commander';
import { lineText } from '../../base/escape.ts';
import type { Client, KeyChange, StoredValue } from '../../client/index.ts';
import { exitCodes } from '../../common/exit-codes.ts';
import { tableOf } from '../terminal/table.ts';
import { jsonOption, parseCount } from './arguments.ts';
import { runOnKeys } from './command-keys.ts';
import { databaseOption } from './key-naming.ts';
import { jsonBytes, notFound } from './output.ts';
import type { ClientSession } from '../connection/session.ts';

interface HistoryOptions {
  readonly limit: number;
  readonly json?: true;
}

const CHANGES = 20;
/** The maximum number of value bytes shown in a table row. */
const SHOWN_BYTES = 60;

const SECOND = 1_000;
const MINUTE = 60 * SECOND;
const HOUR = 60 * MINUTE;

export function registerHistory(program: Command, session: ClientSession): void {
  session
    .addOptions(program.command('history'))
    .summary("show a key's changes")
    .description(
      'list the recent changes to a key, newest first; exit code 1 if it has no history and does not exist',
    )
    .argument('<key>')
    .addOption(
      new Option('--limit <changes>', 'maximum number of changes').argParser(parseCount).default(CHANGES),
    )
    .addOption(databaseOption())
    .addOption(jsonOption())
    .action((name: string, { limit, json }: HistoryOptions, command: Command) =>
      runOnKeys(session, command, async (client, signal, keys) => {
        const key = keys.key(name);
        const changes = await client.history(key, { signal, limit });
        if (changes.length === 0) return withoutChanges(session, client, { key, name, json, signal });
        if (json)
          return session.write(changes.map((change) => `${JSON.stringify(jsonOf(change))}\n`).join(''));
        const rows = changes.map(({ version, ago, type, value }) => [
          ...[String(version), agoText(ago), type],
          value === null ? '' : shown(value),
        ]);
        return session.write(tableOf([['VERSION', 'WHEN', 'CHANGE', 'VALUE'], ...rows]));
      }),
    );
}

/** Handles an empty history. The key may still exist if it has not changed for a long time. */
async function withoutChanges(
  session: ClientSession,
  client: Client,
  {
    key,
    name,
    json,
    signal,
  }: {
    readonly key: string;
    readonly name: string;
    readonly json: true | undefined;
    readonly signal: AbortSignal;
  },
): Promise<number> {
  const entry = await client.get(key, { signal });
  if (entry === null) return notFound(session, name, json);
  console.error(
    `${JSON.stringify(name)} has not changed since version ${entry.version}; no earlier history is available`,
  );
  return exitCodes.done;
}

const jsonOf = ({ version, type, ago, value, previous }: KeyChange): object => ({
  ...{ version, type, ago },
  ...(value === null ? {} : jsonBytes('value', value.value)),
  ...(previous === null ? {} : jsonBytes('previous', previous.value)),
  ...{ collection: value?.collection, previousCollection: previous?.collection },
});

function shown({ value }: StoredValue): string {
  const text = lineText(value.subarray(0, SHOWN_BYTES));
  return value.length > SHOWN_BYTES ? `${text}… (${value.length} bytes)` : text;
}

function agoText(ms: number): string {
  if (ms < MINUTE) return `${Math.round(ms / SECOND)}s ago`;
  if (ms < HOUR) return `${Math.round(ms / MINUTE)}m ago`;
  return `${(ms / HOUR).toFixed(1)}h ago`;
}
