/** The flags of a Redis command. A row gives them as one string of words, which the compiler checks. */

/** Every row starts with one of these. As in Redis, a fast command takes constant or logarithmic time. */
type Speed = 'fast' | 'slow';

/** Flags of Redis that COMMAND INFO reports. `loading` implies `stale`. Others, such as `write`, follow from the row's fields. */
type RedisFlag =
  /** MONITOR does not show it. */
  | 'admin'
  /** It needs no login, and no role can deny it. */
  | 'no_auth'
  /** A MULTI block refuses it. */
  | 'no_multi'
  | 'noscript'
  | 'loading'
  | 'stale'
  | 'allow_busy'
  | 'no_async_loading'
  | 'skip_slowlog';

/** The tips `nondeterministic_output` and `nondeterministic_output_order`. */
type Tip = 'random' | 'random_order';

/** ACL categories. All but the first two replace the category of the command's group, and `@none` only removes that. */
type Category =
  `@${'admin' | 'dangerous' | 'connection' | 'scripting' | 'list' | 'set' | 'sortedset' | 'none'}`;

/** The permissions that a command needs besides those on its keys and channels, unless an ACL rule allows it. Scripts can query them, so they are replicated behavior. */
type Requirement =
  /** It reads or writes all keys of the selected database. */
  | 'database'
  /** Together with `database`: it does so in every database. */
  | 'all_databases'
  /** The user must be allowed to read at least one key. */
  | 'any_key'
  /** It changes the function libraries: see `mayChangeLibraries`. */
  | 'libraries'
  /** The user must be an administrator, or have a role that allows it. */
  | 'manage';

/** What a command of the state machine does. */
type Effect =
  /** A write that changes nothing if the keys from which it takes its elements do not exist. */
  | 'poll'
  /** Programs add to a queue with it, so a blocked client on its key is proposed right behind it. */
  | 'fills_queue'
  /** A write that returns the old value, so INFO counts its key as a hit or miss. */
  | 'lookup'
  /** It reads the whole values of its keys, and nothing else. */
  | 'whole_values'
  /** Its first key gets another name or database, which loses none of its data. */
  | 'renames'
  /** Its first argument is the database for the commands after it. */
  | 'selects'
  /** Its first argument is a cursor over the keys. */
  | 'cursor';

/** When the port accepts a command, and how it runs it. */
type PortFlag =
  /** It replies at once and depends on no earlier reply, so it need not wait for the writes before it. A task that it returns does. */
  | 'instant'
  /** It runs as an `EagerStep`. */
  | 'eager'
  /** A MULTI block runs it at once instead of queuing it. */
  | 'unqueued'
  /** Like `no_multi`, for a command that lacks this flag in Redis. */
  | 'refused_in_multi'
  /** A RESP2 client can send it while it has subscriptions. */
  | 'subscribed'
  /** Its arguments can contain a password. */
  | 'credentials'
  /** A Sentinel port offers it too. All subcommands of a container must agree on this. */
  | 'sentinel'
  /** A public Sentinel runs it without a login. */
  | 'guest'
  /** Like `guest`, but only on a Sentinel port, because on a Redis port it describes the data. */
  | 'sentinel_guest';

export type Flag = Speed | RedisFlag | Tip | Category | Requirement | Effect | PortFlag;

type Words<Text> = Text extends `${infer First} ${infer Rest}` ? First | Words<Rest> : Text;

/** `Text`, if it is a speed followed by any number of flags. */
export type FlagText<Text extends string> = Text &
  (Speed | `${Speed} ${string}`) &
  (Words<Text> extends Flag ? unknown : never);

export const parseFlags = (text: string): ReadonlySet<Flag> => new Set(text.split(' ') as Flag[]);
