/** Gives the server the users of its `redis.conf`. Authentication is always on, so that its other ports are no way around them. */
import { existsSync, readFileSync } from 'node:fs';
import { isDeepStrictEqual } from 'node:util';
import type { Grants } from '../../api/access-change.ts';
import { assert } from '../../base/assert.ts';
import type { Logger } from '../../base/logger.ts';
import { PRIVATE_FILE } from '../../base/private-files.ts';
import { replaceFile } from '../../base/replace-file.ts';
import { AccessManager } from '../../client/access-manager.ts';
import type { Client } from '../../client/index.ts';
import { limits } from '../../common/limits.ts';
import { supports } from '../../common/releases.ts';
import { hashOfToken, makeToken } from '../../common/token.ts';
import type { RunningServer } from '../../server/runtime/server.ts';
import { ADMIN } from '../../state/access/access.ts';
import { ADMIN_COMMANDS } from '../../state/redis/command-names.ts';
import { portRowsByName } from '../../state/redis/port-commands.ts';
import { applyUsers, declaredAccess } from '../serve/declared-users.ts';
import { OPERATOR, type RedisUser } from './acl.ts';
import { invalid } from './syntax.ts';

/** Marks the roles that the configuration defines, and through them its users. */
const ROLE_PREFIX = 'redis.conf/';

/** All users of the configuration have this role if it renames commands. */
const RENAMING_ROLE = `${ROLE_PREFIX}rename-command`;

interface Declared {
  readonly users: readonly RedisUser[];
  readonly renamings: NonNullable<Grants['rename']>;
}

const UPGRADE = 'you run kvraft upgrade --finish and restart the server';

const isDeclared = (role: string): boolean => role.startsWith(ROLE_PREFIX);

/** Until roles can allow commands, the admin role is the only way to grant an administrative one. */
export function isAdministrator({ hasAllData, managesUsers, allow }: RedisUser, release: number): boolean {
  if (supports(release, 'allowedCommands')) return hasAllData && managesUsers;
  return hasAllData && allow.some((command) => portRowsByName.get(command)?.flags.has('admin'));
}

/** Each prefix counts once for every database, so a user can need several roles. */
function rolesOf(user: RedisUser, release: number): { readonly name: string }[] {
  const { name, read, write, deny } = user;
  const allow = supports(release, 'allowedCommands') && !isAdministrator(user, release) ? user.allow : [];
  const size = limits.rolePrefixesMax;
  return Array.from({ length: Math.ceil(Math.max(1, read.length, write.length) / size) }, (_, at) => ({
    name: `${ROLE_PREFIX}${name}/${at}`,
    read: read.slice(at * size, (at + 1) * size),
    write: write.slice(at * size, (at + 1) * size),
    ...(at === 0 && { deny, allow }),
  }));
}

/** What the configuration grants, but the cluster version does not support. */
function* warningsOf({ users, renamings }: Declared, release: number): Generator<string> {
  if (!supports(release, 'renamedCommands'))
    for (const [command] of renamings) yield `the renamed command ${command} is disabled`;
  for (const user of users) {
    if (supports(release, 'allowedCommands') || isAdministrator(user, release)) continue;
    const missing = user.allow.filter((command) => ADMIN_COMMANDS.includes(command));
    if (missing.length > 0) yield `the user ${user.name} cannot run ${missing.join(', ')}`;
  }
}

function checkPasswords(users: readonly RedisUser[], release: number): void {
  const user = users.find(({ password }) => password !== null && typeof password !== 'string');
  if (user === undefined || supports(release, 'passwordSets')) return;
  throw invalid(
    `the user ${user.name} can have only one >password until the upgrade is finished: start with that, run kvraft upgrade --finish, and then restore its rules`,
  );
}

/** Without the support for new names, the original ones must still not work. */
function renamingGrants({ renamings }: Declared, release: number): Grants {
  const none = { read: [], write: [], manage: [] };
  return supports(release, 'renamedCommands')
    ? { ...none, rename: renamings }
    : { ...none, deny: renamings.map(([command]) => command) };
}

function tokenIn(file: string): { readonly id: string; readonly hash: string } {
  const stored = existsSync(file) ? hashOfToken(readFileSync(file, 'utf8')) : null;
  if (stored !== null) return stored;
  const { text, id, hash } = makeToken();
  replaceFile(file, `${text}\n`, PRIVATE_FILE);
  return { id, hash };
}

/** Also removes the users of an earlier configuration. It leaves those of `kvraft user add` alone. */
export async function setUsers(
  server: RunningServer,
  { access }: Client,
  configured: Declared,
  tokenFile: string,
  logger: Logger,
): Promise<void> {
  const token = tokenIn(tokenFile);
  const current = await access.list();
  const { release } = server;
  const { users, renamings } = configured;
  checkPasswords(users, release);
  const shared = renamings.length === 0 ? [] : [RENAMING_ROLE];
  const grants = renamingGrants(configured, release);
  assert(access instanceof AccessManager, 'a client has an AccessManager');
  for (const role of shared)
    if (!isDeepStrictEqual(server.access.roles.get(role), grants))
      await access.change({ action: 'set-role', role, grants });
  const accountOf = (user: RedisUser): object => ({
    name: user.name,
    roles: [
      ...(isAdministrator(user, release) ? [ADMIN] : []),
      ...shared,
      ...rolesOf(user, release).map(({ name }) => name),
    ],
  });
  const declared = declaredAccess.read(
    {
      roles: users.flatMap((user) => rolesOf(user, release)),
      users: [{ name: OPERATOR, roles: [ADMIN], tokens: [token] }, ...users.map(accountOf)],
    },
    'the users',
  );
  const failures = await applyUsers(server, access, current, declared, [
    null,
    ...users.map(({ password }) => password),
  ]);
  if (failures.length > 0) throw invalid(`cannot set the users: ${failures.join('; ')}`);
  for (const { name, roles, tokens } of current.users) {
    if (name === OPERATOR)
      for (const { id } of tokens.filter((each) => each.id !== token.id)) await access.removeToken(id);
    if (roles.some(isDeclared) && !users.some((user) => user.name === name)) await access.removeUser(name);
  }
  for (const { name } of current.roles)
    if (isDeclared(name) && !shared.includes(name) && !declared.roles.some((role) => role.name === name))
      await access.removeRole(name);
  if (!current.isOn) await access.enable();
  for (const warning of warningsOf(configured, release)) logger.warn({}, `${warning} until ${UPGRADE}`);
}
