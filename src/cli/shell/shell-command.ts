import { createInterface, type Interface } from 'node:readline';
import { Command } from 'commander';
import { invalid } from '../../common/errors.ts';
import { decodeStream, isGarbled, NOT_UTF_8 } from '../../common/input/text.ts';
import type { Client } from '../../client/index.ts';
import { asksForJson, reportError } from '../program/errors.ts';
import { exitCodes } from '../../common/exit-codes.ts';
import { noticePatterns } from '../program/patterns.ts';
import { cleanArguments } from '../program/typed-input.ts';
import { dataCommands } from './data-commands.ts';
import { addConnectionOptions, connectBy, oneShotSession } from '../connection/one-shot-session.ts';
import { isHidden } from '../../api/export/own-keys.ts';
import { databaseOption, KeyNaming, type DatabaseOptions } from '../keys/key-naming.ts';
import type { ClientSession } from '../connection/session.ts';
import { complete, type ShellVocabulary } from './shell-completion.ts';
import { HISTORY_LINES_MAX, ShellHistory } from './shell-history.ts';
import { shellWords } from './shell-words.ts';

/** The maximum number of keys offered for completion, and the timeout for finding them. */
const COMPLETIONS_MAX = 50;
const COMPLETION_MS_MAX = 1_000;
const LEAVE = ['exit', 'quit'];

export function registerShell(program: Command): void {
  addConnectionOptions(program.command('shell'))
    .summary('interactive shell')
    .description('start an interactive shell with history and tab completion')
    .addOption(databaseOption('the default of --db for the commands in the shell'))
    .addHelpText(
      'after',
      '\nThe history is stored in KVRAFT_HISTORY or ~/.kvraft_history. Without a' +
        '\nterminal, the shell runs the lines of standard input until one fails.',
    )
    .action(async ({ db }: DatabaseOptions, command: Command) => {
      const client = await connectBy(command);
      try {
        process.exitCode = await new Shell(client, db).run();
      } finally {
        await client.close();
      }
    });
}

class Shell {
  readonly #client: Client;
  readonly #database: number | undefined;
  readonly #history = new ShellHistory(process.env);
  /** Aborts the running command. */
  #running: AbortController | null = null;

  constructor(client: Client, database: number | undefined) {
    this.#client = client;
    this.#database = database;
  }

  /** Runs commands until the input ends, and resolves with the exit code. */
  run(): Promise<number> {
    return process.stdin.isTTY ? this.#interact() : this.#runScript();
  }

  async #interact(): Promise<number> {
    const lines = this.#open(await this.#vocabulary());
    lines.prompt();
    for await (const line of lines) {
      this.#history.add(line);
      if (LEAVE.includes(line.trim())) break;
      await this.#execute(line);
      lines.prompt();
    }
    lines.close();
    return exitCodes.done;
  }

  async #runScript(): Promise<number> {
    for await (const { text, number } of decodeStream('standard input', process.stdin)) {
      for (const line of text.split('\r')) {
        if (LEAVE.includes(line.trim())) return exitCodes.done;
        const exitCode = await this.#execute(line);
        if (exitCode === exitCodes.done) continue;
        console.error(`kvraft: stopped at line ${number}`);
        return exitCode;
      }
    }
    return exitCodes.done;
  }

  #open(vocabulary: ShellVocabulary): Interface {
    const lines = createInterface({
      input: process.stdin,
      output: process.stdout,
      terminal: true,
      prompt: 'kvraft> ',
      history: this.#history.load(),
      historySize: HISTORY_LINES_MAX,
      removeHistoryDuplicates: true,
      completer: (line: string, done: (error: Error | null, result: [string[], string]) => void) => {
        complete(line, vocabulary).then(
          (result) => done(null, result),
          () => done(null, [[], line]),
        );
      },
    });
    // Ctrl-C aborts the running command, or clears the line if no command is running.
    lines.on('SIGINT', () => {
      if (this.#running !== null) return this.#running.abort();
      lines.write(null, { ctrl: true, name: 'e' });
      lines.write(null, { ctrl: true, name: 'u' });
    });
    return lines;
  }

  async #execute(line: string): Promise<number> {
    let asJson = false;
    try {
      if (line.trimStart().startsWith('#')) return exitCodes.done;
      if (process.stdin.isTTY && isGarbled(line)) throw invalid(`the line ${NOT_UTF_8}`);
      const words = shellWords(line);
      if (words.length === 0) return exitCodes.done;
      process.exitCode = exitCodes.done;
      const program = await this.#program();
      asJson = asksForJson(program, words);
      cleanArguments(program);
      await program.parseAsync(words, { from: 'user' });
      return process.exitCode;
    } catch (error) {
      return reportError(error, asJson);
    } finally {
      process.exitCode = exitCodes.done;
    }
  }

  async #program(): Promise<Command> {
    const program = new Command('kvraft')
      .exitOverride()
      .hook('preAction', noticePatterns)
      .helpCommand('help [command]', 'show the help for a command');
    const session = this.#session();
    for (const load of Object.values(dataCommands)) (await load())(program, session);
    if (this.#database !== undefined)
      for (const command of program.commands)
        command.setOptionValueWithSource('db', this.#database, 'default');
    program
      .command('status')
      .description('show the cluster status as seen by the connected server')
      .action(async () => {
        console.log(JSON.stringify(await this.#client.status(), null, 2));
      });
    program.command('exit').alias('quit').description('exit the shell');
    return program;
  }

  #session(): ClientSession {
    return {
      ...oneShotSession,
      addOptions: (command) => command,
      // Always end values with a newline, to separate the output of consecutive commands.
      endsLines: true,
      run: async (_command, action) => {
        this.#running = new AbortController();
        try {
          process.exitCode = (await action(this.#client, this.#running.signal)) ?? exitCodes.done;
        } finally {
          this.#running = null;
        }
      },
      readInput: () => {
        const message = 'the shell reads its commands from standard input: pass the value as an argument';
        return Promise.reject(invalid(message));
      },
    };
  }

  async #vocabulary(): Promise<ShellVocabulary> {
    const { commands } = await this.#program();
    return {
      commands: new Map(
        commands.map((command) => [command.name(), command.options.map(({ long }) => long ?? '')]),
      ),
      keyCommands: new Set(
        commands
          .filter(({ registeredArguments }) => registeredArguments[0]?.name() === 'key')
          .map((command) => command.name()),
      ),
      keys: async (name, database = this.#database) => {
        const naming = new KeyNaming(database);
        const prefix = naming.stored(name);
        const keys: string[] = [];
        const range = this.#client.keys({ prefix, limit: COMPLETIONS_MAX, timeout: COMPLETION_MS_MAX });
        for await (const { key } of range) if (!isHidden(key, prefix)) keys.push(naming.nameOf(key));
        return keys;
      },
    };
  }
}
