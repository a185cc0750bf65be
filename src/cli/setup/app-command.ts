import type { Command } from 'commander';
import { REDIS_PREFIX } from '../../api/redis/request.ts';
import { databaseOption } from '../keys/key-naming.ts';
import { connectBy } from '../connection/one-shot-session.ts';
import { durationOption } from '../program/options.ts';
import { refused } from '../../operations/refused.ts';
import { addApplication, type AppOptions } from '../../operations/secure/application.ts';
import { addManagedOptions, type ManagedOptions } from './options.ts';
import { locate } from './cluster-directory.ts';

export function registerApp(program: Command): void {
  const group = program
    .command('app')
    .summary('add an application')
    .description('give applications access to their own keys');
  addManagedOptions(group.command('add'))
    .description(
      "create a role, a user and a token that can use only one Redis database or prefix, and write the application's directory",
    )
    .argument('<user>', 'name of the application, and of its user and role')
    .addOption(databaseOption('Redis database of the application'))
    .option(
      '--prefix <prefix>',
      'prefix of its keys: with --db, of Redis keys, and otherwise of keys of the other protocols',
    )
    .option(
      '--channels <prefix>',
      'also allow the Pub/Sub channels with this prefix, which all databases share',
    )
    .addOption(
      durationOption('--timeout <duration>', 'timeout for each request', '10s').env('KVRAFT_TIMEOUT'),
    )
    .action(add);
}

async function add(name: string, options: ManagedOptions & AppOptions, command: Command): Promise<void> {
  const { db, prefix = '' } = options;
  if (!/^\w[\w.-]{0,63}$/.test(name))
    throw refused('a name has up to 64 letters, digits, dots, hyphens and underscores');
  if (db === undefined && prefix === '')
    throw refused('name the keys of the application with --db, --prefix or both');
  if (db === undefined && REDIS_PREFIX.startsWith(prefix))
    throw refused(
      `the prefix ${JSON.stringify(prefix)} covers Redis data too: choose a longer one, or use --db`,
    );
  const located = locate(options);
  command.setOptionValue('context', located.options.context);
  await addApplication(located, name, options, () => connectBy(command));
}
