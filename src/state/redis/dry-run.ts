/** Predicts whether a user is allowed to run a command, for ACL DRYRUN, ACL LOG and `redis.acl_check_cmd`. */
import { databasePrefix, databasePrefixes, REDIS_PREFIX } from '../../api/redis/request.ts';
import { RELEASE, supports } from '../../common/releases.ts';
import type { Permissions } from '../access/permissions.ts';
import { rangeOf } from '../../api/transaction.ts';
import { option } from './arguments.ts';
import { channelsOf, containersOf, keysOf, rightOf, type Command, type CommandRow } from './command.ts';
import { parseFlags } from './flags.ts';
import { needAt, NO_KEYS } from './key-spec.ts';
import { portRows, portRowsByName } from './port-commands.ts';
import { channelKey } from './pubsub.ts';

export interface Denial {
  readonly reason: 'command' | 'key' | 'channel';
  /** The name of that command, key or channel. */
  readonly object: string;
}

/** Scripts see that the prediction for an unknown subcommand of FUNCTION uses its full name, as for those of the port. */
const PORT_CONTAINERS = new Set([...containersOf(portRows), 'function']);

/** The row of a command that the state machine does not run. */
function portRowOf(args: readonly string[]): CommandRow {
  const first = option(args[0]);
  const name = args.length > 1 && PORT_CONTAINERS.has(first) ? `${first}|${option(args[1])}` : first;
  return portRowsByName.get(name) ?? { name, arity: -1, flags: parseFlags('slow'), keys: NO_KEYS };
}

/** The selected database, and the number of databases. */
interface Selected {
  readonly index: number;
  readonly databases: number;
}

/** `command` is undefined for a command of the port. Returns null if it is allowed. A script passes the cluster version. */
export function denialOf(
  permissions: Permissions,
  selected: Selected,
  command: Command | undefined,
  args: readonly string[],
  release = RELEASE,
): Denial | null {
  const prefix = databasePrefix(selected.index);
  const row = command ?? portRowOf(args);
  const right = command === undefined || command.access === 'read' ? 'read' : 'write';
  if (permissions.denies(row.name, args) || !meetsRequirement(permissions, selected, row, right, release))
    return { reason: 'command', object: row.name };
  const may = (needed: 'read' | 'write', key: string, at = 0): boolean =>
    permissions.mayUse(needed, key, needAt(permissions, row.keys, args, at, release)) &&
    permissions.mayUse('read', key);
  const key = keysOf(row, args).find(
    (key, at) => !may(command === undefined ? 'read' : rightOf(command, at), prefix + key, at),
  );
  if (key !== undefined) return { reason: 'key', object: key };
  if (row.name.startsWith('pubsub|') && permissions.grants(row.name)) return null;
  const channel =
    row.name === 'psubscribe'
      ? args.slice(1).find((pattern) => !permissions.maySubscribe(pattern))
      : channelsOf(row, args).find((channel) => !may(right, channelKey(channel)));
  return channel === undefined ? null : { reason: 'channel', object: channel };
}

/** Other users run the code with their own permissions, in any database. */
export const mayChangeLibraries = (permissions: Permissions, release: number): boolean =>
  supports(release, 'confinedWrites')
    ? permissions.mayRange('write', REDIS_PREFIX, rangeOf(REDIS_PREFIX).end)
    : permissions.mayAny('write');

function meetsRequirement(
  permissions: Permissions,
  { index, databases }: Selected,
  { name, flags }: CommandRow,
  right: 'read' | 'write',
  release: number,
): boolean {
  const mayAllOf = (start: string): boolean => permissions.mayRange(right, start, rangeOf(start).end);
  if (permissions.grants(name)) return true;
  if (flags.has('manage')) return permissions.administers(name);
  if (flags.has('all_databases'))
    return permissions.mayAll(right) || databasePrefixes(databases).every(mayAllOf);
  if (flags.has('database')) return mayAllOf(databasePrefix(index));
  if (flags.has('libraries')) return mayChangeLibraries(permissions, release);
  return !flags.has('any_key') || permissions.hasRules || permissions.mayAny('read');
}
