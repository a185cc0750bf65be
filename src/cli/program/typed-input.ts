/** Applies the rules of `common/input/` to all options, arguments and environment variables, before a command sees them. */
import { isUtf8 } from 'node:buffer';
import { readFileSync } from 'node:fs';
import type { Argument, Command, Option } from 'commander';
import { invalid } from '../../common/errors.ts';
import { commandPath } from '../../common/input/files.ts';
import { isGarbled, NOT_UTF_8 } from '../../common/input/text.ts';
import { trimName, trimWord } from '../../common/input/words.ts';

type Clean = (text: string) => string;

/** The variables of commands. Those that override the configuration are read with it. */
const VARIABLES: Readonly<Record<string, Clean>> = {
  KVRAFT_CONFIG: commandPath,
  KVRAFT_CREDENTIALS: commandPath,
  KVRAFT_HISTORY: commandPath,
  KVRAFT_CA: commandPath,
  KVRAFT_CERT: commandPath,
  KVRAFT_KEY: commandPath,
  KVRAFT_S3_PATH_STYLE: trimWord,
  KVRAFT_SERVERS: trimWord,
  KVRAFT_CONTEXT: trimWord,
  KVRAFT_ID: trimWord,
  KVRAFT_TIMEOUT: trimWord,
  KVRAFT_LOG_LEVEL: trimWord,
  KVRAFT_TOKEN: trimWord,
  KVRAFT_USER: trimName,
  // What remains of an empty variable in a file with CRLF.
  KVRAFT_PASSWORD: (text) => (text === '\r' ? '' : text),
};

/** Also treats empty variables as unset. Docker Compose, for example, passes unset variables as empty strings. */
export function cleanVariables(environment: NodeJS.ProcessEnv): void {
  for (const [name, given = ''] of Object.entries(environment)) {
    if (!name.startsWith('KVRAFT_')) continue;
    const text = VARIABLES[name]?.(given) ?? given;
    if (text === '') delete environment[name];
    else if (text !== given) environment[name] = text;
  }
}

/** The placeholder of an option or argument, such as `file` in `--config <file>`, determines how it is cleaned. */
function cleanerOf(placeholder: string, hasParser: boolean, command: Command): Clean | null {
  if (/^(?:key|value|prefix|folder|command|fence)$/.test(placeholder)) return null;
  if (/^(?:file|directory|history)$/.test(placeholder)) return commandPath;
  // The name of a lock is a key.
  if (placeholder === 'name' && !hasParser) return command.name() === 'lock' ? null : trimName;
  if (/^(?:user|role)$/.test(placeholder)) return trimName;
  return hasParser || /^(?:host.*|endpoints|url|id|permission)$/.test(placeholder) ? trimWord : null;
}

/** Makes the options and arguments of a command and its subcommands ignore surrounding whitespace, except where it is significant. */
export function cleanArguments(command: Command): void {
  const install = (target: Option | Argument, placeholder: string): void => {
    const parse = target.parseArg?.bind(target) as ((text: string, earlier: unknown) => unknown) | undefined;
    const clean = cleanerOf(placeholder, parse !== undefined, command);
    if (clean === null) return;
    target.argParser((given: string, earlier: unknown) => {
      const text = clean(given) || given;
      if (parse !== undefined) return parse(text, earlier);
      if (!target.variadic) return text;
      return earlier === target.defaultValue ? [text] : [...(earlier as string[]), text];
    });
  };
  for (const argument of command.registeredArguments) install(argument, argument.name());
  for (const option of command.options) {
    const [, placeholder] = /[<[](.+?)(?:\.\.\.)?[>\]]/.exec(option.flags) ?? [];
    if (placeholder !== undefined) install(option, placeholder);
  }
  for (const inner of command.commands) cleanArguments(inner);
}

/**
 * Node.js replaces invalid bytes in arguments with U+FFFD, which would merge different keys. Only the original bytes show whether the
 * user typed that character, and only Linux provides them.
 */
export function refuseInvalidBytes(words: readonly string[]): void {
  if (!words.some(isGarbled)) return;
  let original: string[];
  try {
    original = readFileSync('/proc/self/cmdline', 'latin1')
      .split('\0')
      .slice(-words.length - 1, -1);
  } catch {
    return;
  }
  const at = original.findIndex((word) => !isUtf8(Buffer.from(word, 'latin1')));
  if (at >= 0) throw invalid(`argument ${at + 1} ${NOT_UTF_8}`);
}
