/**
 * The accepted differences between kvraft's data commands and those of the `originals`, by title. This is the only list of them: the
 * documentation shows the same texts. The tester fails on any other difference.
 */
import { limits } from '#dist/common/limits.js';
import { option } from '#dist/state/redis/arguments.js';
import { keysOf } from '#dist/state/redis/command.js';
import { NO_KEYS } from '#dist/state/redis/key-spec.js';
import { formatDouble, parseInt64 } from '#dist/api/redis/numbers.js';
import { rowOf, type Args } from './endpoints.ts';
import { isError, isNull, mapScalars } from './frames.ts';
import type { Dialect } from '#dist/verification/generators/redis-syntax.js';
import type { Frame } from '#dist/verification/sim/redis/resp-frames.js';

export interface Difference {
  readonly text: string;
  /** True for a command that the tester must not send. `name` is that of its row in the command table. */
  readonly avoids?: (name: string, args: Args, dialect: Dialect) => boolean;
  /** Returns a function that removes the difference from both replies, or false if the command is not affected. */
  readonly masks?: (name: string, args: Args, dialect: Dialect) => false | ((reply: Frame) => Frame);
}

const integer = (text: string | undefined): number => Number(parseInt64(text ?? '') ?? NaN);

/** The integers that follow any of these options. */
const valuesAfter = (args: Args, ...options: readonly string[]): number[] =>
  args.filter((_, at) => options.includes(option(args[at - 1]))).map(integer);

const hasOption = (args: Args, ...options: readonly string[]): boolean =>
  args.some((arg) => options.includes(option(arg)));

/** The times to live that a command may set, in milliseconds. */
export function relativeTtls(name: string, args: Args): number[] {
  if (name === 'restore') return hasOption(args, 'absttl') ? [] : [integer(args[2])];
  if (/^(set|getex|msetex|increx|h[gs]etex)$/.test(name))
    return [...valuesAfter(args, 'ex').map((seconds) => 1_000 * seconds), ...valuesAfter(args, 'px')];
  return /^h?p?(setex|expire)$/.test(name) ? [integer(args[2]) * (/^h?p/.test(name) ? 1 : 1_000)] : [];
}

const isBetween = (min: number, max: number) => (value: number) => value >= min && value <= max;

/** Masks the values of these fields in a map. */
export const withoutFields = (pattern: RegExp) => (reply: Frame) =>
  mapScalars(reply, (text, siblings, at) => (pattern.test(siblings[at - 1]?.text ?? '') ? '' : text));

/** Removes these fields from all maps in a reply. */
const omittingFields =
  (pattern: RegExp) =>
  (reply: Frame): Frame => ({
    ...reply,
    items: reply.items
      .filter((_, at) => !pattern.test(reply.items[at - (at % 2)]?.text ?? ''))
      .map(omittingFields(pattern)),
  });

/** Both wordings of each error that a later server has changed. */
const REWORDED =
  /^ERR (Wrong number of args calling|member [^]* does not exist|could not decode requested|exactly one of BYRADIUS)/;

export const differences: Readonly<Record<string, Difference>> = {
  'Size limits': {
    text: 'A string or an element can be as large as any value in kvraft, and not 512 MB. Keys and channel names have limits too, and so have the work and the reply of one request.',
    avoids(name, args) {
      if (keysOf(rowOf(args) ?? { keys: NO_KEYS }, args).some(({ length }) => length > 8_192)) return true;
      if (name.endsWith('publish')) return (args[1]?.length ?? 0) > limits.redisChannelBytesMax;
      if (name === 'setrange') return integer(args[2]) > 70_000;
      if (name === 'setbit' || name === 'bitfield')
        return args.some(
          (arg) =>
            isBetween(500_000, 2 ** 32 - 1)(integer(arg)) && (name === 'setbit' || isOffset(args, arg)),
        );
      return (
        /rand(member|field)$/.test(name) && integer(args[2]) < -1_000 && args[2] !== '-9223372036854775808'
      );
    },
  },
  'Numbers above 2^53': {
    text: "Expiry times in milliseconds, and a stream's counts of added, read and delivered entries, are capped at 2^53 − 1.",
    avoids: (name, args) =>
      name.startsWith('x')
        ? valuesAfter(args, 'entriesadded', 'entriesread', 'retrycount').some((count) => count >= 2 ** 52)
        : (name === 'restore' || (name.includes('expire') && hasOption(args, 'gt', 'lt'))) &&
          integer(args[2]) > 9e12,
    masks: (name) =>
      /^h?p?(ttl|expiretime)$/.test(name) &&
      ((reply) => mapScalars(reply, (text) => (Number(text) > 9e12 ? 'capped' : text))),
  },
  'SET with a time in the past': {
    text: 'SET and MSETEX with EXAT or PXAT in the past delete the key at once, and send the event `del`. Redis 7.2 stores it until it is next used.',
    avoids: (name, args) =>
      /^(set|msetex)$/.test(name) &&
      (valuesAfter(args, 'exat').some(isBetween(1, 4e9)) ||
        valuesAfter(args, 'pxat').some(isBetween(1, 4e12))),
  },
  'Negative zero': {
    text: 'A score of -0 is stored as 0. Redis does that only in small sorted sets.',
    masks: (name) =>
      /^b?z/.test(name) && ((reply) => mapScalars(reply, (text) => (text === '-0' ? '0' : text))),
  },
  'The digits of a score': {
    text: 'A score is printed with the shortest and closest digits. Redis sometimes prints other digits for the same number, and 17 in ZSCAN. The last digits of a distance from STOREDIST can differ, as they do between the platforms of Redis.',
    masks(name) {
      const digits = name === 'zscan' ? /^-?\d/ : /^-?[\d.]{16,}/;
      const shortest = (text: string): string =>
        digits.test(text) && !Number.isNaN(Number(text)) ? formatDouble(Number(text)) : text;
      return /^b?z/.test(name) && ((reply) => mapScalars(reply, shortest));
    },
  },
  'Extreme arguments': {
    text: 'A timeout must fit into a double, and the numbers in a stream id cannot have leading spaces. Lua reads `0x` as the number 0. LSET and LINDEX with an index beyond 32 bits, and BITFIELD SET with a value near −2^63, do not overflow as they can in Redis. HGETEX and HSETEX accept a key named `FIELDS`, which Valkey takes for that keyword.',
    avoids(name, args) {
      if (name.startsWith('x') && args.some((arg) => /^\(?(\d+-)?\s+\d/.test(arg))) return true;
      if (/^(eval|script)/.test(name) && args.slice(1, 3).includes('0x')) return true;
      if (name === 'hgetex' || name === 'hsetex') return option(args[1]) === 'fields';
      if (name === 'lset' || name === 'lindex') return Math.abs(integer(args[2])) >= 2 ** 31;
      if (name === 'bitfield')
        return (
          hasOption(args, 'sat') &&
          args.some((arg, at) => option(args[at - 3]) === 'set' && integer(arg) < -(2 ** 62))
        );
      return rowOf(args)?.blocking !== undefined && args.some((arg) => /^1e-?400$/.test(arg));
    },
  },
  'Order of elements': {
    text: 'Where Redis leaves the order open, as in KEYS, SMEMBERS and large hashes, the order differs. SORT, and a geospatial search with COUNT, keep equal elements in their order.',
  },
  Cursors: {
    text: 'The cursors of SCAN and its relatives, and the sizes of their pages, differ. SCAN refuses most numbers that it did not return.',
    avoids(name, args) {
      const cursor = args[name === 'scan' ? 1 : 2] ?? '';
      return name.endsWith('scan') && cursor !== '0' && /^[+-]?\d*$/.test(cursor);
    },
  },
  'Approximate trimming': {
    text: 'XADD and XTRIM with `~` remove small entries in nodes of 100, whatever `stream-node-max-entries` is. If 100 entries exceed 4 KiB, the excess that remains is less than 4 KiB and less than a tenth of the threshold.',
  },
  'Trimming with ACKED': {
    text: 'MAXLEN with ACKED removes acknowledged entries until the stream has that length. Redis can stop earlier, at the end of a node that has pending entries.',
  },
  'XREADGROUP CLAIM': {
    text: 'CLAIM reads all pending entries of the group, and returns those that were delivered in the same millisecond in the order of their ids. A blocked consumer can get an entry 0.1 seconds late. If XCLAIM has backdated the entry meanwhile, it can be late by the minimum idle time, up to a minute.',
  },
  'Later options': {
    text: 'HSCAN NOVALUES, ZSCAN NOSCORES, the id `+` in XREAD, and BLOCK in a script work as in Valkey 8, and a read-only script can call PFCOUNT. Redis 7.2 refuses them. As in Valkey, the end of BITCOUNT is optional, and BITCOUNT and BITPOS check their range before their key.',
    avoids: (name, args, dialect) =>
      (/^bit(count|pos)$/.test(name) && dialect !== 'valkey' && !isValidRange(name, args)) ||
      (name === 'xread' && args.includes('+')) ||
      (/^(eval.*_ro|fcall.*)$/.test(name) && hasOption(args, 'pfcount')) ||
      hasOption(args, 'novalues', 'noscores'),
  },
  'Later changes': {
    text: 'Where later servers have changed an old command, kvraft behaves as Redis 7.2: it keeps the texts of errors, accepts hexadecimal floats, and does not cap ENTRIESREAD. SET accepts a repeated IFEQ, as Redis 8 does. SET with GET and an invalid digest returns an error, where Redis 8 sends two replies.',
    avoids(name, args, dialect) {
      if (dialect === 'redis-7') return false;
      if (hasOption(args, 'entriesread') || args.some((arg) => /^0x./.test(arg))) return true;
      if (name !== 'set') return false;
      if (dialect === 'valkey') return args.filter((arg) => option(arg) === 'ifeq').length > 1;
      return (
        hasOption(args, 'get') &&
        args.some((arg, at) => /^ifd/i.test(args[at - 1] ?? '') && arg.length !== 16)
      );
    },
    masks: (_name, _args, dialect) =>
      dialect !== 'redis-7' &&
      ((reply) => (isError(reply) && REWORDED.test(reply.text) ? { ...reply, text: '' } : reply)),
  },
  'Released entries and idempotent producers': {
    text: 'XNACK, XCFGSET, XIDMPRECORD and the options IDMP and IDMPAUTO of XADD return an error, and XINFO STREAM omits their fields.',
    masks: (name) => name === 'xinfo|stream' && omittingFields(/^(idmp-|[ip]ids-|nacked-count)/),
  },
  'Blocked clients': {
    text: 'A blocked client is served shortly after the write that wakes it, and not before the next command. Within one server, blocked clients are served in order of arrival, before a later blocking command on their keys. A client of another server, or a command such as LPOP that is pipelined with the write, can take the element first.',
  },
  'Server commands in scripts': {
    text: 'A script can call only the data commands, PUBLISH, PUBSUB, PING, ECHO, SELECT, TIME, WAIT, WAITAOF and INFO. There, WAIT and WAITAOF report no replicas, and INFO has only a few fields that all servers share, such as `role` and `maxmemory`, and no `run_id` or statistics. Its `redis_version` is always 7.2.0, whatever `redisVersion` says.',
  },
  Functions: {
    text: 'A function that changes a local variable of its library fails. FUNCTION STATS never shows a running function, and FUNCTION KILL has nothing to do. If several libraries of FUNCTION RESTORE collide, the error can name another one.',
    masks: (name) =>
      name === 'function|restore' &&
      ((reply) => ({ ...reply, text: reply.text.replace(/^ERR Library \w+/, '') })),
  },
  'Nested MULTI': {
    text: 'As in Valkey, MULTI or WATCH inside a block makes its EXEC fail. Redis runs the block.',
  },
  'Waiting consumers': {
    text: 'While XREADGROUP finds nothing and blocks, the idle time of its consumer can be up to 5 seconds too high.',
  },
  'WATCH and consumer groups': {
    text: 'Reading, acknowledging or claiming entries changes the key of a stream, so it makes a transaction that watches the key fail.',
  },
  'Keys that exist only within a request': {
    text: 'A block or a script that creates a key and deletes it again does not change it. It invalidates no cached copy, and a transaction that watches the key succeeds.',
  },
  'Internal details': {
    text: "MEMORY USAGE estimates kvraft's own storage, XINFO STREAM estimates `radix-tree-keys` and reports 0 for `radix-tree-nodes`, and help texts are kvraft's own. OBJECT ENCODING depends only on the current contents, REFCOUNT is 1, and IDLETIME and FREQ return an error, because reads are not replicated. PFCOUNT caches its result in the value only if it is allowed to write the key.",
    avoids: (name, args) =>
      name.endsWith('|help') ||
      // Redis allocates memory for this many ids, and can fail.
      (name === 'xautoclaim' && valuesAfter(args, 'count').some(isBetween(1e6, 2 ** 59))),
    masks: (name) =>
      name === 'memory|usage'
        ? (reply) => (isError(reply) ? reply : { ...reply, text: '' })
        : name.startsWith('object|')
          ? (reply) => (isNull(reply) ? reply : { ...reply, type: '', text: '' })
          : name === 'xinfo|stream' && withoutFields(/^radix-tree-/),
  },
  'Zero bytes in errors': {
    text: 'An error message quotes an argument in full, where Redis stops at a zero byte.',
    masks: (_name, args) =>
      args.some((arg) => arg.includes('\0')) &&
      ((reply) => (isError(reply) ? { ...reply, text: reply.text.replace(/\0[^']*/g, '') } : reply)),
  },
};

/** Whether Redis 7.2 accepts the range of BITCOUNT or BITPOS. */
const isValidRange = (name: string, args: Args): boolean =>
  /^(|0|0 0|0 0 (byte|bit))$/.test(
    args
      .slice(name === 'bitcount' ? 2 : 3)
      .map((arg) => (Number.isNaN(integer(arg)) ? option(arg) || '?' : '0'))
      .join(' '),
  ) && !(name === 'bitcount' && args.length === 3);

/** Whether an argument of BITFIELD follows a type. */
const isOffset = (args: Args, value: string): boolean =>
  args.some((arg, at) => arg === value && /^[iu]\d/.test(args[at - 1] ?? ''));
