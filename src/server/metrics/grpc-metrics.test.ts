import assert from 'node:assert/strict';
import { test } from 'node:test';
import { refusal } from '../protocols/etcd/etcd-error.ts';
import { openStore, serve } from '#test/support/server/protocols/etcd/etcd.js';
import { GrpcCounts } from '../protocols/etcd/grpc/grpc-counts.ts';
import { fieldsOf, PUT, RawClient, WATCH } from '#test/support/server/protocols/etcd/http2/raw-client.js';
import { grpcMetricsOf } from './grpc-metrics.ts';

test('gRPC requests are counted by method and status code', async (t) => {
  const counts = new GrpcCounts();
  const client = await serve(
    t,
    {
      'etcdserverpb.KV': {
        Put({ key }, call) {
          if (key.length === 0) call.fail(refusal('emptyKey'));
          else call.answer({});
        },
      },
      'etcdserverpb.Watch': {
        Watch: (stream) => ({
          received: () => stream.send({}),
          ended: () => stream.end(),
          abandoned: () => undefined,
          onCapacity: () => undefined,
        }),
      },
    },
    openStore(),
    counts,
  );
  const key = Buffer.from('a');
  for (let i = 0; i < 2; i++) await client.ask('etcdserverpb.KV', 'Put', { key });
  await assert.rejects(client.ask('etcdserverpb.KV', 'Put', {}));
  const watch = client.open('etcdserverpb.Watch', 'Watch');
  watch.send({});
  await watch.until((responses) => responses.length > 0);

  const lines = grpcMetricsOf(counts).split('\n');
  const put = 'grpc_type="unary",grpc_service="etcdserverpb.KV",grpc_method="Put"';
  const watching = 'grpc_type="bidi_stream",grpc_service="etcdserverpb.Watch",grpc_method="Watch"';
  for (const line of [
    `grpc_server_started_total{${put}} 3`,
    `grpc_server_handled_total{${put},grpc_code="OK"} 2`,
    `grpc_server_handled_total{${put},grpc_code="InvalidArgument"} 1`,
    `grpc_server_started_total{${watching}} 1`,
    `grpc_server_handled_total{${watching},grpc_code="OK"} 0`,
  ])
    assert.ok(lines.includes(line), line);
  assert.ok(counts.receivedBytes > 100 && counts.sentBytes > 50);
});

test('gRPC requests are counted by API version, and clients cannot add labels without limit', () => {
  const client = new RawClient();
  const call = (path: string, version?: string) =>
    client.call(fieldsOf(path, { 'client-api-version': version }));
  for (const path of [PUT, PUT, WATCH]) call(path, '3.5');
  for (const version of [undefined, '"', '3.5.0']) call(PUT, version);
  for (let minor = 0; minor < 100; minor++) call(WATCH, `4.${minor}`);

  const name = 'etcd_server_client_requests_total';
  const lines = grpcMetricsOf(client.counts)
    .split('\n')
    .filter((line) => line.startsWith(name));
  assert.deepEqual(lines.slice(0, 4), [
    `${name}{client_api_version="unknown",type="unary"} 3`,
    `${name}{client_api_version="unknown",type="stream"} 86`,
    `${name}{client_api_version="3.5",type="unary"} 2`,
    `${name}{client_api_version="3.5",type="stream"} 1`,
  ]);
  assert.equal(lines.length, 32);
});
