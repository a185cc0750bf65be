/** The ACL commands. The reading ones show all of kvraft's users in Redis's terms. */
import { randomBytes } from 'node:crypto';
import { DEFAULT_USER } from '../../../../api/access-change.ts';
import { parseInteger } from '../../../../api/redis/numbers.ts';
import { double, map, OK, set, type Reply } from '../../../../api/redis/reply.ts';
import { databasePrefix } from '../../../../api/redis/request.ts';
import { decodeUtf8, encodeUtf8 } from '../../../../base/byte-strings.ts';
import { ALL_PERMISSIONS, type Permissions } from '../../../../state/access/permissions.ts';
import { arityError, option } from '../../../../state/redis/arguments.ts';
import { hasArity } from '../../../../state/redis/command.ts';
import { ADMIN_COMMANDS } from '../../../../state/redis/command-names.ts';
import { allDescriptions, CATEGORIES, type Descriptions } from '../../../../state/redis/descriptions.ts';
import { denialOf } from '../../../../state/redis/dry-run.ts';
import type { PortCommandName } from '../../../../state/redis/port-commands.ts';
import { channelKey } from '../../../../state/redis/pubsub.ts';
import { rowOf } from '../../../../state/redis/table.ts';
import type { LoggedDenial, ReadView } from '../../../service/kv-service.ts';
import { lineOf, partsOf } from '../acl/descriptions.ts';
import { isDefaultOpen } from '../acl/logins.ts';
import type { AclUser } from '../acl/acl-user.ts';
import { storedUser } from '../acl/stored-users.ts';
import { userChangeHandlers } from '../acl/user-changes.ts';
import type { Handlers, RedisClient, ResultOrTask } from '../redis-client.ts';
import { error, NOT_AN_INTEGER } from '../wire/resp-replies.ts';
import { patternsOf } from './acl-patterns.ts';
import { asAdministrator } from './as-administrator.ts';

type Args = readonly string[];

const PASSWORD_BITS = 256;
const PASSWORD_BITS_MAX = 4_096;
const LOG_ENTRIES = 10;

const tooManyArguments = ([, name]: Args): Reply =>
  error(`ERR unknown subcommand or wrong number of arguments for '${name}'. Try ACL HELP.`);

/** The users that the client is allowed to see, by their Unicode names. Until authentication is enabled, every client is `default`. */
function usersOf(client: RedisClient, view: ReadView, command: PortCommandName): Map<string, Permissions> {
  const users = view.userPermissions(command);
  return client.principal.enforcedPermissions === null ? users.set(DEFAULT_USER, ALL_PERMISSIONS) : users;
}

/** The rules that come closest to any permissions. Redis's rules do not name a database, so the prefixes are those of the selected one. */
function rulesOf(permissions: Permissions, database: number): string[] {
  const prefix = databasePrefix(database);
  const writable = new Set(patternsOf(permissions, 'write', prefix));
  const readable = patternsOf(permissions, 'read', prefix).filter((pattern) => !writable.has(pattern));
  const isDenied = (command: string): boolean => permissions.denies(command);
  const leaves = [...allDescriptions().values()].flatMap(({ name, subcommands }) =>
    subcommands.length === 0 ? name : [],
  );
  const denied = new Set([
    ...ADMIN_COMMANDS.filter((command) => !permissions.administers(command) && !isDenied(command)),
    ...(permissions.deniedCommands ?? []),
    ...(permissions.hasRules ? leaves.filter(isDenied) : []),
  ]);
  return [
    ...Array.from(writable, (pattern) => `~${pattern}`),
    ...readable.map((pattern) => `%R~${pattern}`),
    ...patternsOf(permissions, 'read', channelKey('')).map((pattern) => `&${pattern}`),
    ...permissions.patternRules,
    '+@all',
    ...Array.from(denied, (command) => `-${command}`),
  ];
}

/** Only a server with a `redis.conf` knows the digests of passwords. */
function describeUser(
  client: RedisClient,
  command: PortCommandName,
  name: string,
  permissions: Permissions,
): AclUser {
  const { setup, principal } = client;
  const { access } = setup.service.gate;
  const stored = access.isOn ? storedUser(access, name) : null;
  const digests = client.administers(command) ? setup.cluster.acl?.digests : undefined;
  if (stored !== null)
    return { ...stored, passwords: stored.passwords.flatMap((hash) => digests?.get(hash) ?? []) };
  const user = access.users.get(name);
  const isOpen = name === DEFAULT_USER && (principal.enforcedPermissions === null || isDefaultOpen(client));
  return {
    isOn: isOpen || user?.isOff !== true,
    acceptsAnyPassword: isOpen || user?.password?.input === 'none',
    passwords: [],
    rules: rulesOf(permissions, client.db),
  };
}

const listUsers = (client: RedisClient, view: ReadView): Reply =>
  Array.from(usersOf(client, view, 'acl|list'), ([name, permissions]) =>
    lineOf(name, describeUser(client, 'acl|list', name, permissions)),
  ).sort();

function getUser(client: RedisClient, view: ReadView, [, , given = '']: Args): Reply {
  const name = decodeUtf8(given);
  const permissions = usersOf(client, view, 'acl|getuser').get(name);
  if (permissions === undefined) return null;
  const user = describeUser(client, 'acl|getuser', name, permissions);
  const { flags, keys, channels, commands } = partsOf(user);
  return map([
    ...['flags', set(flags), 'passwords', user.passwords, 'commands', commands.join(' ')],
    ...['keys', keys.join(' '), 'channels', channels.join(' '), 'selectors', []],
  ]);
}

function dryRun(
  client: RedisClient,
  view: ReadView,
  [, , user = '', ...given]: Args,
  all: Descriptions,
): Reply {
  const permissions = usersOf(client, view, 'acl|dryrun').get(decodeUtf8(user));
  if (permissions === undefined) return error(`ERR User '${user}' not found`);
  const args = (client.principal.enforcedPermissions ?? ALL_PERMISSIONS).withOriginalName(given) ?? [];
  const command = all.get(`${option(args[0])}|${option(args[1])}`) ?? all.get(option(args[0]));
  if (command === undefined || (command.subcommands.length > 0 && args.length > 1))
    return error(`ERR Command '${given[0]}' not found`);
  if (!hasArity(command, args)) return arityError(command.name);
  const denial = denialOf(permissions, { index: client.db, databases: client.databases }, rowOf(args), args);
  if (denial === null) return OK;
  const { reason, object } = denial;
  return `User ${user} has no permissions to ${reason === 'command' ? 'run' : 'access'} the '${object}' ${reason}`;
}

function listCategories(args: Args, all: Descriptions): Reply {
  const [, , name] = args;
  if (args.length > 3) return tooManyArguments(args);
  if (name === undefined) return CATEGORIES;
  if (!CATEGORIES.includes(option(name))) return error(`ERR Unknown category '${name.slice(0, 128)}'`);
  return [...all.values()].flatMap((command) =>
    command.categories.includes(option(name)) ? command.name : [],
  );
}

function generatePassword(_client: RedisClient, args: Args): Reply {
  if (args.length > 3) return tooManyArguments(args);
  const bits = args[2] === undefined ? PASSWORD_BITS : parseInteger(args[2]);
  if (bits === null) return NOT_AN_INTEGER;
  if (bits <= 0 || bits > PASSWORD_BITS_MAX)
    return error(
      `ERR ACL GENPASS argument must be the number of bits for the output password, a positive number up to ${PASSWORD_BITS_MAX}`,
    );
  return randomBytes(Math.ceil(bits / 8))
    .toString('hex')
    .slice(0, Math.ceil(bits / 4));
}

function describeEntry(
  { count, reason, context, object, user, client, id, firstMs, lastMs }: LoggedDenial,
  nowMs: number,
): Reply {
  const fields = {
    ...{ count, reason, context, object, username: user, 'age-seconds': double((nowMs - lastMs) / 1_000) },
    ...{
      'client-info': client,
      'entry-id': id,
      'timestamp-created': firstMs,
      'timestamp-last-updated': lastMs,
    },
  };
  return map(Object.entries(fields).flat());
}

function readLog({ setup }: RedisClient, args: Args): Reply {
  const { aclLog } = setup.service.redis;
  if (args.length > 3) return tooManyArguments(args);
  if (option(args[2]) === 'reset') return (aclLog.clear(), OK);
  const count = args[2] === undefined ? LOG_ENTRIES : parseInteger(args[2]);
  if (count === null) return NOT_AN_INTEGER;
  const nowMs = Math.floor(setup.clock.wallMs());
  return aclLog.newestFirst.slice(0, Math.max(0, count)).map((entry) => describeEntry(entry, nowMs));
}

const reading =
  (reply: (client: RedisClient, view: ReadView, args: Args) => Reply) =>
  (client: RedisClient, args: Args): ResultOrTask =>
    client.read((view) => reply(client, view, args));

export const aclHandlers = (commandsOf: (client: RedisClient) => Descriptions) =>
  ({
    'acl|cat': (client, args) => listCategories(args, commandsOf(client)),
    'acl|users': reading((client, view) =>
      Array.from(usersOf(client, view, 'acl|users').keys(), (name) => encodeUtf8(name)).sort(),
    ),
    'acl|list': reading(listUsers),
    'acl|getuser': reading(getUser),
    'acl|dryrun': reading((client, view, args) => dryRun(client, view, args, commandsOf(client))),
    'acl|genpass': generatePassword,
    ...userChangeHandlers,
    'acl|log': (client, args) => asAdministrator(client, 'acl|log', (done) => done(readLog(client, args))),
  }) satisfies Handlers;
