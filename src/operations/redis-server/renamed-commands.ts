/** The directive `rename-command`. */
import { limits } from '../../common/limits.ts';
import { leftOut } from '../../server/protocols/redis/commands/introspection.ts';
import { allDescriptions } from '../../state/redis/descriptions.ts';
import type { Settings } from './settings.ts';
import { refuse } from './values.ts';

const DESCRIPTIONS = allDescriptions();

/** Applies `rename-command`. As in Redis, `given` can be a name that an earlier line has introduced. */
export function renameCommand({ renamed }: Settings, given: string, newName: string): void {
  const [from, to] = [given.toLowerCase(), newName.toLowerCase()];
  const ownerOf = (name: string): string | undefined =>
    [...renamed].find(([, each]) => each === name && each !== '')?.[0];
  const command = ownerOf(from) ?? from;
  if ((!DESCRIPTIONS.has(command) && leftOut([command]) === null) || command.includes('|'))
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

/** The commands of kvraft that `rename-command` removes. */
export const disabledIn = ({ renamed }: Settings): string[] =>
  [...renamed].flatMap(([command, name]) => (name === '' && DESCRIPTIONS.has(command) ? command : []));
