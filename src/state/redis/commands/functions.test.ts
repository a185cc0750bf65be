import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { checkSaved } from '#test/support/state/kv.js';
import { assertError, Redis } from '#test/support/state/redis/redis.js';

const LIBRARY = `#!lua name=lib
local step = 1
redis.register_function('count', function(keys) return server.call('incrby', keys[1], step) end)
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

/** A library whose function `run` increments a key and then runs `body`. */
const libraryWith = (body: string): string => `#!lua name=changing
local calls, flag, text, unset = 0, true, 'a', nil
local list, map, empty = { 1, 2, 3 }, { inner = { count = 0 }, [{ 1 }] = 'a table as a key' }, {}
local zeros = { 0 }
local long = ('a'):rep(3000)
local words = ('a b'):gmatch('%a')
local function counter() local hidden = 0 return function() hidden = hidden + 1 return hidden end end
local helpers = { next = counter() }
redis.register_function('run', function() redis.call('incr', 'n') ${body} end)`;

const CHANGES = {
  "'calls'": ['calls = calls + 1', 'calls = 2^-1074'],
  "'flag'": ['flag = false'],
  "'text'": ["text = text .. 'b'"],
  // The new string gets the address of the old one. Lua's hash of a long string skips most bytes.
  "'long'": [
    "long = nil collectgarbage() long = ('b'):rep(3000)",
    "long = nil collectgarbage() long = 'b' .. ('a'):rep(2999)",
  ],
  "'unset'": ['unset = unset or {}'],
  "the field 2 of a table in 'list'": ['list[2] = 0'],
  "the field 3 of a table in 'list'": ['table.remove(list)'],
  "the field 4 of a table in 'list'": ['list[#list + 1] = 4'],
  "a metatable of a table in 'list'": ['setmetatable(list, {})'],
  "the field 'count' of a table in 'map'": ['map.inner.count = 1'],
  "the field 'inner' of a table in 'map'": ['map.outer, map.inner = map.inner, nil'],
  "the field 1 of a table in 'map'": ["for key in pairs(map) do if key ~= 'inner' then key[1] = 2 end end"],
  "the field 1 of a table in 'zeros'": ['zeros[1] = -1 * zeros[1]'],
  "the field 'a' of a table in 'empty'": ["rawset(empty, 'a', 1)"],
  "a field of a table in 'empty'": ['empty[long] = 1', 'empty[true] = 1'],
  "'hidden'": ['helpers.next()'],
  "the field 'next' of a table in 'helpers'": [
    'helpers.next = nil collectgarbage() local k = {} for i = 1, 500 do k[i] = ("x"):rep(i % 40) .. i end',
  ],
  'an iterator': ['words()'],
};

test('a function that changes a local variable of its library fails, and writes nothing', () => {
  const redis = new Redis();
  for (const [variable, bodies] of Object.entries(CHANGES))
    for (const body of bodies) {
      redis.call('function', 'load', 'replace', libraryWith(body));
      const reply = String(redis.call('fcall', 'run', 0));
      assert.ok(reply.includes(`the function run changed ${variable},`), `${body}: ${reply}`);
      assert.equal(redis.call('exists', 'n'), 0);
    }
});

test('a function can read the variables of its library, and change them if it restores them', () => {
  const redis = new Redis();
  const reads = 'local _ = { calls, flag, text, unset, list, map, empty, words, helpers }';
  for (const body of [
    'local calls = calls calls = calls + 1',
    "flag, text, map.inner.count = 1 < 2, ('A'):lower(), 0",
    'calls = 5 list[1] = 5 calls = 0 list[1] = 1',
    'empty.absent = nil for i = 1, 50 do map[i] = i end for i = 1, 50 do map[i] = nil end',
    'table.insert(list, 4) table.insert(empty, 1) table.remove(empty) table.remove(list)',
    "long = long:upper() collectgarbage() local k = {} for i = 1, 9 do k[i] = ('x'):rep(2999) .. i end long = long:lower()",
    'local own = counter() own() for _ in pairs(map) do end',
    'for i = 1, 20000 do local _ = { i } end collectgarbage()',
  ]) {
    redis.call('function', 'load', 'replace', libraryWith(`${reads} ${body} return #list`));
    assert.deepEqual(redis.block(['fcall run 0', 'fcall run 0']), [3, 3], body);
    checkSaved(redis.opened);
  }
});

test('new keys are noticed wherever the larger table is allocated', () => {
  const redis = new Redis();
  for (let freedBytes = 100; freedBytes <= 1_500; freedBytes += 100)
    for (const keys of [2, 4, 8]) {
      const library = `#!lua name=grown
        local t = { [0] = 1 } local freed = ('x'):rep(${freedBytes}) freed = nil
        redis.register_function('grow', function() for i = 1, ${keys} do t['k' .. i] = i end end)`;
      redis.call('function', 'load', 'replace', library);
      assertError(redis.call('fcall', 'grow', 0), /changed the field 'k\d' of a table in 't'/);
    }
});

test('a long string is compared by all its bytes, wherever it is allocated', () => {
  const redis = new Redis();
  const run = (bytes: number, last: string, isMoved: boolean) => {
    // The string is built in one allocation, so it takes the freed address unless a filler has.
    const library = `#!lua name=strings
      local head = ('a'):rep(${bytes}) local t = { text = head .. 'ab' }
      redis.register_function('swap', function()
        t.text = nil collectgarbage()
        local filler = ${isMoved} and head .. 'cd'
        t.text = head .. '${last}'
        return 1
      end)`;
    redis.call('function', 'load', 'replace', library);
    return redis.call('fcall', 'swap', 0);
  };
  for (const bytes of [40, 100, 1_000, 5_000, 100_000])
    for (const isMoved of [false, true]) {
      assert.equal(run(bytes, 'ab', isMoved), 1, `${bytes} bytes`);
      assertError(run(bytes, 'xb', isMoved), /changed the field 'text' of a table in 't'/);
    }
});

test('a long string is compared once, however many entries refer to it', () => {
  const redis = new Redis();
  const library = `#!lua name=shared
    local text, t = ('x'):rep(1000000), {} for i = 1, 5000 do t[i] = text end
    redis.register_function('collect', function() collectgarbage() return #t end)
    redis.register_function('move', function() for i = 1, 50 do t[-i] = i end for i = 1, 50 do t[-i] = nil end return #t end)`;
  redis.call('function', 'load', library);
  assert.deepEqual(redis.block(['fcall collect 0', 'fcall move 0']), [5000, 5000]);
});

test('the error of a function that has changed a variable includes its own failure', () => {
  const redis = new Redis();
  redis.call('function', 'load', libraryWith('calls = 1 error("no such job")'));
  assertError(redis.call('fcall', 'run', 0), /changed 'calls'.* also failed: .*no such job/);
});

test('comparing the variables of a library is charged', () => {
  const library = `#!lua name=large
    local tables = {} for i = 1, 20000 do tables[i] = {} end
    redis.register_function('clock', function() return tostring(os.clock()), tables end)`;
  const workOfCall = (release: number): number => {
    const redis = new Redis({}, release);
    redis.call('function', 'load', library);
    const [first, second] = redis.block(['fcall clock 0', 'fcall clock 0']) as string[];
    return Number(second) - Number(first);
  };
  assert.ok(workOfCall(7) > 5 * workOfCall(6));
});

test('at cluster version 6, each call starts with the variables as the library left them', () => {
  const redis = new Redis({}, 6);
  redis.call('function', 'load', libraryWith('calls = calls + 1 return calls'));
  assert.deepEqual(redis.block(['fcall run 0', 'fcall run 0']), [1, 1]);
});

test('a library outlasts keys and scripts, and a dump brings it back', () => {
  const redis = loaded();
  redis.block(['flushall', 'script flush']);
  assert.deepEqual(redis.call('fcall', 'count', 1, 'n'), 1);
  const dump = redis.call('function', 'dump') as string;
  assertError(redis.call('function', 'restore', dump), /already exists/);
  redis.call('function', 'flush');
  assertError(redis.call('fcall', 'count', 1, 'n'), /Function not found/);
  redis.call('function', 'restore', dump);
  assert.deepEqual(redis.call('fcall', 'count', 1, 'n'), 2);
});

test('a load that fails changes nothing', () => {
  const redis = loaded();
  for (const [source, pattern] of [
    ['#!lua name=lib\nerror("stop")', /^ERR Error registering functions/],
    ['#!lua name=lib\nwhile true do end', /^ERR/],
    [LIBRARY.replace('name=lib', 'name=other'), /already exists/],
  ] as const)
    assertError(redis.call('function', 'load', 'replace', source), pattern);
  assert.deepEqual(redis.call('fcall', 'count', 1, 'n'), 1);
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
