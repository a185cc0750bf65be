/** The sizes of Lua's structures and the offsets of their fields, in bytes, in the pinned build (`load.ts`). */

/** `lua_State` */
export const STATE = { top: 8, base: 12, call: 20 } as const;
/** `CallInfo` */
export const CALL = { function: 4 } as const;
/** `TValue`, which starts with a number, a boolean or an address. */
export const VALUE = { type: 8, bytes: 16 } as const;
/** `TString` */
export const STRING_FIELDS = { hash: 8, length: 12, text: 16 } as const;
/** `Table` */
export const TABLE_FIELDS = {
  nodeBits: 7,
  metatable: 8,
  array: 12,
  nodes: 16,
  arrayLength: 28,
  bytes: 32,
} as const;
/** `Node`, which starts with its value. */
export const NODE = { key: 16, bytes: 32 } as const;
/** `Closure` */
export const CLOSURE = {
  isNative: 6,
  upvalueCount: 7,
  prototype: 16,
  upvalues: 20,
  nativeUpvalues: 24,
} as const;
/** `Proto` */
export const PROTOTYPE = { upvalueNames: 28 } as const;
/** `UpVal` */
export const UPVALUE = { value: 8 } as const;
/** `lua_Debug` */
export const DEBUG = { what: 12, source: 16, line: 20 } as const;
