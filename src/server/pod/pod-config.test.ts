import assert from 'node:assert/strict';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { readConfig } from '../config/config.ts';
import { PodConfig } from './pod-config.ts';

const server = { Id: 0, ClientPort: 8_000, LogPort: 9_000 };
const template = { founding: 'all', servers: [server] };
const options = {
  template,
  file: 'config.json',
  hostOf: (id: number) => `kv-${id}.a.b.svc`,
  environment: {},
};

test('a pod saves a configuration that commands can read, and ignores a damaged one', (context) => {
  const directory = mkdtempSync(join(tmpdir(), 'kvraft-test-'));
  context.after(() => rmSync(directory, { recursive: true }));
  const file = join(directory, 'config.json');
  const config = new PodConfig({ ...options, file });
  assert.deepEqual(config.savedIds(), []);
  config.save([0, 2]);
  assert.deepEqual(config.savedIds(), [0, 2]);
  assert.deepEqual(
    readConfig(file).servers.map(({ hostname, logPort }) => `${hostname}:${logPort}`),
    ['kv-0.a.b.svc:9000', 'kv-2.a.b.svc:9000'],
  );
  writeFileSync(file, '');
  assert.deepEqual(config.savedIds(), []);
});

test('a pod refuses settings under which lost volumes could bootstrap a second cluster', () => {
  const refusal = { code: 'INVALID_CONFIG', message: /"founding" must be "all"/ };
  assert.throws(() => new PodConfig({ ...options, template: { servers: [server] } }), refusal);
  assert.throws(() => new PodConfig({ ...options, environment: { KVRAFT_FOUNDING: 'majority' } }), refusal);
  const servers = [server, { Id: 1, ClientPort: 8_001, LogPort: 9_001 }];
  assert.throws(() => new PodConfig({ ...options, template: { ...template, servers } }), /exactly one entry/);
});

test('pods are recognized under any domain, and other servers are not', () => {
  const config = new PodConfig(options);
  assert.equal(config.isPod(3, 'kv-3.kv-servers'), true);
  assert.equal(config.isPod(3, 'replica.example'), false);
  assert.equal(config.isPod(9, 'kv-9.a.b.svc'), false);
});
