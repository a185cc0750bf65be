/**
 * The Lua stack as host functions see it, in the terms of Lua's C API. Strings have one character per byte.
 * Reads go straight to the memory, which is much faster than a call; all writes go through Lua.
 */
import { layout, MARKED_OFFSET, READ_ONLY_BIT } from './instrument.ts';
import { api, type Image, memoryFault, Sandbox } from './sandbox.ts';
import { CALL, CLOSURE, DEBUG, STATE, STRING_FIELDS, TABLE_FIELDS, VALUE } from './structures.ts';

/** All tables without nodes share one placeholder outside the heap. */
export const isNodeArray = (address: number): boolean => address >= layout.heap;

export const NONE = -1;
export const NIL = 0;
export const BOOLEAN = 1;
export const LIGHT_USERDATA = 2;
export const NUMBER = 3;
export const STRING = 4;
export const TABLE = 5;
export const FUNCTION = 6;
const TYPE_NAMES = [
  'nil',
  'boolean',
  'userdata',
  'number',
  'string',
  'table',
  'function',
  'userdata',
  'thread',
];

/** The pseudo-index of the table of globals. Only functions that call into Lua accept it. */
export const GLOBALS = -10_002;
/** The same for the registry, a table that Lua code cannot reach. */
export const REGISTRY = -10_000;
const HOST_FUNCTION_WORK = 10;

/** Takes its arguments from the stack, pushes its results and returns their number. */
export type HostFunction = (lua: Lua) => number;
export type Library = Readonly<Record<string, HostFunction | string | number>>;

/** The smallest 64-bit integer. x86-64 converts every number that is out of range to it. */
const LONG_MIN = -(2 ** 63);

/** Converts as a cast to `long` does in Redis. */
export const toLong = (value: number): number =>
  Math.abs(value) < -LONG_MIN ? Math.trunc(value) + 0 : LONG_MIN;

/** Converts as a cast to `unsigned long` does in Redis. */
export function toUnsignedLong(value: number): bigint {
  if (value >= 2 ** 64) return 0n;
  return BigInt.asUintN(64, BigInt(value >= 0 ? Math.trunc(value) : toLong(value)));
}

/** Returns the part of `text` that C code sees. */
export function beforeNul(text: string): string {
  const end = text.indexOf('\0');
  return end < 0 ? text : text.slice(0, end);
}

export class Lua extends Sandbox {
  /** The state after `setUp`, from which every script is compiled. */
  readonly baseImage: Image;
  readonly #words = new Int32Array(this.bytes.buffer);
  readonly #doubles = new Float64Array(this.bytes.buffer);
  readonly #hostFunctions: HostFunction[] = [];
  readonly #baseFunctionCount: number;
  readonly #mainThread: number;

  constructor(wasm: Uint8Array, setUp: (lua: Lua) => void) {
    super(wasm);
    this.baseImage = super.run(
      this.blankImage(),
      () => {},
      () => {
        this.call(api['__wasm_call_ctors'], 0);
        this.thread = this.call(api.luaL_newstate, 0);
        setUp(this);
        return this.capture();
      },
    );
    this.#mainThread = this.thread;
    this.#baseFunctionCount = this.#hostFunctions.length;
  }

  override run<T>(image: Image, charge: (work: number) => void, body: () => T): T {
    this.thread = this.#mainThread;
    while (this.#hostFunctions.length > this.#baseFunctionCount) this.#hostFunctions.pop();
    return super.run(image, charge, body);
  }

  protected callHostFunction(): number {
    const closure = this.word(this.word(this.word(this.thread + STATE.call) + CALL.function));
    const run = this.#hostFunctions[this.word(closure + CLOSURE.nativeUpvalues)];
    if (run === undefined) throw memoryFault();
    this.spend(HOST_FUNCTION_WORK);
    this.dropCopies();
    return run(this);
  }

  /** Calls a function of the C API on the running coroutine. */
  do(index: number, a = 0, b = 0, c = 0): number {
    return this.call(index, this.thread, a, b, c);
  }

  /** The 32 bits at an address. */
  word(at: number): number {
    return this.#words[at >> 2] ?? 0;
  }

  #slot(index: number): number {
    return index > 0
      ? this.word(this.thread + STATE.base) + (index - 1) * VALUE.bytes
      : this.word(this.thread + STATE.top) + index * VALUE.bytes;
  }

  /** The number of values on the stack. */
  get top(): number {
    return (this.word(this.thread + STATE.top) - this.word(this.thread + STATE.base)) >> 4;
  }

  type(index: number): number {
    this.spend(1);
    return index > this.top ? NONE : this.word(this.#slot(index) + VALUE.type);
  }

  typeName(index: number): string {
    return TYPE_NAMES[this.type(index)] ?? 'no value';
  }

  /** The value of a boolean, or the address of a light userdata or of an object. */
  pointer(index: number): number {
    return this.word(this.#slot(index));
  }

  /** False if a table has only an array part, and so no field with a name. */
  hasNodes(index: number): boolean {
    return isNodeArray(this.word(this.pointer(index) + TABLE_FIELDS.nodes));
  }

  /** Returns true for a number, and for a string that converts to one. */
  isNumber(index: number): boolean {
    return this.type(index) === NUMBER || this.do(api.lua_isnumber, index) !== 0;
  }

  /** Returns 0 for a value that does not convert to a number. */
  number(index: number): number {
    if (this.type(index) !== NUMBER) return this.do(api.lua_tonumber, index);
    return this.#doubles[this.#slot(index) >> 3] ?? 0;
  }

  /** Returns null for a value that is neither a string nor a number. A number becomes a string on the stack. */
  stringOrNull(index: number): string | null {
    const type = this.type(index);
    if (type === NUMBER) this.do(api.lua_tolstring, index, 0);
    return type === NUMBER || type === STRING ? this.string(index) : null;
  }

  /** The value must be a string. */
  string(index: number): string {
    const at = this.pointer(index);
    return this.read(
      at + STRING_FIELDS.text,
      this.word(at + STRING_FIELDS.length),
      this.word(at + STRING_FIELDS.hash),
    );
  }

  checkNumber(index: number): number {
    return this.type(index) === NUMBER ? this.number(index) : this.do(api.luaL_checknumber, index);
  }

  checkLong(index: number): number {
    return toLong(this.checkNumber(index));
  }

  optionalLong(index: number, fallback: number): number {
    return this.type(index) <= NIL ? fallback : this.checkLong(index);
  }

  checkString(index: number): string {
    if (this.type(index) !== STRING) this.do(api.luaL_checklstring, index, 0);
    return this.string(index);
  }

  /** Returns a string argument without copying it. The bytes are valid while it stays on the stack. */
  checkBytes(index: number): Uint8Array {
    if (this.type(index) !== STRING) this.do(api.luaL_checklstring, index, 0);
    const at = this.pointer(index);
    return this.view(at + STRING_FIELDS.text, this.word(at + STRING_FIELDS.length));
  }

  pop(count = 1): void {
    this.do(api.lua_settop, -count - 1);
  }

  pushNil(): void {
    this.do(api.lua_pushnil);
  }

  pushBoolean(value: boolean): void {
    this.do(api.lua_pushboolean, value ? 1 : 0);
  }

  pushNumber(value: number): void {
    if (!Number.isNaN(value)) return void this.do(api.lua_pushnumber, value);
    // JavaScript does not specify the bits of a NaN. These are the bits of "nan" in C.
    this.do(api.lua_pushnumber, Infinity);
    this.setBits(this.#slot(-1) + 6, 0x08);
  }

  /** Replaces the output. */
  pushString(text: string): void {
    this.clearOutput();
    this.append(text);
    this.pushOutput();
  }

  /** Pushes a part of the result of `checkBytes` as a string. */
  pushPart(bytes: Uint8Array, start: number, length: number): void {
    this.do(api.lua_pushlstring, bytes.byteOffset + start, length);
  }

  /** Pushes the bytes that were appended since `clearOutput`. */
  pushOutput(): void {
    this.do(api.lua_pushlstring, this.outputStart, this.outputLength);
  }

  pushCopy(index: number): void {
    this.do(api.lua_pushvalue, index);
  }

  pushTable(arrayLength = 0): void {
    this.do(api.lua_createtable, arrayLength, 0);
  }

  pushStrings(texts: readonly string[]): void {
    this.pushTable(texts.length);
    let position = 0;
    for (const text of texts) {
      this.pushString(text);
      this.setElement(++position);
    }
  }

  pushFunction(run: HostFunction): void {
    // The closure lives until the end of the run, outside of the memory limit.
    this.spend(1000);
    this.do(api.lua_pushlightuserdata, this.#hostFunctions.push(run) - 1);
    this.do(api.lua_pushcclosure, this.hostFunction, 1);
  }

  /** Pushes a field of the table on top of the stack, without metamethods, and returns its type. */
  pushField(name: string): number {
    this.pushString(name);
    this.do(api.lua_rawget, -2);
    return this.type(-1);
  }

  /** Pushes an element of the table on top of the stack, without metamethods, and returns its type. */
  pushElement(position: number): number {
    this.do(api.lua_rawgeti, -1, position);
    return this.type(-1);
  }

  /** Pops a key, and pushes the next key and value of the table below it. Returns false after the last. */
  next(): boolean {
    return this.do(api.lua_next, -2) !== 0;
  }

  /** Pops a value and a key, and stores them in the table below. */
  setEntry(): void {
    this.do(api.lua_rawset, -3);
  }

  /** Pops a value, and stores it in the table below. */
  setElement(position: number): void {
    this.do(api.lua_rawseti, -2, position);
  }

  /** Pops a value, and stores it in the table below. */
  setField(name: string): void {
    this.pushString(name);
    this.do(api.lua_insert, -2);
    this.setEntry();
  }

  /** Stores the members of a library in the table on top of the stack. */
  setFields(library: Library): void {
    for (const [name, member] of Object.entries(library)) {
      if (typeof member === 'function') this.pushFunction(member);
      else if (typeof member === 'string') this.pushString(member);
      else this.pushNumber(member);
      this.setField(name);
    }
  }

  /** Makes the table on top of the stack read-only. */
  freeze(): void {
    this.setBits(this.pointer(-1) + MARKED_OFFSET, READ_ONLY_BIT);
  }

  /** Returns false if the stack cannot take `count` more values. */
  hasSpace(count: number): boolean {
    return this.do(api.lua_checkstack, count) !== 0;
  }

  /** Also makes space on the Lua stack for one level of a nested value. */
  override descend(): boolean {
    return super.descend() && this.hasSpace(4);
  }

  /** Compiles source text. Pushes the function and returns true, or pushes a message and returns false. */
  compile(source: string, name: string): boolean {
    this.clearOutput();
    this.append(source);
    this.append(`${name}\0`);
    return (
      this.do(api.luaL_loadbuffer, this.outputStart, source.length, this.outputStart + source.length) === 0
    );
  }

  /** Describes the function that is `level` calls below the running one. */
  frame(level: number): { isNative: boolean; source: string; line: number } | null {
    const optionsAt = layout.arguments;
    const at = optionsAt + 8;
    if (this.do(api.lua_getstack, level, at) === 0) return null;
    this.bytes.write('Sl\0', optionsAt, 'latin1');
    this.do(api.lua_getinfo, optionsAt, at);
    return {
      isNative: this.readTerminated(this.word(at + DEBUG.what), 2) === 'C',
      source: this.readTerminated(this.word(at + DEBUG.source), 1024),
      line: this.word(at + DEBUG.line),
    };
  }

  /** Raises the value on top of the stack as a Lua error. */
  raise(): never {
    this.do(api.lua_error);
    throw memoryFault();
  }

  /** Raises a message, preceded by the position of the caller. */
  error(message: string): never {
    this.do(api.luaL_where, 1);
    this.pushString(message);
    this.do(api.lua_concat, 2);
    this.raise();
  }

  argumentError(index: number, message: string): never {
    this.clearOutput();
    this.append(`${message}\0`);
    this.do(api.luaL_argerror, index, this.outputStart);
    throw memoryFault();
  }
}
