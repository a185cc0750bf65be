import { existsSync, mkdirSync } from 'node:fs';
import { join } from 'node:path';
import type { Command } from 'commander';
import { databasePrefix, REDIS_PREFIX } from '../../api/redis/request.ts';
import { assert } from '../../base/assert.ts';
import { PRIVATE_DIRECTORY } from '../../base/private-files.ts';
import { AccessManager } from '../../client/access-manager.ts';
import type { AccessInfo, Client } from '../../client/index.ts';
import { KvraftError } from '../../common/errors.ts';
import { hashOfToken, makeToken } from '../../common/token.ts';
import { channelKey } from '../../state/redis/pubsub.ts';
import { databaseOption } from '../keys/key-naming.ts';
import { connectBy } from '../connection/one-shot-session.ts';
import { durationOption } from '../program/options.ts';
import { newestBundle, readText } from '../../operations/secure/bundles.ts';
import {
  clientDirectory,
  clientFiles,
  DENIED_COMMANDS,
  replace,
} from '../../operations/secure/cluster-directory.ts';
import { connectionSettings } from '../../operations/secure/instructions.ts';
import { ManagedCluster, type ManagedOptions } from '../../operations/secure/managed-cluster.ts';
import { addManagedOptions } from './options.ts';

interface AppOptions extends ManagedOptions {
  readonly db?: number;
  readonly prefix?: string;
  readonly channels?: string;
}

const refused = (reason: string): KvraftError =>
  new KvraftError('INVALID_ARGUMENT', `nothing was changed: ${reason}`);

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

async function add(name: string, options: AppOptions, command: Command): Promise<void> {
  const { db, prefix = '', channels } = options;
  if (!/^\w[\w.-]{0,63}$/.test(name))
    throw refused('a name has up to 64 letters, digits, dots, hyphens and underscores');
  if (db === undefined && prefix === '')
    throw refused('name the keys of the application with --db, --prefix or both');
  if (db === undefined && REDIS_PREFIX.startsWith(prefix))
    throw refused(
      `the prefix ${JSON.stringify(prefix)} covers Redis data too: choose a longer one, or use --db`,
    );
  const scope = (db === undefined ? '' : databasePrefix(db)) + prefix;
  const scopes = [scope, ...(channels === undefined ? [] : [channelKey(channels)])];
  const cluster = await ManagedCluster.open(options);
  const directory = clientDirectory(cluster.root, name);
  command.setOptionValue('context', cluster.options.context);
  await using client = await connectBy(command);
  const access = await client.access.list();
  const saved = existsSync(join(directory, 'token')) ? readText(directory, 'token').trim() : null;
  const token = tokenFor(name, scopes, access, saved);
  // The directory comes first, so that a repeated command finds the token that it may already have added.
  mkdirSync(directory, { recursive: true, mode: PRIVATE_DIRECTORY });
  const files = clientFiles(token, cluster.servers, readText(newestBundle(cluster.root), 'ca.pem'));
  for (const [file, text] of Object.entries(files)) replace(directory, file, text);
  await create(client, name, scopes, token, access);
  const sharing = access.roles.filter(
    (role) =>
      role.name !== name &&
      role.write.some((other) => scope.startsWith(String(other)) || String(other).startsWith(scope)),
  );
  console.log(`Wrote ${directory}. The user ${name} can use ${keysText(options)}.`);
  if (db !== undefined && channels === undefined)
    console.log('It cannot use Pub/Sub channels, which need --channels.');
  if (sharing.length > 0)
    console.log(
      `These roles can write some of those keys too: ${sharing.map((role) => role.name).join(', ')}.`,
    );
  console.log(
    `In that directory, the application connects as follows.\n\n${connectionSettings(cluster.servers, { user: name, db, prefix })}`,
  );
}

const keysText = ({ db, prefix = '' }: AppOptions): string =>
  `${prefix === '' ? 'all keys' : `the keys with the prefix ${JSON.stringify(prefix)}`}${db === undefined ? '' : ` in Redis database ${db}`}`;

/** Continues with the saved token if an earlier run was for the same keys. A token that may have been revoked is never added again. */
function tokenFor(
  name: string,
  scopes: readonly string[],
  { users, roles }: AccessInfo,
  saved: string | null,
): string {
  const [user, role] = [users.find((each) => each.name === name), roles.find((each) => each.name === name)];
  if (
    role !== undefined &&
    (role.write.map(String).toSorted().join() !== scopes.toSorted().join() ||
      role.read.length + role.manage.length > 0)
  )
    throw refused(
      `the role ${name} exists with other permissions: choose another name, or change it with kvraft role set`,
    );
  if (user !== undefined && (user.roles.join() !== name || saved === null))
    throw refused(
      `the user ${name} exists: choose another name, or give it another token with kvraft token create`,
    );
  const id = hashOfToken(saved ?? '')?.id;
  return saved !== null && user?.tokens.some((each) => each.id === id) === true ? saved : makeToken().text;
}

async function create(
  { access }: Client,
  name: string,
  scopes: readonly string[],
  text: string,
  before: AccessInfo,
): Promise<void> {
  const token = hashOfToken(text);
  assert(
    access instanceof AccessManager && token !== null,
    'a client has an AccessManager, and the token is valid',
  );
  if (!before.roles.some((role) => role.name === name))
    await access.setRole(name, { write: scopes, deny: DENIED_COMMANDS });
  const user = before.users.find((each) => each.name === name);
  if (user === undefined) await access.setUser(name, { roles: [name], ifAbsent: true });
  if (user?.tokens.some(({ id }) => id === token.id) !== true) await access.addToken(name, token);
}
