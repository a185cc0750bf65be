/** What a read-only replica does with the commands that would change the data of its cluster (docs/adr/0089-roles.md). */
import type { Command } from '../../../state/redis/command.ts';
import type { PortCommand, RedisClient, Result } from './redis-client.ts';
import { Encoded, error } from './wire/resp-replies.ts';

export const READ_ONLY = error("READONLY You can't write against a read only replica.");

/** SCRIPT FLUSH counts, because all servers share their scripts. */
const changesData = (command: Command | PortCommand): boolean =>
  'access' in command && (command.access === 'write' || command.name === 'script|flush');

/** Whether a script would run with the permission to write. */
export const isWritingScript = (command: Command | PortCommand): boolean =>
  'access' in command && command.script?.isReadOnly === false;

/** Turns EVAL, EVALSHA or FCALL into its read-only variant. */
export const asReadOnly = ({ name }: Command | PortCommand, args: readonly string[]): readonly string[] =>
  args.with(0, `${name}_ro`);

/** Clients look for the master again when they get READONLY. */
export const withReadOnlyError = (reply: string): Result =>
  new Encoded(
    reply
      .replace(/^-ERR Write commands are not allowed from read-only scripts\./, `-${READ_ONLY.message}`)
      .replace(
        /^-ERR Can not execute a script with write flag using \*_ro command\./,
        '-READONLY Can not run script with write flag on readonly replica',
      ),
  );

export const refusesWrite = (client: RedisClient, command: Command | PortCommand): boolean =>
  changesData(command) && client.isReadOnly;
