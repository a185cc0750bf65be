import assert from 'node:assert/strict';
import { test } from 'node:test';
import { parseOptions } from './options.ts';

test('the first start of replicas on several machines waits for all of them by default', () => {
  const waits = (host: string, more: object = {}): boolean => {
    const servers = [0, 1, 2].map((id) => ({ id, host, port: 9_000 + id }));
    return parseOptions({ id: 0, servers, dataDir: 'data', ...more }).replica.foundingWaitMs === Infinity;
  };
  assert.deepEqual(
    [waits('kv'), waits('kv', { founding: 'majority' }), waits('localhost')],
    [true, false, false],
  );
});
