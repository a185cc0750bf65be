import assert from 'node:assert/strict';
import { mkdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { Program } from '../../support/command.ts';
import { createProject } from '../../support/pages.ts';
import { root } from '../../support/root.ts';

const clientPackage = join(root, 'dist', 'kvraft-client');

/** The names under which a program imports the entry points of a package. */
function entriesOf(folder: string): string[] {
  const manifest = readFileSync(join(folder, 'package.json'), 'utf8');
  const { name, exports } = JSON.parse(manifest) as { name: string; exports: object };
  return Object.keys(exports).flatMap((entry) => (entry.endsWith('.json') ? [] : entry.replace('.', name)));
}

const PROGRAM = `
import assert = require('node:assert/strict');
import { KvraftError, type Client } from 'kvraft/client';
import { KeyvKvraft } from 'kvraft/keyv';
import { startTestCluster } from 'kvraft/testing';
import * as small from 'kvraft-client';

async function main(): Promise<void> {
  for (const [name, required] of Object.entries(entries)) {
    const imported = Object.entries((await import(name)) as object);
    assert.notEqual(imported.length, 0, name);
    for (const [key, value] of imported) assert.equal(Reflect.get(required, key), value, name + ' ' + key);
  }
  const cluster = await startTestCluster({ servers: 1 });
  const db: Client = await cluster.client({ timeout: 60_000 });
  await new KeyvKvraft(db).set('greeting', 'hello');
  const entry: small.Entry | null = await db.get('keyv:greeting');
  console.log(String(entry));
  // @ts-expect-error -- a value is text or bytes
  await assert.rejects(db.put('key', 5), KvraftError);
  // @ts-expect-error -- not a list of servers
  await assert.rejects(small.connect({ servers: 8000 }), small.KvraftError);
  await cluster.close();
}
void main();
`;

test('a CommonJS program compiles with "module": "node16" against both packages, and runs', async (t) => {
  const cwd = createProject();
  t.after(() => rmSync(cwd, { recursive: true, force: true }));
  symlinkSync(clientPackage, join(cwd, 'node_modules', 'kvraft-client'));
  mkdirSync(join(cwd, 'node_modules', '@types'));
  symlinkSync(join(root, 'node_modules', '@types', 'node'), join(cwd, 'node_modules', '@types', 'node'));
  const entries = [root, clientPackage].flatMap(entriesOf);
  const imports = entries.map((name, at) => `import * as entry${at} from '${name}';\n`).join('');
  const table = `const entries = { ${entries.map((name, at) => `'${name}': entry${at}`).join(', ')} };\n`;
  const compilerOptions = {
    module: 'node16',
    target: 'es2022',
    strict: true,
    types: ['node'],
    skipLibCheck: false,
  };
  writeFileSync(join(cwd, 'main.ts'), imports + table + PROGRAM);
  writeFileSync(join(cwd, 'package.json'), '{ "type": "commonjs" }');
  writeFileSync(join(cwd, 'tsconfig.json'), JSON.stringify({ compilerOptions, files: ['main.ts'] }));

  const tsc = join(root, 'node_modules', 'typescript', 'bin', 'tsc');
  const compiled = await new Program(tsc, ['-p', '.'], { cwd }).ended(300_000);
  assert.equal(compiled.code, 0, compiled.stdout);
  assert.match(readFileSync(join(cwd, 'main.js'), 'utf8'), /require\("kvraft-client"\)/);
  const { code, stdout, stderr } = await new Program(join(cwd, 'main.js'), [], { cwd }).ended();
  assert.deepEqual([code, stdout], [0, 'hello\n'], stderr);
});
