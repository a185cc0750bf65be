import { Option, type Command } from 'commander';
import type { WatchEvent } from '../../client/index.ts';
import { coloured } from '../colours.ts';
import { exitCodes } from '../exit-codes.ts';
import { jsonOption, onePrefix, parseCount, parseVersion } from './arguments.ts';
import { entryJson, jsonBytes, lineText } from './output.ts';
import { isHidden } from './own-keys.ts';
import type { ClientSession } from './session.ts';
import { runFor } from './watch-exec.ts';

interface WatchCommandOptions {
  readonly prefix?: string;
  readonly fromVersion?: number;
  readonly count?: number;
  readonly previous?: true;
  readonly exec?: string;
  readonly json?: true;
}

export function registerWatch(program: Command, session: ClientSession): void {
  session
    .addOptions(program.command('watch'))
    .summary('stream changes')
    .description('print each change exactly once as it happens, until Ctrl-C')
    .argument('[prefix]', 'watch only keys with this prefix')
    .option('--prefix <prefix>', 'same as the prefix argument')
    .option('--from-version <version>', 'start with the past changes from this version', parseVersion)
    .option('--count <count>', 'exit after this many changes', parseCount)
    .option('--previous', 'also print the previous value')
    .addOption(
      new Option('--exec <command>', 'run a shell command for each change instead of printing it').conflicts(
        'json',
      ),
    )
    .addOption(jsonOption())
    .addHelpText(
      'after',
      '\nPrints one line per change:\n  put<TAB>version<TAB>key<TAB>value\n  delete|expire<TAB>version<TAB>key' +
        '\n  flush<TAB>version                    (all keys were removed)' +
        '\nWith --previous, the previous value is the last field, if the key existed.' +
        '\n\n--exec runs one command at a time, with the value on standard input and the\nchange in KVRAFT_EVENT (put, delete, expire or flush), KVRAFT_EVENT_KEY,' +
        '\nKVRAFT_EVENT_VALUE and KVRAFT_EVENT_VERSION. With --previous,' +
        '\nKVRAFT_EVENT_PREVIOUS holds the previous value.',
    )
    .action((begin: string | undefined, options: WatchCommandOptions, command: Command) => {
      const prefix = onePrefix(begin, options.prefix);
      return session.run(command, async (client, signal) => {
        const { fromVersion, count = Infinity, previous = false, exec, json } = options;
        const watch = client.watch({
          ...{ signal, previous },
          ...(prefix === undefined ? {} : { prefix }),
          ...(fromVersion === undefined ? {} : { fromVersion }),
        });
        let seen = 0;
        let exitCode: number = exitCodes.done;
        try {
          for await (const event of watch) {
            if (event.type !== 'flush' && isHidden(event.key, prefix)) continue;
            if (exec === undefined)
              await session.write(json ? `${JSON.stringify(eventJson(event))}\n` : eventLine(event));
            else if (!(await succeeds(exec, event))) exitCode = exitCodes.failed;
            seen++;
            if (seen >= count) return exitCode;
          }
        } catch (error) {
          // Ctrl-C is the normal way to stop watching.
          if (!signal.aborted) throw error;
        }
        return exitCode;
      });
    });
}

/** Runs the `--exec` command. A failure is reported but does not stop the watch. */
async function succeeds(exec: string, event: WatchEvent): Promise<boolean> {
  const exitCode = await runFor(exec, event);
  if (exitCode === exitCodes.done) return true;
  console.error(`kvraft: the command exited with code ${exitCode} for version ${event.version}`);
  return false;
}

function eventJson(event: WatchEvent): object {
  const { type, version } = event;
  if (type === 'flush') return { type, version };
  const entry = type === 'put' ? entryJson(event) : { ...jsonBytes('key', event.keyBytes), version };
  return { type, ...entry, ...(event.previous ? jsonBytes('previous', event.previous.value) : {}) };
}

function eventLine(event: WatchEvent): string {
  const { type, version } = event;
  const word = coloured(process.stdout, type === 'put' ? 'green' : 'red', type);
  const key = type === 'flush' ? '' : `\t${coloured(process.stdout, 'cyan', lineText(event.keyBytes))}`;
  const value = type === 'put' ? `\t${lineText(event.value)}` : '';
  const previous = type !== 'flush' && event.previous ? `\t${lineText(event.previous.value)}` : '';
  return `${word}\t${version}${key}${value}${previous}\n`;
}
