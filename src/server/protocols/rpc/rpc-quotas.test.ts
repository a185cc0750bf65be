import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { QuotaLimits } from '../../../api/access-change.ts';
import { AccessScript, known } from '#test/support/state/access/access-script.js';
import { RpcBench, set } from '#test/support/server/protocols/rpc/connection.js';
import { clientFeature } from '../../../api/rpc/rpc-handshake.ts';
import { decodeReply, parseReply } from '../../../api/rpc/rpc-replies.ts';

function benchWith(limits: QuotaLimits): RpcBench {
  const bench = new RpcBench();
  new AccessScript(bench.replicator.machine).change({ action: 'set-quota', prefix: 'a/', ...limits });
  return bench;
}

test('a client that predates quotas gets too-large instead', () => {
  const bench = benchWith({ keys: 0 });
  for (const [features, expected] of [
    [0, 'too-large'],
    [clientFeature.quotas, 'quota-exceeded'],
  ] as const) {
    const client = bench.welcomed(features);
    client.batch([set('a/1'), set('b')]);
    bench.answer();
    const { fields } = decodeReply(client.take());
    assert(fields !== null);
    const { results } = parseReply.batch(fields);
    assert.deepEqual(
      results.map(({ status }) => status),
      [expected, 'ok'],
    );
  }
});

test('denied requests consume no rate quota', () => {
  const bench = new RpcBench();
  new AccessScript(bench.replicator.machine).change(
    { action: 'set-quota', prefix: 'a/', requests: 2 },
    { action: 'set-user', user: 'ada', roles: ['admin'], password: known('secret') },
    { action: 'set-user', user: 'bob', roles: [], password: known('word') },
    { action: 'switch', on: true },
  );
  const codesOf = (user: string, password: string): string[] => {
    const client = bench.client();
    client.greet();
    client.ask({ type: 'login', user, password });
    for (let turn = 0; turn < 5; turn++) bench.answer();
    client.ask({ type: 'register' });
    bench.answer();
    client.stream.payloads.splice(0);
    client.session = bench.replicator.machine.sessionCount;
    for (let i = 0; i < 3; i++) {
      client.batch([set('a/1')]);
      client.ask({ type: 'get', stale: false, keys: ['a/1'] });
    }
    for (let turn = 0; turn < 5; turn++) bench.answer();
    return client.stream.payloads.map((payload) => decodeReply(payload).error?.code ?? 'ok').toSorted();
  };
  assert.deepEqual(new Set(codesOf('bob', 'word')), new Set(['PERMISSION_DENIED']));
  const codes = codesOf('ada', 'secret');
  assert.deepEqual(codes, [...Array<string>(4).fill('QUOTA_EXCEEDED'), 'ok', 'ok']);
});

test('reads and writes above a rate quota fail with a retryable error', () => {
  const bench = benchWith({ requests: 2 });
  const client = bench.welcomed();
  const askAll = (): string[] => {
    client.batch([set('a/1')]);
    client.ask({ type: 'get', stale: false, keys: ['a/1'] });
    client.ask({ type: 'get', stale: false, keys: ['b'] });
    bench.answer();
    return client.stream.payloads.splice(0).map((payload) => {
      const { error } = decodeReply(payload);
      return error === null ? 'ok' : `${error.code} ${error.retryable} ${error.outcome}`;
    });
  };
  assert.deepEqual(askAll(), ['ok', 'ok', 'ok']);
  const refused = 'QUOTA_EXCEEDED true not-applied';
  assert.deepEqual(askAll().toSorted(), [refused, refused, 'ok']);
  bench.clock.advance(1_000);
  assert.deepEqual(askAll(), ['ok', 'ok', 'ok']);
});
