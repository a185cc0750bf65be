/** Files of `NAME=value` lines, as systemd's `EnvironmentFile=` and a shell read them. */
import { splitLines } from './text.ts';
import { isQuoted, trimWord } from './words.ts';

const ASSIGNMENT = /^\s*(?:export\s+)?(\w+)=(.*)$/;

/** Ignores comments and other lines. The last assignment of a name counts. */
export function parseVariables(text: string): Record<string, string> {
  const pairs = splitLines(text).flatMap((line) => {
    const [, name, given = ''] = ASSIGNMENT.exec(line) ?? [];
    const value = trimWord(given);
    return name === undefined ? [] : [[name, isQuoted(value) ? value.slice(1, -1) : value] as const];
  });
  return Object.fromEntries(pairs);
}

/** Sets variables in the text of such a file, and keeps its other lines. */
export function withVariables(text: string, variables: Readonly<Record<string, string>>): string {
  const present = parseVariables(text);
  const lineOf = (name: string): string => {
    const value = variables[name] ?? '';
    return `${name}=${/\s/.test(value) ? `"${value}"` : value}`;
  };
  const kept = (text === '' ? [] : splitLines(text.trimEnd())).map((line) => {
    const [, name = ''] = ASSIGNMENT.exec(line) ?? [];
    return Object.hasOwn(variables, name) && variables[name] !== present[name] ? lineOf(name) : line;
  });
  const added = Object.keys(variables).filter((name) => !Object.hasOwn(present, name));
  return [...kept, ...added.map(lineOf)].map((line) => `${line}\n`).join('');
}
