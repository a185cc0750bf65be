import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { checkSaved } from '#test/support/state/kv.js';
import { assertError, Redis } from '#test/support/state/redis/redis.js';

const LIBRARY = `#!lua name=lib
local calls, seen = 0, {}
redis.register_function('count', function(keys)
  calls = calls + 1
  seen[#seen + 1] = true
  return { calls, #seen, server.call('incr', keys[1]) }
end)
server.register_function{
  function_name = 'peek',
  callback = function(keys, args) return redis.call(args[1], keys[1]) end,
  flags = { 'no-writes' },
}`;

function loaded(): Redis {
  const redis = new Redis();
  assert.equal(redis.call('function', 'load', LIBRARY), 'lib');
  return redis;
}

test('each call starts with the local variables as the library left them, whatever is cached', () => {
  const redis = loaded();
  assert.deepEqual(redis.block(['fcall count 1 n', 'fcall count 1 n']), [
    [1, 1, 1],
    [1, 1, 2],
  ]);
  checkSaved(redis.opened);
  redis.opened.machine.load();
  assert.deepEqual(redis.call('fcall', 'count', 1, 'n'), [1, 1, 3]);
});

test('a library outlasts keys and scripts, and a dump brings it back', () => {
  const redis = loaded();
  redis.block(['flushall', 'script flush']);
  assert.deepEqual(redis.call('fcall', 'count', 1, 'n'), [1, 1, 1]);
  const dump = redis.call('function', 'dump') as string;
  assertError(redis.call('function', 'restore', dump), /already exists/);
  redis.call('function', 'flush');
  assertError(redis.call('fcall', 'count', 1, 'n'), /Function not found/);
  redis.call('function', 'restore', dump);
  assert.deepEqual(redis.call('fcall', 'count', 1, 'n'), [1, 1, 2]);
});

test('a load that fails changes nothing', () => {
  const redis = loaded();
  for (const [source, pattern] of [
    ['#!lua name=lib\nerror("stop")', /^ERR Error registering functions/],
    ['#!lua name=lib\nwhile true do end', /^ERR/],
    [LIBRARY.replace('name=lib', 'name=other'), /already exists/],
  ] as const)
    assertError(redis.call('function', 'load', 'replace', source), pattern);
  assert.deepEqual(redis.call('fcall', 'count', 1, 'n'), [1, 1, 1]);
  checkSaved(redis.opened);
});

test('only a function with the flag no-writes runs as a read, and it cannot write', () => {
  const redis = loaded();
  assertError(redis.call('fcall_ro', 'count', 1, 'n'), /write flag/);
  assertError(redis.call('fcall', 'peek', 1, 'n', 'incr'), /Write commands are not allowed/);
  assert.equal(redis.call('fcall_ro', 'peek', 1, 'n', 'exists'), 0);
});

test('os.clock is the same on each server, and WAIT in a script does not wait', () => {
  const source = 'local start = os.clock() for i = 1, 1e5 do end return tostring(os.clock() - start)';
  const [first, second] = [new Redis(), new Redis()].map((redis) => redis.call('eval', source, 0));
  assert.equal(first, second);
  assert.ok(Number(first) > 0);
  assert.equal(new Redis().call('eval', `return redis.call('wait', 1, 0)`, 0), 0);
});

test('any first line of a library gets an answer', async () => {
  const redis = new Redis();
  const body = `\nredis.register_function('f', function() end)`;
  for (const line of ['name="x', "name=it's", 'name="a"b'])
    assertError(redis.call('function', 'load', `#!lua ${line}${body}`), /Invalid library metadata/);
  const line = fc.string({ unit: fc.constantFrom(' ', '\t', '"', "'", '\\', 'name=', 'a') });
  await fc.assert(
    fc.property(line, (text) => redis.call('function', 'load', 'replace', `#!lua${text}${body}`) !== null),
    { seed: 1, numRuns: 300 },
  );
});
