/** The commands that an ACL rule or `rename-command` names. */
import { limits } from '../../common/limits.ts';
import { CATEGORIES } from '../../server/protocols/redis/commands/descriptions.ts';
import { leftOut } from '../../server/protocols/redis/commands/introspection.ts';
import { allDescriptions } from '../../server/protocols/redis/dispatch.ts';
import type { Settings } from './settings.ts';
import { refuse } from './values.ts';

const DESCRIPTIONS = allDescriptions();

/** The commands that a role can deny. A container that also runs alone, such as COMMAND, cannot be denied without its subcommands. */
export const DENIABLE = [...DESCRIPTIONS.values()].filter(
  ({ name, flags, subcommands }) =>
    subcommands.length === 0 && !flags.includes('no_auth') && !name.endsWith('|help'),
);

/** kvraft lacks this command, but it decides whether a user is an administrator. */
export const SET_USER = { name: 'acl|setuser', categories: ['admin', 'slow', 'dangerous'] };

/** The categories of commands that kvraft lacks. */
const OTHER_CATEGORIES = /^(json|search|timeseries|bloom|cuckoo|cms|topk|tdigest|array)$/;

/** Returns the commands that a name or an `@category` stands for, or null if it is unknown. */
export function commandsOf(given: string): string[] | null {
  const name = given.toLowerCase();
  const category = name.startsWith('@') ? name.slice(1) : null;
  const isKnown =
    category === null
      ? DESCRIPTIONS.has(name) || leftOut(name.split('|')) !== null
      : category === 'all' || CATEGORIES.includes(category) || OTHER_CATEGORIES.test(category);
  if (!isKnown) return null;
  return [...DENIABLE, SET_USER]
    .filter((command) =>
      category === null
        ? command.name === name || command.name.startsWith(`${name}|`)
        : category === 'all' || command.categories.includes(category),
    )
    .map((command) => command.name);
}

/** Applies `rename-command`. As in Redis, `given` can be a name that an earlier line has introduced. */
export function renameCommand({ renamed }: Settings, given: string, newName: string): void {
  const [from, to] = [given.toLowerCase(), newName.toLowerCase()];
  const ownerOf = (name: string): string | undefined =>
    [...renamed].find(([, each]) => each === name && each !== '')?.[0];
  const command = ownerOf(from) ?? from;
  if (commandsOf(command) === null || /[@|]/.test(command))
    refuse(`kvraft does not know the command ${given}: correct or remove the line`);
  if (DESCRIPTIONS.get(command)?.flags.includes('no_auth') === true)
    refuse(`${given} cannot be disabled or renamed: remove the line`);
  if (to.length > limits.prefixBytesMax) refuse(`a name can have at most ${limits.prefixBytesMax} bytes`);
  const isInUse = (ownerOf(to) ?? (DESCRIPTIONS.has(to) && !renamed.has(to) ? to : command)) !== command;
  if (isInUse) refuse('another command has the new name: choose another one');
  if (renamed.get(command) !== '') renamed.set(command, to);
}

/** The commands of kvraft that have a new name, with that name. */
export const renamingsOf = ({ renamed }: Settings): [command: string, name: string][] =>
  [...renamed].filter(([command, name]) => name !== '' && DESCRIPTIONS.has(command));

/** The commands that `rename-command` removes, with their subcommands. */
export const disabledIn = ({ renamed }: Settings): string[] =>
  [...renamed].flatMap(([command, name]) => (name === '' ? (commandsOf(command) ?? []) : []));
