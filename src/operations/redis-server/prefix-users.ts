/** The users of a `redis.conf` before cluster version 6, when a role has only key prefixes and denied commands. */
import { DEFAULT_USER } from '../../api/access-change.ts';
import { databasePrefixes, DEFAULT_DATABASES } from '../../api/redis/request.ts';
import { onlyKeyOf } from '../../api/transaction.ts';
import { decodeUtf8 } from '../../base/byte-strings.ts';
import { limits } from '../../common/limits.ts';
import { CONFIGURED_ROLE_PREFIX, permissionsOf } from '../../server/protocols/redis/acl/stored-users.ts';
import { ADMIN } from '../../state/access/access.ts';
import { keyPatternsIn, rangeOfPattern } from '../../state/access/key-patterns.ts';
import { ADMIN_COMMANDS } from '../../state/redis/command-names.ts';
import { containerOf, isHelp } from '../../state/redis/command.ts';
import { allDescriptions } from '../../state/redis/descriptions.ts';
import { channelKey } from '../../state/redis/pubsub.ts';
import type { DeclaredUser } from './acl.ts';
import { invalid } from './syntax.ts';

export interface PrefixUser {
  readonly name: string;
  /** Null only for a user `default` that needs none. */
  readonly password: string | null;
  readonly roles: readonly { readonly name: string }[];
  readonly roleNames: readonly string[];
  /** The commands that its rules allow, but that require an administrator. */
  readonly missing: readonly string[];
}

/** The commands that a role can deny. A container that also runs alone, such as COMMAND, cannot be denied without its subcommands. */
const DENIABLE = [...allDescriptions().values()].filter(
  ({ name, flags, subcommands }) => subcommands.length === 0 && !flags.includes('no_auth') && !isHelp(name),
);

function untilUpgrade(name: string, what: string): never {
  throw invalid(
    `the user ${name} can have only ${what} until the upgrade is finished: start with that, run kvraft upgrade --finish, and then restore its rules`,
  );
}

function passwordOf(
  name: string,
  { acceptsAnyPassword, passwords, texts: [text] }: DeclaredUser,
): string | null {
  if (acceptsAnyPassword && name === DEFAULT_USER) return null;
  return passwords.length === 1 && text !== undefined ? text : untilUpgrade(name, 'one >password');
}

function prefixesOf(name: string, { rules }: DeclaredUser): Record<'read' | 'write', string[]> {
  const prefixOf = (pattern: string): string => {
    const range = rangeOfPattern(pattern);
    return range === null || onlyKeyOf(range) !== null
      ? untilUpgrade(name, 'patterns of the form prefix*')
      : decodeUtf8(range.start);
  };
  const patterns = [...keyPatternsIn(rules)];
  if (patterns.some(([, right]) => right === 'write')) untilUpgrade(name, 'patterns without %W');
  const inDatabases = (wanted: string): string[] =>
    patterns.flatMap(([pattern, right]) =>
      right === wanted
        ? databasePrefixes(DEFAULT_DATABASES).map((database) => database + prefixOf(pattern))
        : [],
    );
  const channels = rules.flatMap((rule) => (rule.startsWith('&') ? channelKey(prefixOf(rule.slice(1))) : []));
  return { read: inDatabases('read'), write: [...inDatabases('both'), ...channels] };
}

/** Returns null for a user that cannot log in. `removed` are the commands that `rename-command` names. */
export function prefixUserOf(
  name: string,
  user: DeclaredUser,
  removed: readonly string[],
): PrefixUser | null {
  if (!user.isOn || (!user.acceptsAnyPassword && user.passwords.length === 0)) return null;
  const permissions = permissionsOf(user.rules);
  if (DENIABLE.some((command) => permissions.grants(command.name) && permissions.denies(command.name)))
    untilUpgrade(name, 'rules without the arguments of commands');
  const allowed = DENIABLE.filter(
    ({ name }) => permissions.grants(name) && !removed.includes(containerOf(name)),
  );
  const containers = new Set(allowed.map(({ name }) => containerOf(name)));
  const denied = DENIABLE.filter((command) => !allowed.includes(command)).map(({ name }) =>
    containers.has(containerOf(name)) ? name : containerOf(name),
  );
  // Only the admin role can grant an administrative command.
  const isAdministrator =
    user.rules.includes('~*') &&
    user.rules.includes('&*') &&
    allowed.some(({ flags }) => flags.includes('admin'));
  const { read, write } = prefixesOf(name, user);
  const size = limits.rolePrefixesMax;
  // Each prefix counts once for every database, so a user can need several roles.
  const roles = Array.from({ length: Math.ceil(Math.max(1, read.length, write.length) / size) }, (_, at) => ({
    name: `${CONFIGURED_ROLE_PREFIX}${name}/${at}`,
    read: read.slice(at * size, (at + 1) * size),
    write: write.slice(at * size, (at + 1) * size),
    ...(at === 0 && { deny: [...new Set(denied)] }),
  }));
  return {
    name,
    password: passwordOf(name, user),
    roles,
    roleNames: [...(isAdministrator ? [ADMIN] : []), ...roles.map((role) => role.name)],
    missing: isAdministrator
      ? []
      : allowed.flatMap(({ name }) => (ADMIN_COMMANDS.includes(name) ? name : [])),
  };
}
