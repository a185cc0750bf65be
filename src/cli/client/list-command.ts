import type { Command } from 'commander';
import { lineText } from '../../base/escape.ts';
import type { Client, ReadOptions } from '../../client/index.ts';
import { exitCodes } from '../program/exit-codes.ts';
import { coloured } from '../terminal/colours.ts';
import { consistency, jsonOption, staleOption } from './arguments.ts';
import { itemsOf, type Item } from './folders.ts';
import { jsonBytes } from './output.ts';
import type { ClientSession } from './session.ts';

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
    .addOption(jsonOption())
    .addHelpText('after', '\nPrints full key names, with control characters escaped.')
    .action((name: string | undefined, options: ListOptions, command: Command) =>
      session.run(command, async (client, signal) => {
        const { recursive, stale, json } = options;
        const items = list(client, name, { signal, ...consistency(stale) }, recursive);
        let isEmpty = true;
        for await (const item of items) {
          isEmpty = false;
          await session.write(`${json ? itemJson(item) : itemLine(item)}\n`);
        }
        if (!isEmpty || name === undefined) return exitCodes.done;
        if (!json) console.error(`kvraft: no key or folder named ${JSON.stringify(name)}`);
        return exitCodes.failed;
      }),
    );
}

/** Yields the key with this name, if it exists, and the contents of the folder with this name. */
async function* list(
  client: Client,
  name = '',
  options: ReadOptions,
  isRecursive?: boolean,
): AsyncGenerator<Item, void> {
  if (name === '' || name.endsWith('/')) return yield* itemsOf(client, name, options, isRecursive);
  if ((await client.get(name, options)) !== null) yield { name: Buffer.from(name), isFolder: false };
  yield* itemsOf(client, `${name}/`, options, isRecursive);
}

const itemJson = ({ name, isFolder }: Item): string =>
  JSON.stringify(jsonBytes(isFolder ? 'folder' : 'key', name));

const itemLine = ({ name, isFolder }: Item): string =>
  isFolder ? coloured(process.stdout, 'blue', lineText(name)) : lineText(name);
