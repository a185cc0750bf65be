#!/usr/bin/env node
// The entry point that npm links as `kvraft`. On Windows npm runs the interpreter named in the shebang line,
// and `kvraft.js` names `sh`, which Windows lacks.
import { main } from '../dist/bundle/main.js';

await main(process.argv);
