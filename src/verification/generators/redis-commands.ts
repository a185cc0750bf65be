/** Draws random Redis commands from the command table. They share a few keys and members, so most of them find data. */
import { VERSION } from '../../api/redis/rdb/format.ts';
import { encodeLibraries, encodePayload } from '../../api/redis/rdb/payload.ts';
import { collectionTypes } from '../../api/collections/commands.ts';
import type { Prng } from '../../base/prng.ts';
import { commandGroups } from '../../state/redis/table.ts';
import { xxh3 } from '../../state/redis/xxh3.ts';
import { bytesOf } from '../../base/byte-strings.ts';
import { redisSyntax, syntaxOf, type Dialect } from './redis-syntax.ts';

export interface RedisProfile {
  /** The groups of the command table to draw from. */
  readonly groups: readonly string[];
  /** The number of different members, which limits the size of a hash, set or sorted set. */
  readonly members: number;
  /** Members are padded to this length. Long ones fill several tree levels quickly. */
  readonly memberBytes: number;
  readonly hasOnlyIntegers: boolean;
  /** The probability that a command has a random mistake. */
  readonly mistakes: number;
  /** If true, keys and fields often expire within a fraction of a second. */
  readonly hasShortTtls?: boolean;
  /** Limits the commands and options to those of one server. */
  readonly dialect?: Dialect;
}

/** Each script calls the command in its arguments. */
const SCRIPTS = [
  'return redis.call(unpack(ARGV))',
  'return redis.pcall(unpack(ARGV))',
  'redis.setresp(3) return redis.call(unpack(ARGV))',
  'local reply = redis.pcall(unpack(ARGV)) return {type(reply), reply}',
];
/** The SHA-1 of the first two scripts. */
const SHAS = ['3c44b7a40779a5c68a6e3920550ff76660a813aa', 'b72d50ecdcafd5e07f3fca2060a111de46c547f9'];
const KEY_SCRIPTS = [
  'return {KEYS, ARGV, #KEYS}',
  "redis.call('set', KEYS[1], ARGV[1] or 0.1) return redis.call('incrbyfloat', KEYS[1], 1 / 3)",
  "return cjson.encode({redis.call('type', KEYS[1]).ok, tonumber(ARGV[1]) == 1, #ARGV})",
];

/** Two libraries have a function of the same name. */
const LIBRARIES = Object.entries({
  m1: "redis.register_function('call', function(_, args) return redis.call(unpack(args)) end)",
  s0: "redis.register_function{function_name = 'read', flags = {'no-writes'}, description = 'x', callback = function(_, args) return redis.pcall(unpack(args)) end}",
  m2: "redis.register_function('read', function(keys, args) return {#keys, #args} end)",
}).map(([name, source]) => `#!lua name=${name}\n${source}`);

/** The commands that fill the keys of a group. */
const GROWING: Readonly<Record<string, readonly string[]>> = {
  string: ['set'],
  bitmap: ['set', 'setbit'],
  hash: ['hset'],
  list: ['lpush', 'rpush'],
  set: ['sadd'],
  'sorted-set': ['zadd'],
  stream: ['xadd', 'xadd', 'xgroup|create', 'xreadgroup'],
  hyperloglog: ['pfadd'],
  geo: ['geoadd'],
};
/** These undo the work of many other commands. */
const RARE = new Set(['flushdb', 'flushall', 'select', 'script|flush', 'function|flush']);

const KEY_LETTERS = {
  string: 's',
  hash: 'h',
  list: 'l',
  set: 'e',
  'sorted-set': 'z',
  stream: 'x',
  hyperloglog: 'p',
  geo: 'g',
} as const;

const words = (text: string): string[] => text.split(' ');

const INTEGERS = words(
  '0 1 -1 127 128 -129 255 256 65536 2147483647 2147483648 -2147483649 4294967295 4294967296 9007199254740993 ' +
    '9223372036854775 4611686018427387904 9223372036854775806 9223372036854775807 -9223372036854775807 -9223372036854775808',
);
const FLOATS = words(
  '0.1 0.2 -0.5 1.5 3.0e3 .5 5. +7 -0 1e-7 1e15 1e17 1e21 1e22 123456789.123456789 0.000012345 1.7976931348623157e308 ' +
    '5e-324 9007199254740993 0x10 0x1.8p1 inf -inf +inf Infinity',
);
const JUNK = [
  ...['', ' ', ' 1', '1 ', 'a\r\nb'],
  ...words(
    'x 01 +1 -0 - + ( [ (1 (( * $ > ~ = # 1-1 1- -1-1 0-0 1-* 1.0 1e 1e400 1e-400 1e5000 nan 0x 9223372036854775808',
  ),
  ...words(
    '-9223372036854775809 18446744073709551615 18446744073709551616 18446744073709551615-18446744073709551615',
  ),
];
const ODD_MEMBERS = ['', ' ', 'A', 'nul\0byte', '\xff\xfe', 'a\r\nb', '-1', '01', '1.5', '*', '[a]'];
const keywordsIn = (pattern = ''): string[] | null => pattern.match(/\b[A-Z_]+\b/g);

/** 2100-01-01, in seconds. */
const FUTURE = 4_102_444_800;

type Draw = (generator: RedisCommands, args: string[]) => void;

export class RedisCommands {
  readonly profile: RedisProfile;
  readonly #prng: Prng;
  readonly #syntax: ReadonlyMap<string, string>;
  #keywords: readonly string[] | undefined;
  /** The last value of each string that a SET has named, so that comparisons often succeed. */
  readonly #values = new Map<string, string>();
  #lastString = '';
  /** What `#` repeats by. */
  #count = 1;
  /** The first part of the highest stream id so far. */
  #lastId = 0;

  constructor(prng: Prng, profile: Partial<RedisProfile> = {}) {
    this.#prng = prng;
    this.#syntax = profile.dialect === undefined ? redisSyntax : syntaxOf[profile.dialect];
    const others = Object.keys(commandGroups).filter(() => prng.chance(0.2));
    const members = this.#pick([4, 4, 12, 12, 40, 200, 600]);
    this.profile = {
      groups: [this.#pick(Object.keys(GROWING)), ...others],
      members,
      memberBytes: this.#pick([0, 0, 0, 0, 70, members > 40 ? 300 : 2_500]),
      hasOnlyIntegers: prng.chance(0.25),
      mistakes: this.#pick([0.02, 0.15, 0.5]),
      ...profile,
    };
  }

  /** The name and arguments of a random command. */
  next(name = this.#name(this.profile.groups)): string[] {
    const args = this.valid(name);
    while (this.#prng.chance(this.profile.mistakes)) this.#addMistake(args);
    return args;
  }

  /** Commands that fill the keys of one of the profile's groups. */
  growth(): string[][] {
    const group = this.#pick(this.profile.groups);
    const count = group === 'stream' ? 1 + this.#prng.below(Math.min(this.profile.members, 300)) : 3;
    if (group !== 'stream')
      return Array.from({ length: count }, () => this.valid(this.#pick(GROWING[group] ?? ['set'])));
    const key = this.#key('stream');
    return Array.from({ length: count }, () => ['xadd', key, this.#newId(), this.#member(), this.#value()]);
  }

  /** A command that follows its syntax. It can still fail, for example on a key of another type. */
  valid(name: string): string[] {
    const args = name.split('|').map((word) => this.#anyCase(word));
    const pattern = this.#syntax.get(name);
    if (pattern === undefined) throw new Error(`redis-syntax.ts has no pattern for ${name}`);
    let draw = RedisCommands.#compiled.get(pattern);
    if (draw === undefined) {
      draw = RedisCommands.#alternatives(pattern.match(/[()|?*+#~]|[^ ()|?*+#~]+/g) ?? []);
      RedisCommands.#compiled.set(pattern, draw);
    }
    draw(this, args);
    if (name === 'set') this.#values.set(args[1] as string, args[2] as string);
    return args;
  }

  static readonly #compiled = new Map<string, Draw>();

  /** Consumes the tokens up to and including the next unmatched `)`. */
  static #alternatives(tokens: string[]): Draw {
    const choices: Draw[][] = [[]];
    for (let token = tokens.shift(); token !== undefined && token !== ')'; token = tokens.shift()) {
      const word = token;
      const sequence = choices.at(-1) as Draw[];
      if (word === '|') choices.push([]);
      else if (word === '(') sequence.push(RedisCommands.#alternatives(tokens));
      else if ('?*+#~'.includes(word)) {
        const repeated = sequence.pop() as Draw;
        sequence.push((generator, args) => {
          for (let left = generator.#repetitions(word); left > 0; left--) repeated(generator, args);
        });
      } else sequence.push((generator, args) => generator.#addWord(word, args));
    }
    return (generator, args) => generator.#pick(choices).forEach((draw) => draw(generator, args));
  }

  #repetitions(suffix: string): number {
    const prng = this.#prng;
    if (suffix === '#') return this.#count;
    if (suffix === '?') return prng.below(2);
    if (suffix === '*') return this.#pick([0, 0, 1, 1, 1, 2, 2, 3]);
    return 1 + prng.below(suffix === '~' && prng.chance(0.4) ? this.profile.members : 3);
  }

  #addWord(word: string, args: string[]): void {
    if (word === 'command') {
      const inner = this.valid(this.#name(this.profile.groups.filter((group) => group !== 'scripting')));
      for (const arg of inner) args.push(arg);
    } else if (word === 'polygon') args.push(...this.#polygon());
    else if (!/^[a-z]/.test(word)) args.push(this.#anyCase(word));
    else args.push((this.#kinds[word] as () => string | number)().toString());
  }

  readonly #kinds: Readonly<Record<string, () => string | number>> = {
    key: () => this.#key(this.#pick(this.profile.groups)),
    string: () => (this.#lastString = this.#key('string')),
    hash: () => this.#key('hash'),
    list: () => this.#key('list'),
    set: () => this.#key('set'),
    zset: () => this.#key('sorted-set'),
    lexset: () => (this.#prng.chance(0.9) ? 'z2' : this.#key('sorted-set')),
    stream: () => this.#key('stream'),
    sketch: () => this.#key('hyperloglog'),
    geo: () => this.#key('geo'),
    numkeys: () => (this.#count = 1 + this.#prng.below(3)),
    numfields: () => (this.#count = this.#repetitions('~')),
    streams: () => {
      this.#count = this.#pick([1, 1, 2]);
      return 'STREAMS';
    },
    database: () => this.#pick([0, 0, 0, 1, 15, 16]),
    type: () => this.#pick(words('string hash list set zset stream ZSET none')),
    pattern: () =>
      this.#pick(words('* ** ? *1 [a-m]* [^l]? m1* *[0-3] ?\\1 [9-0]* *1*2 [ \\ m[]1] [\\]-a]* s0 *.')),
    weights: () => this.#pick(words('# s* h*->1 h*->m1 h*-> nosort')),
    payload: () => this.#payload(),
    member: () => this.#member(),
    value: () => this.#value(),
    operand: () => this.#operand(),
    digest: () => this.#anyCase(xxh3(bytesOf(this.#operand())).toString(16).padStart(16, '0')),
    integer: () => this.#sometimes(0.25, INTEGERS) ?? this.#prng.below(41) - 20,
    float: () => this.#sometimes(0.5, FLOATS) ?? (this.#prng.below(2_001) - 1_000) / 100,
    score: () => this.#score(),
    unique: () => this.#prng.uint32(),
    longitude: () => this.#degrees(180),
    latitude: () => this.#degrees(85.051_128_78),
    distance: () =>
      this.#sometimes(0.05, FLOATS) ?? this.#prng.float() * this.#pick([10, 300, 3_000, 30_000]),
    min: () => this.#sometimes(0.3, ['-inf']) ?? this.#pick(['', '(']) + this.#score(),
    max: () => this.#sometimes(0.3, ['+inf']) ?? this.#pick(['', '(']) + this.#score(),
    lexmin: () => this.#sometimes(0.3, ['-', '-', '+']) ?? this.#pick(['[', '(']) + this.#member(),
    lexmax: () => this.#sometimes(0.3, ['+', '+', '-']) ?? this.#pick(['[', '(']) + this.#member(),
    index: () =>
      this.#sometimes(0.05, INTEGERS) ?? (this.#prng.chance(0.5) ? this.#length() : -1 - this.#length()),
    length: () => this.#sometimes(0.03, INTEGERS) ?? this.#length(),
    count: () => this.#sometimes(0.05, INTEGERS) ?? this.#prng.below(8) - 2,
    size: () => this.#pick([1, 7, 50, 1_000]),
    width: () => this.#pick(['i', 'u']) + this.#pick([1, 2, 5, 8, 8, 16, 31, 32, 53, 63, 64]),
    position: () => this.#pick(['', '', '#']) + this.#prng.below(20),
    timeout: () => this.#pick(words('0 0.001 0.0001 1 1.5 1e3')),
    seconds: () => this.#sometimes(0.1, INTEGERS) ?? 1_000 * (1 + this.#prng.below(3)),
    ms: () =>
      this.#sometimes(0.1, INTEGERS) ??
      (this.profile.hasShortTtls === true
        ? 1 + this.#prng.below(300)
        : 1_000_000 + 250 * this.#prng.below(8)),
    date: () => this.#sometimes(0.1, INTEGERS) ?? FUTURE + this.#prng.below(3),
    datems: () => this.#sometimes(0.1, INTEGERS) ?? 1_000 * FUTURE + 250 * this.#prng.below(8),
    idle: () => this.#pick([0, 0, 0, 0, -1, 3, 1_000_000, 2_000_000]),
    exactly: () => '=',
    about: () => '~',
    newid: () => this.#sometimes(0.02, ['*']) ?? this.#newId(),
    id: () => this.#id(),
    first: () => this.#sometimes(0.5, ['-']) ?? this.#pick(['', '(']) + this.#id(),
    last: () => this.#sometimes(0.5, ['+']) ?? this.#pick(['', '(']) + this.#id(),
    group: () => this.#pick(['g', 'g', 'g', 'g2']),
    consumer: () => this.#pick(['c', 'c', 'c2', '']),
    script: () => this.#pick(SCRIPTS),
    library: () => this.#pick(LIBRARIES),
    libraries: () => encodeLibraries(LIBRARIES.filter(() => this.#prng.chance(0.5))),
    libraryname: () => this.#pick(['m1', 's0', 'm2']),
    function: () => this.#anyCase(this.#pick(['call', 'read'])),
    keyscript: () => this.#pick(KEY_SCRIPTS),
    sha: () => this.#anyCase(this.#pick(SHAS)),
  };

  #name(groups: readonly string[]): string {
    const group = groups.length === 0 ? 'string' : this.#pick(groups);
    const growing = GROWING[group];
    if (growing !== undefined && this.#prng.chance(0.25)) return this.#pick(growing);
    const { name } = this.#pick(commandGroups[group] ?? []);
    return !this.#syntax.has(name) || (RARE.has(name) && this.#prng.chance(0.7)) ? this.#name(groups) : name;
  }

  /** Usually a key that the group's commands have created. */
  #key(group: string): string {
    const own = (KEY_LETTERS as Readonly<Record<string, string>>)[group];
    const letter =
      own === undefined || this.#prng.chance(0.03) ? this.#pick(Object.values(KEY_LETTERS)) : own;
    return this.#sometimes(0.01, ODD_MEMBERS) ?? letter + this.#pick([0, 0, 0, 1, 1, 2]);
  }

  #member(): string {
    const { members, memberBytes, hasOnlyIntegers } = this.profile;
    const number = this.#prng.below(members);
    if (hasOnlyIntegers) return String(number);
    // A common prefix makes the keys in branches long.
    return (
      this.#sometimes(0.03, ODD_MEMBERS) ?? `m${number}`.padStart(number % 4 === 0 ? 0 : memberBytes, '.')
    );
  }

  #value(): string {
    const prng = this.#prng;
    if (prng.chance(0.4))
      return this.#sometimes(0.2, INTEGERS) ?? this.#sometimes(0.2, FLOATS) ?? String(prng.below(20));
    if (prng.chance(0.5)) return this.#member().slice(-300);
    return Array.from({ length: prng.below(12) }, () =>
      this.#pick(['a', 'b', 'c', '\x01', '\xff', '\x80']),
    ).join('');
  }

  /** Often the value of the key that the command has just named. */
  #operand(): string {
    return (this.#prng.chance(0.7) ? this.#values.get(this.#lastString) : undefined) ?? this.#value();
  }

  /** The number of vertices, and their coordinates. */
  #polygon(): string[] {
    const prng = this.#prng;
    const size = this.#pick([0.02, 6, 80]);
    const vertices = Array.from({ length: 3 + prng.below(4) }, () =>
      [0, 1].map(() => (prng.float() - 0.5) * size),
    );
    return [vertices.length, ...vertices.flat()].map(String);
  }

  /** A serialized value of any type. */
  #payload(): string {
    const members = [...new Set(Array.from({ length: this.#repetitions('~') }, () => this.#member()))];
    const makers = {
      string: () => [[this.#value()]],
      list: () => members.map(() => [this.#value()]),
      set: () => members.map((member) => [member]),
      hash: () => members.map((member) => [member, this.#value()]),
      zset: () => members.map((member) => [member, String(this.#prng.below(9) / 2)]),
      stream: () => [
        ...members.map((member, at) => ['entry', `0-${at + 1}`, member, this.#value()]),
        ['stream', `0-${members.length}`, String(members.length), '0-0'],
        ...['group g 0-1 1', 'consumer g c 2000 1000', 'delivered g c 0-1 1000 2'].map(words),
      ],
    };
    const type = this.#pick(['string', ...collectionTypes] as const);
    return encodePayload(
      { type, length: members.length, bytes: 0, version: VERSION.activeTimes },
      makers[type](),
    );
  }

  #score(): string {
    const prng = this.#prng;
    if (prng.chance(0.03)) return String((prng.float() - 0.5) * Number(`1e${prng.below(50) - 25}`));
    return this.#sometimes(0.08, FLOATS) ?? String((prng.below(this.profile.members) - 2) / 2);
  }

  /** Half of the coordinates are close to the middle or an edge of the map, so that small areas contain some. */
  #degrees(limit: number): number {
    const prng = this.#prng;
    const offset = prng.chance(0.02) ? 0 : prng.float() * this.#pick([0.01, 3, limit, limit]);
    return this.#pick([offset, -offset, limit - offset, offset - limit]);
  }

  #length(): number {
    return this.#prng.below(this.#prng.chance(0.6) ? 4 : this.profile.members + 3);
  }

  #newId(): string {
    if (this.#prng.chance(0.2)) return `${this.#lastId}-*`;
    return `${++this.#lastId}${this.#pick(['', '-0', '-0', '-*', '-1'])}`;
  }

  #id(): string {
    const back = this.#prng.below(this.#prng.chance(0.5) ? 6 : this.#lastId + 2);
    return `${Math.max(0, this.#lastId + 1 - back)}${this.#pick(['', '-0', '-0', '-1'])}`;
  }

  #addMistake(args: string[]): void {
    const prng = this.#prng;
    // Options are near the end, and a bulk command has hundreds of arguments before them.
    const at = Math.max(1, args.length - prng.below(Math.min(args.length, 12) + 1));
    const all = (this.#keywords ??= [...new Set(keywordsIn([...this.#syntax.values()].join(' ')))]);
    const own = keywordsIn(this.#syntax.get(args[0]?.toLowerCase() ?? '')) ?? all;
    const other = this.#pick(this.#pick([JUNK, JUNK, INTEGERS, FLOATS, own, own, all, [this.#key('')]]));
    const kind = prng.below(10);
    if (kind < 5) args.splice(at, 1, other);
    else if (kind < 7) args.splice(at, 0, other);
    else if (kind < 8) args.splice(at, 1);
    else if (kind < 9) args.splice(at);
    else args.push(...args.slice(at));
  }

  #anyCase(word: string): string {
    return this.#prng.chance(0.5) ? word.toUpperCase() : word.toLowerCase();
  }

  #sometimes(probability: number, values: readonly string[]): string | undefined {
    return this.#prng.chance(probability) ? this.#pick(values) : undefined;
  }

  #pick<T>(list: readonly T[]): T {
    return list[this.#prng.below(list.length)] as T;
  }
}
