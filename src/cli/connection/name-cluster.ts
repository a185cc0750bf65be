/** A command that removes or replaces something says which cluster a context has selected for it, because its line does not. */
import type { Command } from 'commander';
import { findContext } from './contexts.ts';
import type { ServerOptions } from './servers.ts';
import { printNotice } from '../program/errors.ts';

const DESTRUCTIVE =
  /^(?:delete|undo|restore|load|compact|redis|shell|upgrade|auth off|import \w+|(?:\w+ )?(?:remove|reset)|(?:role|quota|settings) set|member move|user (?:roles|password))$/;

let isAnnounced = false;

export function announceCluster(name: string, options: ServerOptions): void {
  if (!isAnnounced) printNotice(`cluster: ${name}`, options);
  isAnnounced = true;
}

export function nameCluster(_program: Command, command: Command): void {
  const { parent } = command;
  const name = parent?.parent == null ? command.name() : `${parent.name()} ${command.name()}`;
  if (!DESTRUCTIVE.test(name) || !command.options.some(({ long }) => long === '--context')) return;
  const options = command.opts<ServerOptions & { readonly dir?: string }>();
  const context = options.dir === undefined ? findContext(options, process.env) : null;
  if (context !== null) announceCluster(context.name, options);
}
