import type { Command } from 'commander';
import { jsonBytes } from './output.ts';
import { addValueAction } from './value-command.ts';
import type { ClientSession } from '../connection/session.ts';

export function registerGetset(program: Command, session: ClientSession): void {
  const command = session
    .addOptions(program.command('getset'))
    .summary('set, print old value')
    .description('set a key and print its previous value, if it had one');
  addValueAction(command, session, 'new value', async (client, args, json) => {
    const { previous, version } = await client.getset(...args);
    if (json) {
      const before = previous === null ? { previous } : jsonBytes('previous', previous.value);
      return session.write(`${JSON.stringify({ ...before, version })}\n`);
    }
    if (previous === null) return;
    await session.write(previous.value);
    if (session.endsLines) await session.write('\n');
  });
}
