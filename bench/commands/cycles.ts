/**
 * The load that times each Redis command. A cycle is a few commands that leave the data as large as they found it, so a command that
 * removes is timed together with one that adds. The placeholders are those of `data.ts`.
 */

/** Cycles whose work does not depend on the number of elements in a collection. */
const ON_KEYS = `
GET $key
SET $key $value
SET $key $value EX 86400
SET $new $value NX PX 30000; DEL $new
SETNX $key $value
SETEX $key 86400 $value
PSETEX $key 86400000 $value
GETSET $key $value
SET $new $value; GETDEL $new
GETEX $key EX 86400
MGET $key $key2 string:1 string:2 string:3
MSET $key $value $key2 $value
MSETNX $key $value $key2 $value
MSETEX 2 $key $value $key2 $value EX 86400
STRLEN $key
APPEND $new $value; APPEND $new $value; UNLINK $new
GETRANGE $key 2 12
SUBSTR $key 2 12
SETRANGE $key 2 word
INCR counter:$key
DECR counter:$key
INCRBY counter:$key 5
DECRBY counter:$key 5
INCRBYFLOAT float:$key 0.5
INCREX counter:$key
INCR rate:$key; EXPIRE rate:$key 60
LCS word:1 word:2
SET $new owner; DELIFEQ $new owner
SET $new owner; DELEX $new IFEQ owner
DIGEST $key
EXISTS $key
TOUCH $key
TYPE $key
SET $new $value; RENAME $new moved:$new; RENAMENX moved:$new $new; DEL $new
COPY $key $new; DEL $new
SET $new $value; MOVE $new 1; SELECT 1; DEL $new; SELECT 0
EXPIRE $key 86400
PEXPIRE $key 86400000
EXPIREAT $key 4102444800; PERSIST $key
PEXPIREAT $key 4102444800000; PERSIST $key
TTL $key
PTTL $key
EXPIRETIME $key
PEXPIRETIME $key
MEMORY USAGE $key
KEYS word:*
SCAN 0 COUNT 100
RANDOMKEY
DBSIZE
SELECT 2; SET $new $value; FLUSHDB; SELECT 0
DUMP $key
RESTORE $new 0 $dump; DEL $new
OBJECT ENCODING $key
OBJECT REFCOUNT $key
HSET $new id 1 state new data $value; HGETALL $new; DEL $new
XADD $new 1-1 data $value; XDEL $new 1-1; DEL $new
XADD $new 1-1 data $value; XDELEX $new IDS 1 1-1; DEL $new
XADD $new 1-1 data $value; XSETID $new 2-1; DEL $new
XGROUP CREATE $new readers 0 MKSTREAM; XADD $new 1-1 data $value; XREADGROUP GROUP readers me STREAMS $new >; XACKDEL $new readers IDS 1 1-1; DEL $new
PFADD $new a b c; PFMERGE $new $new; DEL $new
PUBLISH channel $value
SPUBLISH channel $value
SUBSCRIBE $new; UNSUBSCRIBE $new
PSUBSCRIBE $new*; PUNSUBSCRIBE $new*
SSUBSCRIBE $new; SUNSUBSCRIBE $new
PUBSUB CHANNELS; PUBSUB SHARDCHANNELS
PUBSUB NUMSUB channel; PUBSUB SHARDNUMSUB channel; PUBSUB NUMPAT
EVAL $writer 1 rate:$key
EVALSHA $writerSha 1 rate:$key
EVAL_RO $reader 1 $key
EVALSHA_RO $readerSha 1 $key
FCALL write 1 rate:$key
FCALL_RO read 1 $key
SCRIPT LOAD $reader
SCRIPT EXISTS $readerSha
MULTI; INCR rate:$key; EXPIRE rate:$key 60; EXEC
MULTI; GET $key; DISCARD
WATCH $new; GET $new; MULTI; SET $new $value; DEL $new; EXEC
WATCH $key; UNWATCH
PING
ECHO $value
TIME
SELECT 0
HELLO 2
CLIENT SETNAME worker; CLIENT GETNAME; CLIENT ID
CLIENT SETINFO LIB-NAME library
INFO
CONFIG GET maxmemory
ROLE
COMMAND INFO get
`;

/** Cycles on collections of a chosen size. */
const ON_COLLECTIONS = `
GETBIT bits $index
SETBIT bits $index 1; SETBIT bits $index 0
BITCOUNT bits
BITPOS bits 1
BITOP OR $new bits bits; DEL $new
BITFIELD bits INCRBY u8 0 1
BITFIELD_RO bits GET u8 $index
HSET hash $element $value
HMSET hash $element $value $element2 $value
HSETNX hash $new $value; HDEL hash $new
HSET hash $new $value; HGETDEL hash FIELDS 1 $new
HGET hash $element
HMGET hash $element $element2 e0
HGETALL hash
HKEYS hash
HVALS hash
HLEN hash
HEXISTS hash $element
HSTRLEN hash $element
HINCRBY counters $element 1
HINCRBYFLOAT counters float 0.5
HRANDFIELD hash
HSCAN hash 0 COUNT 100
HEXPIRE expiring 86400 FIELDS 1 $element
HPEXPIRE expiring 86400000 FIELDS 1 $element
HEXPIREAT expiring 4102444800 FIELDS 1 $element; HPERSIST expiring FIELDS 1 $element
HPEXPIREAT expiring 4102444800000 FIELDS 1 $element
HTTL expiring FIELDS 1 $element; HPTTL expiring FIELDS 1 $element
HEXPIRETIME expiring FIELDS 1 $element; HPEXPIRETIME expiring FIELDS 1 $element
HGETEX expiring EX 86400 FIELDS 1 $element
HSETEX expiring EX 86400 FIELDS 1 $element $value
LPUSH list $value; RPOP list
RPUSH list $value; LPOP list
LPUSHX list $value; BRPOP list 1
RPUSHX list $value; BLPOP list 1
RPUSH list $value; LMPOP 1 list LEFT
RPUSH list $value; BLMPOP 1 1 list LEFT
LMOVE list list LEFT RIGHT
RPOPLPUSH list list
BLMOVE list list LEFT RIGHT 1
BRPOPLPUSH list list 1
LLEN list
LINDEX list $index
LRANGE list 0 99
LRANGE list 0 -1
LPOS names $element
LSET list $index $value
LINSERT names BEFORE $element $new; LREM names 1 $new
LPUSH list $value; LTRIM list 0 $last
SORT names ALPHA LIMIT 0 10
SORT_RO names ALPHA
SADD set $new; SREM set $new
SCARD set
SISMEMBER set $element
SMISMEMBER set $element $element2 missing
SMEMBERS set
SMOVE set $new $element; SMOVE $new set $element
SADD $new a b c; SPOP $new; DEL $new
SRANDMEMBER set
SSCAN set 0 COUNT 100
SINTERCARD 2 set set2
SINTER set set2
SUNION set set2
SDIFF set set2
SINTERSTORE $new set set2; DEL $new
SUNIONSTORE $new set set2; DEL $new
SDIFFSTORE $new set set2; DEL $new
ZADD scores $random $element
ZINCRBY scores 1 $element
ZADD zset $index $new; ZREM zset $new
ZCARD zset
ZSCORE zset $element
ZMSCORE zset $element $element2 missing
ZRANK zset $element
ZREVRANK zset $element
ZCOUNT zset $index +inf
ZLEXCOUNT words [$element +
ZRANGE zset 0 99 WITHSCORES
ZRANGE zset 0 -1
ZREVRANGE zset 0 9 WITHSCORES
ZRANGEBYSCORE zset $index +inf LIMIT 0 10
ZREVRANGEBYSCORE zset $index -inf LIMIT 0 10
ZRANGEBYLEX words [$element + LIMIT 0 10
ZREVRANGEBYLEX words [$element - LIMIT 0 10
ZRANGESTORE $new zset 0 9; DEL $new
ZADD zset -1 $new; ZREMRANGEBYRANK zset 0 0
ZADD zset -1 $new; ZREMRANGEBYSCORE zset -inf -1
ZADD words 0 $new; ZREMRANGEBYLEX words [$new [$new
ZADD zset -1 $new; ZPOPMIN zset
ZADD zset 1e9 $new; ZPOPMAX zset
ZADD zset -1 $new; BZPOPMIN zset 1
ZADD zset 1e9 $new; BZPOPMAX zset 1
ZADD zset -1 $new; ZMPOP 1 zset MIN
ZADD zset -1 $new; BZMPOP 1 1 zset MIN
ZRANDMEMBER zset
ZSCAN zset 0 COUNT 100
ZUNION 2 zset set2
ZINTER 2 zset set2
ZDIFF 2 zset set2
ZINTERCARD 2 zset set2
ZUNIONSTORE $new 2 zset set2; DEL $new
ZINTERSTORE $new 2 zset set2; DEL $new
ZDIFFSTORE $new 2 zset set2; DEL $new
XADD log MAXLEN $count * data $value
XADD log * data $value; XTRIM log MAXLEN $count
XADD log MAXLEN $count * data $value; XREADGROUP GROUP readers me COUNT 1 NOACK STREAMS log >
XLEN stream
XRANGE stream 1-$index + COUNT 10
XREVRANGE stream + - COUNT 10
XREAD COUNT 10 STREAMS stream 1-$index
XGROUP CREATE stream $new 0; XGROUP SETID stream $new 1-1; XGROUP DESTROY stream $new
XGROUP CREATECONSUMER stream readers $new; XGROUP DELCONSUMER stream readers $new
XCLAIM stream acknowledgers me 0 1-$index FORCE JUSTID; XACK stream acknowledgers 1-$index
XAUTOCLAIM stream readers me 0 1-$index COUNT 10
XPENDING stream readers
XPENDING stream readers 1-$index + 10
XINFO STREAM stream
XINFO GROUPS stream
XINFO CONSUMERS stream readers
PFADD visitors $element
PFCOUNT visitors
GEOADD places $longitude $latitude $element
GEOPOS places $element
GEOHASH places $element
GEODIST places $element $element2
GEOSEARCH places FROMMEMBER $element BYRADIUS 20 km ASC COUNT 10
GEOSEARCHSTORE $new places FROMMEMBER $element BYBOX 40 40 km COUNT 10; DEL $new
GEORADIUS places $longitude $latitude 20 km
GEORADIUS_RO places $longitude $latitude 20 km WITHDIST
GEORADIUSBYMEMBER places $element 20 km
GEORADIUSBYMEMBER_RO places $element 20 km WITHCOORD
COPY hash $new; DEL $new
DUMP hash
`;

export interface Cycle {
  readonly text: string;
  readonly usesCollections: boolean;
}

const cyclesIn = (lines: string, usesCollections: boolean): Cycle[] =>
  lines
    .trim()
    .split('\n')
    .map((text) => ({ text, usesCollections }));

export const cycles: readonly Cycle[] = [...cyclesIn(ON_KEYS, false), ...cyclesIn(ON_COLLECTIONS, true)];

/** The commands of a cycle, with their placeholders. */
export const commandsOf = (text: string): string[][] => text.split('; ').map((command) => command.split(' '));

/** The commands without a cycle, by the reason. A test checks that every other command has one. */
export const UNTIMED: Readonly<Record<string, RegExp>> = {
  'would remove what other cycles need': /^(flushall|script\|flush|function\|(flush|delete|load|restore))$/,
  'needs a setting or a running script':
    /^(object\|(freq|idletime)|auth|wait|waitaof|(script|function)\|kill)$/,
  'ends the connection, or changes how it replies':
    /^(quit|reset|monitor|sync|replconf|read(only|write)|client\|(reply|no-\w+|capa|tracking|caching))$/,
  'is for operators':
    /^((acl|sentinel|slowlog|latency|module|function)\|.*|memory\|purge|script\|(help|show)|config\|(set|resetstat)|client\|(info|list|kill|unblock|getredir|trackinginfo)|command\|(count|docs|list|getkeys\w*)|(bg|last)?save|bgrewriteaof|shutdown)$/,
};
