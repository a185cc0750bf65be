import type { Command } from 'commander';
import type { CallOptions, Client } from '../../client/index.ts';
import { stopsBefore } from '../../operations/change.ts';
import type { ClientSession } from '../connection/session.ts';
import { runOnKeys, type CommandKeys } from '../keys/command-keys.ts';
import { addChangeOptions, runChange, type ChangeOptions } from '../program/change.ts';
import type { Managers } from './dry-run.ts';

/** Adds a subcommand whose action calls `change`. */
export const changeCommand = (session: ClientSession, parent: Command, name: string): Command =>
  addChangeOptions(session.addOptions(parent.command(name)));

/** In a dry run, these managers check a change without sending it. */
export const managersOf = async (client: Client, { dryRun }: ChangeOptions): Promise<Managers> =>
  dryRun ? (await import('./dry-run.ts')).trialOf(client) : client;

/** Changes users, roles, quotas or settings, and prints `OK`. `what` is an imperative phrase. */
export const change = (
  session: ClientSession,
  command: Command,
  what: string,
  run: (managers: Managers, options: CallOptions, keys: CommandKeys) => Promise<void>,
): Promise<void> =>
  runOnKeys(session, command, async (client, signal, keys) => {
    const options = command.opts<ChangeOptions>();
    await run(await managersOf(client, options), { signal }, keys);
    await runChange(options, async (mode) => {
      if (!stopsBefore(mode, what) && !options.json) await session.write('OK\n');
    });
  });

/** Collects the values of a repeatable option. */
export const collect = (value: string, earlier: readonly string[] = []): string[] => [...earlier, value];
