/** The `cjson` library. Strings are bytes: neither direction validates UTF-8. */
import { BOOLEAN, type HostFunction, LIGHT_USERDATA, type Lua, NIL, NUMBER, STRING, TABLE } from './lua.ts';
import { api } from './sandbox.ts';

const INT_MAX = 2 ** 31 - 1;
const VALUE_WORK = 8;
/** The cost of a step that uses a regular expression. */
const SLOW_STEP_WORK = 30;
const QUOTE = 0x22;
const BACKSLASH = 0x5c;
/** The characters that have a short escape, and the letters of those escapes. */
const ESCAPED = '"\\/\b\t\n\f\r';
const ESCAPE_LETTERS = '"\\/btnfr';

/** A switch is 0 for off and 1 for on. `encodeInvalidNumbers` can also be 2, which encodes them as null. */
export const defaultJsonSettings = () => ({
  sparseConvert: 0,
  sparseRatio: 2,
  sparseSafe: 10,
  encodeDepthMax: 1000,
  decodeDepthMax: 1000,
  precision: 14,
  keepBuffer: 1,
  encodeInvalidNumbers: 0,
  decodeInvalidNumbers: 1,
});
export type JsonSettings = ReturnType<typeof defaultJsonSettings>;

function refuse(lua: Lua, index: number, reason: string): never {
  lua.error(`Cannot serialise ${lua.typeName(index)}: ${reason}`);
}

function appendString(lua: Lua, text: string): void {
  let start = 0;
  lua.appendByte(QUOTE);
  for (let at = 0; at < text.length; at++) {
    const code = text.charCodeAt(at);
    if (code >= 0x20 && code !== QUOTE && code !== BACKSLASH && code !== 0x2f && code !== 0x7f) continue;
    const letter = ESCAPE_LETTERS[ESCAPED.indexOf(text.charAt(at))];
    lua.spend(SLOW_STEP_WORK);
    lua.append(text.slice(start, at));
    lua.append(`\\${letter ?? `u${code.toString(16).padStart(4, '0')}`}`);
    start = at + 1;
  }
  lua.append(text.slice(start));
  lua.appendByte(QUOTE);
}

function appendNumber(lua: Lua, settings: JsonSettings, index: number): void {
  const value = lua.number(index);
  if (!Number.isFinite(value)) {
    if (settings.encodeInvalidNumbers === 0) refuse(lua, index, 'must not be NaN or Inf');
    if (settings.encodeInvalidNumbers === 2) lua.append('null');
    else lua.append(Number.isNaN(value) ? 'nan' : value > 0 ? 'inf' : '-inf');
    return;
  }
  const digits = Number.isSafeInteger(value) && !Object.is(value, -0) ? String(value) : null;
  const isExact = digits !== null && digits.length <= settings.precision;
  lua.append(isExact ? digits : lua.formatNumber(`%.${settings.precision}g`, value));
}

/** Returns the length of the table on top of the stack if it is encoded as an array, and otherwise 0. */
function arrayLength(lua: Lua, settings: JsonSettings): number {
  let length = 0;
  let count = 0;
  for (lua.pushNil(); lua.next(); lua.pop()) {
    const key = lua.type(-2) === NUMBER ? lua.number(-2) : 0;
    if (key < 1 || key > INT_MAX || !Number.isInteger(key)) {
      lua.pop(2);
      return 0;
    }
    length = Math.max(length, key);
    count++;
  }
  const { sparseRatio, sparseSafe, sparseConvert } = settings;
  if (sparseRatio === 0 || length <= count * sparseRatio || length <= sparseSafe) return length;
  return sparseConvert === 0 ? refuse(lua, -1, 'excessively sparse array') : 0;
}

/** Appends the value on top of the stack to the output. */
function appendValue(lua: Lua, settings: JsonSettings, depth: number): void {
  const type = lua.type(-1);
  lua.spend(VALUE_WORK);
  if (type === STRING) return appendString(lua, lua.string(-1));
  if (type === NUMBER) return appendNumber(lua, settings, -1);
  if (type === BOOLEAN) return lua.append(lua.pointer(-1) === 0 ? 'false' : 'true');
  if (type === NIL || type === LIGHT_USERDATA) return lua.append('null');
  if (type !== TABLE) refuse(lua, -1, 'type not supported');
  if (depth > settings.encodeDepthMax || !lua.descend())
    lua.error(`Cannot serialise, excessive nesting (${depth})`);
  const length = arrayLength(lua, settings);
  if (length > 0) {
    for (let position = 1; position <= length; position++) {
      lua.append(position === 1 ? '[' : ',');
      lua.pushElement(position);
      appendValue(lua, settings, depth + 1);
      lua.pop();
    }
    lua.append(']');
  } else {
    lua.append('{');
    lua.pushNil();
    for (let separator = ''; lua.next(); separator = ',') {
      lua.append(separator);
      appendKey(lua, settings);
      appendValue(lua, settings, depth + 1);
      lua.pop();
    }
    lua.append('}');
  }
  lua.ascend();
}

function appendKey(lua: Lua, settings: JsonSettings): void {
  const type = lua.type(-2);
  if (type === STRING) {
    appendString(lua, lua.string(-2));
  } else if (type === NUMBER) {
    lua.appendByte(QUOTE);
    appendNumber(lua, settings, -2);
    lua.appendByte(QUOTE);
  } else {
    refuse(lua, -2, 'table key must be a number or string');
  }
  lua.append(':');
}

const PUNCTUATION: Readonly<Record<string, string>> = {
  '{': 'T_OBJ_BEGIN',
  '}': 'T_OBJ_END',
  '[': 'T_ARR_BEGIN',
  ']': 'T_ARR_END',
  ':': 'T_COLON',
  ',': 'T_COMMA',
  '': 'T_END',
  '\0': 'T_END',
};
const SCALARS = ['T_STRING', 'T_NUMBER', 'T_BOOLEAN', 'T_NULL'];
/** What C's `strtod` accepts. */
const C_NUMBER =
  /[+-]?(?:0x(?:[\da-f]+\.?[\da-f]*|\.[\da-f]+)(?:p[+-]?\d+)?|(?:\d+\.?\d*|\.\d+)(?:e[+-]?\d+)?|inf(?:inity)?|nan(?:\(\w*\))?)/iy;
/** The start of a number that C accepts and JSON does not. */
const NONSTANDARD_NUMBER = /\+|-?(?:0[x\d]|inf|nan)/iy;
const UNICODE_ESCAPE = /\\u(d[89ab][\da-f]{2})\\u(d[c-f][\da-f]{2})|\\u(?!d[89a-f])([\da-f]{4})/iy;

class Decoder {
  readonly #lua: Lua;
  readonly #settings: JsonSettings;
  readonly #text: string;
  #at = 0;
  /** The name of the current token, or a description of what is wrong with it. */
  #token = '';
  #tokenAt = 0;

  constructor(lua: Lua, settings: JsonSettings, text: string) {
    this.#lua = lua;
    this.#settings = settings;
    this.#text = text;
  }

  pushDocument(): void {
    this.#advance();
    this.#finishValue(1);
    if (this.#advance() !== 'T_END') this.#unexpected('the end');
  }

  /** Leaves the value that starts with the current token on the stack. */
  #finishValue(depth: number): void {
    const lua = this.#lua;
    const isObject = this.#token === 'T_OBJ_BEGIN';
    if (!isObject && this.#token !== 'T_ARR_BEGIN') {
      if (!SCALARS.includes(this.#token)) this.#unexpected('value');
      return;
    }
    if (depth > this.#settings.decodeDepthMax || !lua.descend()) {
      lua.error(`Found too many nested data structures (${depth}) at character ${this.#at}`);
    }
    lua.pushTable();
    const end = isObject ? 'T_OBJ_END' : 'T_ARR_END';
    if (this.#advance() !== end) {
      for (let position = 1; ; position++) {
        if (isObject) this.#finishKey();
        this.#finishValue(depth + 1);
        if (isObject) lua.setEntry();
        else lua.setElement(position);
        const separator = this.#advance();
        if (separator === end) break;
        if (separator !== 'T_COMMA') this.#unexpected(`comma or ${isObject ? 'object' : 'array'} end`);
        this.#advance();
      }
    }
    lua.ascend();
  }

  #finishKey(): void {
    if (this.#token !== 'T_STRING') this.#unexpected('object key string');
    if (this.#advance() !== 'T_COLON') this.#unexpected('colon');
    this.#advance();
  }

  #unexpected(expected: string): never {
    this.#lua.error(`Expected ${expected} but found ${this.#token} at character ${this.#tokenAt + 1}`);
  }

  /** Reads the next token, and pushes its value if it has one. */
  #advance(): string {
    const text = this.#text;
    let first = text.charAt(this.#at);
    while (first === ' ' || first === '\n' || first === '\t' || first === '\r')
      first = text.charAt(++this.#at);
    this.#lua.spend(VALUE_WORK);
    this.#tokenAt = this.#at;
    if (first === '"') return (this.#token = this.#string());
    const punctuation = PUNCTUATION[first];
    if (punctuation !== undefined) this.#at++;
    return (this.#token = punctuation ?? this.#literal(first));
  }

  #match(pattern: RegExp): RegExpExecArray | null {
    this.#lua.spend(SLOW_STEP_WORK);
    pattern.lastIndex = this.#at;
    return pattern.exec(this.#text);
  }

  #literal(first: string): string {
    const lua = this.#lua;
    const word = first === 't' ? 'true' : first === 'f' ? 'false' : 'null';
    if (this.#text.startsWith(word, this.#at)) {
      this.#at += word.length;
      if (word === 'null') lua.do(api.lua_pushlightuserdata, 0);
      else lua.pushBoolean(word === 'true');
      return word === 'null' ? 'T_NULL' : 'T_BOOLEAN';
    }
    const isStandard = this.#match(NONSTANDARD_NUMBER) === null;
    const isAllowed = isStandard || this.#settings.decodeInvalidNumbers === 1;
    if (first !== '-' && (first < '0' || first > '9') && (isStandard || !isAllowed)) return 'invalid token';
    const number = isAllowed ? this.#match(C_NUMBER)?.[0] : undefined;
    if (number === undefined) return 'invalid number';
    this.#at += number.length;
    // JavaScript specifies the rounding of at most 20 digits.
    let value = isStandard && number.length <= 20 ? Number(number) : NaN;
    if (Number.isNaN(value)) {
      lua.pushString(number);
      value = lua.number(-1);
      lua.pop();
    }
    lua.pushNumber(value);
    return 'T_NUMBER';
  }

  #string(): string {
    const lua = this.#lua;
    const text = this.#text;
    lua.clearOutput();
    for (this.#at++; ;) {
      let end = this.#at;
      let code = text.charCodeAt(end);
      while (code > 0 && code !== QUOTE && code !== BACKSLASH) code = text.charCodeAt(++end);
      lua.append(text.slice(this.#at, end));
      this.#at = end;
      if (code === QUOTE) break;
      const problem = code === BACKSLASH ? this.#escape() : 'unexpected end of string';
      if (problem !== null) {
        this.#tokenAt = this.#at;
        return problem;
      }
    }
    this.#at++;
    lua.pushOutput();
    return 'T_STRING';
  }

  /** Appends the meaning of an escape to the output. Returns what is wrong with it, or null. */
  #escape(): string | null {
    const letter = this.#text.charAt(this.#at + 1);
    this.#lua.spend(VALUE_WORK);
    if (letter !== 'u') {
      const character = letter === '' ? undefined : ESCAPED[ESCAPE_LETTERS.indexOf(letter)];
      if (character === undefined) return 'invalid escape code';
      this.#lua.append(character);
      this.#at += 2;
      return null;
    }
    const match = this.#match(UNICODE_ESCAPE);
    // The pattern ignores case, but the letter of the second escape must be lowercase too.
    if (match === null || match[0].includes('U')) return 'invalid unicode escape code';
    const units = match.slice(1).flatMap((hex: string | undefined) => (hex ? [parseInt(hex, 16)] : []));
    this.#lua.spend(4 * SLOW_STEP_WORK);
    this.#lua.append(Buffer.from(String.fromCharCode(...units)).toString('latin1'));
    this.#at += match[0].length;
    return null;
  }
}

/** A setting, with either the range of its numbers or the names of its values. */
type Option =
  | { readonly name: keyof JsonSettings; readonly min: number; readonly max: number }
  | { readonly name: keyof JsonSettings; readonly words: readonly string[] };

function parseOption(lua: Lua, index: number, option: Option): number {
  if ('min' in option) {
    const { min, max } = option;
    const value = lua.checkLong(index) | 0;
    return value >= min && value <= max
      ? value
      : lua.argumentError(1, `expected integer between ${min} and ${max}`);
  }
  if (lua.type(index) === BOOLEAN) return lua.pointer(index) === 0 ? 0 : 1;
  const word = lua.checkString(index);
  return option.words.includes(word)
    ? option.words.indexOf(word)
    : lua.argumentError(index, `invalid option '${word}'`);
}

/** Pushes a `cjson` table. Its functions use the settings that `current` returns. */
export function pushCjson(lua: Lua, current: () => JsonSettings): void {
  /** Returns a function that changes the options for which it gets an argument, and returns all of them. */
  const configure =
    (...options: Option[]): HostFunction =>
    () => {
      if (lua.top > options.length) lua.argumentError(options.length + 1, 'found too many arguments');
      lua.do(api.lua_settop, options.length);
      const settings = current();
      options.forEach((option, at) => {
        if (lua.type(at + 1) !== NIL) settings[option.name] = parseOption(lua, at + 1, option);
        const value = settings[option.name];
        if ('min' in option) lua.pushNumber(value);
        else if (value === 2) lua.pushString('null');
        else lua.pushBoolean(value === 1);
      });
      return options.length;
    };
  const words = ['off', 'on'];
  lua.pushTable();
  lua.setFields({
    encode() {
      if (lua.top !== 1) lua.argumentError(1, 'expected 1 argument');
      lua.clearOutput();
      appendValue(lua, current(), 1);
      lua.pushOutput();
      return 1;
    },
    decode() {
      if (lua.top !== 1) lua.argumentError(1, 'expected 1 argument');
      const text = lua.checkString(1);
      if (text.length >= 2 && (text[0] === '\0' || text[1] === '\0')) {
        lua.error('JSON parser does not support UTF-16 or UTF-32');
      }
      new Decoder(lua, current(), text).pushDocument();
      return 1;
    },
    encode_sparse_array: configure(
      { name: 'sparseConvert', words },
      { name: 'sparseRatio', min: 0, max: INT_MAX },
      { name: 'sparseSafe', min: 0, max: INT_MAX },
    ),
    encode_max_depth: configure({ name: 'encodeDepthMax', min: 1, max: INT_MAX }),
    decode_max_depth: configure({ name: 'decodeDepthMax', min: 1, max: INT_MAX }),
    encode_number_precision: configure({ name: 'precision', min: 1, max: 14 }),
    encode_keep_buffer: configure({ name: 'keepBuffer', words }),
    encode_invalid_numbers: configure({ name: 'encodeInvalidNumbers', words: [...words, 'null'] }),
    decode_invalid_numbers: configure({ name: 'decodeInvalidNumbers', words }),
    new() {
      const settings = defaultJsonSettings();
      pushCjson(lua, () => settings);
      return 1;
    },
    _NAME: 'cjson',
    _VERSION: '2.1.0',
  });
  lua.do(api.lua_pushlightuserdata, 0);
  lua.setField('null');
}
