/** The `redis` table, through which a script runs commands. */
import { RedisError, type Reply, type RespVersion } from '../../../api/redis/reply.ts';
import { COST, type ChargedScripts } from '../work.ts';
import { formatArgument, pushError, pushReply } from './conversions.ts';
import { beforeNul, type Library, type Lua, NUMBER, STRING, toLong } from './lua.ts';
import { sha1Of } from './script-store.ts';

/** What a script needs from the server. */
export interface ScriptHost {
  /** Runs a command. A failure is a `RedisError` that it returns; an exception ends the script, which cannot catch it. */
  call(args: string[], resp: RespVersion): Reply;
  /** Returns whether the caller is allowed to run a command, or null if the command does not exist. */
  isAllowed(args: string[]): boolean | null;
  /** Receives work as it accrues, in units of a few nanoseconds. It throws to end the script. */
  readonly charge: (work: number) => void;
  /** Receives the memory of the running script, in steps. It throws to end the script. */
  readonly setMemory: (bytes: number) => void;
  /** Like `charge`, for work that only servers without a cached result have to do. */
  chargeSaved(work: number): void;
  /** Follows the charge for compiling a script. */
  compiled(digest: string, work: number): void;
  readonly charged: ChargedScripts;
  /** False to compile the script even if it is cached, unless it is `charged`. */
  readonly usesCache: boolean;
  /** The cluster version. */
  readonly release: number;
  /** Returns the seed of `math.random`, which must be the same on every server. */
  seed(): number;
  /** Returns the work of the request so far in seconds, which stands in for processor time. */
  workSeconds(): number;
}

export interface RedisState {
  readonly host: ScriptHost;
  /** The version of RESP in which the script sees replies. */
  resp: RespVersion;
}

export function fail(lua: Lua, message: string): never {
  pushError(lua, `ERR ${message}`);
  lua.raise();
}

/** Returns the arguments as a command, or a message if they are not one. */
function commandOf(lua: Lua): string[] | string {
  const { top } = lua;
  if (top <= 0) return 'Please specify at least one argument for this redis lib call';
  const args: string[] = [];
  for (let index = 1; index <= top; index++) {
    const type = lua.type(index);
    if (type === STRING) args.push(lua.string(index));
    else if (type === NUMBER) args.push(formatArgument(lua, lua.number(index)));
    else return 'Lua redis lib command arguments must be strings or integers';
  }
  return args;
}

function call(lua: Lua, { host, resp }: RedisState, raisesErrors: boolean): number {
  const args = commandOf(lua);
  if (typeof args === 'string') {
    pushError(lua, `ERR ${args}`);
    return raisesErrors ? lua.raise() : 1;
  }
  const reply = host.call(args, resp);
  pushReply(lua, reply, resp);
  return raisesErrors && reply instanceof RedisError ? lua.raise() : 1;
}

/** Returns a function that passes its only argument, a string, to `push`. */
function replyHelper(push: (lua: Lua, text: string) => void): (lua: Lua) => number {
  return (lua) => {
    if (lua.top === 1 && lua.type(1) === STRING) push(lua, lua.string(1));
    else pushError(lua, 'ERR wrong number or type of arguments');
    return 1;
  };
}

function returning(value: boolean): (lua: Lua) => number {
  return (lua) => {
    lua.pushBoolean(value);
    return 1;
  };
}

export const redisLibrary = (current: () => RedisState): Library => ({
  call: (lua) => call(lua, current(), true),
  pcall: (lua) => call(lua, current(), false),
  error_reply: replyHelper((lua, text) =>
    pushError(lua, beforeNul(text.startsWith('-') ? text.slice(1) : text)),
  ),
  status_reply: replyHelper((lua) => {
    lua.pushTable();
    lua.pushCopy(1);
    lua.setField('ok');
  }),
  sha1hex(lua) {
    if (lua.top !== 1) fail(lua, 'wrong number of arguments');
    lua.spend(COST.hash);
    lua.pushString(sha1Of(lua.stringOrNull(1) ?? ''));
    return 1;
  },
  setresp(lua) {
    if (lua.top !== 1) fail(lua, 'redis.setresp() requires one argument.');
    const resp = toLong(lua.number(1));
    current().resp = resp === 2 || resp === 3 ? resp : fail(lua, 'RESP version must be 2 or 3.');
    return 0;
  },
  acl_check_cmd(lua) {
    const args = commandOf(lua);
    if (typeof args === 'string') fail(lua, args);
    lua.pushBoolean(
      current().host.isAllowed(args) ?? fail(lua, 'Invalid command passed to redis.acl_check_cmd()'),
    );
    return 1;
  },
  // The message is dropped: every server would log it, and again when it replays its log.
  log(lua) {
    if (lua.top < 2) fail(lua, 'redis.log() requires two arguments or more.');
    if (!lua.isNumber(1)) fail(lua, 'First argument must be a number (log level).');
    const level = toLong(lua.number(1));
    if (level < 0 || level > 3) fail(lua, 'Invalid debug level.');
    return 0;
  },
  // Every server runs the script, so all of its writes are replicated whatever it asks for.
  set_repl(lua) {
    if (lua.top !== 1) fail(lua, 'redis.set_repl() requires one argument.');
    const flags = toLong(lua.number(1));
    if (flags < 0 || flags > 3) {
      fail(lua, 'Invalid replication flags. Use REPL_AOF, REPL_REPLICA, REPL_ALL or REPL_NONE.');
    }
    return 0;
  },
  replicate_commands: returning(true),
  // Outside of a debugging session, these two do nothing in Redis either.
  breakpoint: returning(false),
  debug: () => 0,
  LOG_DEBUG: 0,
  LOG_VERBOSE: 1,
  LOG_NOTICE: 2,
  LOG_WARNING: 3,
  REPL_NONE: 0,
  REPL_AOF: 1,
  REPL_SLAVE: 2,
  REPL_REPLICA: 2,
  REPL_ALL: 3,
  REDIS_VERSION: '7.2.0',
  REDIS_VERSION_NUM: 0x07_02_00,
});
