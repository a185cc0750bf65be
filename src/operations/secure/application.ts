/** Gives an application a role, a user, a token and a directory, or takes them away. Both can be repeated after an interruption. */
import { existsSync, mkdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { databasePrefix } from '../../api/redis/request.ts';
import { assert } from '../../base/assert.ts';
import { PRIVATE_DIRECTORY } from '../../base/private-files.ts';
import { AccessManager } from '../../client/access-manager.ts';
import type { AccessInfo, Client } from '../../client/index.ts';
import { hashOfToken, makeToken } from '../../common/token.ts';
import { channelKey } from '../../state/redis/pubsub.ts';
import { newestBundle, readText } from './bundles.ts';
import { clientDirectory, clientFiles, DENIED_COMMANDS, replace } from './cluster-directory.ts';
import { connectionSettings } from './instructions.ts';
import { ManagedCluster, type LocatedCluster } from './managed-cluster.ts';
import { refused } from '../refused.ts';
import { stopsBefore } from '../change.ts';
import { applicationsIn, hasOwnRole } from './inventory.ts';

export interface AppOptions {
  readonly db?: number;
  readonly prefix?: string;
  readonly channels?: string;
}

/** `connect` logs in as an administrator. */
export async function addApplication(
  located: LocatedCluster,
  name: string,
  options: AppOptions,
  connect: () => Promise<Client>,
): Promise<void> {
  const { db, prefix = '', channels } = options;
  const scope = (db === undefined ? '' : databasePrefix(db)) + prefix;
  const scopes = [scope, ...(channels === undefined ? [] : [channelKey(channels)])];
  const cluster = await ManagedCluster.open(located);
  const directory = clientDirectory(cluster.root, name);
  await using client = await connect();
  const access = await client.access.list();
  const saved = existsSync(join(directory, 'token')) ? readText(directory, 'token').trim() : null;
  const token = tokenFor(name, scopes, access, saved);
  if (
    stopsBefore(located, `create the user ${name}, which can use ${keysText(options)}`, `write ${directory}`)
  )
    return;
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
  cluster.reporter.info(`Wrote ${directory}. The user ${name} can use ${keysText(options)}.`);
  if (db !== undefined && channels === undefined)
    cluster.reporter.info('It cannot use Pub/Sub channels, which need --channels.');
  if (sharing.length > 0)
    cluster.reporter.info(
      `These roles can write some of those keys too: ${sharing.map((role) => role.name).join(', ')}.`,
    );
  cluster.reporter.info(
    `In that directory, the application connects as follows.\n\n${connectionSettings(cluster.servers, { user: name, db, prefix })}`,
  );
}

/** Keeps the application's keys, and a role that other users have too. The directory goes last, so that a repeated command finds it. */
export async function removeApplication(
  located: LocatedCluster,
  name: string,
  connect: () => Promise<Client>,
): Promise<void> {
  const { root, reporter } = await ManagedCluster.open(located);
  await using client = await connect();
  const access = await client.access.list();
  const application = applicationsIn(root, access).find((each) => each.name === name);
  if (application === undefined)
    throw refused(
      `${name} is not an application in ${root}: see kvraft app list; for another user, run kvraft user remove`,
    );
  const { directory, user } = application;
  const role = user ?? name;
  const removesRole =
    hasOwnRole(access.roles, role) &&
    access.users.every((each) => each.name === user || !each.roles.includes(role));
  const parts = [
    ...(user === null ? [] : [`the user ${user} with its tokens`]),
    ...(removesRole ? [`the role ${role}`] : []),
    directory,
  ];
  if (stopsBefore(located, ...parts.map((part) => `remove ${part}`))) return;
  if (user !== null) await client.access.removeUser(user);
  if (removesRole) await client.access.removeRole(role);
  rmSync(directory, { recursive: true });
  reporter.info(
    `Removed ${parts.join(', ')}. The application's keys stay: kvraft delete --prefix removes them.`,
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
