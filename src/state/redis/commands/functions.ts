/** FCALL and FUNCTION. A function runs like a script, from the image of its library; see docs/adr/0036-lua-scripts.md. */
import { copyText } from '../../../api/redis/encoding.ts';
import { RdbError } from '../../../api/redis/rdb/format.ts';
import { decodeLibraries, encodeLibraries } from '../../../api/redis/rdb/payload.ts';
import { map, OK, set, status, type Reply } from '../../../api/redis/reply.ts';
import { bytesOf } from '../../../base/byte-strings.ts';
import { limits } from '../../../common/limits.ts';
import { fail, option, type Args } from '../arguments.ts';
import { read, write, type Command } from '../command.ts';
import type { Database } from '../database.ts';
import { mayChangeLibraries } from '../dry-run.ts';
import { NO_KEYS } from '../key-spec.ts';
import {
  Catalog,
  INVALID_NAME,
  isValidName,
  TOO_LARGE,
  type FunctionInfo,
  type Library,
} from '../libraries.ts';
import type { Script } from '../lua/engine.ts';
import { digestOf, FLAGS, MODE } from '../lua/script-store.ts';
import { COST, costOfBytes } from '../work.ts';
import { matches } from './scanning.ts';
import {
  checkLength,
  compile,
  keyCountOf,
  killCommand,
  runScript,
  scriptCommand,
  type Table,
} from './scripts.ts';
import { subcommandSyntaxError } from './stream-groups.ts';

const changing = (
  name: string,
  arity: number,
  rule: 'enforced' | 'waived',
  change: (db: Database, args: Args) => Reply,
) =>
  write(name, arity, 'slow noscript libraries @scripting', rule, NO_KEYS, (db, args) => {
    const { permissions, release } = db.context;
    if (permissions !== null && !mayChangeLibraries(permissions, release) && !db.isGranted)
      throw db.deniedCommand(name, 'write');
    if (rule === 'enforced') db.requireMemory();
    return change(db, args);
  });

const callCommand = (name: string, table: Table, isReadOnly: boolean): Command =>
  scriptCommand(name, { hasText: false, isReadOnly, isFunction: true }, (db, args) => {
    const [library, { name, flags }] = db.catalog.find(args[1]) ?? fail('Function not found');
    const keyCount = keyCountOf(args, 'Bad number of keys provided');
    const mode = hasFlag(flags, 'no-writes')
      ? MODE.noWrites
      : hasFlag(flags, 'allow-oom')
        ? MODE.allowOom
        : MODE.writes;
    db.work.charge(COST.key);
    return runScript(db, table, scriptOf(library, name), mode, args, keyCount, isReadOnly);
  });

export const functionCommands = (table: Table): readonly Command[] => [
  callCommand('fcall', table, false),
  callCommand('fcall_ro', table, true),
  changing('function|load', -3, 'enforced', load),
  changing('function|restore', -3, 'enforced', restore),
  changing('function|delete', 3, 'waived', remove),
  changing('function|flush', -2, 'waived', flush),
  read('function|list', -2, 'slow noscript random_order @scripting', NO_KEYS, list),
  read('function|dump', 2, 'slow noscript @scripting', NO_KEYS, (db) => {
    db.work.charge(db.catalog.bytes);
    return encodeLibraries(db.catalog.libraries.map(({ code }) => code));
  }),
  read('function|stats', 2, 'slow noscript allow_busy random @scripting', NO_KEYS, ({ catalog }) => {
    const counts = map([
      'libraries_count',
      catalog.libraries.length,
      'functions_count',
      catalog.functionCount,
    ]);
    return map(['running_script', null, 'engines', map(['LUA', counts])]);
  }),
  killCommand('function|kill'),
];

const hasFlag = (flags: number, flag: string): boolean => (flags & (1 << FLAGS.indexOf(flag))) !== 0;

const digests = new WeakMap<Pick<Library, 'code'>, string>();

/** The source keeps its line numbers. Its digest differs from that of a script with the same source. */
function scriptOf(library: Pick<Library, 'code'>, functionName: string): Script {
  const { code } = library;
  let digest = digests.get(library);
  if (digest === undefined) digests.set(library, (digest = `library ${digestOf(code)}`));
  return { sha: functionName, isLibrary: true, digest, source: () => code.slice(code.indexOf('\n')) };
}

/** Splits a shebang line into words, whose ends can be quoted. */
function wordsOf(line: string): string[] {
  const word = /[ \t-\r]*(?![ \t-\r])(?:$|([^ \t-\r"']*)(?:"([^"\\]*)"|'([^'\\]*)')?(?=[ \t-\r]|$))/y;
  const words: string[] = [];
  while (word.lastIndex < line.length) {
    const [, start, double = '', single = ''] = word.exec(line) ?? fail('Invalid library metadata');
    if (start !== undefined) words.push(start + double + single);
  }
  return words;
}

const SHEBANG_BYTES_MAX = 1_024;

function nameOf(code: string): string {
  if (!code.startsWith('#!')) fail('Missing library metadata');
  const end = code.indexOf('\n');
  if (end < 0 || end > SHEBANG_BYTES_MAX) fail('Invalid library metadata');
  const [engine = '', ...options] = wordsOf(code.slice(0, end));
  let name: string | null = null;
  for (const word of options) {
    if (!/^name=/i.test(word)) fail(`Invalid metadata value given: ${word}`);
    if (name !== null) fail('Invalid metadata value, name argument was given multiple times');
    name = word.slice('name='.length);
  }
  if (!isValidName(name ?? fail('Library name was not given'))) fail(INVALID_NAME);
  if (option(engine) !== '#!lua') fail(`Engine '${engine.slice(2)}' not found`);
  const bytesMax = limits.redisLibraryNameBytesMax;
  return (name as string).length > bytesMax
    ? fail(`a library name can have at most ${bytesMax} bytes`)
    : (name as string);
}

/** Runs the code, and returns its library. `refuses` says whether its name is taken. */
function libraryOf(db: Database, given: string, refuses: (name: string) => boolean): Library {
  checkLength(given);
  db.work.charge(COST.hash + given.length);
  // The argument is a part of the whole request.
  const code = copyText(given);
  const name = nameOf(code);
  if (refuses(name)) fail(`Library '${name}' already exists`);
  const functions = compile(db, scriptOf({ code }, name));
  return functions.length === 0 ? fail('No functions registered') : { name, code, functions };
}

function catalogOf(db: Database, libraries: readonly Library[]): Catalog {
  const catalog = new Catalog(libraries);
  db.work.charge(COST.page + 5 * COST.element * (libraries.length + catalog.functionCount));
  return catalog.bytes > limits.redisLibrariesBytesMax ? fail(TOO_LARGE) : catalog;
}

/** The added libraries replace those with the same names. */
function joined(db: Database, { libraries }: Catalog, added: readonly Library[]): Catalog {
  const names = new Set(added.map(({ name }) => name));
  const kept = catalogOf(
    db,
    libraries.filter(({ name }) => !names.has(name)),
  );
  for (const { functions } of added)
    for (const { name } of functions)
      if (kept.find(name) !== undefined) fail(`Function ${name} already exists`);
  return catalogOf(db, [...kept.libraries, ...added]);
}

function load(db: Database, args: Args): Reply {
  const options = args.slice(2, -1);
  for (const each of options) if (option(each) !== 'replace') fail(`Unknown option given: ${each}`);
  const { catalog } = db;
  const library = libraryOf(
    db,
    args.at(-1) as string,
    (name) => options.length === 0 && catalog.get(name) !== undefined,
  );
  db.changedCatalog = joined(db, catalog, [library]);
  return library.name;
}

function restore(db: Database, args: Args): Reply {
  if (args.length > 4) subcommandSyntaxError(args);
  const policy = args.length === 4 ? option(args[3]) : 'append';
  if (!['append', 'replace', 'flush'].includes(policy))
    fail('Wrong restore policy given, value should be either FLUSH, APPEND or REPLACE.');
  let restored = new Catalog();
  const add = (code: string): void => {
    restored = joined(db, restored, [libraryOf(db, code, (name) => restored.get(name) !== undefined)]);
  };
  try {
    if (!decodeLibraries(bytesOf(args[2]), add, (bytes) => db.work.charge(costOfBytes(bytes))))
      fail('DUMP payload version or checksum are wrong');
  } catch (error) {
    throw error instanceof RdbError ? fail(error.detail) : error;
  }
  for (const { name } of policy === 'append' ? restored.libraries : [])
    if (db.catalog.get(name) !== undefined) fail(`Library ${name} already exists`);
  db.changedCatalog = policy === 'flush' ? restored : joined(db, db.catalog, restored.libraries);
  return OK;
}

/** A client of kvraft may already have deleted a library that an import has copied. */
function remove(db: Database, [, , name]: Args): Reply {
  const { catalog } = db;
  if (catalog.get(name) === undefined && !db.isImport) fail('Library not found');
  // A restore can have taken the libraries above their limit, which must not prevent this.
  db.work.charge(COST.element * (catalog.libraries.length + catalog.functionCount));
  db.changedCatalog = new Catalog(catalog.libraries.filter((library) => library.name !== name));
  return OK;
}

function flush(db: Database, args: Args): Reply {
  if (args.length > 3) subcommandSyntaxError(args);
  if (args.length === 3 && !['sync', 'async'].includes(option(args[2])))
    fail('FUNCTION FLUSH only supports SYNC|ASYNC option');
  db.changedCatalog = new Catalog();
  return OK;
}

const describe = ({ name, description, flags }: FunctionInfo): Reply =>
  map([
    'name',
    name,
    'description',
    description,
    'flags',
    set(FLAGS.filter((flag) => hasFlag(flags, flag)).map(status)),
  ]);

function list(db: Database, args: Args): Reply {
  let withCode = false;
  let pattern: string | null = null;
  for (let at = 2; at < args.length; at++) {
    const word = option(args[at]);
    if (word === 'withcode' && !withCode) withCode = true;
    else if (word === 'libraryname' && pattern === null)
      pattern = (args[++at] ?? fail('library name argument was not given')).toLowerCase();
    else fail(`Unknown argument ${args[at]}`);
  }
  db.work.charge(costOfBytes(db.catalog.bytes));
  return db.catalog.libraries
    .filter(({ name }) => matches(db, pattern ?? '*', name.toLowerCase()))
    .map(({ name, code, functions }) => {
      db.work.collect(withCode ? code.length : 0, 8 * functions.length);
      const fields = ['library_name', name, 'engine', 'LUA', 'functions', functions.map(describe)];
      return map(withCode ? [...fields, 'library_code', code] : fields);
    });
}
