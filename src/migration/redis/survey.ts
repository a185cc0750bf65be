/** Finds what applications would miss after a move. Managed services forbid CONFIG and ACL, so any question can go unanswered. */
import { decodeUtf8 } from '../../base/byte-strings.ts';
import { ReplyError, type RedisReply, type Send } from '../../api/collections/commands.ts';
import type { AccessInfo } from '../../client/index.ts';
import { portCommands } from '../../server/protocols/redis/dispatch.ts';
import { commands } from '../../state/redis/table.ts';
import { counted } from '../../base/counted.ts';
import { KeyNames } from '../key-names.ts';
import type { RedisConnection } from './redis-connection.ts';
import { readInfo, type RedisInfo } from './redis-info.ts';
import { LIBRARIES_NOT_COPIED, type Selection } from './selection.ts';

/** The commands of operators, replicas and monitoring, which an application does not miss. */
const OPERATIONAL =
  /^(acl|bgrewriteaof|bgsave|cluster|commandlog|config|debug|failover|lastsave|latency|lolwut|memory|module|monitor|pfdebug|pfselftest|psync|replconf|replicaof|save|shutdown|slaveof|slowlog|sync|client\|(un)?pause)(\||$)/;

/** The data that kvraft cannot hold, as far as INFO shows it. */
export function lossesIn({ databases }: RedisInfo, selection: Selection): string[] {
  return databases.flatMap(({ database, keys }) => {
    const obstacle = selection.wants(database) ? selection.obstacleTo(database) : null;
    return obstacle === null ? [] : `${counted(keys, 'key')} of database ${database}, because ${obstacle}`;
  });
}

export const hasFunctions = ({ fields }: RedisInfo): boolean =>
  Number(fields.get('number_of_functions') ?? 0) > 0;

/** Resolves with null if Redis refuses the command. */
export async function askIfAllowed(send: Send, ...args: readonly string[]): Promise<RedisReply> {
  const [reply = null] = await send(0, [args]);
  return reply instanceof ReplyError ? null : reply;
}

export async function readSetting(send: Send, name: string): Promise<string | null> {
  return ((await askIfAllowed(send, 'CONFIG', 'GET', name)) as string[] | null)?.[1] ?? null;
}

export interface Survey {
  readonly warnings: readonly string[];
  /** The topics that Redis has not revealed. */
  readonly unknown: readonly string[];
}

/** `access` describes the users of kvraft. */
export async function survey(
  source: RedisConnection,
  info: RedisInfo,
  access: AccessInfo,
  { includesLibraries }: Selection,
): Promise<Survey> {
  const { send, endpoint } = source;
  const topics = Object.entries({
    'commands in use': await missingCommands(send),
    'keyspace notifications': notifications(await readSetting(send, 'notify-keyspace-events')),
    users: await missingUsers(send, access),
    eviction: eviction(info),
    functions: includesLibraries || !hasFunctions(info) ? [] : [LIBRARIES_NOT_COPIED],
    authentication:
      endpoint.password === '' || access.isOn
        ? []
        : [
            'Redis requires a password, but all clients can read and write the copy: create users, then run kvraft auth on',
          ],
  });
  return {
    warnings: topics.flatMap(([, warnings]) => warnings ?? []),
    unknown: topics.flatMap(([topic, warnings]) => (warnings === null ? [topic] : [])),
  };
}

async function missingCommands(send: Send): Promise<string[] | null> {
  // Before version 7, Redis counts subcommands under the name of their container.
  const known = new Set([...commands, ...portCommands].flatMap(({ name }) => [name, name.split('|')[0]]));
  const { fields } = await readInfo(send, 'commandstats');
  if (fields.size === 0) return null;
  const missing = [...fields].flatMap(([field, statistics]) => {
    const name = field.replace('cmdstat_', '').toLowerCase();
    const calls = Number(/^calls=(\d+)/.exec(statistics)?.[1] ?? 0);
    return calls === 0 || known.has(name) || OPERATIONAL.test(name)
      ? []
      : `${name.replace('|', ' ').toUpperCase()} (${counted(calls, 'call')})`;
  });
  return missing.length === 0
    ? []
    : [`clients have used commands that kvraft does not have: ${missing.sort().join(', ')}`];
}

function notifications(events: string | null): string[] | null {
  if (events === null) return null;
  return /[KE]/.test(events)
    ? [
        `the setting for keyspace notifications is not copied: run CONFIG SET notify-keyspace-events ${events} on kvraft`,
      ]
    : [];
}

async function missingUsers(send: Send, { users }: AccessInfo): Promise<string[] | null> {
  const names = (await askIfAllowed(send, 'ACL', 'USERS')) as string[] | null;
  if (names === null) return null;
  const { count, text } = KeyNames.of(
    names.map(decodeUtf8).filter((name) => name !== 'default' && !users.some((user) => user.name === name)),
  );
  return count === 0 ? [] : [`users are not copied, and kvraft lacks ${count}: ${text}`];
}

function eviction({ fields }: RedisInfo): string[] | null {
  const policy = fields.get('maxmemory_policy');
  if (policy === undefined) return null;
  if (policy === 'noeviction' || fields.get('maxmemory') === '0') return [];
  return [
    `Redis evicts keys when it is full (${policy}), but the import does not copy that: after the switch, set maxmemory and its policy in kvraft`,
  ];
}
