/** Predicts whether a user is allowed to run a command, for ACL DRYRUN, ACL LOG and `redis.acl_check_cmd`. */
import { DATABASE_PREFIXES } from '../../api/redis/request.ts';
import { rangeOf, type Permissions } from '../access/permissions.ts';
import { option } from './arguments.ts';
import { keysOf, rightOf, type Command } from './command.ts';
import { channelKey } from './pubsub.ts';

export interface Denial {
  readonly reason: 'command' | 'key' | 'channel';
  /** The name of that command, key or channel. */
  readonly object: string;
}

/** The commands that require an administrator. */
export const ADMIN_COMMANDS: readonly string[] = ['acl|log', 'config|resetstat', 'config|set'];

const PORT_CONTAINERS = /^(acl|client|command|config|function|module|pubsub|sentinel)$/;

/** `prefix` is that of the selected database, and `command` is undefined for a command of the port. Returns null if it is allowed. */
export function denialOf(
  permissions: Permissions,
  prefix: string,
  command: Command | undefined,
  args: readonly string[],
): Denial | null {
  const first = option(args[0]);
  const isSubcommand = args.length > 1 && PORT_CONTAINERS.test(first);
  const name = command?.name ?? (isSubcommand ? `${first}|${option(args[1])}` : first);
  if (permissions.denies(name) || !isCommandAllowed(permissions, prefix, name))
    return { reason: 'command', object: name };
  const may = (right: 'read' | 'write', key: string): boolean =>
    permissions.may(right, key) && permissions.may('read', key);
  const keys = command === undefined ? (name === 'watch' ? args.slice(1) : []) : keysOf(command, args);
  const key = keys.find(
    (key, at) => !may(command === undefined ? 'read' : rightOf(command, at), prefix + key),
  );
  if (key !== undefined) return { reason: 'key', object: key };
  const channel = channelsOf(name, args).find(
    (channel) => !may(name.endsWith('publish') ? 'write' : 'read', channelKey(channel)),
  );
  return channel === undefined ? null : { reason: 'channel', object: channel };
}

function channelsOf(name: string, args: readonly string[]): readonly string[] {
  if (/^s?publish$/.test(name)) return args.slice(1, 2);
  if (/^s?subscribe$/.test(name)) return args.slice(1);
  return name.endsWith('numsub') ? args.slice(2) : [];
}

function isCommandAllowed(permissions: Permissions, prefix: string, name: string): boolean {
  const mayAllOf = (right: 'read' | 'write', start: string): boolean =>
    permissions.mayRange(right, start, rangeOf(start).end);
  if (ADMIN_COMMANDS.includes(name)) return permissions.mayAll('manage');
  if (name === 'flushall') return DATABASE_PREFIXES.every((each) => mayAllOf('write', each));
  if (name === 'flushdb' || name === 'script|flush') return mayAllOf('write', prefix);
  if (name === 'dbsize') return mayAllOf('read', prefix);
  return (
    !/^(eval|script\|load|psubscribe|pubsub\|(numpat|.*channels))/.test(name) || permissions.mayAny('read')
  );
}
