import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join, relative, resolve } from 'node:path';
import { test, type TestContext } from 'node:test';
import { pathToFileURL } from 'node:url';

const importers = [
  'server/listeners/group-execution.ts',
  'server/listeners/socket-listener.ts',
  'server/protocols/new/commands.ts',
  'server/protocols/new/new-listener.ts',
  'server/protocols/new/wire/parser.ts',
  'server/protocols/etcd/answers/kv-answers.ts',
  'server/protocols/etcd/kv/range-reader.ts',
];
const refused = [
  'replication/replica/replicator.ts',
  'storage/store/store.ts',
  'state/machine/machine.ts',
  'state/backup/backup.ts',
  'state/history/history.ts',
  'state/new-module.ts',
  'server/service/service.ts',
  'server/service/read-view.ts',
  'server/service/access/policy.ts',
  'server/service/new-module.ts',
];

/** Lints source files, given by their paths and lines, with the project's own rules. */
async function lint(
  t: TestContext,
  files: Record<string, string[]>,
): Promise<{ stdout: string; stderr: string }> {
  const directory = mkdtempSync(join(tmpdir(), 'kvraft-lint-'));
  t.after(() => rmSync(directory, { recursive: true }));
  const { overrides, jsPlugins } = (await import(pathToFileURL('oxlint.config.mjs').href)).default;
  const rules = {
    plugins: ['typescript'],
    jsPlugins: jsPlugins.map((path: string) => resolve(path)),
    overrides,
  };
  writeFileSync(join(directory, 'rules.json'), JSON.stringify(rules));
  for (const [path, lines] of Object.entries(files)) {
    const file = join(directory, 'src', path);
    mkdirSync(dirname(file), { recursive: true });
    writeFileSync(file, lines.join('\n'));
  }
  const linter = [
    resolve('node_modules/oxlint/bin/oxlint'),
    '--config',
    'rules.json',
    '--format',
    'unix',
    'src',
  ];
  return spawnSync(process.execPath, linter, { cwd: directory, encoding: 'utf8' });
}

test('the linter keeps protocols and listeners away from the state machine, the replica and the internals of the service', async (t) => {
  const files: Record<string, string[]> = {};
  for (const importer of importers) {
    const allowed = ['api/ops.ts', ...(importer.includes('/wire/') ? [] : ['server/service/kv-service.ts'])];
    files[importer] = [...refused, ...allowed].map((target, at) => {
      const path = relative(dirname(importer), target).replaceAll('\\', '/');
      return `import type { T${at} } from '${path}';`;
    });
  }
  const { stdout, stderr } = await lint(t, files);
  const found = [...stdout.matchAll(/^src[\\/](.*?):(\d+):.*layers\(direction\)/gm)].map(
    ([, file = '', line]) =>
      `${file.replaceAll('\\', '/')} ${refused[Number(line) - 1] ?? 'an allowed module'}`,
  );
  const expected = importers.flatMap((importer) => refused.map((target) => `${importer} ${target}`));
  assert.deepEqual([...new Set(found)].toSorted(), expected.toSorted(), stderr);
});

test('imports inside the server go one way, and it has no loose files', async (t) => {
  const { stdout, stderr } = await lint(t, {
    'server/config/up.ts': ["import type { T } from '../runtime/setup.ts';"],
    'server/runtime/down.ts': ["import type { T } from '../config/config.ts';"],
    'server/runtime/sideways.ts': ["await import('../loose.ts');"],
    'server/unlisted/new.ts': ["export * from '../config/config.ts';"],
  });
  const found = [...stdout.matchAll(/(\w+)\.ts:.*layers\(direction\)/g)].map(([, name]) => name);
  assert.deepEqual(found.toSorted(), ['new', 'sideways', 'up'], stderr);
});

test('operations do not print or exit, and only their transport reaches a peer port', async (t) => {
  const peers = "import { askAt } from '../../server/peers/admin-client.ts';";
  const { stdout, stderr } = await lint(t, {
    'operations/admin/peer-port.ts': [peers],
    'operations/recover/direct.ts': [peers],
    'cli/admin/raw.ts': ["await import('../../replication/net/admin-client.ts');"],
    'operations/admin/upward.ts': ["import type { T } from '../secure/bundles.ts';"],
    'cli/connection/registered.ts': ["import type { T } from '../registry/commands.ts';"],
    'operations/secure/printing.ts': ["console.log('done');"],
    'operations/secure/exiting.ts': ['process.exit(1);'],
    'operations/secure/prompting.ts': ["import { createInterface } from 'node:readline';"],
  });
  const found = [...stdout.matchAll(/([\w-]+)\.ts:.*\[Error/g)].map(([, name]) => name);
  const expected = ['direct', 'exiting', 'printing', 'prompting', 'raw', 'registered', 'upward'];
  assert.deepEqual(found.toSorted(), expected, stderr);
});

test('imports inside the replica and the state machine go one way, even for types', async (t) => {
  const { stdout, stderr } = await lint(t, {
    'replication/replica/space/engine.ts': ["import type { T } from '../engines/replica-engine.ts';"],
    'replication/replica/engines/loop.ts': ["import type { T } from '../replica.ts';"],
    'replication/replica/engines/down.ts': ["import type { T } from '../options.ts';"],
    'replication/replica/loose.ts': ["import type { T } from './options.ts';"],
    'state/keys/redis.ts': ["import type { T } from '../redis/state.ts';"],
    'state/redis/commands/down.ts': ["import type { T } from '../../keys/key-space.ts';"],
  });
  const found = [...stdout.matchAll(/(\w+)\.ts:.*layers\(direction\)/g)].map(([, name]) => name);
  assert.deepEqual(found.toSorted(), ['engine', 'loop', 'loose', 'redis'], stderr);
});

for (const file of ['backup/archive/new.ts', 'migration/redis/new.ts'])
  test(`the linter keeps ${dirname(file)} away from the command line and the internals of the state machine`, async (t) => {
    const wrong = [
      "import type { A } from '../../cli/main.ts';",
      "import type { B } from '../../state/machine/parts.ts';",
      "import type { C } from '../../server/service/service.ts';",
      'machine.internals.storage.save();',
      'const { internals } = machine;',
    ];
    const lines = [
      ...wrong,
      "import type { D } from '../../state/machine/change-feed.ts';",
      'machine.save();',
    ];
    const { stdout, stderr } = await lint(t, { [file]: lines });
    const found = [...stdout.matchAll(/\.ts:(\d+):.*layers\(direction\)/g)].map(
      ([, line]) => lines[Number(line) - 1],
    );
    assert.deepEqual(found.toSorted(), wrong.toSorted(), stderr);
  });

for (const [rule, wrong, right] of [
  [
    'retry',
    [
      "import { setTimeout as sleep } from 'node:timers/promises';",
      "import timers from 'node:timers/promises';",
      'await new Promise((resolve) => setTimeout(resolve, 5));',
      'await new Promise((resolve) => nodeClock.setTimer(5, resolve));',
      'for (;;) try { await ask(); break; } catch { await pause(5); }',
      'while (true) { try { await ask(); break; } catch {} await pause(5); }',
      'await ask().catch(() => pause(5).then(ask));',
    ],
    [
      "import { setImmediate as nextTurn } from 'node:timers/promises';",
      'await retry(ask, { delayMs: 5, faultOf });',
      'try { for (;;) await pause(5); } catch {}',
    ],
  ],
  [
    'replace-file',
    [
      'writeFileSync(path, text);',
      "await fs.promises.writeFile(path, text, { flag: 'w' });",
      "writeFileSync(path, text, { flag: 'wx' });",
      'createWriteStream(path);',
      'copyFileSync(from, path);',
    ],
    [
      'replaceFile(path, text, mode);',
      "writeFileSync(path, text, { flag: 'a' });",
      "createWriteStream(path, { flags: 'wx' });",
    ],
  ],
] as const)
  test(`the linter refuses what bypasses base/${rule}.ts`, async (t) => {
    const lines = [...wrong, ...right];
    const { stdout, stderr } = await lint(t, { 'backup/new.ts': lines });
    const found = [...stdout.matchAll(new RegExp(`\\.ts:(\\d+):.*one-way\\(${rule}\\)`, 'g'))];
    assert.deepEqual(found.map(([, line]) => lines[Number(line) - 1]).toSorted(), wrong.toSorted(), stderr);
  });

test('the linter keeps inexact arithmetic out of the state machine', async (t) => {
  const inexact = [
    'Math.sin(x);',
    "Math['pow'](x, 2);",
    'const { log } = Math;',
    'x ** 2;',
    '2 ** x;',
    '10 ** 23;',
    'x **= 2;',
  ];
  const lines = [...inexact, 'Math.sqrt(x);', '2 ** 32;', '10n ** x;'];
  const { stdout, stderr } = await lint(t, { 'state/redis/new.ts': lines });
  const found = [...stdout.matchAll(/\.ts:(\d+):.*exact-math/g)].map(([, line]) => lines[Number(line) - 1]);
  assert.deepEqual(found.toSorted(), inexact.toSorted(), stderr);
});
