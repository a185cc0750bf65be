/** The names of the commands that a role can deny. */
import { KvraftError } from '../../common/errors.ts';
import { commands } from './table.ts';

/** The commands that the Redis port executes itself, except for HELP and for those that need no login. */
const OF_THE_PORT = `
  acl|cat acl|dryrun acl|genpass acl|getuser acl|list acl|log acl|users acl|whoami
  bgsave client|caching client|capa client|getname client|getredir client|id client|info client|kill client|list
  client|no-evict client|no-touch client|reply client|setinfo client|setname client|tracking client|trackinginfo
  client|unblock command|count command|docs command|getkeys command|getkeysandflags command|info command|list
  config|get config|resetstat config|set discard exec function|flush function|list info lastsave
  latency|doctor latency|histogram latency|history latency|latest latency|reset module|list monitor multi
  psubscribe pubsub|channels pubsub|numpat pubsub|numsub pubsub|shardchannels pubsub|shardnumsub punsubscribe
  readonly readwrite role save sentinel|ckquorum sentinel|get-master-addr-by-name sentinel|get-primary-addr-by-name
  sentinel|master sentinel|masters sentinel|myid sentinel|pending-scripts sentinel|primaries sentinel|primary
  sentinel|replicas sentinel|sentinels sentinel|slaves slowlog|get slowlog|len slowlog|reset
  ssubscribe subscribe sunsubscribe unsubscribe unwatch wait waitaof watch`;

const isDeniable = (name: string): boolean =>
  [...commands.map((row) => row.name), ...OF_THE_PORT.trim().split(/\s+/)].some(
    (known) => known === name || known.startsWith(`${name}|`),
  );

/** Returns the error for a name that would deny nothing, or null. A misspelled name must not leave a command allowed. */
export function undeniable(names: readonly string[]): KvraftError | null {
  const name = names.find((each) => !isDeniable(each));
  if (name === undefined) return null;
  const reason = /^(auth|hello|quit|reset)$/.test(name)
    ? 'it needs no login'
    : name.endsWith('|help')
      ? 'it only prints help'
      : 'kvraft has no such Redis command';
  return new KvraftError('INVALID_ARGUMENT', `cannot deny ${name}: ${reason}`);
}
