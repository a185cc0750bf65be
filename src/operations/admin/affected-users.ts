/**
 * Names the users and function libraries that can lose something to the defaults of version 0.7.0. The servers do not report what
 * clients and functions really do, so these are warnings, and block no upgrade.
 */
import { ruleRoleOf } from '../../api/access-change.ts';
import type { LibraryItem } from '../../api/redis/rdb/items.ts';
import { DEFAULT_DATABASES } from '../../api/redis/request.ts';
import type { AccessPage, ShownUser } from '../../api/wire/access-page.ts';
import { KvraftError } from '../../common/errors.ts';
import { releaseOf } from '../../common/releases.ts';
import { Permissions } from '../../state/access/permissions.ts';
import { allDescriptions } from '../../state/redis/descriptions.ts';
import { denialOf } from '../../state/redis/dry-run.ts';
import { channelKey } from '../../state/redis/pubsub.ts';
import { rowOf } from '../../state/redis/table.ts';
import type { StatusRow } from './status-rows.ts';
import { isBeforeRelease } from '../../common/outdated-servers.ts';

/** The release of the new defaults. The one before it has introduced functions and ACL rules. */
const CHANGED = releaseOf('confinedWrites');

const NAMED_MAX = 20;

const LIBRARY_CHANGES = [
  ['function', 'load', 'code'],
  ['function', 'restore', 'payload'],
  ['function', 'delete', 'name'],
  ['function', 'flush'],
];

type Running = Extract<StatusRow, { readonly up: true }>;

interface User extends ShownUser {
  readonly permissions: Permissions;
}

const isBeforeChange = (rows: readonly StatusRow[]): boolean =>
  Math.max(...rows.flatMap((row) => (row.up ? row.release : []))) === CHANGED - 1;

/** Returns a message unless the cluster is known to have no library. `readLibraries` returns null if it is refused. */
export async function affectedLibraries(
  rows: readonly StatusRow[],
  readLibraries: () => Promise<readonly LibraryItem[] | null>,
): Promise<string[]> {
  if (!isBeforeChange(rows)) return [];
  const libraries = await readLibraries().catch(returnFailure);
  if (libraries === null || libraries instanceof KvraftError)
    return [`cannot check which function libraries the new defaults affect ${whyUnlisted(libraries)}`];
  if (libraries.length === 0) return [];
  return [
    `once the upgrade is finished, a function fails if it changes a local variable of its library, even only to initialize it: first check the code of ${namesOf(libraries)} (docs/upgrading.md#functions-cannot-change-the-variables-of-their-library)`,
  ];
}

function whyUnlisted(failure: KvraftError | null): string {
  const isDenied =
    failure === null || failure.code === 'UNAUTHENTICATED' || failure.code === 'PERMISSION_DENIED';
  if (isDenied)
    return `(${failure?.message ?? 'FUNCTION LIST was refused'}): run this command again as an administrator`;
  const reason = failure.code === 'ABORTED' ? 'the cluster did not respond in time' : failure.message;
  return `(${reason}): run this command again when the cluster has a leader`;
}

function returnFailure(error: unknown): KvraftError {
  if (error instanceof KvraftError) return error;
  throw error;
}

/** Returns one message for each default that affects some users. `readAccess` is called only if one can. */
export async function affectedUsers(
  rows: readonly StatusRow[],
  readAccess: () => Promise<readonly AccessPage[]>,
): Promise<string[]> {
  if (!isBeforeChange(rows)) return [];
  const servers = rows.filter((row) => row.up);
  const hasRedisPort = servers.some(
    ({ listeners, legacy }) => legacy !== undefined || listeners.some(({ name }) => name === 'redis'),
  );
  const unknown = (reason: string): string[] =>
    hasRedisPort
      ? [`cannot check which users the new defaults affect (${reason}): run this command as an administrator`]
      : [];
  const pages = await readAccess().catch(returnFailure);
  if (pages instanceof KvraftError) return unknown(pages.message);
  if (pages[0]?.on !== true) return [];
  const users = usersIn(pages, servers[0]?.redisDatabases ?? DEFAULT_DATABASES);
  const caller = users.find(({ name }) => name === pages[0]?.user);
  if (caller?.permissions.mayAll('manage') !== true) return unknown('other users are hidden from this one');
  // `kvraft redis-server` does not list its Redis ports, and has never accepted passwords elsewhere.
  if (!hasRedisPort && !users.some(isOfRedis)) return [];
  const restarts = servers.some((row) => isBeforeRelease(row.program, CHANGED));
  return [
    ...losingLibraries(users),
    ...(restarts && hasRedisPort ? withRedisPasswords(users, servers) : []),
    ...(restarts ? losingEvents(users) : []),
  ];
}

function usersIn(pages: readonly AccessPage[], databases: number): User[] {
  const roles = new Map(pages.flatMap((page) => page.roles).map((role) => [role.name, role]));
  const facts = { databases: () => databases, describe: (command: string) => allDescriptions().get(command) };
  return pages
    .flatMap(({ users }) => users)
    .filter(({ isOff }) => isOff !== true)
    .map((user) => ({
      ...user,
      permissions: new Permissions(
        user.roles.flatMap((role) => roles.get(role) ?? []),
        facts,
      ),
    }));
}

const isOfRedis = ({ name, roles }: User): boolean => roles.includes(ruleRoleOf(name));

/** No message without users. */
function about(users: readonly User[], message: (who: string) => string): string[] {
  if (users.length === 0) return [];
  return [message(`the user${users.length === 1 ? '' : 's'} ${namesOf(users)}`)];
}

function namesOf(all: readonly { readonly name: string }[]): string {
  const names = all.slice(0, NAMED_MAX).map(({ name }) => JSON.stringify(name));
  return `${names.join(', ')}${all.length > NAMED_MAX ? ` and ${all.length - NAMED_MAX} more` : ''}`;
}

function losingLibraries(users: readonly User[]): string[] {
  const selected = { index: 0, databases: DEFAULT_DATABASES };
  const loses = ({ permissions }: User): boolean =>
    LIBRARY_CHANGES.some((args) => {
      const isAllowedAt = (release: number): boolean =>
        denialOf(permissions, selected, rowOf(args), args, release) === null;
      return isAllowedAt(CHANGED - 1) && !isAllowedAt(CHANGED);
    });
  return about(
    users.filter(loses),
    (who) =>
      `once the upgrade is finished, ${who} can no longer change function libraries: if an application runs FUNCTION LOAD, let it do that as a user who can write all Redis keys (docs/upgrading.md#functions-need-the-permission-for-all-keys)`,
  );
}

function withRedisPasswords(users: readonly User[], servers: readonly Running[]): string[] {
  const isAdopted = servers.some(({ legacy }) => legacy !== undefined);
  const where = isAdopted ? 'on a Redis port within legacyAccess' : 'on a Redis port';
  return about(
    users.filter((user) => isOfRedis(user) && user.hasPassword && user.acceptsAnyPassword !== true),
    (who) =>
      `after a server's upgrade, the Redis password of ${who} works only ${where}: first give each client that uses it elsewhere a token from kvraft token create (docs/upgrading.md#redis-passwords-work-only-where-they-did-in-redis)`,
  );
}

const losingEvents = (users: readonly User[]): string[] =>
  about(
    users.filter(
      ({ permissions }) =>
        permissions.hasOnlyRules &&
        !permissions.denies('subscribe') &&
        !permissions.mayUse('read', channelKey('+switch-master')),
    ),
    (who) =>
      `after a server's upgrade, ${who} can no longer subscribe to Sentinel events: if a client finds the master through Sentinel, first give its user the rule &+switch-master, or &* (docs/upgrading.md#sentinel-events-obey-channel-rules)`,
  );
