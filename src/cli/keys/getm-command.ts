import type { Command } from 'commander';
import type { Entry } from '../../client/index.ts';
import { consistency, jsonOption, staleOption } from './arguments.ts';
import { runOnKeys } from './command-keys.ts';
import { databaseOption } from './key-naming.ts';
import { entryJson, notFound } from './output.ts';
import type { ClientSession } from '../connection/session.ts';

interface GetmOptions {
  readonly stale?: true;
  readonly json?: true;
}

export function registerGetm(program: Command, session: ClientSession): void {
  session
    .addOptions(program.command('getm'))
    .summary('get with metadata')
    .description("print a key's version, TTL in seconds (0 if it does not expire), length and value")
    .argument('<key>')
    .addOption(staleOption())
    .addOption(databaseOption())
    .addOption(jsonOption())
    .action((key: string, { stale, json }: GetmOptions, command: Command) =>
      runOnKeys(session, command, async (client, signal, keys) => {
        const entry = await client.get(keys.key(key), { signal, ...consistency(stale) });
        if (entry === null) return notFound(session, key, json);
        if (json) return session.write(`${JSON.stringify(entryJson(entry, keys))}\n`);
        await session.write(Buffer.concat([Buffer.from(header(entry)), entry.value, Buffer.from('\n')]));
      }),
    );
}

/** Formats the header as the text protocol does. */
function header({ version, ttl, value }: Entry): string {
  return `VALUE ${version} ${ttl === null ? 0 : Math.ceil(ttl / 1_000)} ${value.length}\n`;
}
