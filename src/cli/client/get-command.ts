import type { Command } from 'commander';
import { bytesOf, textOf } from '../../base/byte-strings.ts';
import { redisKeyOf, type CollectionType, type RedisKey } from '../../base/collections/commands.ts';
import { readPages } from '../../base/collections/read.ts';
import { KvraftError } from '../../base/errors.ts';
import type { Client, Entry, Moment } from '../../client/index.ts';
import { atOption, consistency, jsonOption, staleOption } from './arguments.ts';
import { redisOf, wrongType } from './collections.ts';
import { entryJson, notFound } from './output.ts';
import { lineText } from '../terminal.ts';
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
    .description(
      'print the raw value of a key, or the elements of a Redis collection; exit code 1 if the key does not exist',
    )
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
        if (entry.collection !== undefined) {
          if (at !== undefined)
            throw wrongType(key, entry.collection, 'the history does not keep its elements');
          return printElements(session, client, entry, entry.collection, signal);
        }
        await session.write(entry.value);
        if (session.endsLines) await session.write('\n');
      }),
    );
}

/** Prints one element per line, with tabs between its fields. */
async function printElements(
  session: ClientSession,
  client: Client,
  { key, keyBytes, version }: Entry,
  type: CollectionType,
  signal: AbortSignal,
): Promise<void> {
  const source = { ...(redisKeyOf(textOf(keyBytes)) as RedisKey), type, send: redisOf(client, signal).send };
  let pages = 0;
  for await (const rows of readPages(source)) {
    pages++;
    await session.write(
      rows.map((row) => `${row.map((item) => lineText(bytesOf(item))).join('\t')}\n`).join(''),
    );
  }
  if (pages > 1 && (await client.get(keyBytes, { signal }))?.version !== version)
    console.error(
      `kvraft: ${JSON.stringify(key)} changed while it was being read: elements may be missing or repeated`,
    );
}

/** Reports a compacted version as an invalid argument, because exit code 1 would mean that the key did not exist. */
function rethrow(error: unknown): never {
  if (!(error instanceof KvraftError && error.code === 'COMPACTED')) throw error;
  throw new KvraftError('INVALID_ARGUMENT', error.message, { cause: error });
}
