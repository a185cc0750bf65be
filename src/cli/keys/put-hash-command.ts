import type { Command } from 'commander';
import { jsonBytes } from './output.ts';
import { addValueAction } from './value-command.ts';
import type { ClientSession } from '../connection/session.ts';

export function registerPutHash(program: Command, session: ClientSession): void {
  const command = session
    .addOptions(program.command('put-hash'))
    .summary('hash-chained test write')
    .description(
      'set a key to the hash of its old value and the given value, and print the old value; this exposes lost or duplicated writes',
    );
  addValueAction(command, session, 'value to hash', async (client, args, json) => {
    const { previous, version } = await client.putHash(...args);
    if (json) return session.write(`${JSON.stringify({ ...jsonBytes('previous', previous), version })}\n`);
    await session.write(previous);
    if (session.endsLines) await session.write('\n');
  });
}
