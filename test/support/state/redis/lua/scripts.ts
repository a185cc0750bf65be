/** Scripts whose replies are compared with those of Redis, and between engines with different pasts. */
import { RELEASE } from '#dist/common/releases.js';
import type { Prng } from '#dist/base/prng.js';
import { encodeReply, RedisError } from '#dist/api/redis/reply.js';
import { Aborted } from '#dist/state/redis/aborted.js';
import { ChargedScripts } from '#dist/state/redis/work.js';
import type { LuaEngine } from '#dist/state/redis/lua/engine.js';
import type { ScriptHost } from '#dist/state/redis/lua/redis-library.js';
import { digestOf, sha1Of } from '#dist/state/redis/lua/script-store.js';

export interface ScriptCase {
  readonly source: string;
  readonly args: readonly string[];
}

/** Runs a script with a host whose commands return their first argument. */
export function outcomeOf(
  engine: LuaEngine,
  { source, args }: ScriptCase,
  workMax = 3e6,
  charged = new ChargedScripts(),
): { reply: string; work: number } {
  let work = 0;
  const host: ScriptHost = {
    call: ([, first]) => first ?? new RedisError('ERR no argument'),
    isAllowed: () => true,
    charge(units) {
      if ((work += units) > workMax) throw new Aborted('work');
    },
    setMemory: () => undefined,
    chargeSaved: (units) => host.charge(units),
    compiled: () => undefined,
    charged,
    usesCache: true,
    release: RELEASE,
    seed: () => 1,
    workSeconds: () => 0,
  };
  const script = { sha: sha1Of(source), digest: digestOf(source), source: () => source };
  try {
    const reply = encodeReply(engine.run(script, [], args, host), 2);
    return { reply, work };
  } catch (error) {
    if (error instanceof RedisError) return { reply: encodeReply(error, 2), work };
    // As in the executor, work above the limit does not count.
    if (error instanceof Aborted)
      return { reply: `aborted: ${error.message}`, work: Math.min(work, workMax) };
    throw error;
  }
}

/** Returns what would differ between servers if a run depended on earlier ones, or on the processor. */
export const REVEALING: ScriptCase = {
  source: `local t, out = {}, {}
    for i = 1, 50 do t[{}] = i end
    for k, v in pairs(t) do out[#out + 1] = tostring(k) .. v end
    return {out, collectgarbage('count') * 1024, math.random(1e9), cjson.encode_max_depth(), struct.pack('d', 0/0),
      string.format('%.17g %.17g %.17g', math.sin(1e22), math.exp(0.1), 1.1 ^ 70.3), tostring(0/0)}`,
  args: [],
};

const nested = (depth: number, call: string, innermost: string): string =>
  `local function f(n) if n == 0 then return ${innermost} end return (select(-1, ${call})) end return f(${depth})`;

/** Scripts that use as much of the native stack as they can. */
export const DEEP_SCRIPTS: readonly string[] = [
  `#cjson.encode(cjson.decode(('['):rep(1000) .. (']'):rep(1000)))`,
  `type(cmsgpack.unpack(('\\145'):rep(5000)))`,
  `('a'):rep(5000):find(('a?'):rep(5000))`,
  `xpcall(error, function() return cjson.decode(('['):rep(1000)) end)`,
  `xpcall(function() cjson.decode(('['):rep(900)) end, function() ('a'):rep(5000):find(('a?'):rep(5000)) end)`,
  `type(loadstring('return ' .. ('{'):rep(300)))`,
].flatMap((innermost) => [
  `return ${innermost}`,
  ...[30, 80, 190].flatMap((depth) => [
    nested(depth, 'pcall(f, n - 1)', innermost),
    nested(depth, 'coroutine.wrap(f)(n - 1)', innermost),
    nested(depth, 'pcall(table.sort, {1, 2}, function() f(n - 1) end)', innermost),
  ]),
]);

/** Defines `show`, which describes its arguments exactly. Tables are listed in their own order. */
const SHOW = `local function show(...)
  local out = {}
  for i = 1, select('#', ...) do
    local v = select(i, ...)
    if type(v) == 'table' then
      local parts = {}
      for k, x in pairs(v) do parts[#parts + 1] = show(k, x) end
      out[i] = '{' .. table.concat(parts, ';') .. '}'
    elseif type(v) == 'number' then out[i] = v ~= v and 'NaN' or string.format('%.17g', v)
    elseif type(v) == 'string' then out[i] = '"' .. v .. '"'
    elseif type(v) == 'boolean' then out[i] = tostring(v)
    else out[i] = type(v) end
  end
  return table.concat(out, ',')
end `;

const shown = (expression: string, ...args: string[]): ScriptCase => ({
  source: `${SHOW}return show(${expression})`,
  args,
});

const lines = (text: string): string[] => text.trim().split('\n');

const SOURCES = String.raw`
return
return 3.99
return {-3.99, 2^53, 2^62, 1e30, -1e30, 0/0, -0.5}
return {1, 'a\0b', true, false, {2, {}}, nil, 3}
return {ok = 'fine\r\nreally'}
return {ok = 1, 5}
return {err = 'MY own\r\nerror\r\n'}
return {err = 'x'}
return {err = ''}
return {{err = 'E nested'}, {ok = 'a\0b'}}
return {double = 1.5}
return {{double = 1/0}, {double = -1/0}, {double = 1e100}, {double = 3}, {double = '1'}}
return {big_number = '12345678901234567890123\r\n'}
return {verbatim_string = {format = 'txt', string = 'hello'}}
return {verbatim_string = {format = 'markdown', string = 'a\r\nb'}}
return {verbatim_string = {format = 'txt'}, 7}
return {map = {a = 1, [2] = {map = {}}}}
return {set = {a = true, b = false}}
return setmetatable({}, {__index = function() error('no') end})
return {print == nil}
return {function() end, coroutine.create(function() end), cjson.null}
redis.setresp(3) return {true, false}
redis.setresp(3) return false
redis.setresp(4)
redis.setresp()
x = 1
return x
return _G[true]
function f() end
redis.call = nil
string.x = 1
cjson.encode = 1
table.insert(math, 1)
rawset(_G, 'x', 1)
setmetatable(_G, {})
setmetatable(redis, nil)
getmetatable(_G).__index = nil
getmetatable('').__index = nil
KEYS = 1
ARGV[1] = 'x' KEYS[1] = 'y' return {KEYS, ARGV}
return loadfile
return dofile
return io.read()
return io
return debug
return require
error('plain')
error('no position', 0)
error()
error(12.5)
error({err = 'MINE message'})
error(redis.error_reply('MINE message'))
assert(false)
assert(nil, 'why')
local t = nil; return t.x
return 1 + {}
return #5
local function f() return 1 + f() end return f()
return (
return 'unfinished
x = = 1
return loadstring('error("inner")')()
return loadstring('x = 1')()
return redis.call()
return redis.pcall()
return redis.call('echo', {})
return redis.pcall('echo', true)
return redis.call('nosuch')
return redis.pcall('nosuch')
return redis.call('echo')
return redis.call('ping')
return redis.sha1hex()
return redis.status_reply('A b')
return redis.status_reply(1)
return redis.error_reply()
return redis.error_reply('')
return redis.error_reply('word')
return redis.error_reply('-CODE two words\r\n')
return redis.error_reply(' space first')
return redis.log(1)
return redis.log('a', 'b')
return redis.log(10, 'b')
return redis.log(redis.LOG_DEBUG, 'a', 1, {})
return redis.set_repl()
return redis.set_repl(8)
return redis.set_repl(redis.REPL_ALL)
return redis.acl_check_cmd()
return redis.acl_check_cmd('nosuch')
return coroutine.yield(1)
return unpack({}, 1, 1e6)
return math.random(0)
return math.random(2, 1)
return math.random(1, 2, 3)
return string.format('%d')
return string.format('%y', 1)
return string.format('%', 1)
return string.format('%100d', 1)
return string.format('%------d', 1)
return string.format('%d', 'x')
return tonumber()
return tonumber('1', 99)
return bit.band()
return bit.bor(1, 'x')
return cjson.encode()
return cjson.decode({})
return cjson.encode({[1] = 1, [1000] = 2})
return cjson.encode({[true] = 1})
return cjson.encode(pcall)
local t = {} t[1] = t return cjson.encode(t)
return cjson.decode(('['):rep(1001))
return #cjson.encode(cjson.decode(('['):rep(1000) .. (']'):rep(1000)))
return cjson.new().encode_max_depth(0)
return cjson.new().encode_keep_buffer('maybe')
return cjson.new().encode_max_depth(1, 2)
local c = cjson.new() c.encode_max_depth(1) return c.encode({{}})
local c = cjson.new() c.decode_max_depth(1) return c.decode('[ [1]]')
local c = cjson.new() c.encode_sparse_array(true) return c.encode({[100] = 1})
local c = cjson.new() c.encode_number_precision(3) return c.encode({1234, -123, 0.12345})
local c = cjson.new() c.encode_invalid_numbers(true) return c.encode({1/0, -1/0, 0/0})
local c = cjson.new() c.encode_invalid_numbers('null') return c.encode({1/0})
return cmsgpack.pack()
local t = {} t[1] = t return cmsgpack.pack(t)
local t = {} for i = 1, 70000 do t[i] = i end return redis.sha1hex(cmsgpack.pack(t, ('x'):rep(70000)))
return cmsgpack.unpack_one('\1', 2)
return cmsgpack.unpack_limit('\1', -1)
return cmsgpack.unpack('\129\192\1')
return struct.pack('i')
return struct.unpack('b', 'a', 0)
return struct.unpack('b', 'a', -1)
`;

const EXPRESSIONS = String.raw`
_VERSION, 10 / 2 .. '', 2^53 .. '', 1e14 .. '', 99999999999999 .. '', -1 .. '', 1/3 .. '', 1/0 .. ''
pcall(redis.call, 'nosuch')
pcall(error, {1})
pcall(error, {err = 5})
pcall(function() return 1, nil, 3 end)
xpcall(function() redis.call('nosuch') end, function(e) return e.err end)
redis.call('ping'), redis.pcall('echo').err, redis.replicate_commands(), redis.breakpoint(), redis.debug()
redis.sha1hex(''), redis.sha1hex('\255\0'), redis.sha1hex(12), redis.sha1hex({})
redis.acl_check_cmd('echo', 'a')
loadstring(string.dump(function() end))
load(function() return nil end)
coroutine.wrap(function(a) return coroutine.yield(redis.call('echo', a)) end)('x')
coroutine.resume(coroutine.create(function() cjson.decode('x') end))
math.randomseed(7), math.random(), math.random(10), math.random(-5, 5), math.randomseed(-1), math.random()
('abc'):sub(2, 2^40), ('abc'):sub(-2^40), ('abc'):byte(1, 2^33), ('abc'):find('c', 2^35)
tonumber('ffffffffff', 16), tonumber('0x10', 16), tonumber('-1', 2), tonumber('zz', 36), tonumber('8', 8)
tonumber(' 7 ', 8), tonumber('', 16), tonumber(('9'):rep(30), 11), tonumber(10, 2), tonumber('0x', 16)
tonumber('007'), tonumber('1e3'), tonumber(' 5 '), tonumber('0xfffffffff'), tonumber('5x'), tonumber({})
tonumber('12345678901234567890'), tonumber(''), tonumber('inf'), tonumber(false), tonumber(nil), tonumber(1.5)
string.format('%q|%5s|%-5s|%.2s|%c|%%|%s', 'a"\0\r\n\\', 'a', 'b', 'cde', 65, 1.5)
table.concat({1, 2.5, 'x'}, '-'), table.maxn({[9] = 1}), table.getn({1}), math.mod(7, 3), math.fmod(-7, 3)
{[('a'):rep(40) .. 1] = 1, [('b'):rep(70)] = 2, [('c'):rep(33)] = 3, x = 4, [1.5] = 5}
cjson.new().encode_sparse_array()
cjson.new().encode_invalid_numbers('null'), cjson.new().decode_invalid_numbers('off')
`;

export const fixedCases: readonly ScriptCase[] = [
  ...lines(SOURCES).map((source) => ({ source, args: [] })),
  ...lines(EXPRESSIONS).map((expression) => shown(expression)),
];

const POWERS = [0, 4, 5, 7, 8, 15, 16, 24, 31, 32, 40, 52, 53, 62];
const JSON_PARTS = String.raw`{ } [ ] : , " \ \u \ud83d \ude00 \u00e9 \uD83D\UDE00 \u0000 \n \x null true false - + . e E 0 1 07 0x1f 0x.8p1 1e999 inf -Infinity nan NaN "a" 123456789012345678901234`;
const STRUCT_OPTIONS = 'b B h H l L T i I i1 i3 I5 i8 I12 i33 f d s c c0 c3 x < > ! !2 !4 !3 y'.split(' ');
const BIT_FUNCTIONS = 'tobit bnot band bor bxor lshift rshift arshift rol ror bswap tohex'.split(' ');

/** Returns a script that passes random input to one of the libraries. */
export function randomCase(prng: Prng): ScriptCase {
  const pick = <T>(items: readonly T[] | ArrayLike<T>): T => items[prng.below(items.length)]!;
  const several = <T>(countMax: number, draw: () => T): T[] =>
    Array.from({ length: prng.below(countMax + 1) }, draw);
  const byte = (): string => String.fromCharCode(prng.chance(0.5) ? prng.below(256) : 97 + prng.below(4));
  const bytes = (): string => several(prng.chance(0.1) ? 300 : 12, byte).join('');
  const quoted = (text: string): string => `'${text.replace(/[^]/g, (c) => `\\${c.charCodeAt(0)}`)}'`;
  const finite = (): number => {
    const sign = pick([1, -1]);
    if (prng.chance(0.5)) return sign * (2 ** pick(POWERS) + prng.below(3) - 1) + 0;
    if (prng.chance(0.5)) return (sign * prng.below(4000)) / 4 + 0;
    return sign * prng.float() * Number(`1e${prng.below(30) - 12}`);
  };
  const number = (): string => (prng.chance(0.03) ? pick(['1/0', '-1/0', '1e300']) : String(finite()));
  const value = (depth: number): string => {
    const kind = prng.below(depth > 0 ? 7 : 4);
    if (kind < 4)
      return [number, number, () => quoted(bytes()), () => pick(['true', 'false', 'nil'])][kind]!();
    const key = (): string => (prng.chance(0.5) ? quoted(bytes()) : String(1 + prng.below(14)));
    const entry = (): string => (kind === 6 ? `[${key()}]=` : '') + value(depth - 1);
    return `{${several(depth === 1 ? 18 : 4, entry).join(',')}}`;
  };
  const json = (depth: number): unknown => {
    const kind = prng.below(depth > 0 ? 5 : 3);
    if (kind < 3) return [finite, bytes, () => pick([true, false, null])][kind]!();
    const items = several(4, () => json(depth - 1));
    return kind === 3 ? items : Object.fromEntries(items.map((item) => [bytes(), item]));
  };
  const jsonPart = (): string => pick(JSON_PARTS.split(' '));
  const damagedJson = (): string => {
    const text = JSON.stringify(json(3), null, prng.below(2));
    const at = prng.below(text.length);
    return prng.chance(0.4) ? text : text.slice(0, at) + jsonPart() + text.slice(at + prng.below(2));
  };
  // A table as a key would be ordered by its address.
  const packedByte = (): string =>
    String.fromCharCode(pick([prng.below(4), 0x90 + prng.below(0x14), 0xc0 + prng.below(0x1e), 0xff]));
  const options = several(5, () => pick(STRUCT_OPTIONS));
  const packed = options.flatMap((option) =>
    /^[sc]/.test(option) ? [quoted(bytes())] : /^[x<>!y]/.test(option) ? [] : [String(finite())],
  );
  const struct = `'${options.join(pick(['', ' ']))}'`;
  const specifier = (): string =>
    `%${several(2, () => pick('-+ #0')).join('')}${pick(['', '3', '25'])}${pick(['', '', '.', '.0', '.5', '.17'])}`;
  return pick([
    () => shown(`cjson.encode(${value(3)})`),
    () => shown('cjson.decode(ARGV[1])', damagedJson()),
    () => shown('cjson.decode(ARGV[1])', several(4, jsonPart).join('')),
    () => shown('cjson.decode(ARGV[1])', `"${several(3, jsonPart).join('')}"`),
    () => ({
      source: 'local c = cjson.new() c.decode_invalid_numbers(false) return c.encode(c.decode(ARGV[1]))',
      args: [several(2, jsonPart).join('')],
    }),
    () => shown(`cmsgpack.pack(${value(3)}, ${value(1)})`),
    () => shown(`cmsgpack.unpack(cmsgpack.pack(${value(3)}, ${value(1)}))`),
    () => shown('cmsgpack.unpack(ARGV[1])', several(12, packedByte).join('')),
    () =>
      shown(
        `cmsgpack.unpack_limit(ARGV[1], ${prng.below(3)}, ${prng.below(3)})`,
        several(9, packedByte).join(''),
      ),
    () => shown(`struct.pack(${[struct, ...packed].join(',')})`),
    () => shown(`struct.unpack(${struct}, ARGV[1], ${1 + prng.below(3)})`, bytes() + bytes() + bytes()),
    () => shown(`struct.size(${struct})`),
    () => shown(`bit.${pick(BIT_FUNCTIONS)}(${[number(), ...several(2, number)].join(',')})`),
    () => shown(`string.format('${specifier()}${pick('diouxXeEfgGs')}', ${finite()})`),
    () => shown(`redis.call('echo', ${number()}), tostring(${number()})`),
  ])();
}
