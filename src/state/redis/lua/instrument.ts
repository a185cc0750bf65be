/**
 * Rewrites the WebAssembly build of Lua 5.1 so that it is deterministic and bounded. The rewritten code
 *
 * - spends one unit of fuel per loop iteration and call, and asks the host for more when it runs out;
 * - limits the depth of calls and the size of the C stack;
 * - traps on a store at or above `limit`, and marks the block of any other, so that the host knows what a run has changed;
 * - gives every computed NaN the same bits.
 *
 * The input is one file with a known checksum. Function indexes and offsets in this module refer to that
 * file, and the decoder knows only its instructions. Any change here can change the results of scripts.
 */
import { assert } from '../../../base/assert.ts';

const KIB = 1024;
const PAGE_BYTES = 64 * KIB;
/** More than the largest rewritten function takes. */
const FUNCTION_BYTES_MAX = 128 * KIB;

/** Addresses in the memory of the rewritten module, in ascending order. */
export const layout = {
  readOnlyMessage: 16,
  /** Space for the arguments and the results of calls from the host. */
  arguments: 128,
  /** The variable that holds the end of the C heap. */
  heapEnd: 26_556,
  /** The C stack grows down from `heap` to here. */
  stack: 32 * KIB,
  heap: 128 * KIB,
} as const;

/** The last third of the memory before the marks is the output area, in which the host builds strings. The module can only read them. */
export const outputStartOf = (memoryBytes: number): number => (memoryBytes / 3) * 2;

/** A store changes memory at most this far beyond the address that was compared with `limit`. */
export const STORE_REACH_BYTES = 9 * KIB;
/** The marks follow the output area, with one byte for each block of 2 ** this many bytes. It is 1 if a store has begun in the block. */
export const BLOCK_BITS = 10;
/** This many frames take less than half of the stack of V8, whose own limit is not deterministic. */
export const DEPTH_MAX = 2100;
/** The argument of the `exit` import when a stack limit is exceeded. */
export const EXIT_TOO_DEEP = 100;
/** A bit that Lua leaves unused in the `marked` field of a table. */
export const READ_ONLY_BIT = 0x80;
export const MARKED_OFFSET = 5;

/** The address of the string `%.14g`. */
const NUMBER_FORMAT_ADDRESS = 3715;
const IMPORT_COUNT = 27;
/** Function indexes. Imports cannot be added without renumbering, so three unused ones get a new purpose. */
const func = {
  exit: 0,
  refuel: 5,
  hostFunction: 18,
  formatNumber: 20,
  lua_checkstack: 28,
  lua_tointeger: 48,
  lua_setmetatable: 78,
  luaG_runerror: 228,
  luaD_rawrunprotected: 232,
  luaD_precall: 236,
  f_parser: 243,
  luaY_parser: 363,
  luaS_newlstr: 389,
  luaH_set: 418,
  luaH_setnum: 419,
  luaU_undump: 436,
  sprintf: 498,
  sbrk: 534,
} as const;
const globals = { stackPointer: 0, fuel: 4, depth: 5, limit: 6, marksStart: 7 } as const;

// prettier-ignore
const op = {
  unreachable: 0x00, block: 0x02, loop: 0x03, if: 0x04, end: 0x0b, br: 0x0c, brIf: 0x0d, brTable: 0x0e,
  return: 0x0f, call: 0x10, callIndirect: 0x11, select: 0x1b, get: 0x20, set: 0x21, tee: 0x22,
  globalGet: 0x23, globalSet: 0x24, load: 0x28, load8: 0x2d, store: 0x36, store8: 0x3a, lastStore: 0x3e, memorySize: 0x3f,
  i32: 0x41, i64: 0x42, f32: 0x43, f64: 0x44, eq: 0x46, ltS: 0x48, ltU: 0x49, gtU: 0x4b, geU: 0x4f,
  f64Eq: 0x61, add: 0x6a, sub: 0x6b, and: 0x71, shl: 0x74, shrU: 0x76, f64Ceil: 0x9b, f64Div: 0xa3,
  truncate: 0xaa, prefix: 0xfc,
} as const;
const type = { none: 0x40, i32: 0x7f, i64: 0x7e, f32: 0x7d, f64: 0x7c } as const;
const section = { type: 1, function: 3, memory: 5, global: 6, export: 7, code: 10 } as const;

/** The types of the locals that every function gains. The first holds an address. */
const TEMPORARIES = [type.i32, type.i32, type.i64, type.f32, type.f64];
/** For each store instruction, the temporary that can hold its value. */
const TEMPORARY_OF_STORE = [1, 2, 3, 4, 1, 1, 2, 2, 2];
/** The NaN that x86-64 computes, so that `0/0` prints as it does in Redis there. */
export const NAN_BYTES = [0, 0, 0, 0, 0, 0, 0xf8, 0xff];

/**
 * An added function `(index, a, b)` that calls an entry of the function table. Unlike a call from JavaScript,
 * it traps if the index or the signature is wrong.
 */
const CALL_INDIRECT = [0, op.get, 1, op.get, 2, op.get, 0, op.callIndirect, 3, 0, op.end];
const CALL_INDIRECT_TYPE = 5;

type Code = readonly number[];

/** Encodes a number that is not negative as LEB128. The result is valid as signed and as unsigned. */
function leb(value: number): Code {
  return value < 0x40 ? [value] : [(value & 0x7f) | 0x80, ...leb(value >>> 7)];
}

const constant = (value: number): Code => [op.i32, ...leb(value)];
const call = (index: number): Code => [op.call, ...leb(index)];
const when = (...code: Code): Code => [op.if, type.none, ...code, op.end];
const sized = (bytes: Code): Code => leb(bytes.length).concat(bytes);

/** Adds to a global, or subtracts from it. */
function count(global: number, operation: number, amount: number): Code {
  return [op.globalGet, global, ...constant(amount), operation, op.globalSet, global];
}

/** What a function adds to the depth. These two call the host, so they also count its frames. */
function depthOf(index: number): number {
  return index === func.luaD_precall ? 10 : index === func.luaD_rawrunprotected ? 5 : 1;
}

/** For each opcode, the number of its LEB128 operands. */
const LEB_OPERANDS = /* @__PURE__ */ Uint8Array.from({ length: 256 }, (_, code) => {
  if (code === op.callIndirect || (code >= op.load && code <= op.lastStore)) return 2;
  const isBlock = code >= op.block && code <= op.if;
  const isVariable = code >= op.get && code <= op.globalSet;
  const others: Code = [op.br, op.brIf, op.call, op.i32, op.i64, op.prefix];
  return Number(isBlock || isVariable || others.includes(code));
});

class Reader {
  readonly bytes: Uint8Array;
  at: number;

  constructor(bytes: Uint8Array, at = 0) {
    this.bytes = bytes;
    this.at = at;
  }

  get isDone(): boolean {
    return this.at >= this.bytes.length;
  }

  byte(): number {
    return this.bytes[this.at++] ?? 0;
  }

  leb(): number {
    const byte = this.byte();
    return byte < 0x80 ? byte : byte - 0x80 + 0x80 * this.leb();
  }

  take(length: number): Uint8Array {
    return this.bytes.subarray(this.at, (this.at += length));
  }

  list<T>(read: (index: number) => T): T[] {
    return Array.from({ length: this.leb() }, (_, index) => read(index));
  }

  /** Reads an instruction, and returns its opcode. */
  instruction(): number {
    const { bytes } = this;
    const code = bytes[this.at++] as number;
    if (code === op.f32 || code === op.f64) this.at += code === op.f32 ? 4 : 8;
    for (let left = code === op.brTable ? this.leb() + 1 : (LEB_OPERANDS[code] as number); left > 0;)
      if ((bytes[this.at++] as number) < 0x80) left--;
    return code;
  }
}

/** Code that raises a Lua error if `table` leaves a read-only table on the stack. */
function refuseIfReadOnly(...table: Code): Code {
  const raise = [op.get, 0, ...constant(layout.readOnlyMessage), op.i32, 0, ...call(func.luaG_runerror)];
  return [...table, op.load8, 0, MARKED_OFFSET, ...constant(READ_ONLY_BIT), op.and, ...when(...raise)];
}

/** Returns the code to run before a function. */
function prologueOf(index: number): Code {
  switch (index) {
    // Every write to a table goes through one of these.
    case func.luaH_set:
    case func.luaH_setnum:
      return refuseIfReadOnly(op.get, 1);
    case func.lua_setmetatable: {
      const firstArgument = [op.get, 0, op.load, 2, 12];
      const isTable = [...firstArgument, op.load, 2, 8, op.i32, 5, op.eq];
      return [...isTable, ...when(...refuseIfReadOnly(...firstArgument, op.load, 2, 0))];
    }
    // The size overflows in `unpack(t, 0, 2^31 - 1)`.
    case func.lua_checkstack:
      return [op.get, 1, op.i32, 0, op.ltS, ...when(op.i32, 0, op.return)];
    // The host converts numbers to strings.
    case func.sprintf: {
      const forward = [op.get, 0, op.get, 1, op.get, 2, ...call(func.formatNumber), op.return];
      return [op.get, 1, ...constant(NUMBER_FORMAT_ADDRESS), op.eq, ...when(...forward)];
    }
    default:
      return [];
  }
}

/** Returns the instructions to replace in a function, each with its replacement. */
function patchesOf(index: number): (readonly [Code, Code])[] {
  switch (index) {
    // Parse bytecode as source text, which fails. Lua does not validate bytecode.
    case func.f_parser:
      return [[call(func.luaU_undump), call(func.luaY_parser)]];
    // Hash all bytes of a string, as Redis does. This determines the order of keys in a table.
    // prettier-ignore
    case func.luaS_newlstr:
      return [[[op.get, 2, op.i32, 5, op.shrU], constant(0)]];
    // Integers have 64 bits in Redis and 32 here. Saturate, so that `s:sub(1, 2^40)` works.
    // prettier-ignore
    case func.lua_tointeger:
      return [
        [[op.f64, 0, 0, 0, 0, 0, 0, 0xe0, 0x41], [op.f64, 0, 0, 0, 0, 0, 0, 0xe0, 0x43]],
        [[op.get, 3, op.truncate], [op.get, 3, op.prefix, 2]],
      ];
    // The allocator takes `limit` for the size of the memory, and asks the host to raise it.
    // prettier-ignore
    case func.sbrk:
      return [[[op.memorySize, 0, op.i32, 16, op.shl], [op.globalGet, globals.limit]]];
    default:
      return [];
  }
}

function patch(code: Uint8Array, [before, after]: readonly [Code, Code]): Uint8Array {
  const at = Buffer.from(code).indexOf(Uint8Array.from(before));
  assert(at >= 0, 'the Lua module contains the code to patch');
  return Buffer.concat([code.subarray(0, at), Uint8Array.from(after), code.subarray(at + before.length)]);
}

interface Signature {
  readonly parameterCount: number;
  readonly result: number;
}

/** The code that the rewrite inserts. In one module, it depends only on the index of a function's first temporary. */
function insertionsFor(firstTemporary: number, marksStart: number) {
  const local = (code: number, temporary: number): Code => [code, ...leb(firstTemporary + temporary)];
  const exitIfTrue = when(...constant(EXIT_TOO_DEEP), ...call(func.exit), op.unreachable);
  const checkAddress = [...local(op.tee, 0), op.globalGet, globals.limit, op.geU, ...when(op.unreachable)];
  const markBlock = [op.add, op.i32, BLOCK_BITS, op.shrU, op.i32, 1, op.store8, 0, ...leb(marksStart)];
  return {
    temporaries: TEMPORARIES.flatMap((temporary) => [1, temporary]),
    spendFuel: [
      ...count(globals.fuel, op.sub, 1),
      ...[op.globalGet, globals.fuel, op.i32, 0, op.ltS],
      ...when(...call(func.refuel), op.globalSet, globals.fuel),
    ],
    checkStack: [op.globalGet, globals.stackPointer, ...constant(layout.stack), op.ltU, ...exitIfTrue],
    checkDepth: [op.globalGet, globals.depth, ...constant(DEPTH_MAX), op.gtU, ...exitIfTrue],
    /** For each store instruction, the code before and after its offset is added to the address. */
    checkStore: TEMPORARY_OF_STORE.map((value): readonly [Code, Code] => [
      local(op.set, value).concat(checkAddress, local(op.get, 0)),
      markBlock.concat(local(op.get, 0), local(op.get, value)),
    ]),
    normalizeNan: [
      ...[...local(op.tee, 4), op.f64, ...NAN_BYTES],
      ...[...local(op.get, 4), ...local(op.get, 4), op.f64Eq, op.select],
    ],
  };
}

type Insertions = ReturnType<typeof insertionsFor>;

/** Rewrites the functions of a module. Its code runs only once, mostly unoptimized, so it avoids spreads and copies ranges of bytes. */
class CodeRewriter {
  readonly #insertions: Insertions[] = [];
  /** The instructions of the current function. */
  readonly #out = new Uint8Array(FUNCTION_BYTES_MAX);
  #length = 0;
  readonly #marksStart: number;

  constructor(marksStart: number) {
    this.#marksStart = marksStart;
  }

  /** Returns the parts of a function's entry in the code section. */
  rewrite(index: number, body: Uint8Array, { parameterCount, result }: Signature): Uint8Array[] {
    const header = new Reader(body);
    const groupCount = header.leb();
    const groupsAt = header.at;
    let firstTemporary = parameterCount;
    for (let group = 0; group < groupCount; group++, header.byte()) firstTemporary += header.leb();
    const inserted = (this.#insertions[firstTemporary] ??= insertionsFor(firstTemporary, this.#marksStart));
    const isLeaf = this.#rewriteBody(patchesOf(index).reduce(patch, body.subarray(header.at)), inserted);
    if (!isLeaf) this.#write(count(globals.depth, op.sub, depthOf(index)));
    this.#write([op.end]);
    const start = leb(groupCount + TEMPORARIES.length).concat(
      Array.from(body.subarray(groupsAt, header.at)),
      inserted.temporaries,
      prologueOf(index),
      isLeaf
        ? []
        : inserted.spendFuel.concat(count(globals.depth, op.add, depthOf(index)), inserted.checkDepth),
      [op.block, result],
    );
    return [new Uint8Array(leb(start.length + this.#length).concat(start)), this.#out.slice(0, this.#length)];
  }

  /** Returns true if the function calls no other. */
  #rewriteBody(bytes: Uint8Array, inserted: Insertions): boolean {
    const reader = new Reader(bytes);
    let [nesting, copied, isLeaf] = [0, 0, true];
    const insert = (at: number, code: Code): void => {
      this.#write(bytes.subarray(copied, at));
      this.#write(code);
      copied = at;
    };
    this.#length = 0;
    while (reader.at < bytes.length) {
      const start = reader.at;
      const code = reader.instruction();
      if (code >= op.store && code <= op.lastStore) {
        const [before, after] = inserted.checkStore[code - op.store] as readonly [Code, Code];
        insert(start, before);
        // The offset follows the opcode and the alignment.
        this.#write(constant(new Reader(bytes, start + 2).leb()));
        this.#write(after);
      } else if (code >= op.block && code <= op.if) {
        nesting++;
        if (code === op.loop) insert(reader.at, inserted.spendFuel);
      } else if (code === op.end) nesting--;
      else if (code === op.call || code === op.callIndirect) isLeaf = false;
      else if (code >= op.f64Ceil && code <= op.f64Div) insert(reader.at, inserted.normalizeNan);
      else if (code === op.globalSet && bytes[start + 1] === globals.stackPointer)
        insert(reader.at, inserted.checkStack);
      else if (code === op.return) {
        // The original body becomes a block, so that every exit passes the code after it.
        insert(start, [op.br, ...leb(nesting)]);
        copied = reader.at;
      }
    }
    insert(bytes.length, []);
    return isLeaf;
  }

  #write(bytes: ArrayLike<number>): void {
    this.#out.set(bytes, this.#length);
    this.#length += bytes.length;
  }
}

/** Appends entries to a section that is a list. */
function extend(reader: Reader, entries: readonly Code[]): Code {
  return [...leb(reader.leb() + entries.length), ...reader.bytes.subarray(reader.at), ...entries.flat()];
}

/**
 * `scriptBytesMax` is the memory that the module can write to. This calls `pulse` regularly, so that the server can send heartbeats.
 */
export function instrument(original: Uint8Array, pulse: () => void, scriptBytesMax: number): Uint8Array {
  const file = new Reader(original);
  const parts = [file.take(8)];
  const pages = 3 * Math.ceil(scriptBytesMax / (2 * PAGE_BYTES));
  const marksStart = pages * PAGE_BYTES;
  let types: Signature[] = [];
  let signatures: (Signature | undefined)[] = [];
  while (!file.isDone) {
    const id = file.byte();
    let content = file.take(file.leb());
    const reader = new Reader(content);
    if (id === section.type) {
      types = reader.list(() => {
        reader.byte();
        const parameterCount = reader.take(reader.leb()).length;
        return { parameterCount, result: reader.take(reader.leb())[0] ?? type.none };
      });
    } else if (id === section.function) {
      signatures = reader.list(() => types[reader.leb()]);
      content = Uint8Array.from(extend(new Reader(content), [[CALL_INDIRECT_TYPE]]));
    } else if (id === section.memory) {
      // The size is fixed, because growth would detach the buffer. Untouched pages cost nothing.
      const size = leb(pages + Math.ceil(pages / (1 << BLOCK_BITS)));
      content = Uint8Array.from([1, 1, ...size, ...size]);
    } else if (id === section.global) {
      const mutable = [type.i32, 1, op.i32, 0, op.end];
      content = Uint8Array.from(
        extend(reader, [mutable, mutable, mutable, [type.i32, 0, ...constant(marksStart), op.end]]),
      );
    } else if (id === section.export) {
      const entry = (name: string, kind: number, index: number): Code =>
        sized([...Buffer.from(name)]).concat(kind, leb(index));
      const entries = Object.entries(globals).map(([name, index]) => entry(name, 3, index));
      entries.push(entry('hostFunction', 0, func.hostFunction), entry('sprintf', 0, func.sprintf));
      entries.push(entry('callIndirect', 0, IMPORT_COUNT + signatures.length));
      content = Uint8Array.from(extend(reader, entries));
    } else if (id === section.code) {
      const rewriter = new CodeRewriter(marksStart);
      const bodies = reader.list((index) => {
        const signature = signatures[index];
        assert(signature !== undefined, 'every function has a signature');
        pulse();
        return rewriter.rewrite(IMPORT_COUNT + index, reader.take(reader.leb()), signature);
      });
      bodies.push([Uint8Array.from(sized(CALL_INDIRECT))]);
      content = Buffer.concat([Uint8Array.from(leb(bodies.length)), ...bodies.flat()]);
    }
    parts.push(Uint8Array.from([id, ...leb(content.length)]), content);
  }
  return Buffer.concat(parts);
}
