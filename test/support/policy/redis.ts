/** The Redis protocol. There is an entry for each row of its command tables. */
import assert from 'node:assert/strict';
import type { Command } from '#dist/state/redis/command.js';
import { channelKey } from '#dist/state/redis/pubsub.js';
import { databasePrefix } from '#dist/api/redis/request.js';
import { commands } from '#dist/state/redis/table.js';
import { portCommands } from '#dist/server/protocols/redis/dispatch.js';
import { CLOSED, RawRedis } from '../server/protocols/redis/redis.ts';
import {
  DELTA,
  entry,
  READS,
  STORES,
  type Entry,
  type Fixture,
  type Protocol,
  type Rank,
  type Reply,
  type Trait,
  type Verdict,
} from './entry.ts';

/** A request has one or more commands, separated by semicolons. `KEY` and `VALUE` stand for those of the fixture. */
type Row = readonly [needs: Rank, traits: readonly Trait[], request: string, passes?: RegExp];

/** The errors of a command that has passed the policy, and then met the fixture's string or a meaningless argument. */
const EXECUTED = /-(WRONGTYPE|BUSYKEY|NOGROUP|NOSCRIPT|NOTBUSY|OOM|ERR (?!unknown command|wrong number))/;

/** Fills the command's key positions with the key, and its other arguments with `1`. */
function generatedRow({ name, arity, access, keys }: Command): Row {
  const args = name.split('|');
  while (args.length < Math.abs(arity)) args.push('1');
  const last = keys.last < 0 ? args.length + keys.last : keys.last;
  for (let at = keys.first; at > 0 && at <= last; at += keys.step) args[at] = 'KEY';
  // The keys of other commands follow their count.
  const countedAt = args.findIndex((_arg, at) => at > 1 && keys.find?.(args.with(at, 'KEY')).includes('KEY'));
  if (countedAt > 0) args[countedAt] = 'KEY';
  if (!args.includes('KEY')) return [access === 'logged' ? 'some' : 'login', [], args.join(' '), EXECUTED];
  return [access === 'write' ? 'write' : 'read', ['key'], args.join(' '), EXECUTED];
}

const isAboutChannels = (name: string): boolean => /publish$|subscribe$|^pubsub\|/.test(name);

const keyRows: Readonly<Record<string, Row>> = {
  ...Object.fromEntries(
    commands.filter(({ name }) => !isAboutChannels(name)).map((row) => [row.name, generatedRow(row)]),
  ),
  ...Object.fromEntries(
    portCommands
      .filter(({ name }) => !isAboutChannels(name))
      .map(({ name, arity, flags }): [string, Row] => {
        const words = name.split('|');
        const request = [...words, ...Array<string>(Math.max(0, Math.abs(arity) - words.length)).fill('1')];
        return [name, [flags.has('no_auth') ? 'nothing' : 'login', ['totals'], request.join(' '), EXECUTED]];
      }),
  ),
  auth: ['nothing', [], 'auth LOGIN'],
  hello: ['nothing', ['totals'], 'hello 3 auth LOGIN'],
  get: ['read', READS, 'get KEY'],
  getdel: ['write', READS, 'getdel KEY'],
  set: ['write', STORES, 'set KEY VALUE'],
  append: ['write', STORES, 'append KEY VALUE'],
  incrby: ['write', ['key', 'grows'], `incrby KEY ${DELTA}`],
  'rpush, new list': ['write', [...STORES, 'absent'], 'rpush KEY VALUE'],
  'blpop, waiting': ['write', ['key', 'absent'], 'blpop KEY 0.001'],
  // A key that expired during the run would take its version at different points in two stores.
  expire: ['write', ['key'], 'expire KEY 3600'],
  pexpire: ['write', ['key'], 'pexpire KEY 3600000'],
  setex: ['write', STORES, 'setex KEY 3600 VALUE'],
  psetex: ['write', STORES, 'psetex KEY 3600000 VALUE'],
  // Without these arguments, a pattern for reading is enough.
  bitfield: ['write', ['key'], 'bitfield KEY set u8 0 1', EXECUTED],
  hgetex: ['write', ['key'], 'hgetex KEY persist fields 1 f', EXECUTED],
  move: ['write', ['key'], 'move KEY 0', EXECUTED],
  sort: ['read', ['key'], 'sort KEY', EXECUTED],
  'sort, store': ['write', ['key'], 'sort KEY store KEY', EXECUTED],
  georadius: ['read', ['key'], 'georadius KEY 0 0 1 m', EXECUTED],
  'georadius, store': ['write', ['key'], 'georadius KEY 0 0 1 m store KEY', EXECUTED],
  georadiusbymember: ['read', ['key'], 'georadiusbymember KEY a 1 m', EXECUTED],
  'georadiusbymember, store': ['write', ['key'], 'georadiusbymember KEY a 1 m storedist KEY', EXECUTED],
  'script|flush': ['admin', [], 'script flush'],
  'function|load': ['admin', [], 'function load 1', EXECUTED],
  'function|restore': ['admin', [], 'function restore 1', EXECUTED],
  'function|delete': ['admin', [], 'function delete 1', EXECUTED],
  'function|flush': ['admin', [], 'function flush'],
  xread: ['read', ['key'], 'xread streams KEY 0', EXECUTED],
  xreadgroup: ['write', ['key'], 'xreadgroup group g c streams KEY >', EXECUTED],
  keys: ['login', ['scans'], 'keys *'],
  scan: ['login', ['scans'], 'scan 0 count 2'],
  randomkey: ['login', ['totals', 'scans'], 'randomkey'],
  dbsize: ['read', ['totals'], 'dbsize'],
  time: ['login', ['totals'], 'time'],
  flushdb: ['admin', ['alone'], 'flushdb'],
  flushall: ['admin', ['alone'], 'flushall'],
  watch: ['read', ['key'], 'watch KEY'],
  'client|tracking, broadcast': ['some', ['totals', 'scans'], 'client tracking on bcast;client tracking off'],
  'exec, read': ['read', READS, 'multi;get KEY;exec'],
  'exec, write': ['write', STORES, 'multi;set KEY VALUE;exec'],
  'get, between writes': ['read', READS, 'get KEY;del other/key'],
  'config|set': ['admin', [], 'config set notify-keyspace-events K'],
  'config|set, a replicated setting': ['admin', [], 'config set redisWorkMsMax 30000'],
  'acl|deluser': ['admin', [], 'acl deluser absent'],
  'acl|setuser': ['admin', [], 'acl setuser created off'],
  'acl|load': ['admin', [], 'acl load', EXECUTED],
  'acl|save': ['admin', [], 'acl save', EXECUTED],
  'acl|log': ['admin', ['totals'], 'acl log'],
  'slowlog|reset': ['admin', [], 'slowlog reset'],
  'latency|latest': ['admin', ['totals'], 'latency latest'],
  'latency|history': ['admin', ['totals'], 'latency history command'],
  'latency|reset': ['admin', ['totals'], 'latency reset'],
  'latency|doctor': ['admin', ['totals'], 'latency doctor'],
  monitor: ['admin', ['totals'], 'monitor;reset;auth LOGIN'],
  save: ['admin', [], 'save', EXECUTED],
  bgsave: ['admin', [], 'bgsave', EXECUTED],
  bgrewriteaof: ['admin', [], 'bgrewriteaof', EXECUTED],
  sync: ['admin', [], 'sync', EXECUTED],
  shutdown: ['admin', [], 'shutdown abort', EXECUTED],
  'config|resetstat': ['admin', [], 'config resetstat'],
};

const channelRows: Readonly<Record<string, Row>> = {
  publish: ['write', ['key', 'totals'], 'publish KEY VALUE'],
  spublish: ['write', ['key', 'totals'], 'spublish KEY VALUE'],
  subscribe: ['read', ['key'], 'subscribe KEY'],
  ssubscribe: ['read', ['key'], 'ssubscribe KEY'],
  psubscribe: ['some', ['key', 'filtered'], 'psubscribe nothing*'],
  unsubscribe: ['login', [], 'unsubscribe'],
  sunsubscribe: ['login', [], 'sunsubscribe'],
  punsubscribe: ['login', [], 'punsubscribe'],
  'pubsub|numsub': ['read', ['key'], 'pubsub numsub KEY'],
  'pubsub|shardnumsub': ['read', ['key'], 'pubsub shardnumsub KEY'],
  'pubsub|channels': ['some', ['totals'], 'pubsub channels'],
  'pubsub|shardchannels': ['some', ['totals'], 'pubsub shardchannels'],
  'pubsub|numpat': ['some', ['totals'], 'pubsub numpat'],
  'pubsub|help': ['login', [], 'pubsub help'],
};

const verdicts: readonly (readonly [RegExp, Verdict])[] = [
  [/[- ]NOAUTH/, 'unauthenticated'],
  [/-NOPERM/, 'denied'],
  [/-TRYAGAIN/, 'rate'],
  [/-OOM/, 'storage'],
  [/-ERR an? (key|argument) of \d+ bytes/, 'too-large'],
  [new RegExp(`^-|^${CLOSED}$`), 'other'],
];

async function send(
  redis: RawRedis,
  request: string,
  name: string,
  { value, login }: Fixture,
): Promise<Reply> {
  const words: Readonly<Record<string, string[]>> = {
    KEY: [name],
    VALUE: [value],
    LOGIN: [login.user, login.secret],
  };
  const all = request.split(';').map((command) => command.split(' ').flatMap((word) => words[word] ?? word));
  redis.send(...all);
  const replies: string[] = [];
  while (replies.length < all.length) replies.push(await redis.next());
  const text = replies.join(' ');
  return { verdict: verdicts.find(([pattern]) => pattern.test(text))?.[1] ?? 'ok', text };
}

function protocol(name: string, keyPrefix: string, rows: Readonly<Record<string, Row>>): Protocol<RawRedis> {
  const entries: Record<string, Entry<RawRedis>> = {};
  for (const [form, [needs, traits, request, passes]] of Object.entries(rows))
    entries[form] = entry(
      needs,
      traits,
      (redis, f) => send(redis, request, f.key.slice(keyPrefix.length), f),
      passes,
    );
  return {
    ...{ name, family: 'redis', keyPrefix, entries },
    async connect({ RedisPort }, credentials) {
      const redis = new RawRedis(RedisPort);
      if (credentials !== null)
        assert.equal(await redis.call(['AUTH', credentials.user, credentials.secret]), '+OK');
      return redis;
    },
  };
}

export const redisKeys = protocol('Redis keys', databasePrefix(0), keyRows);
export const redisChannels = protocol('Redis channels', channelKey(''), channelRows);
export const redisCommandNames: readonly string[] = [...commands, ...portCommands].map(({ name }) => name);
