/** The data of the size test, and the commands that run on it, grouped by the complexity that Redis documents. */
import { createHash } from 'node:crypto';
import type { CollectionType } from '#dist/api/collections/commands.js';
import { encodeLibraries } from '#dist/api/redis/rdb/payload.js';
import { payloadOfRows } from '../../../support/rdb.ts';
import type { Args } from '../endpoints.ts';

export interface Fixture {
  /** The server to compare with, if Valkey lacks the commands. */
  readonly program?: 'redis-server-8';
  /** Yields the commands that create the data of this size. */
  readonly fill: (size: number) => Iterable<Args>;
  /** Replies with a number that shows the effect of a write. The data is created again once that has fallen by a tenth. */
  readonly probe: string;
  /** Commands whose cost does not depend on the size, apart from a logarithm. `argsOf` describes the placeholders. */
  readonly constant: readonly string[];
  /** Commands that cost at most the size times its logarithm. */
  readonly linear: readonly string[];
}

const MIB = 1024 * 1024;
const SCRIPT = "return redis.call('llen',KEYS[1])";
const LIBRARY = `#!lua name=lists
redis.register_function{function_name = 'length', flags = {'no-writes'}, callback = function(KEYS) ${SCRIPT} end}`;
const READER =
  "local n = 0 for _, key in ipairs(redis.call('keys', '*')) do n = n + #redis.call('get', key) end return n";

const element = (at: number): string => `element:${String(at).padStart(28, '0')}`;

function payloadOf(type: CollectionType, length: number): string {
  const rows = Array.from({ length }, (_, at) => {
    if (type === 'stream') return ['entry', `${at + 1}-0`, 'field', 'value'];
    return type === 'list' || type === 'set' ? [element(at)] : [element(at), String(at)];
  });
  if (type === 'stream') rows.push(['stream', `${length}-0`, String(length), '0-0']);
  return payloadOfRows(type, rows);
}

/** `$n` is the size, `$h` half of it, `$e` the element in the middle, `$many` a fifth of the elements, a type a payload of half the size, and the others are scripts. */
export function argsOf(line: string, size: number): Args {
  const sha = createHash('sha1').update(SCRIPT).digest('hex');
  const values: Record<string, string | number> = {
    n: size,
    h: size / 2,
    e: element(size / 2),
    script: SCRIPT,
    sha,
    reader: READER,
    library: LIBRARY,
    libraries: encodeLibraries([LIBRARY]),
  };
  return line
    .split(' ')
    .flatMap((word) =>
      word === '$many'
        ? Array.from({ length: size / 5 }, (_, at) => element(5 * at))
        : word.replaceAll(/\$([a-z]+)/g, (_, name: string) =>
            String(values[name] ?? payloadOf(name as CollectionType, size / 2)),
          ),
    );
}

/** Yields commands that start with `head`, and together have the arguments of `count` items. */
function* batches(head: string, count: number, item: (at: number) => Args, batch = 100_000): Generator<Args> {
  for (let from = 0; from < count; from += batch) {
    const items = Array.from({ length: Math.min(batch, count - from) }, (_, at) => item(from + at));
    yield [...head.split(' '), ...items.flat()];
  }
}

const lines = (text: string): string[] => text.trim().split(/\s*[;\n]\s*/);

const ADD_ENTRIES = "for i = 1, #ARGV do redis.call('xadd', KEYS[1], ARGV[i], 'field', 'value') end";

function* fillStream(size: number): Generator<Args> {
  for (const [, ...ids] of batches('', size, (at) => [`${at + 1}-0`], 1_000))
    yield ['EVAL', ADD_ENTRIES, '1', 'k', ...ids];
  yield ['XGROUP', 'CREATE', 'k', 'g', '0'];
  for (let at = 0; at < size; at += 500)
    yield ['XREADGROUP', 'GROUP', 'g', at % 1_000 === 0 ? 'a' : 'b', 'COUNT', '500', 'STREAMS', 'k', '>'];
}

export const fixtures: Readonly<Record<string, Fixture>> = {
  list: {
    fill: (size) => batches('RPUSH k', size, (at) => [element(at)]),
    probe: 'LLEN k',
    constant: lines(`
      LPUSH k x; LPUSHX k x; RPUSH k x; RPUSHX k x; LPOP k; RPOP k 10; BLPOP k 1; BRPOP k 1; LMPOP 1 k LEFT; BLMPOP 1 1 k RIGHT
      LMOVE k k LEFT RIGHT; RPOPLPUSH k k; BLMOVE k k LEFT RIGHT 1; BRPOPLPUSH k k 1; LLEN k; LINDEX k $h; LSET k 1 x; LRANGE k 0 99
      SORT_RO k BY nothing LIMIT $h 10; TYPE k; MEMORY USAGE k; EXPIRE k 100000; PERSIST k
      FUNCTION LOAD $library; FCALL length 1 k; FCALL_RO length 1 k; FUNCTION LIST; FUNCTION STATS; FUNCTION DUMP; FUNCTION KILL
      FUNCTION DELETE lists; FUNCTION RESTORE $libraries; FUNCTION FLUSH
      SCRIPT LOAD $script; SCRIPT SHOW $sha; SCRIPT EXISTS $sha; EVAL $script 1 k; EVAL_RO $script 1 k; EVALSHA $sha 1 k; EVALSHA_RO $sha 1 k
      SCRIPT FLUSH; SCRIPT HELP; SCRIPT KILL; LTRIM k 100 199; RENAME k out; UNLINK k`),
    linear: lines(`
      DUMP k; RESTORE out 0 $list; LRANGE k 0 -1; LPOS k missing; LINSERT k AFTER $e x; LREM k 0 x; LREM k -1 $e; COPY k out; SORT k ALPHA DESC STORE out
      SORT_RO k ALPHA LIMIT 10 10; SORT_RO k ALPHA; LPOP k $h; DEL k`),
  },
  'list of 10 KB elements': {
    fill: (size) => batches('RPUSH k', size / 10, (at) => [element(at % 2).padEnd(10_000, '.')], 100),
    probe: 'LLEN k',
    constant: lines('LINDEX k 50; OBJECT ENCODING k; LPUSH k x; LTRIM k 0 99'),
    linear: lines(
      'LPOS k missing; LREM k 0 missing; COPY k out; SORT k ALPHA STORE out; SORT_RO k ALPHA LIMIT 0 10',
    ),
  },
  hash: {
    fill: (size) => batches('HSET k', size, (at) => [element(at), String(at)]),
    probe: 'HLEN k',
    constant: lines(`
      HSET k f 1; HMSET k f 2; HSETNX k g 1; HGET k $e; HMGET k $e f; HLEN k; HEXISTS k $e; HSTRLEN k $e; HINCRBY k $e 1
      HINCRBYFLOAT k f 0.5; HDEL k f g; HRANDFIELD k 10 WITHVALUES; HSCAN k 0 COUNT 100`),
    linear: lines(
      'DUMP k; RESTORE out 0 $hash; HGETALL k; HKEYS k; HVALS k; HRANDFIELD k $h; HMGET k $many; COPY k out; HDEL k $many',
    ),
  },
  'hash with expiring fields': {
    fill: (size) =>
      batches('HSETEX k PXAT 9000000000000 FIELDS 1000', size, (at) => [element(at), String(at)], 1_000),
    probe: 'HLEN k',
    constant: lines(`
      HSETEX k EXAT 8000000000 FIELDS 1 f 1; HEXPIRE k 100000 FIELDS 1 f; HPEXPIRE k 100000000 FIELDS 1 f; HEXPIREAT k 8000000000 FIELDS 1 $e
      HPEXPIREAT k 8000000000001 GT FIELDS 1 $e; HEXPIRETIME k FIELDS 1 $e; HPEXPIRETIME k FIELDS 1 $e; HPERSIST k FIELDS 1 f
      HTTL k FIELDS 1 f; HPTTL k FIELDS 1 f; HINCRBY k $e 1; HGETEX k PERSIST FIELDS 1 $e; HGETDEL k FIELDS 1 f; HLEN k`),
    linear: lines('DUMP k; HGETALL k; COPY k out; HDEL k $many'),
  },
  set: {
    *fill(size) {
      yield* batches('SADD k', size, (at) => [element(at)]);
      yield* batches('SADD other', size / 2, (at) => [element(3 * at)]);
      yield ['SADD', 'small', element(1), 'x'];
    },
    probe: 'SCARD k',
    constant: lines(`
      SADD k x y; SREM k x; SMOVE k out y; SCARD k; SISMEMBER k $e; SMISMEMBER k $e x; SRANDMEMBER k 10; SSCAN k 0 COUNT 100
      SINTER k small; SDIFF small k; SINTERCARD 2 k other LIMIT 10; SPOP k`),
    linear: lines(`
      DUMP k; RESTORE out 0 $set
      SMEMBERS k; SINTER k other; SUNION k other; SDIFF k other; SINTERCARD 2 k other; SINTERSTORE out k other
      SUNIONSTORE out k other; SDIFFSTORE out k other; SMISMEMBER k $many; SREM other $many; SPOP k $h`),
  },
  'sorted set': {
    *fill(size) {
      yield* batches('ZADD k', size, (at) => [String(at), element(at)]);
      yield* batches('ZADD other', size / 2, (at) => ['0', element(3 * at)]);
    },
    probe: 'ZCARD k',
    constant: lines(`
      ZADD k 5 x; ZINCRBY k $h x; ZREM k x; ZCARD k; ZSCORE k $e; ZMSCORE k $e x; ZRANK k $e; ZREVRANK k $e; ZCOUNT k 1 $h
      ZLEXCOUNT other - [$e; ZREVRANGE k 0 99; ZRANGEBYSCORE k $h +inf LIMIT 0 100; ZREVRANGEBYSCORE k $h 0 LIMIT 0 100
      ZRANGEBYLEX other [$e + LIMIT 0 100; ZREVRANGEBYLEX other [$e - LIMIT 0 100; ZPOPMIN k; ZPOPMAX k 10; BZPOPMIN k 1
      BZPOPMAX k 1; ZMPOP 1 k MIN; BZMPOP 1 1 k MAX; ZRANDMEMBER k 10; ZSCAN k 0 COUNT 100; ZREMRANGEBYRANK k 100 109
      OBJECT ENCODING k; OBJECT REFCOUNT k; OBJECT IDLETIME missing; OBJECT FREQ missing`),
    linear: lines(`
      DUMP k; RESTORE out 0 $zset
      ZRANGE k 0 -1 WITHSCORES; ZRANGESTORE out k 0 -1; ZUNION 2 k other; ZINTER 2 k other; ZDIFF 2 k other; ZINTERCARD 2 k other
      ZUNIONSTORE out 2 k other; ZINTERSTORE out 2 k other; ZDIFFSTORE out 2 k other; COPY k out; ZREMRANGEBYLEX other - [$e
      ZMSCORE k $many; ZREM other $many; ZREMRANGEBYSCORE k 10 $h; ZPOPMIN k $h`),
  },
  HyperLogLog: {
    *fill(size) {
      yield* batches('PFADD k', size, (at) => [element(at)]);
      for (let at = 0; at < size; at += 100) yield ['PFADD', element(at), String(at)];
    },
    probe: 'PFCOUNT k',
    constant: lines('PFADD k a b c d e f g h; PFCOUNT k; PFCOUNT k $e; PFMERGE k $e'),
    linear: lines('PFADD k $many; PFCOUNT $many; PFMERGE out k $many'),
  },
  'geospatial index': {
    // The density does not depend on the size, so a small area has the same members at each size.
    fill: (size) =>
      batches('GEOADD k', size, (at) => [
        String(10 + ((at * Math.SQRT2) % 1)),
        String(at / 50_000),
        element(at),
      ]),
    probe: 'ZCARD k',
    constant: lines(`
      GEOADD k 10.5 0.02 x; GEOPOS k $e x; GEOHASH k $e x; GEODIST k $e x; GEOSEARCH k FROMMEMBER x BYBOX 2 2 km ASC WITHDIST
      GEORADIUS k 10.5 0.02 1 km WITHCOORD; GEORADIUS_RO k 10 0 9000 km COUNT 10 ANY; GEORADIUSBYMEMBER k x 1 km STORE out
      GEORADIUSBYMEMBER_RO k x 1 km DESC`),
    linear: lines(`
      GEOSEARCH k FROMLONLAT 9 0 BYRADIUS 9000 km ASC WITHDIST; GEOSEARCH k FROMLONLAT 9 0 BYBOX 9000 9000 km COUNT 10
      GEOSEARCHSTORE out k FROMMEMBER $e BYRADIUS 9000 km DESC STOREDIST; GEOPOS k $many; GEOSEARCH k BYPOLYGON 3 9 -1 12 -1 10.5 40 COUNT 10`),
  },
  stream: {
    fill: fillStream,
    probe: 'XLEN k',
    constant: lines(`
      XADD k $n-1 f v; XDEL k 7-0; XSETID k $n-5; XLEN k; XRANGE k $h + COUNT 100; XREVRANGE k + - COUNT 100
      XREAD COUNT 100 STREAMS k $h; XGROUP CREATE k new 0; XGROUP SETID k new $h; XGROUP CREATECONSUMER k new c
      XREADGROUP GROUP new c COUNT 100 STREAMS k >; XACK k g 8-0; XCLAIM k g b 0 $h-0; XAUTOCLAIM k g b 0 $h; XPENDING k g
      XINFO STREAM k; XINFO GROUPS k; XINFO CONSUMERS k g; XGROUP DESTROY k g; XTRIM k MAXLEN 100; XADD k MINID $h $n-1 f v`),
    linear: lines(`
      DUMP k; RESTORE out 0 $stream
      XRANGE k - +; XPENDING k g IDLE 100000000 - + 10; XPENDING k g IDLE 100000000 - + 10 a; COPY k out; XGROUP DELCONSUMER k g a`),
  },
  'additions of Redis 8': {
    program: 'redis-server-8',
    *fill(size) {
      yield* fillStream(size);
      yield ['SET', 'text', 'x'.repeat(8 * size)];
    },
    probe: 'XLEN k',
    constant: lines(`
      XACKDEL k g ACKED IDS 2 7-0 $h-0; XDELEX k DELREF IDS 1 9-0; XACK k g 2-0 5-0; XTRIM k ACKED MINID 20
      XADD k DELREF MINID 30 $n-1 f v; INCREX n BYINT 5 UBOUND 3 SATURATE; DELEX n IFEQ 3`),
    linear: lines(`
      DIGEST text; XREADGROUP GROUP g c CLAIM 100000000 STREAMS k >; XTRIM k ACKED MINID $n
      XTRIM k DELREF MAXLEN $h; BITOP ONE out text text`),
  },
  keys: {
    fill: (size) => batches('MSET', size, (at) => [element(at), '1'], 1_000),
    probe: 'DBSIZE',
    constant: lines(`
      GET $e; SET $e 2; SETNX x 1; SETEX x 100000 1; PSETEX x 100000000 1; GETSET x 2; GETEX x PERSIST; GETDEL x; MGET $e x
      MSETEX 2 x 1 y 1 EX 100000; DELIFEQ x 1; MSET x 1 y 1; MSETNX x 1 z 1; INCR x; DECR x; INCRBY x 2; DECRBY x 2; INCRBYFLOAT x 0.5; LCS x y; EXISTS $e; TOUCH $e
      PEXPIRE x 100000000; EXPIREAT x 9000000000; PEXPIREAT x 9000000000000; TTL x; PTTL x; EXPIRETIME x; PEXPIRETIME x
      RENAMENX x out; MOVE y 1; SCAN 0 COUNT 100; RANDOMKEY; DBSIZE; SELECT 0; PING; ECHO x; TIME; PUBLISH c m; SPUBLISH c m`),
    linear: lines('KEYS *; KEYS *7; FLUSHDB; FLUSHALL'),
  },
  'values of 1 MB': {
    fill: (size) => batches('MSET', size / 1_000, (at) => [`v${at}`, String(at).padEnd(MIB, '.')], 1),
    probe: 'DBSIZE',
    constant: lines('GET v0; MGET v0 v1; STRLEN v0; COPY v0 out; EXPIRE v0 100000; UNLINK v1'),
    linear: lines('KEYS *; SCAN 0 COUNT $n; EVAL $reader 0; FLUSHDB'),
  },
  'large string': {
    fill: (size) => [
      ['SET', 'k', 'x'.repeat(8 * size)],
      ['APPEND', 'k', 'x'],
    ],
    probe: 'STRLEN k',
    // The first change after SET splits the string into pages, so it is a part of `fill`.
    constant: lines(`
      STRLEN k; APPEND k x; GETRANGE k $n $n; SUBSTR k $n $n; SETRANGE k $n y; GETBIT k $n; SETBIT k $n 1; BITFIELD k INCRBY u8 $n 1
      BITFIELD_RO k GET u8 $n`),
    linear: lines('GET k; DUMP k; BITCOUNT k; BITPOS k 0; BITOP NOT out k'),
  },
};

/** Commands whose replies have no defined order. */
export const UNORDERED = /^(HGETALL|HKEYS|HVALS|SMEMBERS|SINTER|SUNION|SDIFF|KEYS) /;

/** Commands whose replies depend on chance, the time or the implementation. Only their types are compared. */
export const UNCOMPARED =
  /^(.?SCAN|.?RAND\w+|SPOP|DUMP|P?TTL|TIME|MEMORY|XINFO|SCRIPT (HELP|KILL)|FUNCTION (DUMP|KILL))\b/;
