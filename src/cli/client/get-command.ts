import type { Command } from 'commander';
import { KvraftError } from '../../base/errors.ts';
import type { Moment } from '../../client/index.ts';
import { atOption, consistency, jsonOption, staleOption } from './arguments.ts';
import { entryJson } from './output.ts';
import { notFound } from './results.ts';
import type { ClientSession } from './session.ts';

interface GetOptions {
  readonly at?: Moment;
  readonly stale?: true;
  readonly json?: true;
}

export function registerGet(program: Command, session: ClientSession): void {
  session
    .addOptions(program.command('get'))
    .description('print the value of a key, byte by byte; exit code 1 when it is not there')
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

/** A moment that is forgotten is a wrong argument: its exit code must not say that the key was not there. */
function rethrow(error: unknown): never {
  if (!(error instanceof KvraftError && error.code === 'COMPACTED')) throw error;
  throw new KvraftError('INVALID_ARGUMENT', error.message, { cause: error });
}
