import assert from 'node:assert/strict';
import { test } from 'node:test';
import { FailureLog } from '../../../common/failure-log.ts';
import { Redis } from 'ioredis';
import { limits } from '../../../common/limits.ts';
import { CLOSED, redisStage } from '#test/support/server/protocols/redis/redis.js';
import { largeCase } from '#test/support/full.js';

test('pipelined reads, writes and port commands take effect and reply in order', async (t) => {
  const { open, cluster } = await redisStage(t, 3);
  const redis = await open(((await cluster.leader()) + 1) % 3);
  const rounds = Array.from({ length: 700 }, (_, at) => [
    ['GET n', at === 0 ? '$-1' : `$${String(at).length} ${at}`] as const,
    ['INCR n', `:${at + 1}`] as const,
    at % 100 === 0 ? (['CLIENT GETNAME', '$-1'] as const) : (['PING', '+PONG'] as const),
  ]);
  await redis.expect(
    ...rounds.flat(),
    ['SELECT 3', '+OK'],
    ['GET n', '$-1'],
    ['SET n x', '+OK'],
    ['QUIT', '+OK'],
    ['PING', CLOSED],
  );
  const db = await cluster.client();
  assert.deepEqual(
    [(await db.get('redis/0/n'))?.string(), (await db.get('redis/3/n'))?.string()],
    ['700', 'x'],
  );
});

test('a lagging server does not refuse a database that the cluster has gained', async (t) => {
  const { open, cluster } = await redisStage(t, 3);
  const leader = await cluster.leader();
  const lagging = (leader + 1) % 3;
  const [db, redis] = [await cluster.client({ servers: [leader] }), await open(lagging)];
  await redis.expect(['SET k zero', '+OK']);
  cluster.partition([leader, (leader + 2) % 3]);
  await db.settings.set('redisDatabases', 32);
  // The commands of one write are planned together, so SELECT has been planned when PING is answered.
  redis.send('PING', 'SELECT 20', 'GET k');
  assert.equal(await redis.next(), '+PONG');
  cluster.heal();
  assert.deepEqual([await redis.next(), await redis.next()], ['+OK', '$-1']);
});

test('a pipeline whose replies exceed a log entry and the output buffer is answered completely', async (t) => {
  const redis = await (await redisStage(t)).open();
  const value = 'v'.repeat(500_000);
  await redis.expect([['SET', 'big', value], '+OK']);
  redis.send(...Array.from({ length: 80 }, () => ['GET big', 'INCR n']).flat());
  for (let count = 1; count <= 80; count++)
    assert.deepEqual([(await redis.next()).length, await redis.next()], [value.length + 8, `:${count}`]);
});

test('inline commands run, and a client that half-closes gets all replies', async (t) => {
  const redis = await (await redisStage(t)).open();
  redis.socket.end('set a "b\\x41 c"\r\n\r\nget a\nblpop none 0\nping\n');
  assert.deepEqual([await redis.next(), await redis.next(), await redis.next()], ['+OK', '$4 bA c', CLOSED]);
});

test('malformed input and HTTP close the connection after the earlier replies', async (t) => {
  const { open } = await redisStage(t);
  for (const [input, ...replies] of [
    ['*1\r\n+PING\r\n', "-ERR Protocol error: expected '$', got '+'"],
    ['*x\r\n', '-ERR Protocol error: invalid multibulk length'],
    ['*1\r\n$-1\r\n', '-ERR Protocol error: invalid bulk length'],
    ['set "a"b c\r\n', '-ERR Protocol error: unbalanced quotes in request'],
    ['a'.repeat(70_000), '-ERR Protocol error: too big inline request'],
    ['POST / HTTP/1.1\r\nHost: localhost\r\n\r\n'],
  ]) {
    const redis = await open();
    redis.socket.write(`INCR before\r\n${input}SET evil 1\r\n`);
    assert.match(await redis.next(), /^:\d/);
    for (const reply of [...replies, CLOSED]) assert.equal(await redis.next(), reply);
  }
  await (await open()).expect(['EXISTS evil', ':0']);
});

test(
  'keys and values at the limit fit, and larger ones are refused without closing',
  largeCase,
  async (t) => {
    const redis = await (await redisStage(t)).open();
    const key = 'k'.repeat(limits.keyBytesCeiling - 'redis/0/'.length);
    const value = 'v'.repeat(limits.valueBytesCeiling);
    await redis.expect(
      [['SET', key, value], '+OK'],
      [['SET', `${key}k`, 'v'], /^-ERR a key of \d+ bytes exceeds/],
      [['SET', key, `${value}v`], /^-ERR an argument of \d+ bytes exceeds/],
      [['STRLEN', key], `:${value.length}`],
    );
  },
);

test('MULTI runs a block, and EXEC and DISCARD always end it', async (t) => {
  const redis = await (await redisStage(t)).open();
  const queued = (...commands: string[]) => [
    ['MULTI', '+OK'] as const,
    ...commands.map((each) => [each, '+QUEUED'] as const),
  ];
  await redis.expect(
    ...queued('SET a 1', 'LPUSH a x', 'BLPOP none 0', 'INCR a'),
    ['EXEC', /^\*4 \+OK -WRONGTYPE .* \*-1 :2$/],
    ...queued('INCR a'),
    ['MULTI', '-ERR MULTI calls can not be nested'],
    ['DISCARD', '+OK'],
    ['EXEC', '-ERR EXEC without MULTI'],
    ...queued('INCR a'),
    ['GET', "-ERR wrong number of arguments for 'get' command"],
    ['EXEC', '-EXECABORT Transaction discarded because of previous errors.'],
    ...queued('INCR a'),
    ['EXEC now', /^-EXECABORT Transaction discarded because of: wrong number/],
    ...queued('GET a', 'CLIENT SETNAME x', 'SELECT 1', 'CLIENT GETNAME', 'SET a 9', 'PING'),
    ['EXEC', '*6 $1 2 +OK +OK $1 x +OK +PONG'],
    ['GET a', '$1 9'],
    ...queued(),
    ['EXEC', '*0'],
  );
});

test('EXEC fails if a watched key was changed through another server', async (t) => {
  const { open } = await redisStage(t, 3);
  const [redis, other] = [await open(0), await open(1)];
  for (const [changes, reply] of [
    [['SET unrelated 1'], '*1 +PONG'],
    [['SET a 1', 'DEL a'], '*-1'],
    [['SET a 1'], '*-1'],
    [['EXPIRE a 100'], '*-1'],
    [['GET a'], '*1 +PONG'],
    [['DEL a'], '*-1'],
  ] as const) {
    await redis.expect(['WATCH a', '+OK']);
    for (const change of changes) await other.call(change);
    await redis.expect(['WATCH a', '+OK'], ['MULTI', '+OK'], ['PING', '+QUEUED'], ['EXEC', reply]);
  }
});

test('connection and server commands reply as in Redis', async (t) => {
  const redis = await (await redisStage(t)).open();
  await redis.expect(
    ['HELLO 4', /^-NOPROTO/],
    ['HELLO 3 AUTH default any SETNAME me', /^%7 \$6 server \$5 redis .* proto :3 /],
    ['GET none', '_'],
    ['AUTH secret', /^-ERR AUTH <password> called without any password/],
    ['CLIENT INFO', /^=\d+ txt:id=\d+ addr=127.0.0.1:[1-9]\d+ .* name=me .* resp=3 /],
    ['CLIENT NOSUCH', "-ERR unknown subcommand 'NOSUCH'. Try CLIENT HELP."],
    ['RESET', '+RESET'],
    ['CLIENT GETNAME', '$-1'],
    ['SET a 1', '+OK'],
    ['INFO', /redis_version:7\.2\.0 .*maxmemory_policy:noeviction .*loading:0 .*role:master .*db0:keys=1/],
    ['CONFIG GET maxmemory*', '*4 $9 maxmemory $1 0 $16 maxmemory-policy $10 noeviction'],
    ['CONFIG SET list-max-listpack-size 5 maxmemory 0', '+OK'],
    ['CONFIG SET databases 100', /^-ERR CONFIG SET failed/],
    ['CONFIG SET stop-writes-on-bgsave-error no', '+OK'],
    ['CONFIG SET requirepass x', /^-ERR authentication is off/],
    ['COMMAND INFO get nosuch', /^\*2 \*10 \$3 get :2 \*2 \+readonly \+fast :1 :1 :1 .* \$-1$/],
    ['COMMAND GETKEYS ZUNIONSTORE to 2 a b', '*3 $2 to $1 a $1 b'],
    ['COMMAND DOCS get', '*2 $3 get *2 $5 group $6 string'],
    ['XINFO HELP', /^\*\d+ \+XINFO <subcommand>.* \+GROUPS/],
    [`COMMAND LIST FILTERBY PATTERN *[${'a'.repeat(2_000)}]`, /^-ERR the pattern is too/],
    ['WAITAOF 1 0 0', '*2 :1 :0'],
    ['FCALL a 0', '-ERR Function not found'],
    ['SWAPDB 0 1', /^-ERR unknown command 'swapdb' in kvraft/],
    ['CLUSTER INFO', '-ERR This instance has cluster support disabled'],
    ['pubsub|counts 0 1', /^-ERR unknown command/],
  );
  redis.send('CLIENT REPLY SKIP', 'INCR a', 'INCR a', 'CLIENT REPLY OFF', 'INCR a', 'CLIENT REPLY ON');
  assert.deepEqual([await redis.next(), await redis.next()], [':3', '+OK']);
  redis.send('CLIENT REPLY OFF', 'SUBSCRIBE c', 'PING', 'UNSUBSCRIBE', 'CLIENT REPLY ON');
  assert.match(await redis.next(), /\bsubscribe/);
  assert.match(await redis.next(), /unsubscribe/);
  assert.equal(await redis.next(), '+OK');
});

test('CLIENT LIST and CLIENT KILL cover all servers', async (t) => {
  const { open } = await redisStage(t, 2);
  const [redis, worker] = [await open(0), await open(1)];
  await worker.call('CLIENT SETNAME worker');
  const id = (await worker.call('CLIENT ID')).slice(1);
  await redis.expect(['CLIENT LIST', new RegExp(`id=${id} .*name=worker`)], [`CLIENT KILL ID ${id}`, ':1']);
  assert.equal(await worker.next(), CLOSED);
  await redis.expect(
    ['CLIENT KILL TYPE normal', ':0'],
    ['CLIENT KILL TYPE normal SKIPME no', ':1'],
    ['PING', CLOSED],
  );
});

test('a command waits through an election and executes once', async (t) => {
  const { open, cluster } = await redisStage(t, 3);
  const leader = await cluster.leader();
  const redis = await open((leader + 1) % 3);
  await redis.expect(['INCR n', ':1']);
  cluster.crash(leader);
  await redis.expect(['INCR n', ':2'], ['GET n', '$1 2']);
});

test('a server without a majority closes its connections instead of failing a write that may have happened', async (t) => {
  const { open, cluster } = await redisStage(t, 3);
  const leader = await cluster.leader();
  const [writer, blocked, idle] = [await open(leader), await open(leader), await open(leader)];
  blocked.send('BLPOP none 0');
  await writer.until('INFO clients', /blocked_clients:1/);
  cluster.partition([(leader + 1) % 3, (leader + 2) % 3]);
  writer.send('INCR n');
  assert.deepEqual([await writer.next(), await blocked.next(), await idle.next()], [CLOSED, CLOSED, CLOSED]);
  // A quick reply would send Sentinel clients and load balancers back to this server.
  for (let attempt = 0; attempt < 10; attempt++) {
    await (await open(leader)).expect(['SENTINEL get-master-addr-by-name kvraft', CLOSED]);
    await (await open(leader)).expect(['PING', CLOSED]);
  }
});

test('a failover is announced to the pattern that node-redis subscribes to', async (t) => {
  const { open, portOf, cluster } = await redisStage(t, 3);
  const leader = await cluster.leader();
  const follower = await open((leader + 1) % 3);
  await follower.expect(['SENTINEL master kvraft', /flags/], ['PSUBSCRIBE [-+]sdown', /:1$/]);
  cluster.crash(leader);
  assert.match(
    await follower.next(),
    new RegExp(`pmessage .* \\+sdown \\$\\d+ master kvraft 127.0.0.1 ${await portOf(leader)}$`),
  );
});

test('ioredis finds a live server through Sentinel, and a failover is announced', async (t) => {
  const { open, portOf, cluster } = await redisStage(t, 3);
  const leader = await cluster.leader();
  const follower = await open((leader + 1) % 3);
  await follower.expect(
    ['SENTINEL get-master-addr-by-name kvraft', new RegExp(`127.0.0.1 \\$\\d ${await portOf(leader)}$`)],
    ['SENTINEL get-master-addr-by-name other', '*-1'],
    ['SENTINEL sentinels kvraft', /^\*2 /],
    ['SUBSCRIBE +switch-master', /:1$/],
  );
  const sentinels = await Promise.all(
    [0, 1, 2].map(async (id) => ({ host: '127.0.0.1', port: await portOf(id) })),
  );
  const redis = new Redis({ sentinels, name: 'kvraft' }).on('error', () => undefined);
  t.after(() => redis.disconnect());
  await redis.multi().set('a', '1').hset('h', 'f', 'v').exec();
  cluster.crash(leader);
  assert.deepEqual([await redis.get('a'), await redis.hgetall('h')], ['1', { f: 'v' }]);
  assert.match(
    await follower.next(),
    new RegExp(`message .* kvraft 127.0.0.1 ${await portOf(leader)} 127.0.0.1 \\d+$`),
  );
});

test('the timeout closes idle clients on all servers, but none that waits', async (t) => {
  const { open } = await redisStage(t, 2);
  const [subscriber, blocked, idle, admin] = [await open(1), await open(1), await open(1), await open(0)];
  await subscriber.call('SUBSCRIBE news');
  blocked.send('BLPOP queue 0');
  await admin.expect(
    ['CONFIG SET timeout -1', /^-ERR/],
    ['CONFIG SET timeout 1', '+OK'],
    ['CONFIG GET timeout', /\$1 1$/],
  );
  assert.equal(await idle.next(), CLOSED);
  await (await open(0)).expect(['PUBLISH news x', ':1'], ['RPUSH queue x', ':1']);
  assert.match(await blocked.next(), / x$/);
});

test('a port with data describes its Sentinel only to a client that uses it as one', async (t) => {
  const redis = await (await redisStage(t)).open();
  await redis.expect(
    ['INFO SENTINEL', '$0 '],
    ['SENTINEL masters', /kvraft/],
    ['INFO SENTINEL', /master0:name=kvraft,status=ok/],
    ['INFO everything', /^(?!.*sentinel_masters)/],
    ['SENTINEL failover kvraft', /use kvraft leader transfer <id>$/],
  );
});

test('redis_exporter sees one master with its live replicas, where other clients see only masters', async (t) => {
  const { open, cluster } = await redisStage(t, 3);
  const leader = await cluster.leader();
  const [master, replica] = [await open(leader), await open((leader + 1) % 3)];
  cluster.crash((leader + 2) % 3);
  for (const redis of [master, replica])
    await redis.expect(
      ['GET a', '$-1'],
      ['INFO replication', /role:master connected_slaves:0 /],
      ['CLIENT SETNAME redis_exporter', '+OK'],
    );
  await master.expect(['INFO ALL', /role:master connected_slaves:1 /]);
  await replica.expect(['INFO ALL', /role:slave .*master_link_status:up /]);
});

test("a write at maxmemory fails with Redis's text, unless another quota can be the cause", async (t) => {
  const { open, cluster } = await redisStage(t);
  const redis = await open();
  const value = 'v'.repeat(200);
  await (await cluster.client()).quotas.set('redis/0/tenant:', { bytes: 100 });
  await redis.expect(
    [`SET tenant:a ${value}`, /^-OOM .* storage quota/],
    ['CONFIG SET maxmemory 150', '+OK'],
    [`SET tenant:a ${value}`, /^-OOM .* storage quota/],
    [`SET a ${value}`, "-OOM command not allowed when used memory > 'maxmemory'."],
  );
});

test('CONFIG SET keeps a tuning parameter for CONFIG GET, and reports one whose lack of effect is visible', async (t) => {
  const ignoring = t.mock.method(FailureLog.prototype, 'ignoring');
  const redis = await (await redisStage(t)).open();
  const ignored = (): unknown => (ignoring.mock.calls[0]?.this as FailureLog | undefined)?.ignored;
  await redis.expect(
    ['CONFIG SET hz 50 nosuch 1', /^-ERR/],
    ['CONFIG GET hz', '*0'],
    ['CONFIG SET HZ 20 hll-sparse-max-bytes 1 appendonly yes appendfsync no lua-time-limit 1', '+OK'],
    ['CONFIG GET hz appendfsync lua-time-limit', '*4 $2 hz $2 20 $11 appendfsync $6 always'],
  );
  const script = 'ignoring CONFIG SET lua-time-limit: kvraft has no such setting';
  assert.deepEqual(ignored(), ["ignoring CONFIG SET appendfsync: its value stays 'always'", script]);
  await redis.expect(['CONFIG SET appendfsync always', '+OK']);
  assert.deepEqual(ignored(), [script]);
});

test('the commands that only tune Redis succeed', async (t) => {
  const redis = await (await redisStage(t)).open();
  await redis.expect(['MEMORY PURGE', '+OK'], ['BGREWRITEAOF', /^\+Background append/]);
});
