import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join, relative, resolve } from 'node:path';
import { test } from 'node:test';
import { pathToFileURL } from 'node:url';

const importers = [
  'listeners/group-execution.ts',
  'listeners/socket-listener.ts',
  'protocols/new/commands.ts',
  'protocols/new/new-listener.ts',
  'protocols/new/wire/parser.ts',
  'protocols/etcd/answers/kv-answers.ts',
  'protocols/etcd/kv/range-reader.ts',
];
const refused = [
  'replica/replicator.ts',
  'store/store.ts',
  'kv/machine.ts',
  'kv/backup.ts',
  'kv/history/history.ts',
  'kv/new-module.ts',
  'service/service.ts',
  'service/read-view.ts',
  'service/access/policy.ts',
  'service/new-module.ts',
];

test('the linter keeps protocols and listeners away from the state machine, the replica and the internals of the service', async (t) => {
  const directory = mkdtempSync(join(tmpdir(), 'kvraft-lint-'));
  t.after(() => rmSync(directory, { recursive: true }));
  const { overrides } = (await import(pathToFileURL('oxlint.config.mjs').href)).default;
  writeFileSync(join(directory, 'rules.json'), JSON.stringify({ plugins: ['typescript'], overrides }));
  for (const importer of importers) {
    const allowed = ['kv/ops.ts', ...(importer.includes('/wire/') ? [] : ['service/kv-service.ts'])];
    const lines = [...refused, ...allowed].map((target, at) => {
      const path = relative(dirname(importer), target).replaceAll('\\', '/');
      return `import type { T${at} } from '${path}';\n`;
    });
    const file = join(directory, 'src', importer);
    mkdirSync(dirname(file), { recursive: true });
    writeFileSync(file, lines.join(''));
  }
  const linter = [
    resolve('node_modules/oxlint/bin/oxlint'),
    '--config',
    'rules.json',
    '--format',
    'unix',
    'src',
  ];
  const { stdout, stderr } = spawnSync(process.execPath, linter, { cwd: directory, encoding: 'utf8' });
  const found = [...stdout.matchAll(/^src[\\/](.*?):(\d+):.*no-restricted-imports/gm)].map(
    ([, file = '', line]) =>
      `${file.replaceAll('\\', '/')} ${refused[Number(line) - 1] ?? 'an allowed module'}`,
  );
  const expected = importers.flatMap((importer) => refused.map((target) => `${importer} ${target}`));
  assert.deepEqual([...new Set(found)].toSorted(), expected.toSorted(), stderr);
});
