import { Argument, Option, type Command } from 'commander';
import { logIn } from '../connection/credentials.ts';
import { itemsOf, SEPARATORS } from '../keys/folders.ts';
import { KeyNaming, parseDatabase } from '../keys/key-naming.ts';
import { oneShotSession } from '../connection/one-shot-session.ts';
import { findCluster } from '../connection/servers.ts';
import { shellWords } from './shell-words.ts';
import { exitCodes } from '../../common/exit-codes.ts';
import { basicExitCodes, withExitCodes } from '../program/help.ts';
import { findLogin } from '../connection/login.ts';

/** The timeout for looking up keys. It is short because the user is waiting at the prompt. */
const KEYS_MS_MAX = 500;
const KEYS_MAX = 200;

/** `load` returns a program with the named command, or with all commands if the name is unknown. */
export function registerCompletion(program: Command, load: (name: string) => Promise<Command>): void {
  withExitCodes(program.command('completion'), basicExitCodes)
    .summary('set up shell completion')
    .description('print a shell completion script for commands, options and keys')
    .addArgument(new Argument('<shell>').choices(Object.keys(completionScripts)))
    .addOption(new Option('--line <line>', 'print the completions for this line').hideHelp())
    .addHelpText(
      'after',
      `
Add the line for your shell to its startup file:
  ~/.bashrc                     source <(kvraft completion bash)
  ~/.zshrc, after compinit      source <(kvraft completion zsh)
  ~/.config/fish/config.fish    kvraft completion fish | source`,
    )
    .action(async (shell: keyof typeof completionScripts, { line }: { readonly line?: string }) => {
      if (line === undefined) return oneShotSession.write(completionScripts[shell]);
      const [, name = ''] = line.split(/\s+/);
      const candidates = await candidatesFor(await load(name), line, findKeys);
      const lines = candidates.map(({ word, description }) =>
        description === undefined ? `${word}\n` : `${word}\t${description}\n`,
      );
      await oneShotSession.write(lines.join(''));
      // Exit now instead of waiting for a cluster that has not responded.
      process.exit(exitCodes.done);
    });
}

const findKeys: FindKeys = async (prefix, options) => {
  const signal = AbortSignal.timeout(KEYS_MS_MAX);
  const names: string[] = [];
  try {
    const naming = new KeyNaming(options['db'] === undefined ? undefined : parseDatabase(options['db']));
    const location = findCluster(options, process.env);
    const credentials = await findLogin(location.servers, options);
    const client = await logIn({ ...location, ...credentials, signal });
    for await (const { name } of itemsOf(client, naming.stored(prefix), { signal }, SEPARATORS.store)) {
      const text = Buffer.from(naming.nameOf(name)).toString();
      // oxlint-disable-next-line no-control-regex -- newlines and tabs delimit the output
      if (!/[\x00-\x1f\x7f]/.test(text)) names.push(text);
      if (names.length === KEYS_MAX) break;
    }
  } catch {
    // The cluster is unreachable or slow, or an option is invalid. Return the keys found so far.
  }
  return names;
};

/** A possible completion, with an optional description. */
interface Candidate {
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
type FindKeys = (prefix: string, options: ParsedLine['values']) => Promise<readonly string[]>;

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

/**
 * The completion script for each shell. A script calls `kvraft completion <shell> --line <line>`, which
 * prints one candidate per line: the word, a tab and a description. If there are no candidates, the shell
 * completes file names.
 */
const completionScripts = {
  // Bash splits words at colons and equals signs, and replaces only the text after the last one.
  bash: `_kvraft() {
  local word line="\${COMP_LINE:0:COMP_POINT}"
  local typed="\${line##* }"
  local before="\${typed%"\${typed##*[:=]}"}"
  COMPREPLY=()
  while IFS=$'\\t' read -r word _; do
    COMPREPLY+=("$(printf %q "\${word#"$before"}")")
  done < <("\${COMP_WORDS[0]}" completion bash --line "$line" 2>/dev/null)
  if [[ \${#COMPREPLY[@]} == 1 && \${COMPREPLY[0]} == */ ]]; then compopt -o nospace 2>/dev/null; fi
}
complete -o default -F _kvraft kvraft
`,
  zsh: `#compdef kvraft
_kvraft() {
  local word description
  local -a found folders
  while IFS=$'\\t' read -r word description; do
    if [[ $word == */ ]]; then folders+=("\${word//:/\\\\:}")
    else found+=("\${word//:/\\\\:}\${description:+:$description}")
    fi
  done < <("\${words[1]}" completion zsh --line "\${(j: :)words[1,CURRENT]}" 2>/dev/null)
  if (( ! $#found && ! $#folders )); then _files; return; fi
  _describe kvraft found -- folders -S ''
}
compdef _kvraft kvraft
`,
  fish: `function __kvraft
  set -l found (kvraft completion fish --line (commandline -cp | string collect) 2>/dev/null)
  if set -q found[1]
    printf '%s\\n' $found
  else
    __fish_complete_path (commandline -ct)
  end
end
complete -c kvraft -f -a '(__kvraft)'
`,
} as const;
