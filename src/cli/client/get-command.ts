import type { Command } from 'commander';
import { KvraftError } from '../../base/errors.ts';
import type { Moment } from '../../client/index.ts';
import { atOption, consistency, jsonOption, staleOption } from './arguments.ts';
import { entryJson, notFound } from './output.ts';
import type { ClientSession } from './session.ts';

interface GetOptions {
  readonly at?: Moment;
  readonly stale?: true;
  readonly json?: true;
}

export function registerGet(program: Command, session: ClientSession): void {
  session
    .addOptions(program.command('get'))
    .summary('print a value')
    .description('print the raw value of a key; exit code 1 if the key does not exist')
    .argument('<key>')
    .addOption(atOption())
    .addOption(staleOption())
    .addOption(jsonOption())
    .action((key: string, { at, stale, json }: GetOptions, command: Command) =>
      session.run(command, async (client, signal) => {
        const moment = at === undefined ? {} : { at };
        const entry = await client.get(key, { signal, ...consistency(stale), ...moment }).catch(rethrow);
        if (entry === null) return notFound(session, key, json);
        if (json) return session.write(`${JSON.stringify(entryJson(entry))}\n`);
        await session.write(entry.value);
        if (session.endsLines) await session.write('\n');
      }),
    );
}

/** Reports a compacted version as an invalid argument, because exit code 1 would mean that the key did not exist. */
function rethrow(error: unknown): never {
  if (!(error instanceof KvraftError && error.code === 'COMPACTED')) throw error;
  throw new KvraftError('INVALID_ARGUMENT', error.message, { cause: error });
}
