/**
 * Compiles and runs Lua scripts as Redis does. The result and the work of a run depend only on the script, its
 * arguments, the replies of the host and the scripts that it has been charged for, never on what this engine has run or cached before.
 * See docs/adr/0036-lua-scripts.md.
 */
import { assert } from '../../../base/assert.ts';
import type { Reply } from '../../../api/redis/reply.ts';
import { supports } from '../../../common/releases.ts';
import { sizeOfFunction, type FunctionInfo } from '../libraries.ts';
import type { ChargedScripts } from '../work.ts';
import { Aborted } from '../aborted.ts';
import { bitLibrary } from './bit.ts';
import { defaultJsonSettings, type JsonSettings, pushCjson } from './cjson.ts';
import { cmsgpackLibrary } from './cmsgpack.ts';
import { errorReply, popReply } from './conversions.ts';
import { LibraryVariables } from './library-variables.ts';
import { beforeNul, GLOBALS, type Library, Lua, NIL, TABLE } from './lua.ts';
import { redisLibrary, type RedisState, type ScriptHost } from './redis-library.ts';
import { runLibrary, setUpRegistration, type Loading } from './registration.ts';
import { api, type Image, memoryFault } from './sandbox.ts';
import { baseLibrary, mathLibrary, type RandomState, stringLibrary } from './standard-library.ts';
import { structLibrary } from './struct.ts';

const CACHE_BYTES_MAX = 64 * 1024 * 1024;
/** WebAssembly memory cannot shrink, so an instance that has used more than this share of the retained memory is replaced. */
const INSTANCE_SHARE = 1 / 2;
const REMOVED_GLOBALS = ['dofile', 'loadfile', 'print', 'getfenv', 'setfenv', 'newproxy'];
const GC_COLLECT = 2;

/** The stack of an image holds the error handler, and the compiled script or the callbacks of a library. */
const HANDLER_INDEX = 1;

export interface Script {
  /** Names the script in errors. For a library, it is the function to call. */
  readonly sha: string;
  readonly isLibrary?: true;
  /** Identifies the source in the cache. */
  readonly digest: string;
  /** Returns the Lua source. It is only called if the script is not cached. */
  source(): string;
}

interface Compiled {
  readonly image: Image;
  readonly work: number;
  /** What a library has registered. */
  readonly functions: readonly FunctionInfo[];
  /** Null for a script. */
  readonly variables: LibraryVariables | null;
}

interface Run extends RedisState, RandomState {
  json: JsonSettings | null;
  /** The message of an uncaught error, and its position if it has one. */
  failure: { readonly message: string; readonly position: string | null } | null;
}

const sizeOf = ({ image, functions }: Compiled): number =>
  functions.reduce((sum, info) => sum + sizeOfFunction(info), image.statics.length + image.heap.length);

export class LuaEngine {
  /** Lowers the size of the cache between requests. It affects no result. */
  retainedBytesMax = Infinity;
  readonly #wasm: Uint8Array;
  #instance: Lua | null;
  /** Least recently charged first. */
  readonly #cache = new Map<string, Compiled>();
  readonly #cacheBytesMax: number;
  #cacheBytes = 0;
  #newest: Compiled | null = null;
  #run: Run | null = null;
  #loading: Loading | null = null;

  /** `cacheBytesMax` affects the charged work, so it must be the same on all servers. */
  constructor(wasm: Uint8Array, cacheBytesMax = CACHE_BYTES_MAX) {
    this.#cacheBytesMax = cacheBytesMax;
    this.#wasm = wasm;
    this.#instance = this.#instantiate();
  }

  /** All instances behave the same, and can run each other's images. */
  #lua(): Lua {
    return (this.#instance ??= this.#instantiate());
  }

  #instantiate(): Lua {
    return new Lua(this.#wasm, (lua) => this.#setUp(lua));
  }

  /** Compiles a new script, and charges all of the work. Returns the functions of a library. Throws a `RedisError` if it is invalid. */
  check(
    script: Script,
    { charge, charged, setMemory }: Pick<ScriptHost, 'charge' | 'charged' | 'setMemory'>,
  ): readonly FunctionInfo[] {
    // Even if it is cached, so that the work limit is reached at the same point on every server.
    const compiled = this.#compile(script, charge, setMemory);
    this.#keep(script, compiled, charged);
    return compiled.functions;
  }

  /**
   * Runs a script that `check` has accepted on some server. Throws `Aborted` if it exceeds a limit. An exception
   * from the host passes through.
   */
  run(script: Script, keys: readonly string[], args: readonly string[], host: ScriptHost): Reply {
    const compiled = this.#load(script, host);
    const lua = this.#lua();
    const run: Run = { host, resp: 2, random: null, seed: () => host.seed(), json: null, failure: null };
    this.#run = run;
    try {
      return lua.run(compiled.image, host.charge, () => {
        lua.reportMemoryTo(host.setMemory);
        if (script.isLibrary) {
          lua.pushField(script.sha);
          lua.pushStrings(keys);
          lua.pushStrings(args);
        } else this.#setArguments(keys, args);
        const isOk = lua.do(api.lua_pcall, script.isLibrary ? 2 : 0, 1, HANDLER_INDEX) === 0;
        const { release } = host;
        const changed = supports(release, 'constantLibraries')
          ? compiled.variables?.changedIn(lua)
          : undefined;
        if (changed !== undefined) throw changedLibrary(script.sha, changed, run.failure);
        if (isOk) return popReply(lua, { resp: run.resp, release });
        if (run.failure === null) {
          const message = beforeNul(lua.stringOrNull(-1) ?? 'execution failure').slice(0, 100);
          return errorReply(`ERR Error running script ${script.sha}, ${message}`);
        }
        const { message, position } = run.failure;
        return errorReply(position === null ? message : `${message} script: ${script.sha}, on ${position}.`);
      });
    } finally {
      this.#run = null;
      if (lua.touchedBytes > INSTANCE_SHARE * Math.min(CACHE_BYTES_MAX, this.retainedBytesMax))
        this.#instance = null;
    }
  }

  /** Charges the compilation once per request, even if it is cached, so that cache misses stay within the work limit. */
  #load(script: Script, host: ScriptHost): Compiled {
    const cached = this.#cache.get(script.digest);
    if (host.charged.digests.has(script.digest)) {
      assert(cached !== undefined, 'a charged script is cached');
      return cached;
    }
    const isReused = cached !== undefined && host.usesCache;
    if (isReused) host.chargeSaved(cached.work);
    const compiled = isReused ? cached : this.#compile(script, host.charge);
    host.compiled(script.digest, compiled.work);
    this.#keep(script, compiled, host.charged);
    return compiled;
  }

  /** The image of a library is taken after its code has run. */
  #compile(script: Script, charge: (work: number) => void, setMemory?: ScriptHost['setMemory']): Compiled {
    const lua = this.#lua();
    const source = script.source();
    let work = 0;
    const count = (spent: number): void => {
      work += spent;
      charge(spent);
    };
    const functions: FunctionInfo[] = [];
    const image = lua.run(lua.baseImage, count, () => {
      if (!lua.compile(source, script.isLibrary ? '@user_function' : '@user_script'))
        return `compiling ${script.isLibrary ? 'function' : 'script (new function)'}: ${beforeNul(lua.stringOrNull(-1) ?? '')}`;
      if (script.isLibrary) {
        if (setMemory !== undefined) lua.reportMemoryTo(setMemory);
        const failure = this.#register(lua, functions);
        if (failure !== null) return `registering functions: ${failure}`;
      }
      lua.do(api.lua_gc, GC_COLLECT, 0);
      return lua.capture();
    });
    if (typeof image === 'string') throw errorReply(`ERR Error ${image}`);
    const variables = script.isLibrary ? new LibraryVariables(image, lua.pointer(-1)) : null;
    return { image, work, functions, variables };
  }

  #register(lua: Lua, functions: FunctionInfo[]): string | null {
    this.#loading = { functions, bytes: 0 };
    try {
      return runLibrary(lua);
    } finally {
      this.#loading = null;
    }
  }

  /** Caches a script that was just charged. The charged scripts are the newest ones and fit, so none is evicted. */
  #keep({ digest }: Script, compiled: Compiled, charged: ChargedScripts): void {
    const bytes = sizeOf(compiled);
    if (charged.bytes + bytes > this.#cacheBytesMax) charged.clear();
    charged.digests.add(digest);
    charged.bytes += bytes;
    if (compiled === this.#newest) return;
    this.#newest = compiled;
    this.#evict(digest);
    const bytesMax = Math.max(charged.bytes, Math.min(this.#cacheBytesMax, this.retainedBytesMax));
    for (const oldest of this.#cache.keys()) {
      if (this.#cacheBytes + bytes <= bytesMax) break;
      this.#evict(oldest);
    }
    this.#cache.set(digest, compiled);
    this.#cacheBytes += bytes;
  }

  #evict(digest: string): void {
    const compiled = this.#cache.get(digest);
    this.#cache.delete(digest);
    if (compiled !== undefined) this.#cacheBytes -= sizeOf(compiled);
  }

  #setArguments(keys: readonly string[], args: readonly string[]): void {
    const lua = this.#lua();
    lua.pushCopy(GLOBALS);
    lua.pushStrings(keys);
    lua.setField('KEYS');
    lua.pushStrings(args);
    lua.setField('ARGV');
    lua.freeze();
    lua.pop();
  }

  #current(): Run {
    if (this.#run === null) throw memoryFault();
    return this.#run;
  }

  /** Opens the libraries, and leaves the error handler on the stack. */
  #setUp(lua: Lua): void {
    const current = (): Run => this.#current();
    for (const open of [api.luaopen_base, api.luaopen_table, api.luaopen_string, api.luaopen_math])
      lua.do(open);
    lua.do(api.lua_settop, 0);
    lua.pushFunction(() => this.#recordFailure());

    lua.pushCopy(GLOBALS);
    lua.setFields(baseLibrary);
    for (const name of REMOVED_GLOBALS) {
      lua.pushNil();
      lua.setField(name);
    }
    const libraries: Record<string, Library> = {
      coroutine: {},
      table: {},
      string: stringLibrary,
      math: mathLibrary(current),
      bit: bitLibrary(),
      struct: structLibrary,
      cmsgpack: cmsgpackLibrary,
      redis: redisLibrary(current),
      os: { clock: () => (lua.pushNumber(current().host.workSeconds()), 1) },
    };
    for (const [name, library] of Object.entries(libraries)) {
      if (lua.pushField(name) === NIL) {
        lua.pop();
        lua.pushTable();
      }
      lua.setFields(library);
      lua.freeze();
      lua.setField(name);
    }
    lua.pushField('redis');
    lua.setField('server');
    pushCjson(lua, () => (current().json ??= defaultJsonSettings()));
    lua.freeze();
    lua.setField('cjson');

    refuseMissingFields(lua);
    lua.pushString('');
    lua.do(api.lua_getmetatable, -1);
    lua.freeze();
    lua.do(api.lua_settop, HANDLER_INDEX);
    const protect = (): void => {
      refuseMissingFields(lua);
      lua.freeze();
    };
    setUpRegistration(lua, redisLibrary(current), () => this.#loading, protect);
  }

  /** The handler of uncaught errors. It runs before the stack unwinds, and so can find the position. */
  #recordFailure(): number {
    const lua = this.#lua();
    const caller = lua.frame(1);
    const frame = caller?.isNative === true ? lua.frame(2) : caller;
    let message: string;
    if (lua.type(1) === TABLE) {
      lua.pushField('err');
      message = lua.stringOrNull(-1) ?? 'ERR unknown error';
    } else {
      lua.pushCopy(GLOBALS);
      lua.pushField('tostring');
      lua.pushCopy(1);
      lua.do(api.lua_call, 1, 1);
      message = `ERR ${lua.stringOrNull(-1)}`;
    }
    const position = frame === null ? null : `${frame.source}:${frame.line}`;
    this.#current().failure = { message: beforeNul(message), position };
    return 1;
  }
}

const changedLibrary = (name: string, variable: string, failure: Run['failure']): Aborted =>
  new Aborted(
    `ERR the function ${name} changed ${variable}, a local variable of its library, so the request was not executed: ` +
      'kvraft cannot keep such a change for later calls. Declare the variable inside the function, or keep its value in a key' +
      (failure === null ? '' : `. The function also failed: ${failure.message}`),
  );

/** Applies to the table on top of the stack. */
function refuseMissingFields(lua: Lua): void {
  lua.pushTable();
  lua.setFields({ __index: refuseGlobal });
  lua.freeze();
  lua.do(api.lua_setmetatable, -2);
}

function refuseGlobal(lua: Lua): number {
  if (lua.top !== 2) lua.error('Wrong number of arguments to luaProtectedTableError');
  const name =
    lua.stringOrNull(2) ?? lua.error('Second argument to luaProtectedTableError must be a string or number');
  lua.error(`Script attempted to access nonexistent global variable '${beforeNul(name)}'`);
}
