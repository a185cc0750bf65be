import type { Command } from 'commander';
import type { CollectionType } from '../../api/collections/commands.ts';
import { readPages, type Source } from '../../api/collections/read.ts';
import { lossOf, sourceOf } from '../../api/transfer/history.ts';
import { bytesOf, textOf } from '../../base/byte-strings.ts';
import { lineText } from '../../base/escape.ts';
import type { Client, Entry, Moment } from '../../client/index.ts';
import { keyStoreOf } from '../../client/key-store.ts';
import { versionAt } from '../../client/past.ts';
import { KvraftError } from '../../common/errors.ts';
import { atOption, consistency, jsonOption, staleOption } from './arguments.ts';
import { wrongType } from '../../client/collections.ts';
import { runOnKeys } from './command-keys.ts';
import { databaseOption } from './key-naming.ts';
import { entryJson, notFound, RESTORE_HINT } from './output.ts';
import type { ClientSession } from '../connection/session.ts';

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
    .addOption(databaseOption())
    .addOption(jsonOption())
    .action((name: string, { at, stale, json }: GetOptions, command: Command) =>
      runOnKeys(session, command, async (client, signal, keys) => {
        const key = keys.key(name);
        const get = (at: Moment | undefined): Promise<Entry | null> =>
          client.get(key, { signal, ...consistency(stale), ...(at !== undefined && { at }) }).catch(rethrow);
        let entry = await get(at);
        let version: number | undefined;
        if (at !== undefined && entry?.collection !== undefined) {
          // The elements take several requests, which must all see the same version.
          version = await versionAt(client, key, at, signal);
          entry = await get(version);
        }
        if (entry === null) return notFound(session, name, json);
        if (json) return session.write(`${JSON.stringify(entryJson(entry, keys))}\n`);
        if (entry.collection !== undefined) {
          if (version === undefined)
            return printCurrent(session, client, name, entry, entry.collection, signal);
          return printPast(
            session,
            key,
            sourceOf(keyStoreOf(client, signal), textOf(entry.keyBytes), entry.collection, version),
          );
        }
        await session.write(entry.value);
        if (session.endsLines) await session.write('\n');
      }),
    );
}

/** Prints one element per line, with tabs between its fields. Returns the number of requests. */
async function printElements(session: ClientSession, source: Source): Promise<number> {
  let pages = 0;
  for await (const rows of readPages(source)) {
    pages++;
    await session.write(
      rows.map((row) => `${row.map((item) => lineText(bytesOf(item))).join('\t')}\n`).join(''),
    );
  }
  return pages;
}

async function printPast(session: ClientSession, key: string, source: Source): Promise<void> {
  const loss = await lossOf(source);
  if (loss !== null) throw wrongType(key, source.type, `${loss}; ${RESTORE_HINT}`);
  await printElements(session, source);
}

async function printCurrent(
  session: ClientSession,
  client: Client,
  name: string,
  { keyBytes, version }: Entry,
  type: CollectionType,
  signal: AbortSignal,
): Promise<void> {
  const pages = await printElements(session, sourceOf(keyStoreOf(client, signal), textOf(keyBytes), type));
  if (pages > 1 && (await client.get(keyBytes, { signal }))?.version !== version)
    console.error(
      `kvraft: ${JSON.stringify(name)} changed while it was being read: elements may be missing or repeated`,
    );
}

/** Reports a compacted version as an invalid argument, because exit code 1 would mean that the key did not exist. */
function rethrow(error: unknown): never {
  if (!(error instanceof KvraftError && error.code === 'COMPACTED')) throw error;
  throw new KvraftError('INVALID_ARGUMENT', error.message, { cause: error });
}
