/** The names of the commands that a role can deny or allow. */
import { invalid, type KvraftError } from '../../common/errors.ts';
import { isHelp } from './command.ts';
import { portRows, portRowsByName } from './port-commands.ts';
import { commands } from './table.ts';

/** The commands that require an administrator, or that can show one more than other users. */
export const ALLOWABLE_COMMANDS: readonly string[] = portRows.flatMap(({ name, flags }) =>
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
