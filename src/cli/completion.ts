import type { Command, Option } from 'commander';
import { shellWords } from './client/shell-words.ts';

/** A possible completion, with an optional description. */
export interface Candidate {
  readonly word: string;
  readonly description?: string;
}

/** The names of arguments that take a key or a key prefix. */
const keyArguments = new Set(['key', 'prefix', 'folder']);

/** The parsed part of the line that precedes the word being completed. */
interface ParsedLine {
  readonly command: Command;
  /** The number of positional arguments typed so far. */
  readonly count: number;
  /** The option that is still waiting for its value. */
  readonly open: Option | null;
  /** The option values typed so far, such as that of `--servers`. */
  readonly values: Readonly<Record<string, string>>;
}

/** Finds the keys and folders with a prefix, in the cluster that the command's options specify. */
export type FindKeys = (prefix: string, options: ParsedLine['values']) => Promise<readonly string[]>;

/**
 * Returns the completions for the last word of a line that starts with the program name. Returns nothing for
 * file arguments, which shells complete themselves.
 */
export async function candidatesFor(
  program: Command,
  line: string,
  findKeys: FindKeys,
): Promise<Candidate[]> {
  const words = shellWords(line).slice(1);
  const last = /\s$/.test(line) ? '' : (words.pop() ?? '');
  const { command, count, open, values } = parseWords(program, words);
  const startingWith = (candidates: readonly Candidate[]): Candidate[] =>
    candidates.filter(({ word }) => word.startsWith(last));
  if (open !== null) return startingWith((open.argChoices ?? []).map((word) => ({ word })));
  const help = command.createHelp();
  if (last.startsWith('-'))
    return startingWith(
      help.visibleOptions(command).flatMap(({ long, short, description }) => {
        // Commander stores the first of two long flags as the short one.
        const words = short?.startsWith('--') ? [short, long ?? ''] : [long ?? short ?? ''];
        return words.map((word) => ({ word, description }));
      }),
    );
  if (command.commands.length > 0) {
    const matching = (wordsOf: (each: Command) => readonly string[]): Candidate[] =>
      startingWith(
        help
          .visibleCommands(command)
          .flatMap((each) =>
            wordsOf(each).map((word) => ({ word, description: help.subcommandDescription(each) })),
          ),
      );
    const names = matching((each) => [each.name()]);
    return names.length > 0 ? names : matching((each) => each.aliases());
  }
  const argument = command.registeredArguments[count];
  if (argument === undefined) return [];
  if (argument.argChoices !== undefined) return startingWith(argument.argChoices.map((word) => ({ word })));
  return keyArguments.has(argument.name()) ? (await findKeys(last, values)).map((word) => ({ word })) : [];
}

function parseWords(program: Command, words: readonly string[]): ParsedLine {
  let command = program;
  let count = 0;
  let open: Option | null = null;
  const values: Record<string, string> = {};
  for (const word of words) {
    if (open !== null) {
      values[open.attributeName()] = word;
      open = null;
    } else if (word.startsWith('-')) {
      const option = command.options.find(({ short, long }) => word === short || word === long);
      if (option?.required) open = option;
    } else {
      const inner = command.commands.find((each) => each.name() === word || each.aliases().includes(word));
      if (inner === undefined) count++;
      else command = inner;
    }
  }
  return { command, count, open, values };
}
