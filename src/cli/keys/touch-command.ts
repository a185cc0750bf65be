import type { Command } from 'commander';
import { defined } from '../../base/defined.ts';
import { fenceOption, jsonOption, parseLastingTtl, type WriteFlags } from './arguments.ts';
import { runOnKeys } from './command-keys.ts';
import { databaseOption } from './key-naming.ts';
import { notFound, writeVersion } from './output.ts';
import type { ClientSession } from '../connection/session.ts';

export function registerTouch(program: Command, session: ClientSession): void {
  session
    .addOptions(program.command('touch'))
    .summary("change a key's TTL")
    .description('change the TTL of a key without changing its value; exit code 1 if the key does not exist')
    .argument('<key>')
    .argument('<ttl>', 'new TTL, such as 30s, 5m or 1h30m, or "never"', parseLastingTtl)
    .addOption(fenceOption())
    .addOption(databaseOption())
    .addOption(jsonOption())
    .action((key: string, ttl: number | null, { fence, json }: WriteFlags, command: Command) =>
      runOnKeys(session, command, async (client, signal, keys) => {
        const options = { signal, ...defined({ fence }) };
        const entry = await client.touch(keys.key(key), ttl, options);
        return entry === null ? notFound(session, key, json) : writeVersion(session, entry, json);
      }),
    );
}
