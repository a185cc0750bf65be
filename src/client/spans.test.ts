import assert from 'node:assert/strict';
import { after, test } from 'node:test';
import { SpanKind, SpanStatusCode, trace } from '@opentelemetry/api';
import {
  BasicTracerProvider,
  InMemorySpanExporter,
  SimpleSpanProcessor,
} from '@opentelemetry/sdk-trace-base';
import { startTestCluster } from '../verification/testing/index.ts';

const exporter = new InMemorySpanExporter();
trace.setGlobalTracerProvider(
  new BasicTracerProvider({ spanProcessors: [new SimpleSpanProcessor(exporter)] }),
);
const cluster = await startTestCluster({ servers: 1 });
after(async () => {
  await cluster.close();
  trace.disable();
});

test('each call creates a span with database attributes and without keys or values', async () => {
  // Discard the spans from other tests in this process.
  exporter.reset();
  const db = await cluster.client();
  await db.put('secret key', 'secret value');
  await db.getMany(['secret key', 'other']);
  await db.batch([
    { op: 'put', key: 'a', value: '1' },
    { op: 'append', key: 'b', value: '2' },
  ]);
  await db.batch([
    { op: 'put', key: 'a', value: '1' },
    { op: 'put', key: 'b', value: '2' },
  ]);
  for await (const _ of db.range()) continue;
  await assert.rejects(db.cas('secret key', 999, 'x'), { code: 'VERSION_MISMATCH' });
  const spans = exporter.getFinishedSpans();
  assert.deepEqual(
    spans.map(({ attributes }) => [attributes['db.operation.name'], attributes['db.operation.batch.size']]),
    [
      ['set', undefined],
      ['get', undefined],
      ['BATCH', 2],
      ['BATCH set', 2],
      ['range', undefined],
      ['cas', undefined],
    ],
  );
  const [first] = spans;
  const last = spans.at(-1);
  const server = { 'server.address': 'simulated', 'server.port': 1_000 };
  assert.equal(first?.name, 'set simulated:1000');
  assert.equal(first.kind, SpanKind.CLIENT);
  assert.deepEqual(first.attributes, { 'db.system.name': 'kvraft', 'db.operation.name': 'set', ...server });
  assert.equal(last?.status.code, SpanStatusCode.ERROR);
  assert.equal(last.attributes['error.type'], 'VERSION_MISMATCH');
  assert.equal(
    JSON.stringify(spans.map(({ name, attributes }) => [name, attributes])).includes('secret'),
    false,
  );
});
