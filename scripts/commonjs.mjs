// Generates the CommonJS entry points of a package. They `require` the ES modules, so a program that uses both module
// systems loads one copy of each class. They exist for TypeScript, which with `"module": "node16"` refuses to import
// an ES module from CommonJS.
import { mkdirSync, writeFileSync } from 'node:fs';
import { dirname, join, posix } from 'node:path';

/** Writes the files that the `require` conditions of a package's `exports` name. */
export function writeCommonJs(folder, exports) {
  for (const { require: own, default: module, types } of Object.values(exports)) {
    if (own === undefined) continue;
    const from = (file) => posix.relative(posix.dirname(own.default), file);
    mkdirSync(dirname(join(folder, own.default)), { recursive: true });
    writeFileSync(join(folder, own.default), `module.exports = require('${from(module)}');\n`);
    writeFileSync(
      join(folder, own.types),
      `// @ts-ignore -- every supported version of Node.js can require an ES module\n` +
        `export * from '${from(types).replace(/\.d\.ts$/, '.js')}';\n`,
    );
  }
}
