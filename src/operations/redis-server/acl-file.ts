/** Reads the declarations of users, from the directives or from an ACL file. */
import { resolve } from 'node:path';
import { splitLine } from '../../server/protocols/redis/wire/resp-parser.ts';
import type { Settings } from './settings.ts';
import { invalid, parseLines, readText, type Directive } from './syntax.ts';

export interface Declarations {
  readonly lines: readonly Directive[];
  /** The origins of the lines that were read with the quoting of `redis.conf`, and that Redis would read differently. */
  readonly quoted: readonly string[];
}

/** In an ACL file, quotes and backslashes are ordinary characters. */
const splitAtSpaces = (line: string): string[] =>
  line.replace(/^[ \t\r]+|[ \t\r]+$/g, '').match(/[^ ]+/g) ?? [];

/** Release 5 applied the quoting of `redis.conf` to an ACL file. `keepsQuoting` does so too, because clients use the resulting passwords. */
export function parseAclFile(text: string, file: string, keepsQuoting: boolean): Declarations {
  const plain = parseLines(text, file, splitAtSpaces);
  if (!keepsQuoting) return { lines: plain, quoted: [] };
  const lines = parseLines(text, file, (line) => splitLine(line) ?? splitAtSpaces(line));
  const asInRedis = new Set(plain.map((line) => JSON.stringify(line)));
  return { lines, quoted: lines.flatMap((line) => (asInRedis.has(JSON.stringify(line)) ? [] : line.origin)) };
}

export function readDeclarations(
  { users, aclFile }: Settings,
  directory: string,
  keepsQuoting = false,
): Declarations {
  if (aclFile === '') return { lines: users, quoted: [] };
  if (users.length > 0)
    throw invalid('aclfile conflicts with the directive user: move all users to the file');
  const file = resolve(directory, aclFile);
  return parseAclFile(readText(file), file, keepsQuoting);
}
