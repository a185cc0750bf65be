import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join, relative, resolve } from 'node:path';
import { test } from 'node:test';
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
  'replication/store/store.ts',
  'state/machine.ts',
  'state/backup/backup.ts',
  'state/history/history.ts',
  'state/new-module.ts',
  'server/service/service.ts',
  'server/service/read-view.ts',
  'server/service/access/policy.ts',
  'server/service/new-module.ts',
];

test('the linter keeps protocols and listeners away from the state machine, the replica and the internals of the service', async (t) => {
  const directory = mkdtempSync(join(tmpdir(), 'kvraft-lint-'));
  t.after(() => rmSync(directory, { recursive: true }));
  const { overrides } = (await import(pathToFileURL('oxlint.config.mjs').href)).default;
  const rules = { plugins: ['typescript'], jsPlugins: [resolve('scripts/layers-plugin.mjs')], overrides };
  writeFileSync(join(directory, 'rules.json'), JSON.stringify(rules));
  for (const importer of importers) {
    const allowed = ['api/ops.ts', ...(importer.includes('/wire/') ? [] : ['server/service/kv-service.ts'])];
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
  const found = [...stdout.matchAll(/^src[\\/](.*?):(\d+):.*layers\(direction\)/gm)].map(
    ([, file = '', line]) =>
      `${file.replaceAll('\\', '/')} ${refused[Number(line) - 1] ?? 'an allowed module'}`,
  );
  const expected = importers.flatMap((importer) => refused.map((target) => `${importer} ${target}`));
  assert.deepEqual([...new Set(found)].toSorted(), expected.toSorted(), stderr);
});
