#!/usr/bin/env node
// The entry point that npm links as `kvraft`. On Windows npm runs the interpreter named in the shebang line,
// and `kvraft.js` names `sh`, which Windows lacks.
import { createRequire } from 'node:module';

// The server has a bundle of its own. See scripts/bundle.mjs.
const { main } =
  process.argv[2] === 'server'
    ? createRequire(import.meta.url)('../dist/bundle/server.cjs')
    : await import('../dist/bundle/main.js');

await main(process.argv);
