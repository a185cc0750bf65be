import { createRequire } from 'node:module';
import { loadWithCodeCache } from './serve/code-cache.ts';
import { reexecServer } from './memory/allocator.ts';
import type * as ServerMain from './server-main.ts';

/** Loads and runs the server's bundle, which scripts/bundle.mjs puts next to this file. */
export function main(argv: readonly string[]): Promise<void> {
  reexecServer();
  const load = createRequire(import.meta.url);
  loadWithCodeCache(load.resolve('./server-core.cjs'));
  return (load('./server-main.cjs') as typeof ServerMain).main(argv);
}
