/** Read-only scripts and blocks stay out of the log. */
import assert from 'node:assert/strict';
import { createHash } from 'node:crypto';
import { test, type TestContext } from 'node:test';
import { redisOf } from '../../../client/collections.ts';
import { RedisExecutor } from '../../../state/redis/executor.ts';
import { redisStage } from '#test/support/server/protocols/redis/redis.js';

/** An election on a busy machine would repeat proposals and clear the caches. */
const STABLE = { electionTimeoutMs: 3_000 };
const GET = 'return redis.call("get", KEYS[1])';
const FLAGGED = `#!lua flags=allow-stale,no-writes\n${GET}`;

const shaOf = (script: string): string => createHash('sha1').update(script).digest('hex');

/** Returns a function that returns the names of the commands that the log has had since its last call. */
function logged(t: TestContext): () => string[] {
  const { mock } = t.mock.method(RedisExecutor.prototype, 'run');
  return () => {
    const names = mock.calls.flatMap(({ arguments: [{ commands }] }) => commands.map(([name = '']) => name));
    mock.resetCalls();
    return [...new Set(names)].filter((name) => !name.startsWith('pubsub|'));
  };
}

test('read-only scripts and blocks do not move the log index', async (t) => {
  const { open, cluster } = await redisStage(t, 1, STABLE);
  const [redis, db] = [await open(), await cluster.client()];
  await redis.expect(
    ['SET k v', '+OK'],
    [['SCRIPT', 'LOAD', GET], /^\$40/],
    [['SCRIPT', 'LOAD', FLAGGED], /^\$40/],
  );
  const { commitIndex } = await db.status();
  await redis.expect(
    [['EVAL_RO', GET, '1', 'k'], '$1 v'],
    [['EVALSHA_RO', shaOf(GET), '1', 'k'], '$1 v'],
    [['EVAL', FLAGGED, '1', 'k'], '$1 v'],
    [['EVALSHA', shaOf(FLAGGED).toUpperCase(), '1', 'k'], '$1 v'],
    [['EVALSHA_RO', shaOf('unknown'), '0'], /^-NOSCRIPT/],
    ['WATCH k missing', '+OK'],
    ['MULTI', '+OK'],
    ['GET k', '+QUEUED'],
    [['EVALSHA_RO', shaOf(GET), '1', 'k'], '+QUEUED'],
    ['EXEC', '*2 $1 v $1 v'],
  );
  const commands = [['EVALSHA_RO', shaOf(GET), '1', 'k']];
  assert.deepEqual(await redisOf(db, t.signal, {}).send(0, commands), ['v']);
  assert.equal((await db.status()).commitIndex, commitIndex);
});

test('a new read-only script is stored for all servers before its reply, without running in the log', async (t) => {
  const { open, cluster } = await redisStage(t, 2, STABLE);
  const [redis, other, db] = [await open(0), await open(1), await cluster.client()];
  const names = logged(t);
  await redis.expect(
    ['EVAL_RO return(1) 0', ':1'],
    [`EVALSHA_RO ${shaOf('return(1)')} 0`, ':1'],
    ['EVAL_RO error(1) 0', /^-ERR/],
    ['EVAL_RO return( 0', /^-ERR Error compiling/],
    ['MULTI', '+OK'],
    ['EVAL_RO return(2) 0', '+QUEUED'],
    [`EVALSHA_RO ${shaOf('return(2)')} 0`, '+QUEUED'],
    ['EXEC', '*2 :2 :2'],
  );
  await redisOf(db, t.signal, {}).send(0, [['EVAL_RO', 'return(3)', '0']]);
  const shas = ['return(1)', 'error(1)', 'return(', 'return(2)', 'return(3)'].map(shaOf);
  await other.expect([['SCRIPT', 'EXISTS', ...shas], '*5 :1 :1 :0 :1 :1']);
  assert.deepEqual(names(), ['script|keep']);
  await other.expect([`EVALSHA ${shas[0]} 0`, ':1']);
  assert.deepEqual(names(), ['EVALSHA'], 'a script without the flag could write');
  await redis.expect([`script|keep ${shas[0]} x`, /^-ERR unknown command/]);
});

test('a read-only script that is in use outlasts the generated ones', async (t) => {
  const redis = await (await redisStage(t)).open();
  await redis.expect(['EVAL_RO return(0) 0', ':0'], ['EVAL_RO return(-1) 0', ':-1']);
  for (let round = 0; round < 11; round++) {
    const numbers = Array.from({ length: 50 }, (_, at) => 50 * round + at + 1);
    await redis.expect(...numbers.map((number) => [`EVAL return(${number}) 0`, `:${number}`] as const));
    await redis.expect([`EVALSHA_RO ${shaOf('return(0)')} 0`, ':0']);
  }
  await redis.expect([`EVALSHA_RO ${shaOf('return(-1)')} 0`, /^-NOSCRIPT/]);
});

test('a read-only script cannot write, and keeps its order in a pipeline', async (t) => {
  const redis = await (await redisStage(t)).open();
  const set = 'return redis.call("set", "k", "x")';
  await redis.expect([['EVAL_RO', set, '0'], /Write commands are not allowed/]);
  await redis.expect([['EVAL', `#!lua flags=no-writes\n${set}`, '0'], /Write commands are not allowed/]);
  await redis.expect(
    [['EVAL_RO', GET, '1', 'k'], '$-1'],
    ['SET k v', '+OK'],
    [['EVAL_RO', GET, '1', 'k'], '$1 v'],
    ['SCRIPT FLUSH', '+OK'],
    [['EVALSHA_RO', shaOf(GET), '1', 'k'], /^-NOSCRIPT/],
  );
});

test('a block that only reads fails if a watched key has changed, on any server', async (t) => {
  const { open } = await redisStage(t, 2, STABLE);
  const [redis, writer] = [await open(0), await open(1)];
  const names = logged(t);
  for (const changes of [['SET k 1', 'DEL k'], ['SET k 1'], ['SET k 1'], ['DEL k'], ['SET other 1']]) {
    await redis.expect(['WATCH k', '+OK']);
    for (const change of changes) await writer.call(change);
    const reply = changes[0] === 'SET other 1' ? '*1 :0' : '*-1';
    await redis.expect(['MULTI', '+OK'], ['EXISTS k', '+QUEUED'], ['EXEC', reply]);
  }
  assert.deepEqual(names(), ['SET', 'DEL']);
});

test('the keys that a read-only script uses are tracked, and count against rate quotas', async (t) => {
  const { open, cluster } = await redisStage(t, 1, STABLE);
  const [redis, writer] = [await open(), await open()];
  const script = ['EVAL_RO', 'return redis.call("exists", "team:a")', '0'];
  await redis.expect(['HELLO 3', /^%/], ['CLIENT TRACKING ON', '+OK'], [script, ':0']);
  await writer.call('SET team:a 1');
  assert.equal(await redis.next(), '>2 $10 invalidate *1 $6 team:a');
  await (await cluster.client()).quotas.set('redis/0/team:', { requests: 0 });
  await writer.expect([script, ':1']);
  await writer.expect([script, /allows 0 requests per second/]);
});

test('a short read overtakes the long read-only scripts of other clients', async (t) => {
  const { open } = await redisStage(t);
  const bystander = await open();
  const script = ['EVAL_RO', 'local n = 0 for i = 1, 2e6 do n = n + 1 end return n', '0'];
  await (await open()).expect([script, ':2000000']);
  const readers = await Promise.all(Array.from({ length: 12 }, () => open()));
  let answered = 0;
  const replies = readers.map(async (reader) => {
    await reader.expect([script, ':2000000']);
    answered++;
  });
  await Promise.race(replies);
  await bystander.expect(['GET k', '$-1']);
  assert.ok(answered < readers.length, 'some scripts were still waiting');
  await Promise.all(replies);
});
