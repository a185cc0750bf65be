import type { Command } from 'commander';
import { QuotaManager, SettingsManager } from '../../client/access-manager.ts';
import type { Client } from '../../client/index.ts';
import { KvClient } from '../../client/kv-client.ts';
import { Sender } from '../../client/sender.ts';
import { stopsBefore } from '../../operations/change.ts';
import type { ClientSession } from '../connection/session.ts';
import { runOnKeys, type CommandKeys } from '../keys/command-keys.ts';
import { addChangeOptions, runChange, type ChangeOptions } from '../program/change.ts';
import { RoleEditor, type EditOptions } from './role-editor.ts';

type Managers = Pick<Client, 'access' | 'quotas' | 'settings'>;

/** Adds a subcommand whose action calls `change`. */
export const changeCommand = (session: ClientSession, parent: Command, name: string): Command =>
  addChangeOptions(session.addOptions(parent.command(name)));

/** In a dry run, these managers check a change without sending it. */
export async function managersOf(client: Client, options: ChangeOptions & EditOptions): Promise<Managers> {
  const sender = options.dryRun
    ? new (await import('./dry-run.ts')).TrialSender(client)
    : new Sender(KvClient.partsOf(client));
  return {
    access: new RoleEditor(sender, options),
    quotas: new QuotaManager(sender),
    settings: new SettingsManager(sender),
  };
}

/** Changes users, roles, quotas or settings, and prints `OK`. `what` is an imperative phrase. */
export const change = (
  session: ClientSession,
  command: Command,
  what: string,
  run: (
    managers: Managers,
    options: { readonly signal: AbortSignal },
    keys: CommandKeys,
    client: Client,
  ) => Promise<void>,
  { onlyCreates = false }: Pick<EditOptions, 'onlyCreates'> = {},
): Promise<void> =>
  runOnKeys(session, command, async (client, signal, keys) => {
    const options = command.opts<ChangeOptions & EditOptions>();
    await run(await managersOf(client, { ...options, onlyCreates }), { signal }, keys, client);
    await runChange(options, async (mode) => {
      if (!stopsBefore(mode, what) && !options.json) await session.write('OK\n');
    });
  });

/** Collects the values of a repeatable option. */
export const collect = (value: string, earlier: readonly string[] = []): string[] => [...earlier, value];
