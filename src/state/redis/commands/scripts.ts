/** EVAL, its variants and SCRIPT. Every server runs a script when it applies the log, unless it is read-only; see `lua/engine.ts`. */
import { DEFAULT_DATABASES } from '../../../api/redis/request.ts';
import { type Args, fail, integer, option } from '../arguments.ts';
import { limits } from '../../../common/limits.ts';
import { logged, read, runCommand, type Command } from '../command.ts';
import type { Database } from '../database.ts';
import { countedKeys, NO_KEYS } from '../key-spec.ts';
import { denialOf } from '../dry-run.ts';
import type { LuaEngine, Script } from '../lua/engine.ts';
import { luaEngine } from '../lua/load.ts';
import type { ScriptHost } from '../lua/redis-library.ts';
import * as store from '../lua/script-store.ts';
import { OK, RedisError, type Reply, status } from '../../../api/redis/reply.ts';
import type { StoredScript } from '../state.ts';
import { findServerCommand } from './server-in-scripts.ts';
import { COST, costOfBytes, UNITS_PER_MS } from '../work.ts';

/** The lookups of the command table, which cannot be imported because it contains these commands. */
export interface Table {
  readonly find: (args: readonly string[]) => Command | RedisError | null;
  readonly rowOf: (args: readonly string[]) => Command | undefined;
}

const { FLAGS, MODE } = store;

// Scripts see which names these two lists have, so they are replicated behavior and do not follow the table of the port.

/** Commands that Redis knows and refuses in scripts. Most of them belong to a connection. */
// prettier-ignore
const NOT_IN_SCRIPTS = new Set([
  'acl', 'auth', 'client', 'cluster', 'config', 'debug', 'discard', 'eval', 'eval_ro', 'evalsha', 'evalsha_ro', 'exec', 'fcall',
  'fcall_ro', 'function', 'hello', 'monitor', 'multi', 'psubscribe', 'punsubscribe', 'quit', 'reset', 'role', 'save',
  'script', 'shutdown', 'ssubscribe', 'subscribe', 'sunsubscribe', 'unsubscribe', 'unwatch', 'watch',
]);

/** The other commands of the port, as `name|first argument`. */
const OF_THE_PORT =
  /^(bgrewriteaof|command|info|lastsave|latency|module|pubsub|readonly|readwrite|replconf|slowlog|sync|wait|waitaof)\||^(memory|object|xgroup|xinfo)\|help$|^memory\|purge$/;

/** The name of a server's own request. `findCommand` refuses a name with `|`, so no client or script can send it. */
const KEEP = 'script|keep';

/** Stores what a script that has run outside the log leaves behind: its text, the mark that it was used, or its cursors. */
export type KeepCommand = readonly string[];

export const isKeepCommand = (args: readonly string[]): boolean => args[0] === KEEP;

/** Without the text, it marks the script as used. */
export function keepScript(db: Database, [, sha = '', text]: readonly string[]): Reply {
  const script = store.findScript(db, sha);
  if (script !== null) store.markUsed(db, sha, script);
  else if (text !== undefined) add(db, sha, text, store.EVALUATED);
  return OK;
}

/** An invalid shebang line can have the flag too. Its script fails wherever it runs. */
const hasNoWritesFlag = (text: string): boolean =>
  text.startsWith('#!') && text.slice(0, Math.max(0, text.indexOf('\n'))).includes('no-writes');

/** Whether a command runs a script that cannot write. `scriptOf` looks up a stored script. */
export function isReadOnlyScript(
  { script }: Command,
  [, given = '']: readonly string[],
  scriptOf: (sha: string) => StoredScript | null,
): boolean {
  if (script === undefined) return false;
  // Another server may have replaced a function, so its flags cannot decide this.
  if (script.isReadOnly || script.isFunction) return script.isReadOnly;
  return script.hasText ? hasNoWritesFlag(given) : scriptOf(given.toLowerCase())?.mode === MODE.noWrites;
}

/** Splits a script into its mode and its Lua source. The source keeps its line numbers. */
function parseShebang(text: string): { mode: string; source: string } {
  if (!text.startsWith('#!')) return { mode: MODE.plain, source: text };
  const end = text.indexOf('\n');
  if (end < 0) fail('Invalid script shebang');
  const [engine, ...options] = text.slice(0, end).match(/[^ \t-\r]+/g) ?? [];
  if (engine !== '#!lua') fail(`Unexpected engine in script shebang: ${engine}`);
  let mode: string = MODE.writes;
  for (const part of options) {
    if (!part.startsWith('flags=')) fail(`Unknown lua shebang option: ${part}`);
    for (const flag of part === 'flags=' ? [] : part.slice('flags='.length).split(',')) {
      if (!FLAGS.includes(flag)) fail(`Unexpected flag in script shebang: ${flag}`);
      if (flag === 'no-writes') mode = MODE.noWrites;
      else if (flag === 'allow-oom' && mode === MODE.writes) mode = MODE.allowOom;
    }
  }
  return { mode, source: text.slice(end) };
}

export function checkLength({ length }: string): void {
  const bytesMax = limits.redisScriptTextBytesMax;
  if (length > bytesMax) fail(`a script of ${length} bytes exceeds the limit of ${bytesMax}`);
}

function shaOf(db: Database, text: string): string {
  checkLength(text);
  db.work.charge(COST.hash + costOfBytes(text.length));
  return store.sha1Of(text);
}

/** The share of a request's memory limit that compiled scripts can keep between requests. */
const RETAINED_SHARE = 1 / 4;

function engineOf({ work: { pulse, settings } }: Database): LuaEngine {
  const engine = luaEngine(pulse, settings.redisScriptBytesMax);
  engine.retainedBytesMax = RETAINED_SHARE * settings.redisRequestMemoryBytesMax;
  return engine;
}

/** See `LuaEngine.check`. */
export const compile = (db: Database, script: Script): ReturnType<LuaEngine['check']> =>
  engineOf(db).check(script, {
    charge: (work) => db.work.charge(work),
    setMemory: (bytes) => db.work.memory.setScript(bytes),
    charged: db.work.scripts,
  });

/** Compiles a script that is not stored yet, and stores it. */
function add(db: Database, sha: string, text: string, pool: store.Pool): StoredScript {
  db.work.charge(COST.hash + text.length);
  const { mode, source } = parseShebang(text);
  const script = { mode, pool, isUsed: false, digest: store.digestOf(source) };
  compile(db, { sha, digest: script.digest, source: () => source });
  store.addScript(db, sha, source, script);
  if (mode !== MODE.plain) store.setShebang(db, sha, text.slice(0, -source.length));
  return script;
}

function refuse(args: readonly string[], found: ReturnType<Table['find']>): never {
  if (found instanceof RedisError && found.message.startsWith('ERR wrong number'))
    fail('Wrong number of args calling Redis command from script');
  if (NOT_IN_SCRIPTS.has(option(args[0]))) fail('This Redis command is not allowed from script');
  fail('Unknown Redis command called from script');
}

/** See `ScriptHost.isAllowed`. */
function isAllowed(db: Database, command: Command | undefined, args: readonly string[]): boolean | null {
  const { permissions, release } = db.context;
  const name = option(args[0]);
  if (db.databases > DEFAULT_DATABASES && command?.flags.has('all_databases') === true)
    db.work.charge(COST.element * db.databases);
  const isKnown =
    command !== undefined ||
    NOT_IN_SCRIPTS.has(name) ||
    name === 'bgsave' ||
    OF_THE_PORT.test(`${name}|${option(args[1])}`);
  return isKnown ? permissions === null || denialOf(permissions, db, command, args, release) === null : null;
}

function hostOf(db: Database, { find, rowOf }: Table): ScriptHost {
  const original = (args: readonly string[]): readonly string[] | null =>
    db.context.permissions === null ? args : db.context.permissions.withOriginalName(args);
  return {
    call(given, resp) {
      try {
        const args = original(given) ?? refuse([], null);
        const command = find(args) ?? findServerCommand(args);
        if (command === null || command instanceof RedisError || command.isScripting) refuse(args, command);
        if (db.isInReadOnlyScript && command.access !== 'read')
          fail('Write commands are not allowed from read-only scripts.');
        db.resp = resp;
        return runCommand(db, command, args);
      } catch (error) {
        if (!(error instanceof RedisError)) throw error;
        db.work.charge(COST.error);
        if (!error.message.startsWith('NOPERM ')) return error;
        return new RedisError(error.message.replace('NOPERM', 'ERR ACL failure in script:'));
      }
    },
    isAllowed(given) {
      db.work.charge(COST.error);
      const args = original(given);
      return args === null ? null : isAllowed(db, rowOf(args), args);
    },
    charge: (work) => db.work.charge(work),
    setMemory: (bytes) => db.work.memory.setScript(bytes),
    chargeSaved: (work) => db.work.chargeSaved(work),
    compiled: (digest, work) => db.work.compiled(digest, work),
    charged: db.work.scripts,
    usesCache: db.context.usesScriptCache !== false,
    release: db.context.release,
    seed: () => db.random.uint32(),
    workSeconds: () => db.work.used / (1_000 * UNITS_PER_MS),
  };
}

export function keyCountOf(args: Args, message?: string): number {
  const keyCount = integer(args[2], message);
  if (keyCount > args.length - 3) fail(`Number of keys can't be greater than number of args`);
  return keyCount < 0 ? fail(`Number of keys can't be negative`) : keyCount;
}

function evaluate(db: Database, args: Args, table: Table, hasText: boolean, isReadOnly: boolean): Reply {
  if (!hasText && args[1].length !== 40) throw noScript();
  const keyCount = keyCountOf(args);
  const sha = hasText ? shaOf(db, args[1]) : args[1].toLowerCase();
  let script = store.findScript(db, sha);
  const isLocal = db.context.isLocal === true;
  if (script === null) {
    if (!hasText) throw noScript();
    // Outside the log, this lasts only until the end of the request.
    script = add(db, sha, args[1], store.EVALUATED);
    if (isLocal) (db.scripts ??= []).push([KEEP, sha, args[1]]);
  } else if (!isLocal) store.markUsed(db, sha, script);
  else if (store.needsMark(db, script)) (db.scripts ??= []).push([KEEP, sha]);
  const code = { sha, digest: script.digest, source: () => store.sourceOf(db, sha) };
  return runScript(db, table, code, script.mode, args, keyCount, isReadOnly);
}

/** Runs a script or a function in its `MODE`, with the arguments of EVAL or FCALL. */
export function runScript(
  db: Database,
  table: Table,
  script: Script,
  mode: string,
  args: Args,
  keyCount: number,
  isReadOnly: boolean,
): Reply {
  if (isReadOnly && (mode === MODE.writes || mode === MODE.allowOom))
    fail('Can not execute a script with write flag using *_ro command.');
  if (mode === MODE.writes) db.requireMemory();

  const { index, resp, blocked } = db;
  db.isInScript = true;
  db.isInReadOnlyScript = isReadOnly || db.context.isLocal === true || mode === MODE.noWrites;
  db.quota.beginScript(mode === MODE.plain ? null : mode === MODE.writes ? 'enforced' : 'waived');
  try {
    return engineOf(db).run(script, args.slice(3, 3 + keyCount), args.slice(3 + keyCount), hostOf(db, table));
  } finally {
    db.isInScript = db.isInReadOnlyScript = false;
    db.quota.endScript();
    // SELECT lasts until the end of the script, and a blocking command returns at once.
    db.index = index;
    db.resp = resp;
    db.blocked = blocked;
  }
}

const noScript = (): RedisError => new RedisError('NOSCRIPT No matching script. Please use EVAL.');

function load(db: Database, [, , text]: Args): Reply {
  const sha = shaOf(db, text);
  const script = store.findScript(db, sha);
  if (script === null) add(db, sha, text, store.LOADED);
  else if (script.pool === store.EVALUATED) store.moveToLoaded(db, sha, script);
  return sha;
}

function show(db: Database, [, , given]: Args): Reply {
  const sha = given.toLowerCase();
  const script = store.findScript(db, sha);
  const text = script && store.textOfScript(db, sha, script);
  if (text === null) throw new RedisError('NOSCRIPT No matching script.');
  return text;
}

function flush(db: Database, args: Args): Reply {
  if (args.length > 3 || (args.length === 3 && !['sync', 'async'].includes(option(args[2])))) {
    fail('SCRIPT FLUSH only support SYNC|ASYNC option');
  }
  db.requireAll('write');
  store.removeAllScripts(db);
  return OK;
}

const HELP = [
  'SCRIPT <subcommand> [<arg> [value] [opt] ...]. Subcommands are:',
  'EXISTS <sha1> [<sha1> ...]',
  '    Return 1 for each script that is stored, and 0 for each that is not.',
  'FLUSH [ASYNC|SYNC]',
  '    Remove all scripts from all servers.',
  'KILL',
  '    Always fails: a script stops by itself at its work limit, and its writes are discarded.',
  'LOAD <script>',
  '    Store a script without running it, and return its SHA-1.',
  'SHOW <sha1>',
  '    Return the text of a stored script.',
  'HELP',
  '    Print this help.',
];

const EVAL_FLAGS = 'slow noscript stale any_key @scripting';

/** See `isReadOnlyScript` for those that need no log. */
export function scriptCommand(
  name: string,
  script: NonNullable<Command['script']>,
  run: Command['run'],
): Command {
  const { isReadOnly } = script;
  const flags = isReadOnly ? EVAL_FLAGS : (`${EVAL_FLAGS} fills_queue` as const);
  const keys = countedKeys(2, isReadOnly ? 'RO access' : 'RW access update');
  return { ...logged(name, -3, flags, keys, run), script };
}

const evalCommand = (name: string, table: Table, script: NonNullable<Command['script']>): Command =>
  scriptCommand(name, script, (db, args) => evaluate(db, args, table, script.hasText, script.isReadOnly));

export const killCommand = (name: string): Command =>
  read(name, 2, 'slow noscript allow_busy @scripting', NO_KEYS, () => {
    throw new RedisError('NOTBUSY No scripts in execution right now.');
  });

export const scriptCommands = (table: Table): readonly Command[] => [
  evalCommand('eval', table, { hasText: true, isReadOnly: false }),
  evalCommand('eval_ro', table, { hasText: true, isReadOnly: true }),
  evalCommand('evalsha', table, { hasText: false, isReadOnly: false }),
  evalCommand('evalsha_ro', table, { hasText: false, isReadOnly: true }),
  logged('script|load', 3, 'slow noscript stale any_key @scripting', NO_KEYS, load),
  logged('script|flush', -2, 'slow noscript database @scripting', NO_KEYS, flush),
  read('script|exists', -3, 'slow noscript @scripting', NO_KEYS, (db, args) =>
    args.slice(2).map((sha) => Number(store.findScript(db, sha.toLowerCase()) !== null)),
  ),
  killCommand('script|kill'),
  read('script|help', 2, 'slow loading @scripting', NO_KEYS, () => HELP.map(status)),
  read('script|show', 3, 'slow noscript stale @scripting', NO_KEYS, show),
];
