/** Reads the arguments of `redis-server` and the files that they name, by the rules of Redis 7 and Valkey. */
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { join, parse, resolve, sep } from 'node:path';
import { decodeUtf8, encodeUtf8 } from '../../base/byte-strings.ts';
import { KvraftError, messageOf } from '../../common/errors.ts';
import { splitLine } from '../../server/protocols/redis/wire/resp-parser.ts';
import { matchesGlob } from '../../base/glob.ts';

export interface Directive {
  /** In lower case. */
  readonly name: string;
  /** Byte strings. */
  readonly values: readonly string[];
  /** For messages: a file and a line, or the command line. */
  readonly origin: string;
}

export const COMMAND_LINE = 'the command line';
const INCLUDE_DEPTH_MAX = 32;
const STANDARD_INPUT = 0;

/** The flags that need no value, although another flag follows. Any other takes that flag as its value. */
const VALUE_IS_OPTIONAL = /^--(save|sentinel|write-back|skip-unsupported)$/i;

export const invalid = (message: string): KvraftError => new KvraftError('INVALID_CONFIG', message);

/** The message omits the values, which can be passwords. */
export const refusal = ({ origin, name }: Directive, reason: string): KvraftError =>
  invalid(`${origin}: ${decodeUtf8(name)}: ${reason}`);

/** Splits a text of one byte per character, by default with the quoting of `redis.conf`. Unlike Redis, this accepts a byte order mark. */
export function parseLines(text: string, source: string, split = splitLine): Directive[] {
  return text
    .replace(/^\xef\xbb\xbf/, '')
    .split('\n')
    .flatMap((line, at) => {
      const origin = source === COMMAND_LINE ? source : `${source}:${at + 1}`;
      const words = /^[ \t\r]*#/.test(line) ? [] : split(line);
      if (words === null)
        throw invalid(`${origin}: unbalanced quotes, or text directly after a closing quote`);
      const [name, ...values] = words;
      return name === undefined ? [] : { name: name.toLowerCase(), values, origin };
    });
}

const quoted = (text: string): string => `"${Buffer.from(text).toString('hex').replace(/../g, '\\x$&')}"`;

/** Each flag starts a line, which it can also fill, as in `"--port 6380"`. The other arguments are values. */
export function parseFlags(args: readonly string[]): Directive[] {
  let text = '';
  let needsValue = false;
  for (const argument of args) {
    const isFlag: boolean = !needsValue && argument.startsWith('--');
    text += isFlag ? `\n${encodeUtf8(argument.slice(2))}` : ` ${quoted(argument)}`;
    needsValue = isFlag && splitLine(encodeUtf8(argument))?.length === 1 && !VALUE_IS_OPTIONAL.test(argument);
  }
  return parseLines(text, COMMAND_LINE);
}

function splitArguments(args: readonly string[]): {
  file: string | null;
  readsInput: boolean;
  flags: Directive[];
} {
  const [first = '-'] = args;
  const file = first.startsWith('-') ? null : first;
  const others = args.filter((argument, at) => argument !== '-' || (at > 0 && at < args.length - 1));
  return {
    file,
    readsInput: others.length < args.length,
    flags: parseFlags(others.slice(file === null ? 0 : 1)),
  };
}

/** Reads no file, because standard input can be read only once, and that is left to the server. */
export function asksForDaemon(args: readonly string[]): boolean {
  const { flags } = splitArguments(args);
  const value = flags.findLast(({ name }) => name === 'daemonize')?.values[0];
  return value?.toLowerCase() === 'yes' && !flags.some(({ name }) => name === 'write-back');
}

/** The files that match a pattern, in order. As in a shell, a wildcard does not match a leading dot. */
function expand(pattern: string, directory: string): string[] {
  if (!/[*?[]/.test(pattern)) return [resolve(directory, pattern)];
  const { root } = parse(pattern);
  const matchesIn = (parent: string, part: string): string[] => {
    if (!/[*?[]/.test(part)) return [join(parent, part)].filter((path) => existsSync(path));
    if (!existsSync(`${parent}${sep}`)) return [];
    return readdirSync(parent)
      .filter(
        (name) =>
          (part.startsWith('.') || !name.startsWith('.')) && matchesGlob(part.replaceAll('[!', '[^'), name),
      )
      .map((name) => join(parent, name));
  };
  const parts = pattern.slice(root.length).split('/');
  return parts
    .reduce((paths, part) => paths.flatMap((path) => matchesIn(path, part)), [root || directory])
    .sort();
}

type Source = string | typeof STANDARD_INPUT;

const nameOf = (file: Source): string => (file === STANDARD_INPUT ? 'standard input' : file);

/** Returns one byte per character. */
export function readText(file: Source): string {
  try {
    return readFileSync(file, 'latin1');
  } catch (error) {
    throw invalid(`cannot read ${nameOf(file)}: ${messageOf(error)}`);
  }
}

const readLines = (file: Source): Directive[] => parseLines(readText(file), nameOf(file));

/**
 * Returns the directives of the file, of standard input and of the flags, in that order, with those of included files in place.
 * Redis changes its working directory at each `dir`, so this also returns the one to which paths are relative in the end.
 * `input` is the text of standard input, which cannot be read again.
 */
export function readDirectives(
  args: readonly string[],
  workingDirectory: string,
): { readonly directives: Directive[]; readonly directory: string; readonly input: string | null } {
  let directory = workingDirectory;
  const linesOf = (pattern: string): Directive[] =>
    expand(pattern, directory).flatMap((file) => readLines(file));
  const follow = (directive: Directive, depth: number): Directive[] => {
    const { name, values } = directive;
    const path = values.length === 1 ? decodeUtf8(values[0] ?? '') : null;
    if (name === 'dir' && path !== null) directory = resolve(directory, path);
    if (name !== 'include' || path === null) return [directive];
    if (depth === INCLUDE_DEPTH_MAX) throw refusal(directive, 'the files include each other');
    return linesOf(path).flatMap((each) => follow(each, depth + 1));
  };
  const { file, readsInput, flags } = splitArguments(args);
  const input = readsInput ? readText(STANDARD_INPUT) : null;
  const directives = [
    ...(file === null ? [] : linesOf(file)),
    ...parseLines(input ?? '', nameOf(STANDARD_INPUT)),
    ...flags,
  ].flatMap((directive) => follow(directive, 0));
  return { directives, directory, input };
}
