import { Command } from 'commander';
import { programVersion } from '../../common/program-version.ts';
import { coloured, hasColours } from '../terminal/colours.ts';
import { asksForJson, reportError } from '../program/errors.ts';
import { configureHelp } from '../program/help.ts';
import type { LoadCommands } from './load-commands.ts';
import { nameCluster } from '../connection/name-cluster.ts';
import { noticePatterns } from '../program/patterns.ts';
import { prepareSignals } from '../terminal/signals.ts';
import { escapeConsole, printable } from '../terminal/terminal.ts';
import { cleanArguments, cleanVariables, refuseInvalidBytes } from '../program/typed-input.ts';

const VERSION_FLAGS = ['-v', '-V', '--version'];

/**
 * A version flag counts only on its own or directly after the command name. In later positions it could be
 * meant as a value. `redis-server` prints its version in the format of Redis.
 */
const asksVersion = (words: readonly string[]): boolean =>
  words.length <= 2 && words[0] !== 'redis-server' && VERSION_FLAGS.includes(words.at(-1) ?? '');

/** The parts that differ between the full command line and the client-only one. */
export interface CommandLine {
  /** The top of the help, which gets a new user started. */
  readonly description: string;
  readonly loadCommands: LoadCommands;
}

/** Runs a command line. An error is printed to standard error as one line and mapped to an exit code. */
export async function run(
  argv: readonly string[],
  { description, loadCommands }: CommandLine,
): Promise<void> {
  prepareSignals();
  escapeConsole();
  cleanVariables(process.env);
  const words = argv.slice(2);
  if (asksVersion(words)) return console.log(programVersion);
  const program = new Command('kvraft')
    .description(description)
    .version(programVersion, '-v, --version')
    .showHelpAfterError('(run "kvraft --help" for a list of commands)')
    .exitOverride()
    .hook('preAction', noticePatterns)
    .hook('preAction', nameCluster)
    .configureOutput({
      getOutHasColors: () => hasColours(process.stdout),
      getErrHasColors: () => hasColours(process.stderr),
      outputError: (text, write) => write(printable(process.stderr, coloured(process.stderr, 'red', text))),
    });
  configureHelp(program);
  let asJson = false;
  try {
    await loadCommands(program, words[0] ?? '');
    addUsageHints(program, 'kvraft');
    asJson = asksForJson(program, words);
    refuseInvalidBytes(words);
    cleanArguments(program);
    await program.parseAsync([...argv]);
  } catch (error) {
    // Exit immediately, because a partly started server could keep the process alive.
    process.exit(reportError(error, asJson));
  }
}

/** Makes the usage errors of every command, at any depth, refer to the help of that command. */
function addUsageHints(parent: Command, parentLine: string): void {
  for (const command of parent.commands) {
    const line = `${parentLine} ${command.name()}`;
    command.showHelpAfterError(`(run "${line} --help" for usage)`);
    addUsageHints(command, line);
  }
}
