/** The names of the commands that a role can deny. */
import { invalid, type KvraftError } from '../../common/errors.ts';
import { isHelp } from './command.ts';
import { portRows, portRowsByName } from './port-commands.ts';
import { commands } from './table.ts';

const isDeniable = (name: string): boolean =>
  [...commands, ...portRows].some(
    (row) => !row.flags.has('no_auth') && (row.name === name || row.name.startsWith(`${name}|`)),
  );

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
