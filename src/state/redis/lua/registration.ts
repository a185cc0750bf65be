/** What the code of a function library can use while it loads: `redis.register_function`, `redis.log` and a few constants. */
import { limits } from '../../../common/limits.ts';
import { INVALID_NAME, isValidName, sizeOfFunction, TOO_LARGE, type FunctionInfo } from '../libraries.ts';
import { beforeNul, FUNCTION, GLOBALS, type Lua, NIL, REGISTRY, TABLE, type Library } from './lua.ts';
import { fail } from './redis-library.ts';
import { api } from './sandbox.ts';
import { FLAGS } from './script-store.ts';

/** The indexes in the registry of the globals during a load, and of the callbacks by name. */
const LOAD_GLOBALS = 1;
const CALLBACKS = 2;

/** What the library that is loading has registered so far. */
export interface Loading {
  readonly functions: FunctionInfo[];
  bytes: number;
}

/** Prepares the base image. `protect` makes the table on top of the stack read-only, and reading a missing field an error. */
export function setUpRegistration(
  lua: Lua,
  redis: Library,
  loading: () => Loading | null,
  protect: () => void,
): void {
  lua.pushTable();
  lua.pushTable();
  lua.setFields(
    Object.fromEntries(Object.entries(redis).filter(([name]) => /^(log$|LOG_|REDIS_)/.test(name))),
  );
  lua.setFields({ register_function: () => register(lua, loading()) });
  protect();
  lua.setField('redis');
  lua.pushField('redis');
  lua.setField('server');
  protect();
  lua.do(api.lua_rawseti, REGISTRY, LOAD_GLOBALS);
}

/**
 * Runs the compiled library on top of the stack, and replaces it with the table of its callbacks. Returns the message if it fails.
 * Its globals are an empty table, which leads to those for loading, and afterwards to those of scripts.
 */
export function runLibrary(lua: Lua): string | null {
  lua.pushTable();
  lua.do(api.lua_rawseti, REGISTRY, CALLBACKS);
  lua.pushTable();
  lua.do(api.lua_rawgeti, REGISTRY, LOAD_GLOBALS);
  lua.setField('__index');
  lua.do(api.lua_insert, -2);
  lua.pushTable();
  lua.pushCopy(-3);
  lua.do(api.lua_setmetatable, -2);
  lua.freeze();
  lua.do(api.lua_setfenv, -2);
  if (lua.do(api.lua_pcall, 0, 0, 0) !== 0) {
    if (lua.type(-1) !== TABLE) return `ERR ${beforeNul(lua.stringOrNull(-1) ?? 'unknown error')}`;
    lua.pushField('err');
    return beforeNul(lua.stringOrNull(-1) ?? 'ERR unknown error');
  }
  lua.pushCopy(GLOBALS);
  lua.freeze();
  lua.setField('__index');
  lua.pop();
  lua.do(api.lua_rawgeti, REGISTRY, CALLBACKS);
  return null;
}

function register(lua: Lua, loading: Loading | null): number {
  if (loading === null) fail(lua, 'redis.register_function can only be called on FUNCTION LOAD command');
  if (lua.top < 1 || lua.top > 2) fail(lua, 'wrong number of arguments to redis.register_function');
  const info = lua.top === 1 ? namedArguments(lua) : positionalArguments(lua);
  if (!isValidName(info.name)) fail(lua, INVALID_NAME);
  lua.do(api.lua_rawgeti, REGISTRY, CALLBACKS);
  if (lua.pushField(info.name) !== NIL) fail(lua, 'Function already exists in the library');
  // Many functions can share one description in Lua, but each has a copy here.
  if ((loading.bytes += sizeOfFunction(info)) > limits.redisLibrariesBytesMax) fail(lua, TOO_LARGE);
  lua.pop();
  lua.pushCopy(-2);
  lua.setField(info.name);
  loading.functions.push(info);
  return 0;
}

/** Like `namedArguments`, this leaves the callback on top of the stack. */
function positionalArguments(lua: Lua): FunctionInfo {
  const name = lua.stringOrNull(1) ?? fail(lua, 'first argument to redis.register_function must be a string');
  if (lua.type(2) !== FUNCTION) fail(lua, 'second argument to redis.register_function must be a function');
  return { name, flags: 0, description: null };
}

function namedArguments(lua: Lua): FunctionInfo {
  if (lua.type(1) !== TABLE)
    fail(
      lua,
      'calling redis.register_function with a single argument is only applicable to Lua table (representing named arguments).',
    );
  const given = 'given to redis.register_function';
  let name: string | null = null;
  let description: string | null = null;
  let callbackKey: string | null = null;
  let flags = 0;
  for (lua.pushNil(); lua.next(); lua.pop()) {
    const key = lua.stringOrNull(-2) ?? fail(lua, `named argument key ${given} is not a string`);
    const argument = key.toLowerCase();
    const text = (): string =>
      lua.stringOrNull(-1) ?? fail(lua, `${argument} argument ${given} must be a string`);
    if (argument === 'function_name') name = text();
    else if (argument === 'description') description = text();
    else if (argument === 'flags') flags = flagsOf(lua);
    else if (argument !== 'callback') fail(lua, `unknown argument ${given}`);
    else if (lua.type(-1) === FUNCTION) callbackKey = key;
    else fail(lua, `callback argument ${given} must be a function`);
  }
  if (name === null) fail(lua, 'redis.register_function must get a function name argument');
  lua.pushField(callbackKey ?? fail(lua, 'redis.register_function must get a callback argument'));
  return { name, flags, description };
}

function flagsOf(lua: Lua): number {
  if (lua.type(-1) !== TABLE)
    fail(lua, 'flags argument to redis.register_function must be a table representing function flags');
  let flags = 0;
  for (let position = 1; lua.pushElement(position) !== NIL; position++) {
    const bit = FLAGS.indexOf(lua.stringOrNull(-1)?.toLowerCase() ?? '');
    if (bit < 0) fail(lua, 'unknown flag given');
    flags |= 1 << bit;
    lua.pop();
  }
  lua.pop();
  return flags;
}
