import type { Command } from 'commander';
import { writeVersion } from './output.ts';
import { addValueAction } from './value-command.ts';
import type { ClientSession } from '../connection/session.ts';

export function registerAppend(program: Command, session: ClientSession): void {
  const command = session
    .addOptions(program.command('append'))
    .summary('append to a value')
    .description('append to a value, creating the key if needed');
  addValueAction(command, session, 'value to append', async (client, args, json) =>
    writeVersion(session, await client.append(...args), json),
  );
}
