/** Gives an application a role, a user, a token and a directory. It can be repeated after an interruption. */
import { existsSync, mkdirSync } from 'node:fs';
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
