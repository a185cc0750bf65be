/**
 * Reads and writes the interface records. `<release>/interfaces/` has a JSON file for each interface, with a list of
 * requests and the release's responses, and `types/` with its declarations.
 */
import { existsSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { root } from '../../support/root.ts';
import { DeclarationFiles } from './declaration-files.ts';

/** A request and the release's response. */
export interface Answered {
  readonly request: unknown;
  readonly answer: unknown;
  /** If the release's response was wrong: the reason why the record was changed. */
  readonly corrected?: string;
}

const RELEASED = join(root, 'test', 'released');
const LINE_CHARS_MAX = 200;

const pathOf = (release: string, file = ''): string => join(RELEASED, release, 'interfaces', file);

/** The releases whose interfaces are recorded, oldest first. */
export const releases: readonly string[] = readdirSync(RELEASED)
  .filter((name) => /^\d+$/.test(name) && existsSync(pathOf(name)))
  .sort((a, b) => Number(a) - Number(b));

/** The names of the interfaces that a release has recorded. */
export const interfacesOf = (release: string): string[] =>
  readdirSync(pathOf(release)).flatMap((file) => /^(.*)\.json$/.exec(file)?.[1] ?? []);

export const answersOf = (release: string, name: string): readonly Answered[] =>
  JSON.parse(readFileSync(pathOf(release, `${name}.json`), 'utf8')) as Answered[];

/** The path of a module's declarations in `typesOf`. */
export const typesPath = (module: string): string => `/types/${module}.d.ts`;

export const typesOf = (release: string): DeclarationFiles =>
  new DeclarationFiles((path) => readFileSync(pathOf(release, path), 'utf8'));

export function writeRecord(release: string, file: string, text: string): void {
  mkdirSync(dirname(pathOf(release, file)), { recursive: true });
  writeFileSync(pathOf(release, file), text);
}

/** The text of a record. Each request begins a line, and has only that line if its response fits. */
export function textOf(answered: readonly Answered[]): string {
  const items = JSON.parse(JSON.stringify(answered)) as unknown[];
  return `[\n${items.map((item) => `  ${wrapped(item, '  ')}`).join(',\n')}\n]\n`;
}

/** Formats a JSON value. If it is too long for a line, its members fill as few lines as possible. */
function wrapped(value: unknown, indent: string, name = ''): string {
  const line = name + JSON.stringify(value, null, 1).replaceAll(/\n */g, ' ');
  if (typeof value !== 'object' || value === null || indent.length + line.length <= LINE_CHARS_MAX)
    return line;
  const [isList, inner] = [Array.isArray(value), `${indent}  `];
  const lines: string[] = [];
  for (const [key, member] of Object.entries(value)) {
    const text = wrapped(member, inner, isList ? '' : `${JSON.stringify(key)}: `);
    const joined = `${lines.at(-1)}, ${text}`;
    if (lines.length > 0 && joined.length <= LINE_CHARS_MAX) lines[lines.length - 1] = joined;
    else lines.push(inner + text);
  }
  return `${name}${isList ? '[' : '{'}\n${lines.join(',\n')}\n${indent}${isList ? ']' : '}'}`;
}
