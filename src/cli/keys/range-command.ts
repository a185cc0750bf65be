import type { Command } from 'commander';
import { isHidden, mayHide } from '../../api/export/own-keys.ts';
import { prefixEnd } from '../../api/transaction.ts';
import { lineText } from '../../base/escape.ts';
import type { KeyEntry, Moment, Range, RangeSelection } from '../../client/index.ts';
import { invalid } from '../../common/errors.ts';
import { reportNotice } from '../program/errors.ts';
import { coloured } from '../terminal/colours.ts';
import { atOption, consistency, jsonOption, onePrefix, parseCount, staleOption } from './arguments.ts';
import { runOnKeys, type CommandKeys } from './command-keys.ts';
import { databaseOption } from './key-naming.ts';
import { entryJson, jsonBytes } from './output.ts';
import type { ClientSession } from '../connection/session.ts';

interface RangeCommandOptions {
  readonly prefix?: string;
  readonly start?: string;
  readonly end?: string;
  readonly limit?: number;
  readonly reverse?: true;
  readonly keysOnly?: true;
  readonly at?: Moment;
  readonly stale?: true;
  readonly json?: true;
}

export function registerRange(program: Command, session: ClientSession): void {
  session
    .addOptions(program.command('range'))
    .summary('print a range of keys')
    .description('print keys and values from a consistent snapshot, in key order')
    .argument('[prefix]', 'print only keys with this prefix')
    .option('--prefix <prefix>', 'same as the prefix argument')
    .option('--start <key>', 'first key (inclusive)')
    .option('--end <key>', 'end of the range (exclusive)')
    .option('--limit <count>', 'maximum number of keys', parseCount)
    .option('--reverse', 'print in descending key order')
    .option('--keys-only', 'omit the values')
    .addOption(atOption())
    .addOption(staleOption())
    .addOption(databaseOption())
    .addOption(jsonOption())
    .addHelpText('after', '\nPrints one "key<TAB>value" line per key, with control characters escaped.')
    .action((begin: string | undefined, options: RangeCommandOptions, command: Command) => {
      const prefix = onePrefix(begin, options.prefix);
      if (prefix !== undefined && (options.start ?? options.end) !== undefined)
        throw invalid('a prefix cannot be combined with --start or --end');
      const { limit = Infinity, reverse = false, keysOnly, at, stale, json } = options;
      const asked = prefix ?? options.start;
      return runOnKeys(session, command, async (client, signal, keys) => {
        const query = {
          ...selection(prefix, options, keys),
          // If the range can include hidden keys, apply the limit here after filtering them out.
          ...(limit === Infinity || mayHide(keys.stored(prefix ?? '')) ? {} : { limit }),
          ...consistency(stale),
          ...(at === undefined ? {} : { at }),
          reverse,
          signal,
        };
        const lines = keysOnly
          ? linesOf(command, client.keys(query), ({ keyBytes }) =>
              json
                ? JSON.stringify(jsonBytes('key', keys.nameOf(keyBytes)))
                : lineText(keys.nameOf(keyBytes)),
            )
          : linesOf(command, client.range(query), (entry) =>
              json
                ? JSON.stringify(entryJson(entry, keys))
                : `${coloured(process.stdout, 'cyan', lineText(keys.nameOf(entry.keyBytes)))}\t${lineText(entry.value)}`,
            );
        let left = limit;
        let isEmpty = true;
        for await (const [key, line] of lines) {
          if (isHidden(key, asked)) continue;
          isEmpty = false;
          await session.write(`${line}\n`);
          if (--left === 0) return;
        }
        if (isEmpty) await keys.hint();
      });
    });
}

const MORE = 'the result may be incomplete: you do not have permission to read the whole range';

/** Yields each key with its output line. */
async function* linesOf<Item extends KeyEntry>(
  command: Command,
  range: Range<Item>,
  lineOf: (item: Item) => string,
): AsyncGenerator<[string, string], void> {
  for await (const item of range) yield [item.key, lineOf(item)];
  if (range.isPartial) reportNotice(command, MORE);
}

function selection(
  prefix: string | undefined,
  { start = '', end }: RangeCommandOptions,
  keys: CommandKeys,
): RangeSelection {
  if (prefix !== undefined) return { prefix: keys.prefix(prefix) };
  const last = end === undefined ? prefixEnd(keys.base) : keys.stored(end);
  return { start: keys.stored(start), ...(last !== null && { end: last }) };
}
