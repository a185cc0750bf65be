import assert from 'node:assert/strict';
import { test } from 'node:test';
import { endpointsOf } from './etcd-connections.ts';

test('etcd endpoints are accepted with or without a scheme and port', () => {
  for (const [text, hasTls, expected] of [
    ['127.0.0.1', false, 'http://127.0.0.1:2379'],
    ['etcd-0:80, etcd-1', true, 'https://etcd-0:80 https://etcd-1:2379'],
    ['http://etcd-0/,https://etcd-1:4001/', true, 'http://etcd-0:2379 https://etcd-1:4001'],
    ['[::1],[::1]:4001', false, 'http://[::1]:2379 http://[::1]:4001'],
  ] as const)
    assert.equal(endpointsOf(text, hasTls).join(' '), expected);
  for (const text of ['', ' ,', 'etcd-0:port', '::1'])
    assert.throws(() => endpointsOf(text, false), /host:2379/);
});
