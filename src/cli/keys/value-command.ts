import type { Command } from 'commander';
import { defined } from '../../base/defined.ts';
import type { Client } from '../../client/index.ts';
import { fenceOption, jsonOption, readValue, type WriteFlags } from './arguments.ts';
import { runOnKeys } from './command-keys.ts';
import { databaseOption } from './key-naming.ts';
import type { ClientSession } from '../connection/session.ts';

/** Completes a command that passes a key and a value to a method of the client. `what` describes the value in the help. */
export function addValueAction(
  command: Command,
  session: ClientSession,
  what: string,
  action: (client: Client, args: Parameters<Client['getset']>, json: WriteFlags['json']) => Promise<void>,
): void {
  command
    .argument('<key>')
    .argument('<value>', `${what}, or - for standard input`)
    .addOption(fenceOption())
    .addOption(databaseOption())
    .addOption(jsonOption())
    .action(async (key: string, argument: string, { fence, json }: WriteFlags) => {
      const value = await readValue(session, argument);
      await runOnKeys(session, command, (client, signal, keys) =>
        action(client, [keys.key(key), value, { signal, ...defined({ fence }) }], json),
      );
    });
}
