import assert from 'node:assert/strict';
import { createHash } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';
import { createPrng } from '../../../base/prng.ts';
import { encodeReply } from '../../../api/redis/reply.ts';
import { RELEASE } from '../../../common/releases.ts';
import { Aborted } from '../aborted.ts';
import { ChargedScripts } from '../work.ts';
import { defaultJsonSettings, pushCjson } from './cjson.ts';
import { cmsgpackLibrary } from './cmsgpack.ts';
import { popReply } from './conversions.ts';
import { LuaEngine } from './engine.ts';
import { BLOCK_BITS, layout } from './instrument.ts';
import { readLuaModule } from './load.ts';
import { GLOBALS, Lua } from './lua.ts';
import { api, type Image } from './sandbox.ts';
import { STATE } from './structures.ts';
import {
  DEEP_SCRIPTS,
  fixedCases,
  outcomeOf,
  randomCase,
  REVEALING,
} from '#test/support/state/redis/lua/scripts.js';
import { baseLibrary } from './standard-library.ts';
import { largeCase } from '#test/support/full.js';

const wasm = readLuaModule(() => undefined, 64 * 1024 * 1024);
const engine = new LuaEngine(wasm);
const replyOf = (source: string, ...args: string[]): string => outcomeOf(engine, { source, args }).reply;

test('the WebAssembly file is the one that wrote the logs of release 3', () => {
  const file = readFileSync(new URL(import.meta.resolve('#vendor/lua/liblua5.1.wasm')));
  assert.equal(
    createHash('sha256').update(file).digest('hex'),
    'cba969b97e8a319eba8996b5df488aed5cdd22a56f2de53b42598e474014e610',
  );
});

test('the instrumented module has not changed, which could change the results of scripts', () => {
  assert.equal(createHash('sha1').update(wasm).digest('hex'), '2b05b78423a1e01f4184867743b587430d79fdcd');
});

test('replies and work do not depend on what an engine has run or cached', () => {
  const prng = createPrng(1);
  const cases = [REVEALING, ...fixedCases, ...Array.from({ length: 200 }, () => randomCase(prng))];
  const fresh = new LuaEngine(wasm);
  const expected = cases.map((script) => outcomeOf(fresh, script));
  replyOf(`cjson.encode_max_depth(1) math.randomseed(1) collectgarbage('stop') return #('x'):rep(1e6)`);
  replyOf('local t = {} for i = 1, 1e9 do t[i] = {} end');
  for (const round of ['compiled', 'cached']) {
    for (const [at, script] of [...cases.entries()].reverse()) {
      assert.deepEqual(outcomeOf(engine, script), expected[at], `${round}: ${script.source}`);
    }
  }
});

test('a run finds the memory of its image, wherever the last one has written', () => {
  const lua = new Lua(wasm, () => undefined);
  const run = <T>(body: () => T): T => lua.run(lua.baseImage, () => undefined, body);
  const end = layout.heap + lua.baseImage.heap.length + 8_192;
  const contents = (): Buffer => run(() => Buffer.from(lua.bytes.subarray(0, end + 64)));
  const expected = contents();
  for (let block = 1; block < end >> BLOCK_BITS; block++)
    // The number straddles two blocks, or its type is in the next one.
    for (const at of [-8, -4, 0].map((offset) => (block << BLOCK_BITS) + offset)) {
      run(() => {
        // With a damaged top, Lua pushes to any address.
        lua.bytes.writeUInt32LE(at, lua.thread + STATE.top);
        lua.pushNumber(Math.PI);
        assert.equal(lua.bytes.readDoubleLE(at), Math.PI);
      });
      assert.ok(contents().equals(expected), `byte ${at}`);
    }
});

test('a script finds the same memory after any other script, including its own', () => {
  const prng = createPrng(4);
  const lua = new Lua(wasm, (each) => each.do(api.luaopen_string));
  const run = <T>(image: Image, body: () => T): T => lua.run(image, () => undefined, body);
  const images = [1, 300, 3_000].map((count) => {
    const constants = Array.from({ length: count }, (_, at) => `'text ${at}'`).join();
    const source = `local t = {${constants}} for i = 1, 200 do t[i] = ('x'):rep(i * 7) .. i / 3 end`;
    return run(lua.baseImage, () => (assert.ok(lua.compile(source, '@test')), lua.capture()));
  });
  for (let turn = 0; turn < 30; turn++) {
    const image = images[prng.below(images.length)]!;
    const expected = Buffer.alloc(2 ** 21);
    expected.set(image.statics);
    expected.set(image.heap, layout.heap);
    run(image, () => {
      assert.ok(lua.bytes.subarray(0, expected.length).equals(expected), `turn ${turn}`);
      assert.equal(lua.do(api.lua_pcall, 0, 0, 0), 0);
    });
  }
});

test('every compilation is charged, and the charge does not depend on the cache', largeCase, (t) => {
  const scripts = Array.from({ length: 8 }, (_, i) => ({
    source: `${'local _ = {} do end '.repeat(20 * i)} return ${i}`,
    args: [],
  }));
  const probe = new ChargedScripts();
  const costs = scripts.map((script) => {
    const [first, second] = [outcomeOf(engine, script, 1e9, probe), outcomeOf(engine, script, 1e9, probe)];
    return { run: second.work, compile: first.work - second.work };
  });
  // Only half of the scripts fit into the cache. The second engine also runs scripts for another server.
  const [cold, warm] = [new LuaEngine(wasm, probe.bytes / 2), new LuaEngine(wasm, probe.bytes / 2)];
  // The first engine keeps only the scripts that it has charged.
  cold.retainedBytesMax = 0;
  const compile = t.mock.method(Lua.prototype, 'compile');
  const prng = createPrng(3);
  let freeRuns = 0;
  for (let entry = 0; entry < 30; entry++) {
    outcomeOf(warm, scripts[prng.below(8)]!);
    const [ofCold, ofWarm] = [new ChargedScripts(), new ChargedScripts()];
    for (let run = 0; run < 10; run++) {
      const at = prng.below(8);
      const [script, cost] = [scripts[at]!, costs[at]!];
      const before = compile.mock.callCount();
      const outcome = outcomeOf(cold, script, 1e9, ofCold);
      assert.deepEqual(outcomeOf(warm, script, 1e9, ofWarm), outcome);
      if (compile.mock.callCount() > before) assert.equal(outcome.work, cost.run + cost.compile);
      if (outcome.work === cost.run) freeRuns++;
    }
  }
  assert.ok(freeRuns > 30 && compile.mock.callCount() > 100 && costs.every(({ compile }) => compile > 0));
});

test('a script that does not end is stopped by the work limit, even inside of a library or pcall', () => {
  for (const source of [
    'while true do end',
    'while true do pcall(function() while true do end end) end',
    'coroutine.resume(coroutine.create(function() while true do end end))',
    'xpcall(error, function() while true do end end)',
    `return ('a'):rep(1000):find(('.-'):rep(10) .. 'b')`,
    `local t = {} for i = 1, 100 do t = {t, t} end return t`,
    `local t = {} for i = 1, 100 do t = {t, t} end return cjson.encode(t)`,
    `local t = {} for i = 1, 100 do t[i] = t end return cmsgpack.pack(t)`,
    `local s, t = ('x'):rep(1e5), {} for i = 1, 1e4 do t[i] = s end return t`,
    `cjson.encode_sparse_array(false, 0) return cjson.encode({[2^31 - 1] = 1})`,
    `while true do cjson.new() end`,
  ]) {
    assert.match(replyOf(source), /^aborted: work/, source);
  }
});

test('memory and depth have limits that pcall cannot catch', () => {
  const large = 'local t = {} for i = 1, 1e9 do t[i] = i end';
  assert.match(
    outcomeOf(engine, { source: `pcall(function() ${large} end)`, args: [] }, 1e9).reply,
    /memory limit/,
  );
  assert.match(replyOf(`pcall(string.find, ('a'):rep(1e4), ('a?'):rep(1e4))`), /stack limit/);
  assert.match(replyOf(`local function f() string.gsub('a', '.', f) end pcall(f)`), /stack limit/);
  for (const source of DEEP_SCRIPTS) assert.doesNotMatch(replyOf(source), /fault/, source);
  assert.match(replyOf('local t = {} t[1] = t return t'), /^(\*1\r\n){128}-ERR reached lua stack limit\r\n$/);
  assert.match(replyOf('return unpack({}, 0, 2^31 - 1)'), /too many results to unpack/);
  assert.equal(replyOf('return 1'), ':1\r\n');
});

test('decoding at an offset does not cost the length of the whole string', () => {
  const source = `local s, sum = ('\\1'):rep(1e5), 0
    for at = 1, 2000 do sum = sum + struct.unpack('b', s, at) + select(2, cmsgpack.unpack_one(s, at)) end
    return sum`;
  assert.equal(replyOf(source), ':4000\r\n');
});

test('every computed NaN has the same bits', () => {
  const source = `local z, out = tonumber(ARGV[1]), {}
    for i, nan in ipairs({z / z, 1 / z - 1 / z, z * (1 / z), -(z / z) + 1, tonumber('nan') * 2, math.sqrt(z - 1)}) do
      out[i] = tostring(nan)
    end
    return table.concat(out, ' ')`;
  assert.equal(replyOf(source, '0'), encodeReply('-nan -nan -nan -nan -nan -nan', 2));
});

test('a script reaches no file, real clock or bytecode', () => {
  const names = replyOf(
    `local t = {} for k in pairs(_G) do t[#t + 1] = k end table.sort(t) return table.concat(t, ' ')`,
  );
  const expected =
    'ARGV KEYS _G _VERSION assert bit cjson cmsgpack collectgarbage coroutine error gcinfo getmetatable ipairs load ' +
    'loadstring math next os pairs pcall rawequal rawget rawset redis select server setmetatable string struct table ' +
    'tonumber tostring type unpack xpcall';
  assert.equal(names, encodeReply(expected, 2));
  assert.equal(
    replyOf(`local t = {} for k in pairs(os) do t[#t + 1] = k end return table.concat(t)`),
    encodeReply('clock', 2),
  );
  assert.equal(replyOf('return loadstring(string.dump(function() end)) == nil'), ':1\r\n');
  assert.match(replyOf('\x1bLuaQ\0'), /^-ERR Error compiling script/);
});

test('numbers reach commands with all of their digits', () => {
  assert.equal(replyOf(`return redis.call('echo', 7261234567890123)`), encodeReply('7261234567890123', 2));
  assert.equal(replyOf(`return redis.call('echo', 0.1 + 0.2)`), encodeReply('0.30000000000000004', 2));
  assert.equal(replyOf(`return string.format('%d', 1700000000000)`), encodeReply('1700000000000', 2));
});

test('damaged memory gives the same outcome in every sandbox, and no other exception', largeCase, () => {
  const setUp = (lua: Lua): void => {
    for (const open of [api.luaopen_base, api.luaopen_string]) lua.do(open);
    lua.do(api.lua_settop, 0);
    lua.pushCopy(GLOBALS);
    lua.setFields({ ...baseLibrary, pack: cmsgpackLibrary['pack']!, decode: cmsgpackLibrary['unpack']! });
    pushCjson(lua, defaultJsonSettings);
    lua.setField('cjson');
    const source = `local t = {} for i = 1, 20 do t[i] = {('x'):rep(40 * i) .. i, a = i} end collectgarbage()
      return {pcall(error, 1), cjson.decode(cjson.encode(t)), decode(pack(t)), tostring(t), tonumber('12')}`;
    assert.ok(lua.compile(source, '@test'));
  };
  const [first, second] = [new Lua(wasm, setUp), new Lua(wasm, setUp)];
  const prng = createPrng(2);
  const images = Array.from({ length: 600 }, () => {
    const heap = first.baseImage.heap.slice();
    const words = new Int32Array(heap.buffer);
    for (let i = 0; i < 12; i++) words[prng.below(words.length)] = prng.below(2 ** (1 + prng.below(32)));
    return { statics: first.baseImage.statics, heap };
  });
  const outcome = (lua: Lua, at: number): string => {
    let work = 0;
    const charge = (units: number): void => {
      if ((work += units) > 300_000) throw new Aborted('work');
    };
    try {
      const body = (): string =>
        `${lua.do(api.lua_pcall, 0, 1, 0)} ${encodeReply(popReply(lua, { resp: 2, release: RELEASE }), 2)}`;
      return `${lua.run(images[at]!, charge, body)} ${work}`;
    } catch (error) {
      assert.ok(error instanceof Aborted, String(error));
      return `${error.message} ${work}`;
    }
  };
  const forward = images.map((_, at) => outcome(first, at));
  const backward = images.map((_, at) => outcome(second, images.length - 1 - at)).reverse();
  assert.deepEqual(backward, forward);
  assert.ok(forward.filter((text) => text.includes('fault')).length > 50);
  // Nothing that a run wrote outlives it.
  for (const lua of [first, second])
    lua.run(
      lua.baseImage,
      () => {},
      () => {},
    );
  assert.ok(first.bytes.equals(second.bytes));
});
