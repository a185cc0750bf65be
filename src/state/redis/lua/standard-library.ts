/** The functions of Lua's standard library that behave differently in Redis, or in a 32-bit build. */
import { beforeNul, type Library, type Lua, NUMBER, STRING, TABLE, toLong, toUnsignedLong } from './lua.ts';
import { api } from './sandbox.ts';

const ALL_RESULTS = -1;
const ULONG_MAX = 2n ** 64n - 1n;
/** The cost of a step that uses a regular expression or a bigint. */
const SLOW_STEP_WORK = 60;

/** Like Lua's `pcall`, but an error table from `redis.call` becomes its message. */
function pcall(lua: Lua): number {
  lua.do(api.luaL_checkany, 1);
  const isOk = lua.do(api.lua_pcall, lua.top - 1, ALL_RESULTS, 0) === 0;
  if (isOk) {
    if (!lua.hasSpace(1)) lua.error('stack overflow');
    lua.pushBoolean(true);
    lua.do(api.lua_insert, 1);
    return lua.top;
  }
  if (lua.type(-1) === TABLE) {
    const type = lua.pushField('err');
    // Redis returns the field as a third result if it is not a message.
    if (type === STRING || type === NUMBER) {
      lua.do(api.lua_insert, -2);
      lua.pop();
    }
  }
  lua.pushBoolean(false);
  lua.do(api.lua_insert, 1);
  return lua.top;
}

/** Parses as C's `strtoul` does with 64 bits. Returns null unless the whole text is a number. */
function parseUnsigned(lua: Lua, text: string, base: number): number | null {
  const match = /^[ \t-\r]*([+-]?)([0-9a-z]+)[ \t-\r]*$/i.exec(text);
  if (match === null) return null;
  const [, sign, digits = ''] = match;
  let value = 0n;
  for (const character of base === 16 ? digits.replace(/^0x(?=.)/i, '') : digits) {
    lua.spend(SLOW_STEP_WORK);
    const digit = parseInt(character, base);
    if (Number.isNaN(digit)) return null;
    if (value <= ULONG_MAX) value = value * BigInt(base) + BigInt(digit);
  }
  if (value > ULONG_MAX) return Number(ULONG_MAX);
  return Number(sign === '-' ? BigInt.asUintN(64, -value) : value);
}

/** Returns the value of a short string of digits, or null. Lua's own conversion is slow in this build. */
function parseDigits(text: string): number | null {
  if (text.length === 0 || text.length > 15) return null;
  let value = 0;
  for (let i = 0; i < text.length; i++) {
    const digit = text.charCodeAt(i) - 0x30;
    if (digit < 0 || digit > 9) return null;
    value = value * 10 + digit;
  }
  return value;
}

function tonumber(lua: Lua): number {
  const base = lua.optionalLong(2, 10) | 0;
  let value: number | null;
  if (base !== 10) {
    const text = beforeNul(lua.checkString(1));
    if (base < 2 || base > 36) lua.argumentError(2, 'base out of range');
    value = parseUnsigned(lua, text, base);
  } else if (lua.type(1) === STRING) {
    value = parseDigits(lua.string(1)) ?? (lua.isNumber(1) ? lua.number(1) : null);
  } else if (lua.type(1) === NUMBER) {
    lua.pushCopy(1);
    return 1;
  } else {
    lua.do(api.luaL_checkany, 1);
    value = null;
  }
  if (value === null) lua.pushNil();
  else lua.pushNumber(value);
  return 1;
}

export const baseLibrary: Library = { pcall, tonumber };

interface Conversion {
  readonly flags: string;
  readonly width: number;
  readonly precision: number | null;
  readonly letter: string;
}

const pad = (text: string, { flags, width }: Conversion): string =>
  flags.includes('-') ? text.padEnd(width) : text.padStart(width);

function formatInteger(value: number, conversion: Conversion): string {
  const { flags, width, precision, letter } = conversion;
  const isSigned = letter === 'd' || letter === 'i';
  const integer = isSigned ? BigInt(toLong(value)) : toUnsignedLong(value);
  const base = letter === 'o' ? 8 : letter === 'x' || letter === 'X' ? 16 : 10;
  let digits = integer === 0n ? '' : (integer < 0n ? -integer : integer).toString(base);
  digits = digits.padStart(precision ?? 1, '0');
  let prefix = '';
  if (isSigned) prefix = integer < 0n ? '-' : flags.includes('+') ? '+' : flags.includes(' ') ? ' ' : '';
  else if (flags.includes('#') && base === 16 && integer !== 0n) prefix = '0x';
  else if (flags.includes('#') && base === 8 && !digits.startsWith('0')) prefix = '0';
  if (flags.includes('0') && !flags.includes('-') && precision === null) {
    digits = digits.padStart(width - prefix.length, '0');
  }
  return pad(letter === 'X' ? (prefix + digits).toUpperCase() : prefix + digits, conversion);
}

function appendQuoted(lua: Lua, text: string): void {
  lua.append('"');
  for (const character of text) {
    if (character === '"' || character === '\\' || character === '\n') lua.append('\\');
    lua.append(character === '\r' ? '\\r' : character === '\0' ? '\\000' : character);
  }
  lua.append('"');
}

function appendConversion(lua: Lua, index: number, specifier: string, conversion: Conversion): void {
  const { letter, precision } = conversion;
  if (/[diouxX]/.test(letter)) {
    lua.append(formatInteger(lua.checkNumber(index), conversion));
  } else if (/[eEfgG]/.test(letter)) {
    lua.append(lua.formatNumber(specifier, lua.checkNumber(index)));
  } else if (letter === 'c') {
    const value = lua.checkNumber(index);
    lua.append(beforeNul(pad(String.fromCharCode(Math.abs(value) < 2 ** 31 ? value & 0xff : 0), conversion)));
  } else if (letter === 'q') {
    appendQuoted(lua, lua.checkString(index));
  } else if (letter === 's') {
    const text = lua.checkString(index);
    // Lua passes only short strings to C, where a zero byte ends them.
    if (precision === null && text.length >= 100) lua.append(text);
    else lua.append(pad(beforeNul(text).slice(0, precision ?? text.length), conversion));
  } else {
    lua.error(`invalid option '%${beforeNul(letter)}' to 'format'`);
  }
}

/** Like Lua's `string.format`, whose integers have only 32 bits in this build. */
function format(lua: Lua): number {
  const template = lua.checkString(1);
  const pattern = /%([-+ #0]*)(\d*)(?:\.(\d*))?([^]?)/g;
  let index = 1;
  let end = 0;
  lua.clearOutput();
  for (let match = pattern.exec(template); match !== null; match = pattern.exec(template)) {
    const [specifier, flags = '', width = '', precision, letter = ''] = match;
    lua.spend(SLOW_STEP_WORK);
    lua.append(template.slice(end, match.index));
    end = pattern.lastIndex;
    if (specifier === '%%') {
      lua.append('%');
      continue;
    }
    if (++index > lua.top) lua.argumentError(index, 'no value');
    if (flags.length > 5) lua.error('invalid format (repeated flags)');
    if (width.length > 2 || (precision ?? '').length > 2)
      lua.error('invalid format (width or precision too long)');
    const digits = precision === undefined ? null : Number(precision);
    appendConversion(lua, index, specifier, { flags, width: Number(width), precision: digits, letter });
  }
  lua.append(template.slice(end));
  lua.pushOutput();
  return 1;
}

export const stringLibrary: Library = { format };

/** The generator of POSIX `lrand48`, so that a script with its own seed gets the same numbers as in Redis. */
export interface RandomState {
  /** Null until the script needs a number. */
  random: bigint | null;
  seed(): number;
}

export function mathLibrary(current: () => RandomState): Library {
  const stateOf = (seed: number): bigint => (BigInt(seed >>> 0) << 16n) | 0x330en;
  const range = 2 ** 31 - 1;
  return {
    random(lua) {
      const state = current();
      lua.spend(SLOW_STEP_WORK);
      state.random = BigInt.asUintN(48, (state.random ?? stateOf(state.seed())) * 0x5deece66dn + 11n);
      const fraction = (Number(state.random >> 17n) % range) / range;
      const { top } = lua;
      if (top > 2) lua.error('wrong number of arguments');
      if (top === 0) {
        lua.pushNumber(fraction);
        return 1;
      }
      const low = top === 2 ? lua.checkLong(1) | 0 : 1;
      const high = lua.checkLong(top) | 0;
      if (low > high) lua.argumentError(top, 'interval is empty');
      lua.pushNumber(Math.floor(fraction * (high - low + 1)) + low);
      return 1;
    },
    randomseed(lua) {
      current().random = stateOf(lua.checkLong(1));
      return 0;
    },
  };
}
