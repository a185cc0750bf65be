import assert from 'node:assert/strict';
import { bothWays as test } from '#test/support/server/listeners/threads/both-ways.js';
import * as fc from 'fast-check';
import type { AllAnswers } from '../calls.ts';
import { refusal } from '../etcd-error.ts';
import { bytesOf, serve } from '#test/support/server/protocols/etcd/etcd.js';

const MIB = 1024 * 1024;

/** Handlers without a store: a put returns its own value, and a watch responds to each request. */
const echo: AllAnswers = {
  'etcdserverpb.KV': {
    Put({ key, value }, call) {
      if (key.length === 0) call.fail(refusal('emptyKey'));
      else call.whenCapacity(() => call.answer({ prev_kv: { key, value } }));
    },
  },
  'etcdserverpb.Watch': {
    Watch: (stream) => ({
      received: ({ create_request: request }) => stream.send({ watch_id: request?.watch_id }),
      ended: () => stream.end(),
      abandoned: () => undefined,
      onCapacity: () => undefined,
    }),
  },
};

test('a call returns a response, an error, or UNIMPLEMENTED', async (t) => {
  const client = await serve(t, echo);
  const { prev_kv: kv } = await client.ask('etcdserverpb.KV', 'Put', {
    key: bytesOf('a'),
    value: bytesOf('b'),
  });
  assert.equal(kv?.value.toString(), 'b');
  await assert.rejects(client.ask('etcdserverpb.KV', 'Put', {}), {
    message: '3: etcdserver: key is not provided',
  });
  await assert.rejects(client.ask('etcdserverpb.KV', 'Compact', {}), /^Error: 12: /);
});

test('values of any size are sent and received concurrently', async (t) => {
  const client = await serve(t, echo);
  const lengths = [0, 1, 16_379, 16_384, 65_535, 100_000, MIB];
  const ask = async (length: number): Promise<void> => {
    const value = Buffer.alloc(length, length % 251);
    const { prev_kv: kv } = await client.ask('etcdserverpb.KV', 'Put', { key: bytesOf('a'), value });
    assert.ok(value.equals(kv?.value ?? Buffer.alloc(0)), `${length} bytes`);
  };
  await Promise.all([...lengths, ...lengths].map(ask));
});

test('an oversized request is refused, and the connection stays usable', async (t) => {
  const client = await serve(t, echo);
  const ask = (bytes: number): Promise<unknown> =>
    client.ask('etcdserverpb.KV', 'Put', { key: bytesOf('a'), value: Buffer.alloc(bytes) });
  await assert.rejects(ask(1.6 * MIB), { message: '3: etcdserver: request is too large' });
  await assert.rejects(ask(3 * MIB), /^Error: 8: /);
  await ask(1);
});

test('headers with any text are decoded, whether they are Huffman-coded or indexed', async (t) => {
  const seen: string[] = [];
  const client = await serve(t, {
    'etcdserverpb.KV': {
      Put(_request, call) {
        call.answer({});
      },
    },
  });
  const text = fc.string({
    unit: fc.integer({ min: 0x21, max: 0x7e }).map((code) => String.fromCharCode(code)),
  });
  await fc.assert(
    fc.property(fc.dictionary(fc.constantFrom('x-a', 'x-b', 'cookie', 'token'), text), async (fields) => {
      await client.ask('etcdserverpb.KV', 'Put', {}, { ...fields, 'x-long': 'y'.repeat(3_000) });
      seen.push(JSON.stringify(fields));
    }),
    { numRuns: 100, seed: 1 },
  );
  assert.equal(seen.length, 100);
});

test('a client can use a smaller header table, and change its size', async (t) => {
  const client = await serve(t, echo);
  const request = { key: bytesOf('a') };
  for (const headerTableSize of [0, 4_096, 100]) {
    await new Promise<void>((resolve) => client.session.settings({ headerTableSize }, () => resolve()));
    for (let i = 0; i < 2; i++) await client.ask('etcdserverpb.KV', 'Put', request);
  }
});

test('a stream responds for as long as its client sends requests', async (t) => {
  const client = await serve(t, echo);
  const watch = client.open('etcdserverpb.Watch', 'Watch');
  for (const id of [7n, 8n]) {
    watch.send({ create_request: { watch_id: id } });
    await watch.until((responses) => responses.at(-1)?.watch_id === id);
  }
  watch.stream.end();
  await watch.closed;
  assert.equal(watch.status?.code, 0);
});

test('the handler of a stream is notified when the stream is aborted', async (t) => {
  const abandoned = new Promise<void>((resolve) => {
    void serve(t, {
      'etcdserverpb.Watch': {
        Watch: () => ({
          received: () => undefined,
          ended: () => undefined,
          abandoned: resolve,
          onCapacity: () => undefined,
        }),
      },
    }).then((client) => client.open('etcdserverpb.Watch', 'Watch').stream.end(Buffer.of(0, 0, 0, 0, 1, 255)));
  });
  await abandoned;
});

test('no further responses are built for a client that does not read, and all arrive once it does', async (t) => {
  let made = 0;
  const client = await serve(t, {
    'etcdserverpb.KV': {
      Range(_request, call) {
        call.whenCapacity(() => {
          made++;
          call.answer({ kvs: [{ value: Buffer.alloc(MIB) }] });
        });
      },
    },
  });
  const calls = Array.from({ length: 20 }, () => client.open('etcdserverpb.KV', 'Range'));
  for (const { stream } of calls) {
    stream.pause();
    stream.end(Buffer.alloc(5));
  }
  // This call is answered while the others are blocked, because the connection is still read.
  await client.ask('etcdserverpb.KV', 'Compact', {}).catch(() => undefined);
  assert.ok(made < 5, `${made} responses were built`);
  for (const { stream } of calls) stream.resume();
  await Promise.all(calls.map(({ closed }) => closed));
  assert.equal(made, 20);
  for (const { responses } of calls) assert.equal(responses[0]?.kvs[0]?.value.length, MIB);
});
