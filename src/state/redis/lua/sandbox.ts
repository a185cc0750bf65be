/**
 * One instance of the instrumented Lua module. Every run starts from an image that determines all of its
 * memory, so even a script that exploits a memory bug in Lua behaves the same on every server and sees
 * nothing of earlier runs. The host trusts no address that it reads from this memory.
 */
import { writeChars } from '../../../api/redis/encoding.ts';
import { assert } from '../../../base/assert.ts';
import { Aborted, LimitExceeded } from '../aborted.ts';
import {
  BLOCK_BITS,
  DEPTH_MAX,
  EXIT_TOO_DEEP,
  layout,
  NAN_BYTES,
  outputStartOf,
  STORE_REACH_BYTES,
} from './instrument.ts';
import { RecentStrings } from './recent-strings.ts';

type WasmFunction = (a?: number, b?: number, c?: number, d?: number) => number;

interface Exports {
  readonly memory: { readonly buffer: ArrayBuffer };
  readonly __indirect_function_table: { grow(count: number, value: unknown): number };
  readonly hostFunction: unknown;
  readonly stackPointer: { value: number };
  readonly fuel: { value: number };
  readonly depth: { value: number };
  readonly limit: { value: number };
  readonly marksStart: { readonly value: number };
}

/** The declarations of Node.js do not include WebAssembly. */
declare const WebAssembly: {
  Module: new (bytes: Uint8Array) => object;
  Instance: new (module: object, imports: object) => { exports: Exports & Record<string, WasmFunction> };
  RuntimeError: new () => Error;
};

// prettier-ignore
const EXPORTED = [
  '__wasm_call_ctors', 'callIndirect', 'setThrew', 'sprintf', 'luaopen_base', 'luaopen_math',
  'luaopen_string', 'luaopen_table', 'luaL_argerror', 'luaL_checkany', 'luaL_checklstring', 'luaL_checknumber',
  'luaL_loadbuffer', 'luaL_newstate', 'luaL_where', 'lua_call', 'lua_checkstack', 'lua_concat',
  'lua_createtable', 'lua_error', 'lua_gc', 'lua_getinfo', 'lua_getmetatable', 'lua_getstack', 'lua_gettable',
  'lua_insert', 'lua_isnumber', 'lua_next', 'lua_pcall', 'lua_pushboolean', 'lua_pushcclosure',
  'lua_pushlightuserdata', 'lua_pushlstring', 'lua_pushnil', 'lua_pushnumber', 'lua_pushvalue', 'lua_rawget',
  'lua_rawgeti', 'lua_rawset', 'lua_rawseti', 'lua_setfenv', 'lua_setmetatable', 'lua_settop', 'lua_tolstring', 'lua_tonumber',
] as const;

/** The first argument of `Sandbox.call`. */
export const api = /* @__PURE__ */ (() =>
  Object.fromEntries(EXPORTED.map((name, index) => [name, index])))() as Record<
  (typeof EXPORTED)[number],
  number
>;

/** Work is reported in slices of this many units. A unit takes a few nanoseconds. */
const SLICE_WORK = 50_000;
/** The cost of a call between JavaScript and WebAssembly. */
const CROSSING_WORK = 4;
/** The cost of a Lua error, which is a JavaScript exception. */
const THROW_WORK = 2000;
const BYTES_COPIED_PER_WORK = 16;
const BYTES_RESTORED_PER_WORK = 128;
/** What one level of recursion in a host function adds to the depth. */
const NESTING_DEPTH = 2;
/** The first levels are not added, because that is slow. */
const FREE_NESTING = 16;
/** The memory of a run is reported whenever it has grown by this much. */
const MEMORY_STEP_BYTES = 64 * 1024;
const HEAP_STEP_BYTES = 16 * 1024;
/** A store that begins in one block can end this far in the next. */
const STORE_BYTES_MAX = 8;
/** Thrown for a C `longjmp`. It is created once, because a stack trace is expensive. */
const LONG_JUMP = /* @__PURE__ */ new Error('longjmp');

/** These failures are deterministic, and Lua code cannot catch them. */
const aborted = (reason: string): Aborted =>
  new Aborted(`ERR the script ${reason}, so the request was not executed`);
export const memoryFault = (): Aborted => aborted('caused a fault in the Lua interpreter');
const outOfMemory = (): Aborted => new LimitExceeded('redisScriptBytesMax');

/** The contents of the memory between two calls. */
export interface Image {
  readonly statics: Uint8Array;
  readonly heap: Uint8Array;
}

export abstract class Sandbox {
  readonly bytes: Buffer;
  /** The `lua_State` of the running coroutine. */
  thread = 0;
  /** The index of `callHostFunction` in the function table. */
  protected readonly hostFunction: number;
  /** The address of the output area, which is also the limit of the heap. */
  protected readonly outputStart: number;
  readonly #exports: Exports;
  readonly #functions: (WasmFunction | undefined)[];
  readonly #recentStrings: RecentStrings;
  /** The same memory as `bytes`, whose `fill` is slower. */
  readonly #memory: Uint8Array;
  /** See `BLOCK_BITS`. The other blocks below the output area are as in `#image`, or zero where that has no bytes. */
  readonly #changedBlocks: Uint8Array;
  #image: Image | null = null;
  #limit = 0;
  #outputAt: number;
  /** The output area is zero from here on. */
  #outputDirtyEnd: number;
  /** The levels of recursion in host functions. A Lua error unwinds them. */
  #nesting = 0;
  #hostWork = 0;
  #charge: (work: number) => void = () => {};
  /** The memory of the values that the current host function, or the conversion of the result, has copied to JavaScript. */
  #copiedBytes = 0;
  #reportedBytes = 0;
  #setMemory: ((bytes: number) => void) | null = null;

  /** `wasm` is the result of `instrument`. */
  constructor(wasm: Uint8Array) {
    const env = {
      exit: (code: number) => {
        throw code === EXIT_TOO_DEEP ? aborted('exceeds the stack limit') : memoryFault();
      },
      invoke_vii: (index: number, a: number, b: number) => this.#invoke(index, a, b),
      _emscripten_throw_longjmp: () => {
        this.spend(THROW_WORK);
        throw LONG_JUMP;
      },
      emscripten_memcpy_js: (to: number, from: number, length: number) => this.#copy(to, from, length),
      emscripten_resize_heap: (end: number) => this.#growHeap(end >>> 0),
      // The module asks for its environment variables once. An error means that there are none.
      environ_sizes_get: () => 1,
      // These three have a new purpose; see `func` in instrument.ts.
      _emscripten_get_now_is_monotonic: () => {
        this.#charge(SLICE_WORK);
        return SLICE_WORK;
      },
      _emscripten_system: (thread: number) => {
        const caller = this.thread;
        this.thread = thread;
        const resultCount = this.callHostFunction();
        this.thread = caller;
        return resultCount;
      },
      _tzset_js: (to: number, _format: number, value: number) => this.#formatNumberAt(to, value),
    };
    // All other imports are files, clocks and processes.
    const refuse = (): never => {
      throw memoryFault();
    };
    const imports = new Proxy<Record<string, unknown>>(env, {
      get: (own, name: string) => own[name] ?? refuse,
    });
    const module = new WebAssembly.Module(wasm);
    const { exports } = new WebAssembly.Instance(module, { env: imports, wasi_snapshot_preview1: imports });
    this.#exports = exports;
    this.#functions = EXPORTED.map((name) => exports[name]);
    const { buffer } = exports.memory;
    this.bytes = Buffer.from(buffer, 0, exports.marksStart.value);
    this.#memory = new Uint8Array(buffer, 0, this.bytes.length);
    this.#changedBlocks = new Uint8Array(buffer, this.bytes.length);
    this.#recentStrings = new RecentStrings(this.bytes);
    this.outputStart = this.#outputAt = this.#outputDirtyEnd = outputStartOf(this.bytes.length);
    this.hostFunction = exports['__indirect_function_table'].grow(1, exports.hostFunction);
    this.bytes.write('Attempt to modify a readonly table', layout.readOnlyMessage);
    this.bytes.writeUInt32LE(layout.heap, layout.heapEnd);
  }

  /** Runs the host function that `thread` is calling, and returns the number of its results. */
  protected abstract callHostFunction(): number;

  /**
   * Calls a function of the module. All calls go through this one site, and take their target from an array,
   * so that V8 cannot inline them: it has crashed when it deoptimized an inlined WebAssembly call.
   * A V8 flag would also prevent that, but it would affect a program that embeds a server.
   */
  call(index: number, a: number, b = 0, c = 0, d = 0): number {
    this.spend(CROSSING_WORK);
    return (this.#functions[index] as WasmFunction)(a, b, c, d);
  }

  /** Counts work that the host does for the script. */
  spend(work: number): void {
    if ((this.#hostWork += work) < SLICE_WORK) return;
    const spent = this.#hostWork;
    this.#hostWork = 0;
    this.#charge(spent);
  }

  /** Reports the memory of the current run from now on, before it is used. `setMemory` throws to stop the run. */
  reportMemoryTo(setMemory: (bytes: number) => void): void {
    this.#setMemory = setMemory;
  }

  /** Counts memory that JavaScript needs for a value of the script. */
  countCopy(bytes: number): void {
    this.#copiedBytes += bytes;
    this.#reportMemory();
  }

  /** Called when the copies so far are no longer needed. */
  protected dropCopies(): void {
    const hasManyCopies = this.#copiedBytes > MEMORY_STEP_BYTES;
    this.#copiedBytes = 0;
    if (!hasManyCopies) return;
    this.#reportedBytes = -Infinity;
    this.#reportMemory();
  }

  #reportMemory(): void {
    const bytes = this.touchedBytes + this.#copiedBytes;
    if (bytes < this.#reportedBytes + MEMORY_STEP_BYTES) return;
    this.#reportedBytes = bytes;
    this.#setMemory?.(bytes);
  }

  /** The memory that the last run has written to. */
  get touchedBytes(): number {
    return this.#limit + Math.max(this.#outputAt, this.#outputDirtyEnd) - this.outputStart;
  }

  /** The state of the module before its first call. It is only valid before the first run. */
  protected blankImage(): Image {
    return { statics: Buffer.from(this.bytes.subarray(0, layout.stack)), heap: new Uint8Array(0) };
  }

  capture(): Image {
    const heapEnd = Math.min(this.bytes.readUInt32LE(layout.heapEnd), this.#limit);
    const copy = (start: number, end: number): Uint8Array => new Uint8Array(this.bytes.subarray(start, end));
    return { statics: copy(0, layout.stack), heap: copy(layout.heap, heapEnd) };
  }

  /** Restores `image` and runs `body`. `charge` receives the work as it accrues, and throws to stop the run. */
  run<T>(image: Image, charge: (work: number) => void, body: () => T): T {
    this.#restore(image);
    this.#charge = charge;
    try {
      this.spend(Math.floor(this.#limit / BYTES_RESTORED_PER_WORK));
      const result = body();
      charge(this.#hostWork + SLICE_WORK - this.#exports.fuel.value);
      return result;
    } catch (error) {
      // Any other exception, such as a stack overflow in V8, may not happen on other servers.
      throw error instanceof WebAssembly.RuntimeError || error === LONG_JUMP ? memoryFault() : error;
    }
  }

  #restore(image: Image): void {
    const heapEnd = layout.heap + image.heap.length;
    if (image !== this.#image) {
      this.#markChanged(0, layout.stack);
      this.#markChanged(layout.heap, Math.max(image.heap.length, this.#image?.heap.length ?? 0));
      this.#image = image;
    }
    // The host writes its arguments, which fit into the first block, without marking them.
    this.#changedBlocks[0] = 1;
    this.#restoreChangedBlocks(image, Math.max(heapEnd, this.#limit + STORE_REACH_BYTES));
    this.clearOutput();
    this.#memory.fill(0, this.outputStart, this.#outputDirtyEnd);
    this.#outputDirtyEnd = this.outputStart;
    this.#exports.limit.value = this.#limit = heapEnd + HEAP_STEP_BYTES;
    this.#exports.stackPointer.value = layout.heap;
    this.#exports.fuel.value = SLICE_WORK;
    this.#exports.depth.value = this.#hostWork = this.#nesting = 0;
    this.#copiedBytes = this.#reportedBytes = 0;
    this.#setMemory = null;
  }

  #restoreChangedBlocks(image: Image, end: number): void {
    const blocks = this.#changedBlocks;
    for (let block = 0; block <= end >> BLOCK_BITS; block++) {
      if (blocks[block] === 0) continue;
      const from = block << BLOCK_BITS;
      while (blocks[block] === 1) blocks[block++] = 0;
      const to = (block << BLOCK_BITS) + STORE_BYTES_MAX;
      this.#restorePart(image.statics, 0, from, Math.min(to, layout.heap));
      this.#restorePart(image.heap, layout.heap, Math.max(from, layout.heap), to);
    }
  }

  /** Restores a range of addresses from bytes that belong at `start`, and are followed by zeros. */
  #restorePart(bytes: Uint8Array, start: number, from: number, to: number): void {
    const copiedTo = Math.max(from, Math.min(to, start + bytes.length));
    if (from < copiedTo) this.#memory.set(bytes.subarray(from - start, copiedTo - start), from);
    if (copiedTo < to) this.#memory.fill(0, copiedTo, to);
  }

  /** False if the current run has written to none of these bytes of the heap. */
  mayHaveChanged(at: number, length: number): boolean {
    this.#checkRange(at, length);
    for (let block = (at - STORE_BYTES_MAX) >> BLOCK_BITS; block <= (at + length) >> BLOCK_BITS; block++)
      if (this.#changedBlocks[block] === 1) return true;
    return false;
  }

  #markChanged(at: number, length: number): void {
    for (let block = at >> BLOCK_BITS; block <= (at + length) >> BLOCK_BITS; block++)
      this.#changedBlocks[block] = 1;
  }

  /** Call this before the host writes to the heap. */
  #beginWrite(at: number, length: number): void {
    this.#checkRange(at, length);
    this.#markChanged(at, length);
  }

  /** Enters one level of recursion in a host function. Returns false if the depth does not allow it. */
  descend(): boolean {
    if (++this.#nesting <= FREE_NESTING) return true;
    // Leave some depth for raising the error.
    return (this.#exports.depth.value += NESTING_DEPTH) < DEPTH_MAX - 60;
  }

  ascend(): void {
    if (this.#nesting-- > FREE_NESTING) this.#exports.depth.value -= NESTING_DEPTH;
  }

  /** Calls a C function that may end with a `longjmp`. */
  #invoke(index: number, a: number, b: number): void {
    const { stackPointer, depth } = this.#exports;
    const { thread } = this;
    const nesting = this.#nesting;
    const savedPointer = stackPointer.value;
    const savedDepth = depth.value;
    this.spend(10 * CROSSING_WORK);
    try {
      this.call(api.callIndirect, index, a, b);
    } catch (error) {
      if (error !== LONG_JUMP) throw error;
      // Unwinding takes time for each frame.
      this.spend(50 * (depth.value - savedDepth));
      stackPointer.value = savedPointer;
      depth.value = savedDepth;
      this.thread = thread;
      this.#nesting = nesting;
      this.call(api.setThrew, 1, 0);
    }
  }

  #growHeap(end: number): number {
    const limit = end + HEAP_STEP_BYTES;
    if (limit + STORE_REACH_BYTES > this.outputStart) throw outOfMemory();
    if (limit <= this.#limit) return 1;
    this.spend(Math.floor((limit - this.#limit) / BYTES_COPIED_PER_WORK));
    this.#exports.limit.value = this.#limit = limit;
    this.#reportMemory();
    return 1;
  }

  #checkRange(at: number, length: number): void {
    if (at < 0 || length < 0 || at + length > this.#limit) throw memoryFault();
  }

  #copy(to: number, from: number, length: number): void {
    this.#beginWrite(to, length);
    if (from < 0 || from + length > this.bytes.length) throw memoryFault();
    this.spend(Math.floor(length / BYTES_COPIED_PER_WORK));
    this.bytes.copyWithin(to, from, from + length);
  }

  /** Sets bits in a byte of the heap. */
  protected setBits(at: number, bits: number): void {
    this.#beginWrite(at, 1);
    this.bytes[at] = (this.bytes[at] ?? 0) | bits;
  }

  /** Returns bytes of the memory as a string with one character per byte. See `RecentStrings.read` for `hash`. */
  read(at: number, length: number, hash = 0): string {
    this.#checkRange(at, length);
    this.spend(CROSSING_WORK + length);
    this.countCopy(length);
    return this.#recentStrings.read(at, length, hash);
  }

  /** Returns bytes of the memory without copying them. */
  protected view(at: number, length: number): Uint8Array {
    this.#checkRange(at, length);
    this.spend(CROSSING_WORK);
    return new Uint8Array(this.bytes.buffer, at, length);
  }

  /** Returns a C string, cut to `lengthMax` bytes. */
  readTerminated(at: number, lengthMax: number): string {
    let length = 0;
    while (length < lengthMax && (this.bytes[at + length] ?? 0) !== 0) length++;
    return this.read(at, length);
  }

  /** Formats a number with C's `sprintf`. `format` has at most two digits of width and of precision. */
  formatNumber(format: string, value: number): string {
    const valueAt = layout.arguments;
    const formatAt = valueAt + 8;
    const resultAt = formatAt + 24;
    assert(format.length < 24, 'a number format is short');
    if (Number.isNaN(value)) this.bytes.set(NAN_BYTES, valueAt);
    else this.bytes.writeDoubleLE(value, valueAt);
    this.bytes.write(`${format}\0`, formatAt, 'latin1');
    this.call(api.sprintf, resultAt, formatAt, valueAt);
    return this.readTerminated(resultAt, 512);
  }

  /** Converts a number to a string for Lua. C's `sprintf` is slow here, because it emulates 128-bit floats. */
  #formatNumberAt(to: number, valueAt: number): void {
    this.#beginWrite(to, 32);
    this.#checkRange(valueAt, 8);
    const value = this.bytes.readDoubleLE(valueAt);
    this.spend(10 * CROSSING_WORK);
    if (!Number.isInteger(value) || Math.abs(value) >= 1e14 || Object.is(value, -0)) {
      this.bytes.write('%.14g\0', layout.arguments, 'latin1');
      this.call(api.sprintf, to, layout.arguments, valueAt);
      return;
    }
    const digits = String(value);
    for (let i = 0; i < digits.length; i++) this.bytes[to + i] = digits.charCodeAt(i);
    this.bytes[to + digits.length] = 0;
  }

  /** The number of bytes that were appended at `outputStart` since `clearOutput`. */
  get outputLength(): number {
    return this.#outputAt - this.outputStart;
  }

  clearOutput(): void {
    if (this.#outputAt > this.#outputDirtyEnd) this.#outputDirtyEnd = this.#outputAt;
    this.#outputAt = this.outputStart;
  }

  /** Appends `length` bytes to the output, and returns their address for the caller to fill. */
  reserve(length: number): number {
    const at = this.#outputAt;
    if (at + length > this.bytes.length) throw outOfMemory();
    this.spend(1 + (length >> 2));
    this.#outputAt += length;
    if (this.#outputAt > this.#outputDirtyEnd) this.#reportMemory();
    return at;
  }

  appendByte(byte: number): void {
    this.bytes[this.reserve(1)] = byte;
  }

  append(text: string): void {
    writeChars(this.bytes, this.reserve(text.length), text);
  }
}
