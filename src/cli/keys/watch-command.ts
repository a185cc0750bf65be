import { spawn } from 'node:child_process';
import { Option, type Command } from 'commander';
import { isHidden } from '../../api/export/own-keys.ts';
import { lineText } from '../../base/escape.ts';
import { utf8OrNull } from '../../base/utf8.ts';
import type { WatchEvent } from '../../client/index.ts';
import { KvraftError, messageOf } from '../../common/errors.ts';
import { foreignEnvironment } from '../memory/allocator.ts';
import { exitCodes } from '../../common/exit-codes.ts';
import { coloured } from '../terminal/colours.ts';
import { jsonOption, onePrefix, parseCount, parseVersion } from './arguments.ts';
import { runOnKeys } from './command-keys.ts';
import { databaseOption, type KeyNaming } from './key-naming.ts';
import { entryJson, jsonBytes } from './output.ts';
import type { ClientSession } from '../connection/session.ts';

/** Linux limits the size of an environment variable, including its name (MAX_ARG_STRLEN in execve(2)). */
const VARIABLE_BYTES_MAX = 128 * 1_024 - 64;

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
    .addOption(databaseOption())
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
      return runOnKeys(session, command, async (client, signal, keys) => {
        const { fromVersion, count = Infinity, previous = false, exec, json } = options;
        const watch = client.watch({
          ...{ signal, previous, prefix: keys.prefix(prefix) },
          ...(fromVersion === undefined ? {} : { fromVersion }),
        });
        // The watch must not start later because of the hint.
        const hinted = keys.hint();
        let seen = 0;
        let exitCode: number = exitCodes.done;
        try {
          for await (const event of watch) {
            if (event.type !== 'flush' && isHidden(event.key, prefix)) continue;
            if (exec === undefined)
              await session.write(
                json ? `${JSON.stringify(eventJson(event, keys))}\n` : eventLine(event, keys),
              );
            else if (!(await succeeds(exec, event, keys))) exitCode = exitCodes.failed;
            seen++;
            if (seen >= count) return exitCode;
          }
        } catch (error) {
          // Ctrl-C is the normal way to stop watching.
          if (!signal.aborted) throw error;
        } finally {
          await hinted;
        }
        return exitCode;
      });
    });
}

/** Runs the `--exec` command. A failure is reported but does not stop the watch. */
async function succeeds(exec: string, event: WatchEvent, naming: KeyNaming): Promise<boolean> {
  const exitCode = await runFor(exec, event, naming);
  if (exitCode === exitCodes.done) return true;
  console.error(`kvraft: the command exited with code ${exitCode} for version ${event.version}`);
  return false;
}

function eventJson(event: WatchEvent, naming: KeyNaming): object {
  const { type, version } = event;
  if (type === 'flush') return { type, version };
  const entry =
    type === 'put'
      ? entryJson(event, naming)
      : { ...jsonBytes('key', naming.nameOf(event.keyBytes)), version };
  const { previous } = event;
  const before = previous && {
    ...jsonBytes('previous', previous.value),
    previousCollection: previous.collection,
  };
  return { type, ...entry, ...before };
}

function eventLine(event: WatchEvent, naming: KeyNaming): string {
  const { type, version } = event;
  const word = coloured(process.stdout, type === 'put' ? 'green' : 'red', type);
  const key =
    type === 'flush' ? '' : `\t${coloured(process.stdout, 'cyan', lineText(naming.nameOf(event.keyBytes)))}`;
  const value = type === 'put' ? `\t${lineText(event.value)}` : '';
  const previous = type !== 'flush' && event.previous ? `\t${lineText(event.previous.value)}` : '';
  return `${word}\t${version}${key}${value}${previous}\n`;
}

/**
 * Runs a shell command for a change and resolves with its exit code. The change is passed in the environment,
 * and the raw value also on standard input. Nothing is interpolated into the command.
 */
function runFor(command: string, event: WatchEvent, naming: KeyNaming): Promise<number> {
  const value = event.type === 'put' ? event.value : null;
  const child = spawn(command, {
    shell: true,
    stdio: ['pipe', 'inherit', 'inherit'],
    env: {
      ...foreignEnvironment(),
      KVRAFT_EVENT: event.type,
      KVRAFT_EVENT_VERSION: String(event.version),
      ...(event.type !== 'flush' && variable('KVRAFT_EVENT_KEY', naming.nameOf(event.keyBytes))),
      KVRAFT_EVENT_COLLECTION: event.type === 'put' ? event.collection : undefined,
      ...(value !== null && variable('KVRAFT_EVENT_VALUE', value)),
      ...(event.type !== 'flush' &&
        event.previous &&
        variable('KVRAFT_EVENT_PREVIOUS', event.previous.value)),
    },
  });
  return new Promise((resolve, reject) => {
    child.on('error', (error) =>
      reject(new KvraftError('INTERNAL', `cannot run a shell: ${messageOf(error)}`, { cause: error })),
    );
    child.on('exit', (code) => resolve(code ?? 1));
    // Ignore EPIPE, since the command does not have to read its input.
    child.stdin.on('error', () => undefined);
    child.stdin.end(value ?? undefined);
  });
}

/**
 * Encodes bytes as an environment variable. Uses `<name>_BASE64` if they contain NUL or invalid UTF-8, and
 * omits the variable if it is too large.
 */
function variable(name: string, bytes: Uint8Array): Record<string, string> {
  const text = utf8OrNull(bytes);
  const [fullName, content] =
    text === null || text.includes('\0')
      ? [`${name}_BASE64`, Buffer.from(bytes).toString('base64')]
      : [name, text];
  return Buffer.byteLength(content) > VARIABLE_BYTES_MAX ? {} : { [fullName]: content };
}
