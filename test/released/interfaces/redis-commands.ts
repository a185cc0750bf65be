/** The Redis commands to record. */

export interface RedisCall {
  /** The command's words. Without any, the call only reads the next reply or message. `$id` is the last reply of CLIENT ID. */
  readonly command: string;
  /**
   * The name of the connection, if it is not the default one. `follower` connects to that server, and a name that starts
   * with `sentinel` to the Sentinel port.
   */
  readonly on?: string;
  /**
   * By default, the reply is compared exactly.
   *
   * - `set`: the items in any order.
   * - `map`: the named values in any order. Later releases can add more.
   * - `fields`: the names of the fields and the types of their values.
   * - `types`: only the RESP types.
   * - `format`: the text, with every number replaced by 0.
   * - `names`: the listed names, or those of the fields in a text. Later releases can add more.
   * - `later`: a later call reads the reply.
   */
  readonly compare?: 'set' | 'map' | 'fields' | 'types' | 'format' | 'names' | 'later';
}

/** Parses calls of the form `[connection>] command [# compare]`, separated by line ends or semicolons. */
export const redisCalls = (text: string): RedisCall[] =>
  text
    .trim()
    .split(/\n+|; /)
    .map((line) => {
      const [, on, command = '', compare] = /^(?:(\w+)> ?)?(.*?)(?: ?# (\w+))?$/.exec(line) ?? [];
      return { command, ...(on && { on }), ...(compare && { compare }) } as RedisCall;
    });

/** Splits a command at spaces, except inside single quotes. */
export const wordsOf = (command: string): string[] =>
  Array.from(command.matchAll(/'([^']*)'|\S+/g), ([word, quoted]) => quoted ?? word);

/** The SHA-1 of `return 1`. */
const SHA = 'e0e1f9fabfc9d4800c877a703b823ac0578ff8db';
/** The start of the year 2200, in seconds. */
const FUTURE = 7258118400;

const strings = `
SET s hello; GET s; GET none; SET s other NX; SET s world XX GET; SETNX s a; GETSET s hello; APPEND s '\0\xff !'
STRLEN s; GETRANGE s 1 -2; SUBSTR s 0 1; SETRANGE s 12 end; GETDEL s; SET s a b
MSET a ohmytext b mynewtext; MSETNX a 1 c 2; MGET a none b; LCS a b; LCS a b IDX WITHMATCHLEN
INCR n; INCRBY n 9007199254740992; DECR n; DECRBY n 9007199254740990; INCRBYFLOAT n 0.5; INCR n
SETEX e 1000000 a; PSETEX e 1000000000 b; SET e c KEEPTTL; TTL e # types; GETEX e PERSIST; TTL e
SETBIT bits 7 1; GETBIT bits 7; BITCOUNT a 1 -1; BITPOS bits 1; BITOP XOR xor a b; GET xor
BITFIELD bits SET u8 8 200 OVERFLOW FAIL INCRBY u8 8 100 GET i8 8; BITFIELD_RO bits GET u16 0`;

const hashes = `
HSET h a 1 b 2; HSETNX h a 3; HMSET h c text; HGET h a; HMGET h a none; HEXISTS h b; HLEN h; HSTRLEN h c
HINCRBY h a 5; HINCRBYFLOAT h b 0.25; HGETALL h # map; HKEYS h # set; HVALS h # set; HGETALL none
HSCAN h 0 MATCH a; HSCAN h 0 MATCH a NOVALUES; HDEL h b c none; HRANDFIELD h; HRANDFIELD h -2 WITHVALUES; GET h`;

const lists = `
RPUSH l a b c d e f g h i j; LPUSH l z; LPUSHX none a; RPUSHX l a; LLEN l; LINDEX l -2; LPOS l a COUNT 0
LINSERT l BEFORE b x; LSET l 0 y; LSET l 99 y; LREM l -1 a; LTRIM l 0 -2; LRANGE l 0 -1; LPOP l; RPOP l 2
LPOP none 2; LMOVE l m LEFT RIGHT; RPOPLPUSH l m; LMPOP 2 none m LEFT COUNT 1
BLPOP none l 0; BRPOP l 0; BLMOVE l m LEFT LEFT 0; BRPOPLPUSH l m 0; BLMPOP 0 1 m RIGHT COUNT 2; BLPOP none 0.01`;

const sets = `
SADD x 1 2 3 a; SADD y 3 a b; SCARD x; SISMEMBER x 1; SMISMEMBER x a b; SMEMBERS x # set; SSCAN x 0 MATCH a
SINTER x y # set; SUNION x y # set; SDIFF x y # set; SINTERCARD 2 x y LIMIT 1; SINTERSTORE w x y
SUNIONSTORE w x y; SPOP w # types; SDIFFSTORE v y x; SRANDMEMBER v; SRANDMEMBER v -2; SPOP v 1; SMOVE x y a; SREM x 3 4`;

const sortedSets = `
ZADD z 1 a 2.5 b 3 c -inf d 1e30 e; ZADD z GT CH 0 a 4 c; ZADD z INCR 1 a; ZINCRBY z -0.5 a; ZADD z nan a; ZCARD z
ZSCORE z b; ZMSCORE z d none; ZRANK z b WITHSCORE; ZREVRANK z b; ZCOUNT z (1.5 +inf; ZRANGE z 0 -1 WITHSCORES
ZRANGE z 4 1 BYSCORE REV LIMIT 1 1; ZREVRANGE z 0 1; ZRANGEBYSCORE z 1 3; ZREVRANGEBYSCORE z 3 1 WITHSCORES
ZSCAN z 0 MATCH b; ZRANGESTORE one z 1 1; ZRANDMEMBER one 1 WITHSCORES
ZADD lex 0 a 0 b 0 c 0 f 0 g; ZLEXCOUNT lex [b +; ZRANGEBYLEX lex - (c; ZREVRANGEBYLEX lex + [f
ZUNION 2 z lex WEIGHTS 2 1 WITHSCORES; ZINTER 2 z lex AGGREGATE MIN WITHSCORES; ZDIFF 2 z lex; ZINTERCARD 2 z lex
ZINTERSTORE u 2 z lex; ZDIFFSTORE u 2 z lex; ZUNIONSTORE u 2 z lex
ZPOPMIN u; ZPOPMAX u 1; ZMPOP 1 u MIN; BZPOPMIN u 0; BZPOPMAX u 0; BZMPOP 0 1 u MAX COUNT 1
ZREM lex a none; ZREMRANGEBYLEX lex [b [c; ZREMRANGEBYRANK z 0 0; ZREMRANGEBYSCORE z 5 +inf`;

const streams = `
XADD t 1-1 a 1; XADD t 1-* b 2 c 3; XADD t 2 d 4; XADD t 3 e 5; XADD t 1 f 6; XADD none NOMKSTREAM * a 1
XADD auto MAXLEN 5 * a 1 # types; XLEN t; XRANGE t (1-1 + COUNT 2; XREVRANGE t + - COUNT 1; XREAD COUNT 1 STREAMS t 2
XREAD BLOCK 1 STREAMS t $; XGROUP CREATE t g 0; XGROUP CREATE t g 0; XGROUP CREATECONSUMER t g idle
XREADGROUP GROUP g ada COUNT 3 STREAMS t >; XREADGROUP GROUP g ada COUNT 1 STREAMS t 0; XREADGROUP GROUP none ada STREAMS t >
XACK t g 1-1; XPENDING t g; XPENDING t g - + 1 # types; XCLAIM t g bob 0 1-2; XDEL t 2; XAUTOCLAIM t g bob 0 0
XINFO STREAM t # fields; XINFO STREAM t FULL # fields; XINFO GROUPS t # fields; XINFO CONSUMERS t g # fields
XGROUP SETID t g $; XGROUP DELCONSUMER t g idle; XGROUP CREATE empty g $ MKSTREAM; XGROUP DESTROY empty g
XTRIM t MINID 1-2; XSETID t 9-9`;

const keys = `
EXISTS a none h; TYPE a; TYPE h; TYPE m; TYPE x; TYPE z; TYPE t; TYPE none; TOUCH a none; KEYS [ab] # set
SCAN 0 MATCH bit* COUNT 1000 TYPE string; RANDOMKEY # types; MEMORY USAGE h # types; DBSIZE
EXPIRE a 1000000; PEXPIRE a 5 GT; EXPIREAT a ${FUTURE}; PEXPIREAT b ${FUTURE}000; EXPIRETIME a # types
PEXPIRETIME h; PTTL a # types; PTTL none; PERSIST a; SET gone a; EXPIRE gone -1; EXISTS gone
COPY h copy; RENAME copy renamed; RENAMENX renamed a; RENAME none a; MOVE renamed 1; DEL xor none; UNLINK w
SORT x DESC LIMIT 0 1; SORT_RO y ALPHA; SORT x BY nosort GET h->a STORE sorted`;

const hyperLogLogs = `
PFADD hll a b c; PFADD hll a; PFCOUNT hll; PFADD hll2 c d; PFCOUNT hll hll2; PFMERGE hll hll2; PFCOUNT hll; GET hll; PFADD a b`;

const geo = `
GEOADD g 13.361389 38.115556 Palermo 15.087269 37.502669 Catania; GEOADD g XX CH 13 38 none; GEOADD g 200 0 none
GEODIST g Palermo Catania km; GEOHASH g Palermo none; GEOPOS g Palermo none; ZSCORE g Palermo
GEOSEARCH g FROMLONLAT 15 37 BYRADIUS 200 km ASC WITHCOORD WITHDIST WITHHASH
GEOSEARCH g FROMMEMBER Palermo BYBOX 400 400 km DESC COUNT 1; GEOSEARCHSTORE near g FROMLONLAT 15 37 BYRADIUS 100 km
GEORADIUS g 15 37 100 km; GEORADIUS_RO g 15 37 200 km ASC WITHDIST; GEORADIUSBYMEMBER g Palermo 200 km STORE near
GEORADIUSBYMEMBER_RO g Palermo 10 km`;

const objects = `
OBJECT ENCODING count; OBJECT ENCODING a; OBJECT ENCODING h; OBJECT ENCODING x; OBJECT ENCODING z; OBJECT ENCODING t
OBJECT ENCODING none; OBJECT REFCOUNT h; DUMP h # types; DUMP none`;

/** The value 10 as DUMP returns it with RDB version 9. */
const DUMPED = "'\0\xc0\n\t\0\xbem\x06\x89Z(\0\n'";

const restores: readonly RedisCall[] = [
  ...[`restored 0 ${DUMPED}`, `restored 0 ${DUMPED}`, 'damaged 0 payload'],
  `restored ${FUTURE}000 ${DUMPED} REPLACE ABSTTL`,
].map((words) => ({ command: `RESTORE ${words}` }));

const transactions = `
MULTI; INCR count; LPUSH count a; HGETALL none; BLPOP none 0; EXEC; MULTI; INCR count; DISCARD; EXEC
MULTI; INCR; EXEC; WATCH count; INCR count; MULTI; INCR count; EXEC; WATCH count; UNWATCH; GET count`;

const scripts = `
EVALSHA ${SHA} 0; SCRIPT LOAD 'return 1'; SCRIPT EXISTS ${SHA} none; EVALSHA ${SHA} 0; EVALSHA_RO ${SHA} 0; SCRIPT KILL
EVAL 'return {KEYS[1], ARGV[1], 1.9, true, false, {ok="FINE"}, {err="MINE text"}, nil, 1}' 1 k v
EVAL 'redis.call("SET", KEYS[1], ARGV[1]) return redis.call("GET", KEYS[1])' 1 scripted v
EVAL 'return redis.call("LPUSH", KEYS[1], 1)' 1 a; EVAL 'return type(redis.pcall("INCR", KEYS[1]).err)' 1 a
EVAL 'redis.setresp(3) return {redis.call("HGETALL", KEYS[1]), {double=1.5}, {set={a=true}}}' 1 h
EVAL 'return {cjson.encode(cjson.decode(ARGV[1])), cmsgpack.pack({1, "a"}), struct.pack(">I2", 258)}' 0 {"a":[1,null]}
EVAL 'return {bit.bxor(5, 3), redis.sha1hex(""), string.format("%.2f", 1 / 3), tostring(2 ^ 53), unpack({1})}' 0
EVAL 'return redis.call("SET", KEYS[1], math.random(1000000) .. redis.call("TIME")[1])' 1 random
EVAL_RO 'return redis.call("DEL", KEYS[1])' 1 a; EVAL 'return (' 0; EVAL 'global = 1' 0`;

/** These run on one connection, and change only the selected database, database 1 and the stored scripts. */
export const dataCalls: readonly RedisCall[] = [
  ...[strings, hashes, lists, sets, sortedSets, streams],
  ...[keys, transactions, scripts],
].flatMap(redisCalls);

const newerStrings = `
SET cas a; SET cas b IFEQ a; SET cas c IFEQ a GET; SET cas c IFNE a; DIGEST cas; SET cas d IFDEQ 0000000000000000
SET cas d IFDNE 0000000000000000; DELIFEQ cas a; DELEX cas IFNE d; DELEX cas IFEQ d; MSETEX 2 p abc q abd NX EX 1000000
INCREX limited BYINT 5 UBOUND 3 SATURATE; INCREX limited BYFLOAT 0.5 EX 1000000; BITCOUNT p 1
BITOP DIFF r p q; BITOP DIFF1 r p q; BITOP ANDOR r p q; BITOP ONE r p q; GET r`;

const fieldTimes = `
HSETEX f EX 1000000 FIELDS 2 a 1 b 2; HSET f c 3 d 4; HEXPIRE f 5 GT FIELDS 2 a none; HPEXPIRE f 1000000000 NX FIELDS 1 c
HEXPIREAT f ${FUTURE} FIELDS 1 a; HPEXPIREAT f ${FUTURE}000 FIELDS 1 b; HTTL f FIELDS 2 d none; HPTTL f FIELDS 1 a # types
HEXPIRETIME f FIELDS 1 a # types; HPEXPIRETIME f FIELDS 1 d; HPERSIST f FIELDS 2 a d; HGETEX f PERSIST FIELDS 2 b none
HGETDEL f FIELDS 1 a; HEXPIRE f 0 FIELDS 1 b; HGETALL f # map`;

const newerCollections = `
XADD log 1 a 1; XADD log 2 a 2; XADD log KEEPREF MAXLEN 9 3 a 3; XGROUP CREATE log g 0; XREADGROUP GROUP g ada STREAMS log >
XACKDEL log g ACKED IDS 2 1 9; XDELEX log DELREF IDS 1 2; XTRIM log ACKED MAXLEN 0; XREADGROUP GROUP g bob CLAIM 0 STREAMS log > # types
ZADD votes 5 a 7 b; ZUNION 2 votes votes AGGREGATE COUNT WITHSCORES
GEOADD towns 10.75 59.91 Oslo 18.07 59.33 Stockholm; GEOSEARCH towns BYPOLYGON 3 9 59 12 59 11 61`;

const LIBRARY = `'#!lua name=lib
redis.register_function{function_name = "echo", flags = {"no-writes"}, callback = function(keys, args) return {keys[1], args[1]} end}'`;

const functions = `
FCALL echo 1 k v; FCALL_RO echo 1 k v; FCALL none 0; FUNCTION LIST LIBRARYNAME lib WITHCODE; FUNCTION STATS # fields
FUNCTION DUMP # types; FUNCTION RESTORE damaged; FUNCTION KILL; FUNCTION DELETE lib; FUNCTION DELETE lib
SCRIPT LOAD 'return 1'; SCRIPT SHOW ${SHA}; EVAL 'return {type(os.clock()), redis.call("WAIT", 0, 0)}' 0`;

/** The data commands of release 6. They leave no library behind. */
export const newerDataCalls: readonly RedisCall[] = [
  ...[newerStrings, fieldTimes, newerCollections].flatMap(redisCalls),
  ...[LIBRARY, LIBRARY, `REPLACE ${LIBRARY}`].map((words) => ({ command: `FUNCTION LOAD ${words}` })),
  ...redisCalls(functions),
];

const newerServer = `
MULTI; MULTI; EXEC; MEMORY PURGE; CONFIG SET hz 20; CONFIG GET hz # map; dump> REPLCONF capa eof; dump> REPLCONF rdb-only 1
dump> REPLCONF rdb-filter-only functions; SCRIPT FLUSH`;

const blocking = `
waiter> BLPOP queue 0 # later; RPUSH queue job; waiter>
waiter> XREAD BLOCK 0 STREAMS t 9-9 # later; XADD t 10 a 1; waiter>`;

const caching = `
cache> HELLO 3 # fields; cache> CLIENT TRACKING ON; cache> GET cached; SET cached a; cache>
cache> CLIENT TRACKINGINFO # map; cache> CLIENT GETREDIR; cache> CLIENT CACHING YES; cache> CLIENT TRACKING OFF
cache> CLIENT TRACKING ON OPTIN NOLOOP; cache> CLIENT CACHING YES; cache> GET cached; SET cached b; cache>
cache> CLIENT TRACKING OFF; cache> CLIENT TRACKING ON BCAST PREFIX ca; SET cached c; cache>; cache> CLIENT TRACKING OFF
target> CLIENT ID # types; target> SUBSCRIBE __redis__:invalidate; CLIENT TRACKING ON OPTOUT REDIRECT $id
GET cached; cache> SET cached d; target>; target> UNSUBSCRIBE; CLIENT TRACKING OFF; CLIENT GETREDIR`;

const diagnosis = `
CONFIG GET slowlog-* latency-monitor-threshold # map; CONFIG SET slowlog-log-slower-than 0 latency-monitor-threshold 0
RPUSH slow a; SLOWLOG GET 1 # types; SLOWLOG LEN # types; SLOWLOG RESET
LATENCY RESET # types; LATENCY LATEST; LATENCY HISTORY command; LATENCY DOCTOR # types; LATENCY HISTOGRAM none
CONFIG SET slowlog-log-slower-than 10000 latency-monitor-threshold 10
monitor> MONITOR; SET slow b; monitor> # format`;

const introspection = `
ACL CAT # names; ACL CAT hyperloglog # names; ACL USERS; ACL LIST; ACL GETUSER default # fields; ACL GETUSER none
ACL DRYRUN default GET a; ACL GENPASS # types; ACL LOG RESET; ACL LOG; COMMAND INFO get; COMMAND DOCS get # fields
COMMAND GETKEYSANDFLAGS COPY a b; COMMAND LIST FILTERBY ACLCAT geo # names; CLIENT CAPA redirect
CLIENT LIST TYPE normal # names; CLIENT KILL USER default MAXAGE 1000000; READONLY; READWRITE; LASTSAVE # types
SENTINEL GET-PRIMARY-ADDR-BY-NAME kvraft # types; SENTINEL PRIMARY kvraft # fields; SENTINEL PRIMARIES # fields
SENTINEL CKQUORUM kvraft # types; SENTINEL PENDING-SCRIPTS; INFO sentinel # names; CLUSTER INFO`;

const serverInScripts = `
EVAL 'return redis.call("INFO")' 0 # names; EVAL 'return redis.call("PUBSUB", "NUMSUB", "none")' 0
MSET scan:first a scan:second a; EVAL_RO 'return string.len(redis.call("SCAN", 0, "MATCH", "scan:*", "COUNT", 1)[1])' 0
CONFIG SET stop-writes-on-bgsave-error no tcp-keepalive 60 lua-time-limit 1000 repl-timeout 60`;

const pubSub = `
sub> SUBSCRIBE news; sub> PSUBSCRIBE n?; sub> SSUBSCRIBE shard; sub> PING; sub> GET none
PUBLISH news a; sub>; PUBLISH no b; sub>; SPUBLISH shard c; sub>; PUBLISH other d
PUBSUB CHANNELS; PUBSUB NUMSUB news other; PUBSUB NUMPAT; PUBSUB SHARDCHANNELS; PUBSUB SHARDNUMSUB shard
sub> UNSUBSCRIBE; sub> PUNSUBSCRIBE n?; sub> SUNSUBSCRIBE shard
CONFIG SET notify-keyspace-events KEA; sub> PSUBSCRIBE __keyspace@0__:seen; sub> SUBSCRIBE __keyevent@0__:expired
SET seen a PX 1; sub>; sub>; sub>; sub>; CONFIG SET notify-keyspace-events ''; sub> RESET`;

const server = `
PING; PING text; ECHO text; TIME # types; HELLO # fields; HELLO 4; AUTH none none; ACL WHOAMI; NOSUCH; GET
CLIENT SETNAME mailer; CLIENT GETNAME; CLIENT ID # types; CLIENT SETINFO LIB-NAME test; CLIENT INFO # names
CLIENT LIST # names; CLIENT NO-EVICT ON; CLIENT NO-TOUCH OFF; CLIENT KILL ID 999999999; CLIENT UNBLOCK 999999999
CLIENT REPLY OFF # later; INCR count # later; CLIENT REPLY ON; other> QUIT
INFO # names; INFO keyspace # names; ROLE # types; WAIT 1 0; WAITAOF 1 1 0; CONFIG RESETSTAT; INFO commandstats # names
CONFIG GET maxmemory* databases appendonly # map; CONFIG SET save ''; CONFIG SET maxmemory 1; CONFIG SET maxmemory 0
COMMAND COUNT # types; COMMAND LIST # names; COMMAND INFO none; COMMAND DOCS none
COMMAND GETKEYS MSET a 1 b 2; MODULE LIST; FUNCTION LIST; FUNCTION FLUSH
SENTINEL GET-MASTER-ADDR-BY-NAME kvraft # types; SENTINEL GET-MASTER-ADDR-BY-NAME none; SENTINEL MASTER kvraft # fields
SENTINEL MASTER none; SENTINEL MASTERS # fields; SENTINEL SENTINELS kvraft # fields; SENTINEL REPLICAS kvraft
SENTINEL SLAVES kvraft; SENTINEL MYID # types
SELECT 16; SELECT 1; DBSIZE; FLUSHDB; DBSIZE; SELECT 0; EXISTS a; FLUSHALL; EXISTS a; SCRIPT FLUSH`;

export const allCalls: readonly RedisCall[] = [
  ...dataCalls,
  ...[hyperLogLogs, geo, objects].flatMap(redisCalls),
  ...restores,
  ...redisCalls('GET restored; EXPIRETIME restored # types'),
  ...[blocking, caching, serverInScripts, pubSub, introspection, server, diagnosis].flatMap(redisCalls),
  ...newerDataCalls,
  ...redisCalls(newerServer),
];
