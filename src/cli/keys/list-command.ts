import type { Command } from 'commander';
import { lineText } from '../../base/escape.ts';
import type { Client, ReadOptions } from '../../client/index.ts';
import { exitCodes } from '../../common/exit-codes.ts';
import { coloured } from '../terminal/colours.ts';
import { consistency, jsonOption, staleOption } from './arguments.ts';
import { itemsOf, SEPARATORS, type Item } from './folders.ts';
import { runOnKeys, type CommandKeys } from './command-keys.ts';
import { databaseOption } from './key-naming.ts';
import { jsonBytes } from './output.ts';
import type { ClientSession } from '../connection/session.ts';

interface ListOptions {
  readonly recursive?: true;
  readonly stale?: true;
  readonly json?: true;
}

export function registerList(program: Command, session: ClientSession): void {
  session
    .addOptions(program.command('ls').alias('list'))
    .summary('list keys as folders')
    .description('list keys like files in folders, with / as the separator; exit code 1 if nothing matches')
    .argument('[folder]', 'folder to list (default: the top level)')
    .option('-r, --recursive', 'list all keys in the folder and its subfolders')
    .addOption(staleOption())
    .addOption(databaseOption())
    .addOption(jsonOption())
    .addHelpText(
      'after',
      '\nPrints full key names, with control characters escaped. With --db, a colon\nends a folder too.',
    )
    .action((name: string | undefined, options: ListOptions, command: Command) =>
      runOnKeys(session, command, async (client, signal, keys) => {
        const { recursive, stale, json } = options;
        const items = list(client, keys, name, { signal, ...consistency(stale) }, recursive);
        let isEmpty = true;
        for await (const { name: key, isFolder } of items) {
          const item = { name: keys.nameOf(key), isFolder };
          isEmpty = false;
          await session.write(`${json ? itemJson(item) : itemLine(item)}\n`);
        }
        if (!isEmpty || name === undefined) return exitCodes.done;
        if (!json) console.error(`kvraft: no key or folder named ${JSON.stringify(name)}`);
        return exitCodes.failed;
      }),
    );
}

/** The prefixes of the folders that a name can refer to. */
const foldersOf = (name: string, separators: readonly string[]): string[] =>
  name === '' || separators.some((separator) => name.endsWith(separator))
    ? [name]
    : separators.map((separator) => name + separator);

/** Yields the key with this name, if it exists, and the contents of the folders with this name. */
async function* list(
  client: Client,
  keys: CommandKeys,
  name = '',
  options: ReadOptions,
  isRecursive?: boolean,
): AsyncGenerator<Item, void> {
  const separators = keys.database === undefined ? SEPARATORS.store : SEPARATORS.redis;
  const folders = foldersOf(name, separators);
  for (const folder of foldersOf(name, SEPARATORS.redis)) keys.mayMean(folder);
  if (!folders.includes(name)) {
    const key = keys.key(name);
    if ((await client.get(key, options)) !== null) yield { name: Buffer.from(key), isFolder: false };
  }
  for (const folder of folders)
    yield* itemsOf(client, keys.stored(folder), options, isRecursive ? [] : separators);
}

const itemJson = ({ name, isFolder }: Item): string =>
  JSON.stringify(jsonBytes(isFolder ? 'folder' : 'key', name));

const itemLine = ({ name, isFolder }: Item): string =>
  isFolder ? coloured(process.stdout, 'blue', lineText(name)) : lineText(name);
