/**
 * The rows of the connection and server commands, which the Redis port executes itself (`server/protocols/redis/dispatch.ts`). They
 * are declared here because roles can deny them, and scripts can ask whether they are allowed.
 */
import type { CommandRow } from './command.ts';
import { parseFlags, type FlagText } from './flags.ts';
import { allKeys, channelsAt, NO_KEYS, type KeySpec } from './key-spec.ts';

const row = <Name extends string, Text extends string>(
  name: Name,
  arity: number,
  flags: FlagText<Text>,
  keys: KeySpec,
): CommandRow & { readonly name: Name } => ({ name, arity, flags: parseFlags(flags), keys });

const NO_AUTH = 'fast noscript loading allow_busy no_auth';
const TRANSACTION = 'fast noscript loading allow_busy';
const SUBSCRIPTION = 'slow noscript loading eager subscribed';
const ACL = 'slow noscript loading sentinel';
const CLIENT = 'slow noscript loading sentinel';
const COMMAND = 'slow loading sentinel @connection';
const SENTINEL = 'slow admin sentinel guest';
const ADMIN = 'slow admin noscript loading';

/** By the group names of the Redis documentation. */
export const portRowGroups = {
  connection: [
    // In a MULTI block or a script, the state machine runs these three.
    row('ping', -1, 'fast instant subscribed sentinel guest', NO_KEYS),
    row('echo', 2, 'fast loading instant', NO_KEYS),
    row('select', 2, 'fast loading instant', NO_KEYS),
    row('auth', -2, `${NO_AUTH} credentials sentinel`, NO_KEYS),
    row('hello', -1, `${NO_AUTH} credentials sentinel guest`, NO_KEYS),
    row('quit', -1, `${NO_AUTH} unqueued subscribed sentinel`, NO_KEYS),
    row('reset', 1, `${NO_AUTH} unqueued subscribed`, NO_KEYS),
    row('acl|whoami', 2, `${ACL} @none`, NO_KEYS),
    row('client|id', 2, CLIENT, NO_KEYS),
    row('client|getname', 2, CLIENT, NO_KEYS),
    row('client|setname', 3, `${CLIENT} guest`, NO_KEYS),
    row('client|setinfo', 4, `${CLIENT} guest`, NO_KEYS),
    row('client|reply', 3, `${CLIENT} no_multi`, NO_KEYS),
    row('client|no-evict', 3, `${CLIENT} admin`, NO_KEYS),
    row('client|no-touch', 3, CLIENT, NO_KEYS),
    row('client|capa', -3, CLIENT, NO_KEYS),
    row('client|info', 2, `${CLIENT} random`, NO_KEYS),
    row('client|list', -2, `${CLIENT} admin random`, NO_KEYS),
    row('client|kill', -3, `${CLIENT} admin`, NO_KEYS),
    row('client|unblock', -3, `${CLIENT} admin`, NO_KEYS),
    row('client|tracking', -3, CLIENT, NO_KEYS),
    row('client|caching', 3, `${CLIENT} instant`, NO_KEYS),
    row('client|getredir', 2, CLIENT, NO_KEYS),
    row('client|trackinginfo', 2, CLIENT, NO_KEYS),
  ],
  transactions: [
    row('multi', 1, `${TRANSACTION} instant unqueued`, NO_KEYS),
    row('exec', 1, 'slow noscript loading skip_slowlog instant', NO_KEYS),
    row('discard', 1, `${TRANSACTION} instant unqueued`, NO_KEYS),
    row('watch', -2, `${TRANSACTION} unqueued`, allKeys('RO')),
    row('unwatch', 1, `${TRANSACTION} instant`, NO_KEYS),
  ],
  pubsub: [
    row('subscribe', -2, `${SUBSCRIPTION} sentinel guest`, channelsAt(1, -1)),
    row('unsubscribe', -1, `${SUBSCRIPTION} sentinel guest`, NO_KEYS),
    row('psubscribe', -2, `${SUBSCRIPTION} sentinel guest any_key`, NO_KEYS),
    row('punsubscribe', -1, `${SUBSCRIPTION} sentinel guest`, NO_KEYS),
    row('ssubscribe', -2, SUBSCRIPTION, channelsAt(1, -1)),
    row('sunsubscribe', -1, SUBSCRIPTION, NO_KEYS),
    row('pubsub|channels', -2, 'slow loading any_key', NO_KEYS),
    row('pubsub|shardchannels', -2, 'slow loading any_key', NO_KEYS),
    row('pubsub|numsub', -2, 'slow loading', channelsAt(2, -1)),
    row('pubsub|shardnumsub', -2, 'slow loading', channelsAt(2, -1)),
    row('pubsub|numpat', 2, 'slow loading any_key', NO_KEYS),
  ],
  sentinel: [
    row('sentinel|get-master-addr-by-name', 3, SENTINEL, NO_KEYS),
    row('sentinel|get-primary-addr-by-name', 3, SENTINEL, NO_KEYS),
    row('sentinel|masters', 2, SENTINEL, NO_KEYS),
    row('sentinel|primaries', 2, SENTINEL, NO_KEYS),
    row('sentinel|myid', 2, SENTINEL, NO_KEYS),
    row('sentinel|pending-scripts', 2, SENTINEL, NO_KEYS),
    row('sentinel|master', 3, SENTINEL, NO_KEYS),
    row('sentinel|primary', 3, SENTINEL, NO_KEYS),
    row('sentinel|sentinels', 3, SENTINEL, NO_KEYS),
    row('sentinel|replicas', 3, SENTINEL, NO_KEYS),
    row('sentinel|slaves', 3, SENTINEL, NO_KEYS),
    row('sentinel|ckquorum', 3, SENTINEL, NO_KEYS),
  ],
  server: [
    row('info', -1, 'slow loading random @dangerous sentinel sentinel_guest', NO_KEYS),
    row('config|get', -3, ADMIN, NO_KEYS),
    row('config|set', -4, `${ADMIN} manage`, NO_KEYS),
    row('config|resetstat', 2, `${ADMIN} manage`, NO_KEYS),
    row('role', 1, 'fast noscript loading @admin sentinel sentinel_guest', NO_KEYS),
    row('lastsave', 1, 'fast loading random @admin', NO_KEYS),
    row('readonly', 1, 'fast loading @connection', NO_KEYS),
    row('readwrite', 1, 'fast loading @connection', NO_KEYS),
    row('module|list', 2, 'slow admin noscript random_order', NO_KEYS),
    row('wait', 3, 'slow @connection', NO_KEYS),
    row('waitaof', 4, 'slow noscript @connection', NO_KEYS),
    row('save', 1, 'slow admin noscript no_async_loading no_multi manage', NO_KEYS),
    row('bgsave', -1, 'slow admin noscript no_async_loading manage', NO_KEYS),
    row('bgrewriteaof', 1, 'slow admin noscript no_async_loading manage', NO_KEYS),
    row('memory|purge', 2, 'slow @none', NO_KEYS),
    row('shutdown', -1, `${ADMIN} no_multi allow_busy manage`, NO_KEYS),
    row('replconf', -1, `${ADMIN} allow_busy`, NO_KEYS),
    row('sync', 1, 'slow admin noscript no_async_loading no_multi manage', NO_KEYS),
    row('slowlog|get', -2, 'slow admin loading random', NO_KEYS),
    row('slowlog|len', 2, 'slow admin loading random', NO_KEYS),
    row('slowlog|reset', 2, 'slow admin loading manage', NO_KEYS),
    row('latency|latest', 2, `${ADMIN} random manage`, NO_KEYS),
    row('latency|history', 3, `${ADMIN} random manage`, NO_KEYS),
    row('latency|reset', -2, `${ADMIN} manage`, NO_KEYS),
    row('latency|doctor', 2, `${ADMIN} random manage`, NO_KEYS),
    row('latency|histogram', -2, `${ADMIN} random`, NO_KEYS),
    row('monitor', 1, `${ADMIN} refused_in_multi manage`, NO_KEYS),
    row('acl|cat', -2, ACL, NO_KEYS),
    row('acl|users', 2, `${ACL} admin`, NO_KEYS),
    row('acl|list', 2, `${ACL} admin`, NO_KEYS),
    row('acl|getuser', 3, `${ACL} admin`, NO_KEYS),
    row('acl|dryrun', -4, `${ACL} admin`, NO_KEYS),
    row('acl|setuser', -3, `${ACL} admin manage`, NO_KEYS),
    row('acl|deluser', -3, `${ACL} admin manage`, NO_KEYS),
    row('acl|load', 2, `${ACL} admin manage`, NO_KEYS),
    row('acl|save', 2, `${ACL} admin manage`, NO_KEYS),
    row('acl|genpass', -2, ACL, NO_KEYS),
    row('acl|log', -2, `${ACL} admin manage`, NO_KEYS),
    row('command', -1, `${COMMAND} random_order`, NO_KEYS),
    row('command|count', 2, COMMAND, NO_KEYS),
    row('command|info', -2, `${COMMAND} random_order`, NO_KEYS),
    row('command|docs', -2, `${COMMAND} random_order`, NO_KEYS),
    row('command|list', -2, `${COMMAND} random_order`, NO_KEYS),
    row('command|getkeys', -3, COMMAND, NO_KEYS),
    row('command|getkeysandflags', -3, COMMAND, NO_KEYS),
  ],
};

export const portRows = Object.values(portRowGroups).flat();

export type PortCommandName = (typeof portRows)[number]['name'];

export const portRowsByName: ReadonlyMap<string, CommandRow> = new Map(
  portRows.map((row) => [row.name, row]),
);
