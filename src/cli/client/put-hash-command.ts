import type { Command } from 'commander';
import type { Fence } from '../../client/index.ts';
import { fenceOption, jsonOption, readValue } from './arguments.ts';
import { jsonBytes } from './output.ts';
import type { ClientSession } from './session.ts';

interface PutHashOptions {
  readonly fence?: Fence;
  readonly json?: true;
}

export function registerPutHash(program: Command, session: ClientSession): void {
  session
    .addOptions(program.command('put-hash'))
    .summary('hash-chained test write')
    .description(
      'set a key to the hash of its old value and the given value, and print the old value; this exposes lost or duplicated writes',
    )
    .argument('<key>')
    .argument('<value>', 'value to hash, or - for standard input')
    .addOption(fenceOption())
    .addOption(jsonOption())
    .action(async (key: string, argument: string, { fence, json }: PutHashOptions, command: Command) => {
      const value = await readValue(session, argument);
      await session.run(command, async (client, signal) => {
        const options = { signal, ...(fence === undefined ? {} : { fence }) };
        const { previous, version } = await client.putHash(key, value, options);
        if (json)
          return session.write(`${JSON.stringify({ ...jsonBytes('previous', previous), version })}\n`);
        await session.write(previous);
        if (session.endsLines) await session.write('\n');
      });
    });
}
