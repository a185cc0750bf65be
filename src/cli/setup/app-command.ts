import type { Command, Option } from 'commander';
import { REDIS_PREFIX } from '../../api/redis/request.ts';
import { databaseOption } from '../keys/key-naming.ts';
import { connectBy } from '../connection/one-shot-session.ts';
import { durationOption } from '../program/options.ts';
import { refused } from '../../operations/refused.ts';
import { addApplication, removeApplication, type AppOptions } from '../../operations/secure/application.ts';
import { addListOptions, addManagedOptions, type ManagedOptions } from './options.ts';
import { locate, READING } from './cluster-directory.ts';
import { runChange } from '../program/change.ts';
import { lineText } from '../../base/escape.ts';
import type { Change } from '../../operations/change.ts';
import { applicationsIn } from '../../operations/secure/inventory.ts';
import type { LocatedCluster } from '../../operations/secure/managed-cluster.ts';
import { tableOf } from '../terminal/table.ts';

export function registerApp(program: Command): void {
  const group = program
    .command('app')
    .summary('manage applications')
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
    .addOption(timeoutOption())
    .action(add);
  addListOptions(group.command('list'))
    .description("list the applications in the cluster's directory, and the keys that they can write")
    .addOption(timeoutOption())
    .action(list);
  addManagedOptions(group.command('remove'))
    .description("remove an application's user, tokens, role and directory, and keep its keys")
    .argument('<user>', 'name of the application')
    .addOption(timeoutOption())
    .action((name: string, options: ManagedOptions, command: Command) =>
      runChange(options, (change) =>
        removeApplication(located(command, change), name, () => connectBy(command)),
      ),
    );
}

const timeoutOption = (): Option =>
  durationOption('--timeout <duration>', 'timeout for each request', '10s').env('KVRAFT_TIMEOUT');

/** Also makes the command connect as the directory's administrator. */
function located(command: Command, change: Change): LocatedCluster {
  const cluster = locate(command.opts(), change);
  command.setOptionValue('context', cluster.options.context);
  return cluster;
}

async function list({ json }: ManagedOptions, command: Command): Promise<void> {
  const { root } = located(command, READING);
  await using client = await connectBy(command);
  const applications = applicationsIn(root, await client.access.list());
  if (json) return console.log(JSON.stringify({ applications }));
  const rows = applications.map(({ name, user, write, tokens, directory }) => [
    name,
    user !== null
      ? write.map((prefix) => lineText(Buffer.from(prefix)) || 'everything').join(' ') || '-'
      : 'no such user',
    `${tokens}`,
    directory,
  ]);
  console.log(tableOf([['application', 'writes', 'tokens', 'directory'], ...rows]).trimEnd());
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
  await runChange(options, (change) =>
    addApplication(located(command, change), name, options, () => connectBy(command)),
  );
}
