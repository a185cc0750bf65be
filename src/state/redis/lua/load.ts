/** Loads Lua, before a Redis port opens or else when the first script arrives. */
import { createHash } from 'node:crypto';
import { Aborted } from '../aborted.ts';
import { LuaEngine } from './engine.ts';
import { instrument } from './instrument.ts';

declare const WebAssembly: unknown;

/** package.json maps this name, because the file is at different distances from this module and from the bundles. */
const FILE = '#vendor/lua/liblua5.1.wasm';
/** Another build could compute other results, and instrument.ts depends on the details of this one. */
const SHA256 = 'cba969b97e8a319eba8996b5df488aed5cdd22a56f2de53b42598e474014e610';

/** By their memory limit, newest last. Two are kept, because the state machines of a thread can have different settings. */
const engines = new Map<number, LuaEngine>();
const ENGINES_MAX = 2;

/** Returns the instrumented module. */
export function readLuaModule(pulse: () => void, scriptBytesMax: number): Uint8Array {
  // The browser lab bundles the state machine, and cannot resolve static imports of these modules.
  const { createRequire } = process.getBuiltinModule('node:module');
  const { readFileSync } = process.getBuiltinModule('node:fs');
  const wasm = readFileSync(createRequire(import.meta.url).resolve(FILE));
  if (createHash('sha256').update(wasm).digest('hex') !== SHA256)
    throw new Error(`${FILE} has the wrong checksum`);
  return instrument(wasm, pulse, scriptBytesMax);
}

/**
 * Returns the engine for a memory limit, which all state machines of a thread share. A failure is not an error reply but an
 * exception that stops the server, because the other servers do run the script. `pulse` is called regularly
 * while Lua loads.
 */
export function luaEngine(pulse: () => void, scriptBytesMax: number): LuaEngine {
  let engine = engines.get(scriptBytesMax);
  if (engine !== undefined) return engine;
  try {
    // The build of the lab defines `WebAssembly` as undefined, which removes the engine from it.
    engine =
      typeof WebAssembly === 'undefined' ? undefined : new LuaEngine(readLuaModule(pulse, scriptBytesMax));
  } catch (cause) {
    // A read that gives up because it is long does so from `pulse`.
    if (cause instanceof Aborted) throw cause;
    throw new Error(`cannot load Lua for a Redis script: ${(cause as Error).message}`, { cause });
  }
  if (engine === undefined)
    throw new Error('cannot load Lua for a Redis script: WebAssembly is not available');
  for (const oldest of engines.keys()) if (engines.size >= ENGINES_MAX) engines.delete(oldest);
  engines.set(scriptBytesMax, engine);
  return engine;
}
