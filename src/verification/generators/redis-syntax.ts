/**
 * The arguments of each Redis command, as a pattern from which `redis-commands.ts` draws them. A word in lower case names a kind of
 * value, and any other word stands for itself. Parentheses group, `|` separates alternatives, and a suffix repeats:
 *
 *     ?   at most once        +   a few times, at least once        #   as often as the last `numkeys`, `numfields` or `streams` says
 *     *   a few times         ~   like +, but sometimes hundreds of times
 */
import { isOneKey } from '../../state/redis/key-spec.ts';
import { commandGroups } from '../../state/redis/table.ts';

const EXPIRY = 'EX seconds | PX ms | EXAT date | PXAT datems';
const COMPARISON = '(IFEQ | IFNE) operand | (IFDEQ | IFDNE) digest';
const CONDITION = '(NX | XX | GT | LT | XX GT | XX LT)?';
const SCAN = '(MATCH pattern | COUNT size)*';
const FIELDS = 'FIELDS numfields member#';
const END = '(LEFT | RIGHT)';
const SORT = 'BY weights | LIMIT index count | GET weights | ASC | DESC | ALPHA';
const FIELD = 'GET width position';
const LIMIT = '(LIMIT count count)?';
const BY_SCORE = `zset (min max BYSCORE | max min BYSCORE REV) ${LIMIT}`;
const BY_LEX = `lexset (lexmin lexmax BYLEX | lexmax lexmin BYLEX REV) ${LIMIT}`;
const SOURCES = 'numkeys (zset | zset | set)#';
const COMBINE = 'WEIGHTS score# | AGGREGATE (SUM | MIN | MAX)';
const TRIM =
  '(MAXLEN (exactly? length | about length (LIMIT length)?) | MINID (exactly? id | about id (LIMIT length)?))';
const READ = '(COUNT count | BLOCK count)*';
const UNIT = '(M | KM | KM | FT | MI)';
const NEAREST = '(ASC | DESC)? (COUNT (size | length) ANY?)?';
const DETAILS = '(WITHDIST | WITHHASH | WITHCOORD)*';
const AROUND_POINT = `geo longitude latitude distance ${UNIT} ${NEAREST}`;
const AROUND_MEMBER = `geo member distance ${UNIT} ${NEAREST}`;
const AREA = `geo (FROMMEMBER member | FROMLONLAT longitude latitude) (BYRADIUS | BYBOX distance) distance ${UNIT} ${NEAREST}`;

/** Several names can share one pattern. A command that takes only a key and a fixed number of members needs none. */
// prettier-ignore
const patterns: Readonly<Record<string, string>> = {
  'del unlink exists touch': 'key+',
  'rename renamenx': 'key key | list list | zset zset | stream stream | set set | hash hash',
  copy: '(key key | list list | zset zset | stream stream | set set | hash hash) (DB database | REPLACE)*',
  restore: 'key (0 payload | ms payload | datems payload ABSTTL) (REPLACE | REPLACE | IDLETIME count | FREQ integer)*',
  move: 'key database',
  expire: `key seconds ${CONDITION}`,
  pexpire: `key ms ${CONDITION}`,
  expireat: `key date ${CONDITION}`,
  pexpireat: `key datems ${CONDITION}`,
  'memory|usage': 'key (SAMPLES count)?',
  'object|encoding object|refcount object|idletime object|freq': 'key',
  keys: 'pattern',
  scan: `0 ${SCAN} (TYPE type)?`,
  'randomkey dbsize time': '',
  'flushdb flushall script|flush function|flush': '(SYNC | ASYNC)?',
  select: 'database',
  ping: 'value?',
  echo: 'value',
  sort: `(list | set | zset) (${SORT})* (STORE list)?`,
  sort_ro: `(list | set | zset) (${SORT})*`,

  set: `string value (NX | XX | GET | KEEPTTL | ${EXPIRY})*`,
  'setnx getset append': 'string value',
  setex: 'string seconds value',
  psetex: 'string ms value',
  getex: `string (PERSIST | ${EXPIRY})*`,
  mget: 'string+',
  'mset msetnx': '(string value)+',
  'getrange substr': 'string index index',
  setrange: 'string length value',
  'incrby decrby': 'string integer',
  incrbyfloat: 'string float',
  lcs: 'string string (LEN | IDX | MINMATCHLEN count | WITHMATCHLEN)*',

  getbit: 'string length',
  setbit: 'string length (0 | 1)',
  bitcount: 'string (index index (BYTE | BIT)?)?',
  bitpos: 'string (0 | 1) (index (index (BYTE | BIT)?)?)?',
  bitop: '(AND | OR | XOR) string string+ | NOT string string',
  bitfield: `string (${FIELD} | (OVERFLOW (WRAP | SAT | FAIL))? (SET | INCRBY) width position integer)*`,
  bitfield_ro: `string (${FIELD})*`,

  'hset hmset': 'hash (member value)~',
  hsetnx: 'hash member value',
  'hmget hdel': 'hash member~',
  hincrby: 'hash member integer',
  hincrbyfloat: 'hash member float',
  hrandfield: 'hash (index WITHVALUES?)?',
  hscan: `hash 0 ${SCAN}`,

  'lpush rpush lpushx rpushx': 'list member~',
  'lpop rpop': 'list length?',
  'blpop brpop': 'list+ timeout',
  lmpop: `numkeys list# ${END} (COUNT length)?`,
  blmpop: `timeout numkeys list# ${END} (COUNT length)?`,
  lmove: `list list ${END} ${END}`,
  blmove: `list list ${END} ${END} timeout`,
  rpoplpush: 'list list',
  brpoplpush: 'list list timeout',
  lindex: 'list index',
  'lrange ltrim': 'list index index',
  lpos: 'list member (RANK count | COUNT count | MAXLEN length)*',
  lset: 'list index member',
  linsert: 'list (BEFORE | AFTER) member member',
  lrem: 'list count member',

  'sadd srem smismember': 'set member~',
  smove: 'set set member',
  spop: 'set length?',
  srandmember: 'set index?',
  sscan: `set 0 ${SCAN}`,
  sintercard: 'numkeys set# (LIMIT length)?',
  'sinter sunion sdiff': 'set+',
  'sinterstore sunionstore sdiffstore': 'set set+',

  zadd: 'zset (NX | XX | GT | LT | CH)* ((score member)~ | INCR score member) | zset (score member)~ | lexset (0 member)~',
  zincrby: 'zset score member',
  'zrem zmscore': 'zset member~',
  'zrank zrevrank': 'zset member WITHSCORE?',
  'zcount zremrangebyscore': 'zset min max',
  'zlexcount zremrangebylex': 'lexset lexmin lexmax',
  zremrangebyrank: 'zset index index',
  zrange: `(zset index index REV? | ${BY_SCORE}) WITHSCORES? | ${BY_LEX}`,
  zrangestore: `zset (zset index index REV? | ${BY_SCORE} | ${BY_LEX})`,
  zrevrange: 'zset index index WITHSCORES?',
  zrangebyscore: `zset min max WITHSCORES? ${LIMIT}`,
  zrevrangebyscore: `zset max min ${LIMIT} WITHSCORES?`,
  zrangebylex: `lexset lexmin lexmax ${LIMIT}`,
  zrevrangebylex: `lexset lexmax lexmin ${LIMIT}`,
  'zpopmin zpopmax': 'zset length?',
  'bzpopmin bzpopmax': 'zset+ timeout',
  zmpop: 'numkeys zset# (MIN | MAX) (COUNT length)?',
  bzmpop: 'timeout numkeys zset# (MIN | MAX) (COUNT length)?',
  zrandmember: 'zset (index WITHSCORES?)?',
  zscan: `zset 0 ${SCAN}`,
  'zunion zinter': `${SOURCES} (${COMBINE} | WITHSCORES)*`,
  'zunionstore zinterstore': `zset ${SOURCES} (${COMBINE})*`,
  zdiff: `${SOURCES} WITHSCORES?`,
  zdiffstore: `zset ${SOURCES}`,
  zintercard: `${SOURCES} (LIMIT length)?`,

  xadd: `stream newid (member value)+ | stream NOMKSTREAM? ${TRIM}? newid member value`,
  xtrim: `stream ${TRIM}`,
  xdel: 'stream id~',
  xsetid: 'stream (id | newid) (ENTRIESADDED length | MAXDELETEDID id)*',
  xrange: 'stream first last (COUNT count)?',
  xrevrange: 'stream last first (COUNT count)?',
  xread: `${READ} streams stream# (id | $)#`,
  xreadgroup: `GROUP group consumer ${READ} NOACK? streams stream# (> | > | > | id | 0)#`,
  'xgroup|create': 'stream group (0 | id | $) MKSTREAM? (ENTRIESREAD count)?',
  'xgroup|setid': 'stream group (0 | id | $) (ENTRIESREAD count)?',
  'xgroup|destroy xinfo|consumers': 'stream group',
  'xgroup|createconsumer xgroup|delconsumer': 'stream group consumer',
  xack: 'stream group id~',
  xclaim: 'stream group consumer idle id~ (IDLE idle | TIME datems | RETRYCOUNT count | FORCE | JUSTID | LASTID id)*',
  xautoclaim: 'stream group consumer idle first (COUNT count | JUSTID)*',
  xpending: 'stream group ((IDLE idle)? first last length consumer?)?',
  'xinfo|stream': 'stream (FULL (COUNT count)?)?',
  'xinfo|groups': 'stream',

  pfadd: 'sketch (member* | unique~ | (unique unique unique unique unique)~)',
  'pfcount pfmerge': 'sketch+',

  geoadd: 'geo (NX | XX | CH)* (longitude latitude member)~',
  'geopos geohash': 'geo (member* | member~)',
  geodist: `geo member member ${UNIT}?`,
  geosearch: `${AREA} ${DETAILS}`,
  geosearchstore: `(geo | zset) ${AREA} STOREDIST?`,
  georadius: `${AROUND_POINT} (${DETAILS} | (STORE geo | STOREDIST zset)+)`,
  georadius_ro: `${AROUND_POINT} ${DETAILS}`,
  georadiusbymember: `${AROUND_MEMBER} (${DETAILS} | (STORE geo | STOREDIST zset)+)`,
  georadiusbymember_ro: `${AROUND_MEMBER} ${DETAILS}`,

  'publish spublish': 'member value',

  'eval eval_ro': 'script 0 command | keyscript numkeys key# value*',
  'evalsha evalsha_ro': 'sha 0 command',
  'script|load': 'script',
  'script|exists': 'sha+',
  'script|kill script|help function|kill function|stats function|dump': '',
  'fcall fcall_ro': 'function 0 command',
  'function|load': 'REPLACE? library',
  'function|restore': 'libraries (FLUSH | APPEND | REPLACE)?',
  'function|delete': 'libraryname',
  'function|list': '(WITHCODE | LIBRARYNAME pattern)*',
};

const POLICY = '(KEEPREF | DELREF | ACKED | ACKED)';
const IDS = 'IDS numkeys id#';
const POLYGON = `geo BYPOLYGON polygon ${NEAREST}`;

/** What later servers add. For a command that Redis 7.2 has, these are further alternatives. */
// prettier-ignore
const additions = {
  valkey: {
    set: `string value IFEQ operand (GET | KEEPTTL | ${EXPIRY})*`,
    delifeq: 'string operand',
    'script|show': 'sha',
    msetex: `numkeys (string value)# (NX | XX | KEEPTTL | ${EXPIRY})*`,
    bitcount: 'string index',
    bitpos: 'string (0 | 1) index',
    geosearch: `${POLYGON} ${DETAILS}`,
    geosearchstore: `(geo | zset) ${POLYGON} STOREDIST?`,
    hexpire: `hash (seconds | seconds | 0) ${CONDITION} ${FIELDS}`,
    hpexpire: `hash ms ${CONDITION} ${FIELDS}`,
    hexpireat: `hash date ${CONDITION} ${FIELDS}`,
    hpexpireat: `hash datems ${CONDITION} ${FIELDS}`,
    'httl hpttl hexpiretime hpexpiretime hpersist hgetdel': `hash ${FIELDS}`,
    hgetex: `hash (PERSIST | ${EXPIRY})* ${FIELDS}`,
    hsetex: `hash (NX | XX | FNX | FXX)? (KEEPTTL | ${EXPIRY})* FIELDS numfields (member value)#`,
  },
  'redis-8': {
    set: `string (value | operand) (${COMPARISON}) (GET | KEEPTTL | ${EXPIRY})*`,
    delex: `string (${COMPARISON})?`,
    digest: 'string',
    increx: `string ((BYINT integer)? (LBOUND integer)? (UBOUND integer)? | BYFLOAT float (LBOUND float)? (UBOUND float)?) SATURATE? ((${EXPIRY}) ENX? | PERSIST)?`,
    bitop: '(DIFF | DIFF1 | ANDOR | ONE) string string string*',
    'zunion zinter': `${SOURCES} (WEIGHTS score#)? AGGREGATE COUNT WITHSCORES?`,
    'zunionstore zinterstore': `zset ${SOURCES} AGGREGATE COUNT (WEIGHTS score#)?`,
    xadd: `stream (${POLICY} ${TRIM} | ${TRIM} ${POLICY}) newid member value`,
    xtrim: `stream (${POLICY} ${TRIM} | ${TRIM} ${POLICY})`,
    xdelex: `stream (${POLICY}? ${IDS} | ${IDS} ${POLICY})`,
    xackdel: `stream group (${POLICY}? ${IDS} | ${IDS} ${POLICY})`,
    xreadgroup: `GROUP group consumer ${READ} CLAIM idle NOACK? streams stream# (> | > | > | id)#`,
  },
} satisfies Readonly<Record<string, Readonly<Record<string, string>>>>;

/** A server whose commands kvraft has. */
export type Dialect = 'redis-7' | keyof typeof additions;

/** The groups whose keys have another name in a pattern. */
const KEY_KINDS: Readonly<Record<string, string>> = { generic: 'key', 'sorted-set': 'zset' };

const simplePatterns = Object.entries(commandGroups).flatMap(([group, rows]) =>
  rows
    .filter(({ arity, keys }) => arity > 0 && isOneKey(keys))
    .map(({ name, arity }) => [name, (KEY_KINDS[group] ?? group) + ' member'.repeat(arity - 2)] as const),
);

const byName = (listed: Readonly<Record<string, string>>): (readonly [name: string, pattern: string])[] =>
  Object.entries(listed).flatMap(([names, pattern]) =>
    names.split(' ').map((name) => [name, pattern] as const),
  );

/** The names of the commands that a server has added or extended. */
export const addedBy = (dialect: Dialect): string[] =>
  dialect === 'redis-7' ? [] : byName(additions[dialect]).map(([name]) => name);

function syntaxWith(dialects: readonly (keyof typeof additions)[]): ReadonlyMap<string, string> {
  const later = new Set(Object.values(additions).flatMap((listed) => byName(listed).map(([name]) => name)));
  const syntax = new Map([...simplePatterns.filter(([name]) => !later.has(name)), ...byName(patterns)]);
  for (const [name, pattern] of dialects.flatMap((dialect) => byName(additions[dialect])))
    syntax.set(name, syntax.has(name) ? `(${syntax.get(name)}) | (${pattern})` : pattern);
  return syntax;
}

/** All patterns, by the name in the command table. */
export const redisSyntax = syntaxWith(['valkey', 'redis-8']);

/** The patterns that each server accepts. */
export const syntaxOf: Readonly<Record<Dialect, ReadonlyMap<string, string>>> = {
  'redis-7': syntaxWith([]),
  valkey: syntaxWith(['valkey']),
  'redis-8': syntaxWith(['redis-8']),
};
