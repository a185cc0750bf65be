import { parseDatabase } from '../keys/key-naming.ts';
import { quoted } from './shell-words.ts';

/** The words that the shell can complete. */
export interface ShellVocabulary {
  /** The options of each command, by command name. */
  readonly commands: ReadonlyMap<string, readonly string[]>;
  /** Commands whose first argument is a key. */
  readonly keyCommands: ReadonlySet<string>;
  /** Returns a limited number of keys with this prefix, from the database that the line names, if any. */
  keys(prefix: string, database?: number): Promise<string[]>;
}

/** Returns the completions for the last word of a line and that word, in the form that Node.js's readline expects. */
export async function complete(line: string, vocabulary: ShellVocabulary): Promise<[string[], string]> {
  const words = line.trimStart().split(/\s+/);
  const last = words.at(-1) ?? '';
  const [command = ''] = words;
  if (words.length === 1) return [startingWith(last, [...vocabulary.commands.keys()]), last];
  if (last.startsWith('-')) return [startingWith(last, vocabulary.commands.get(command) ?? []), last];
  const at = words.slice(0, -2).indexOf('--db');
  const [, database] = at === -1 ? [] : words.splice(at, 2);
  const isKey = words.length === 2 && vocabulary.keyCommands.has(command) && /^[^'"\\]*$/.test(last);
  if (!isKey) return [[], last];
  const keys = await vocabulary.keys(last, database === undefined ? undefined : parseDatabase(database));
  return [keys.map(quoted), last];
}

const startingWith = (start: string, words: readonly string[]): string[] =>
  words.filter((word) => word.startsWith(start)).sort();
