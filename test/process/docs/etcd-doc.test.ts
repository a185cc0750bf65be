import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { etcdAnswers } from '#dist/server/protocols/etcd/etcd-answers.js';
import { backendOf, openStore } from '../../support/server/protocols/etcd/etcd.ts';
import { services, type Method } from '#dist/server/protocols/etcd/wire/services.js';
import { differences } from '../../fuzz/differential/differences.ts';
import { root } from '../../support/root.ts';

interface Row {
  readonly options: string;
  readonly remark: string;
}

/** The rows of the method table in docs/internals/etcd-methods.md, by method name. */
const documented = new Map<string, Row>(
  [
    ...readFileSync(join(root, 'docs', 'internals', 'etcd-methods.md'), 'utf8').matchAll(
      /^\| `(\w+\.\w+)` +\|([^|]*)\|([^|]*)\|$/gm,
    ),
  ].map(([, name = '', options = '', remark = '']) => [
    name,
    { options: options.trim(), remark: remark.trim() },
  ]),
);

test('docs/internals/etcd-methods.md lists every API method with its options, and marks the unsupported ones', () => {
  const answers = etcdAnswers(backendOf(openStore())) as Readonly<Record<string, object | undefined>>;
  const names: string[] = [];
  for (const [service, methods] of Object.entries(services)) {
    for (const [method, { request }] of Object.entries<Method>(methods)) {
      const name = `${service.replace(/^.*\./, '')}.${method}`;
      names.push(name);
      const row = documented.get(name);
      const options = request.fields.map((field) => `\`${field.name}\``).join(', ');
      assert.equal(row?.options, options, name);
      const isThere = Object.hasOwn(answers[service] ?? {}, method);
      assert.equal(row?.remark.startsWith('not implemented'), !isThere, name);
    }
  }
  assert.deepEqual([...documented.keys()], names);
});

test('docs/etcd.md and the differential tester list the same differences', () => {
  const page = readFileSync(join(root, 'docs', 'etcd.md'), 'utf8');
  const section = /^## What is different$(.*?)^## /ms.exec(page)?.[1] ?? '';
  const titles = section
    .split(/^- /m)
    .slice(1)
    .map((entry) => /^\*\*(.*?)\.?\*\*/s.exec(entry)?.[1]);
  assert.deepEqual(titles, Object.keys(differences));
});
