/** The names of the commands that a role can deny or allow. */
import { isCommandRule } from '../../api/access-change.ts';
import { invalid, type KvraftError } from '../../common/errors.ts';
import { isHelp } from './command.ts';
import { allDescriptions, CATEGORIES } from './descriptions.ts';
import { portRows, portRowsByName } from './port-commands.ts';
import { commands } from './table.ts';

/** The commands that require an administrator, or that can show one more than other users. */
const ALLOWABLE_COMMANDS: readonly string[] = portRows.flatMap(({ name, flags }) =>
  flags.has('admin') || name === 'info' ? name : [],
);

/** The commands that require an administrator. */
export const ADMIN_COMMANDS: readonly string[] = portRows
  .flatMap(({ name, flags }) => (flags.has('manage') ? name : []))
  .sort();

const covers = (name: string, command: string): boolean => command === name || command.startsWith(`${name}|`);

const isDeniable = (name: string): boolean =>
  [...commands, ...portRows].some((row) => !row.flags.has('no_auth') && covers(name, row.name));

/** Returns the error for a name that would allow nothing, or null. */
export function unallowable(names: readonly string[]): KvraftError | null {
  const name = names.find((each) => !ALLOWABLE_COMMANDS.some((command) => covers(each, command)));
  if (name === undefined) return null;
  return invalid(
    `cannot allow ${name}: it is not an administrative Redis command, such as config|set or monitor`,
  );
}

/** Returns the error for a name that would deny nothing, or null. A misspelled name must not leave a command allowed. */
export function undeniable(names: readonly string[]): KvraftError | null {
  const name = names.find((each) => !isDeniable(each));
  if (name === undefined) return null;
  const reason = portRowsByName.has(name)
    ? 'it needs no login'
    : isHelp(name)
      ? 'it only prints help'
      : 'kvraft has no such Redis command';
  return invalid(`cannot deny ${name}: ${reason}`);
}

/** Whether a command rule names a category, a command, or with `+` the first argument of a command that has no subcommands. */
export function isKnownRule(rule: string): boolean {
  const name = rule.slice(1);
  if (name.startsWith('@')) return name === '@all' || CATEGORIES.includes(name.slice(1));
  const all = allDescriptions();
  const [, command = ''] = /^\+([^|]+)\|[^|]+$/.exec(rule) ?? [];
  return all.has(name) || all.get(command)?.subcommands.length === 0;
}

/** Like `undeniable`, for the rules of a role. */
export function unknownRule(rules: readonly string[]): KvraftError | null {
  const rule = rules.find((each) => isCommandRule(each) && !isKnownRule(each));
  return rule === undefined
    ? null
    : invalid(`invalid rule ${rule}: kvraft has no such Redis command or category`);
}
