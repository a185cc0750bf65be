import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Fields } from '../../../common/fields.ts';
import { EMPTY_FRAME, FRAME_HEADER_BYTES, packFrame } from '../../../common/frame.ts';
import { decodeAnswer, RPC_PREAMBLE } from '../../../api/rpc/rpc-handshake.ts';
import { rpcLimits } from '../../../api/rpc/rpc-limits.ts';
import { decodeReply, parseReply } from '../../../api/rpc/rpc-replies.ts';
import { encodeRequest, type Op } from '../../../api/rpc/rpc-requests.ts';
import { MIB, RpcBench, set, type RpcTestClient } from '#test/support/server/protocols/rpc/connection.js';

const touch: Op = { op: 'touch', key: 'k', ttlMs: 0 };

test('replies are sent as requests complete, not in request order', () => {
  const bench = new RpcBench();
  const client = bench.welcomed();
  const write = client.batch([set('k')]);
  const read = client.ask({ type: 'get', stale: false, keys: ['k'] });
  const ping = client.ask({ type: 'ping' });
  assert.equal(decodeReply(client.take()).id, ping);
  bench.replicator.confirm();
  bench.clock.advance(0);
  assert.equal(decodeReply(client.take()).id, read);
  bench.answer();
  assert.equal(decodeReply(client.take()).id, write);
});

test('a hello for another protocol version or cluster is refused with the reason', () => {
  for (const [clusterId, version, code] of [
    ['', 2, 'UNSUPPORTED_VERSION'],
    ['cd'.repeat(16), 1, 'WRONG_CLUSTER'],
  ] as const) {
    const bench = new RpcBench();
    const client = bench.client();
    client.greet(clusterId, version);
    bench.clock.advance(0);
    const answer = decodeAnswer(client.take());
    assert(answer.kind === 'refusal');
    assert.equal(answer.refusal.code, code);
    assert.equal(answer.refusal.retryable, false);
    assert(client.stream.ended);
  }
});

test('a server asks clients to retry until its cluster is bootstrapped', () => {
  const bench = new RpcBench();
  bench.replicator.clusterId = '';
  const client = bench.client();
  client.greet();
  const answer = decodeAnswer(client.take());
  assert(answer.kind === 'refusal' && answer.refusal.retryable);
});

test('an invalid preamble, frame or hello, or an oversized hello, closes the connection', () => {
  const garbage: readonly Buffer[] = [
    Buffer.from('\xffKVX', 'latin1'),
    Buffer.concat([RPC_PREAMBLE, Buffer.alloc(8, 1)]),
    Buffer.concat([RPC_PREAMBLE, packFrame(['hello'])]),
    Buffer.concat([RPC_PREAMBLE, packFrame(null)]),
    Buffer.concat([RPC_PREAMBLE, packFrame([1, 1, 0, 'x'.repeat(rpcLimits.helloBytesMax)])]),
  ];
  for (const bytes of garbage) {
    const bench = new RpcBench();
    const client = bench.client();
    client.send(bytes);
    bench.clock.advance(0);
    assert(client.stream.ended || client.stream.destroyed, bytes.subarray(0, 20).toString('hex'));
  }
});

test('an invalid request is rejected individually, and the connection continues', () => {
  const bench = new RpcBench();
  const client = bench.welcomed();
  const cases: readonly [() => unknown, string][] = [
    [() => client.send(packFrame([99, 5])), 'INVALID_ARGUMENT'],
    [() => client.send(packFrame([5, 5, 'stale'])), 'INVALID_ARGUMENT'],
    [
      () => client.send(packFrame([4, 5, 1, 1, 1, false, [[77, Buffer.from('k')]], null])),
      'INVALID_ARGUMENT',
    ],
    [() => client.batch([]), 'INVALID_ARGUMENT'],
    [() => client.batch([set('k'.repeat(251))]), 'TOO_LARGE'],
    [() => client.batch([set('k', MIB + 1)]), 'TOO_LARGE'],
    [() => client.batch([{ op: 'flush' }], true), 'INVALID_ARGUMENT'],
    [() => client.batch(Array.from({ length: 17 }, () => touch)), 'INVALID_ARGUMENT'],
    [() => client.batch(Array.from({ length: rpcLimits.opsMax + 1 }, () => set('k'))), 'INVALID_ARGUMENT'],
    [() => client.ask({ type: 'range-next', range: 7, entriesMax: 1 }), 'SNAPSHOT_EXPIRED'],
    [() => client.ask({ type: 'watch', prefix: '', from: 1 }), 'ok'],
  ];
  client.batch([set('k')]);
  bench.answer();
  assert.equal(client.takeCode(), 'ok');
  for (const [ask, code] of cases) {
    ask();
    bench.answer();
    assert.equal(client.takeCode(), code);
  }
  assert.equal(bench.replicator.proposals.length, 0, 'no invalid request was proposed');
});

test('an operation that the cluster version does not support is refused, but not because a server lags', () => {
  const bench = new RpcBench();
  const { replicator } = bench;
  const client = bench.welcomed();
  const tooNew: Op = { op: 'access', change: { action: 'set-settings', settings: { redisRdbVersion: 11 } } };
  client.batch([tooNew]);
  replicator.confirm();
  assert.equal(replicator.proposals.length, 0);
  bench.answer();
  assert.equal(client.takeCode(), 'UNSUPPORTED_VERSION');
  client.batch([tooNew]);
  replicator.rise();
  replicator.confirm();
  bench.answer();
  assert.equal(client.takeCode(), 'ok');
});

test('a batch for an unknown session is rejected, and a repeated batch number is not executed again', () => {
  const bench = new RpcBench();
  const client = bench.welcomed();
  const batch = (session: number, number: number, lowest: number): string => {
    client.ask({ type: 'batch', session, number, lowest, atomic: false, ops: [set('k')], fence: null });
    bench.answer();
    const { fields } = decodeReply(client.take());
    assert(fields !== null);
    const { verdict, results } = parseReply.batch(fields);
    return `${verdict} ${results.map(({ version }) => version).join()}`;
  };
  assert.equal(batch(client.session, 1, 1), 'executed 1');
  assert.equal(batch(client.session, 1, 1), 'executed 1', 'the same number has the same reply');
  assert.equal(batch(client.session, 3, 3), 'executed 2');
  assert.equal(batch(client.session, 2, 2), 'stale ');
  assert.equal(batch(client.session, 3 + 4_096, 3), 'window-full ');
  assert.equal(batch(client.session + 1, 1, 1), 'session-expired ');
});

test('a client with too many bytes in flight is paused until enough requests are answered', () => {
  const bench = new RpcBench();
  const client = bench.welcomed();
  for (let i = 0; i < 6; i++) client.batch([set(`k${i}`, MIB)]);
  assert(client.stream.paused);
  bench.answer();
  assert(!client.stream.paused);
  assert.equal(client.stream.payloads.length, 6);
});

test('reads wait while their client does not read its replies', () => {
  const bench = new RpcBench();
  const client = bench.welcomed();
  client.batch([set('big', MIB)]);
  bench.answer();
  client.take();
  client.stream.stalled = true;
  for (let i = 0; i < 10; i++) client.ask({ type: 'get', stale: i % 2 === 0, keys: ['big'] });
  for (let i = 0; i < 10; i++) bench.answer();
  assert(client.stream.payloads.length <= 2, `${client.stream.payloads.length} replies`);
  assert(client.stream.paused);
  for (let i = 0; i < 20; i++) {
    client.drain();
    bench.answer();
  }
  assert.equal(client.stream.payloads.length, 10);
});

test('a server at its memory limit pauses all clients, and resumes them later', () => {
  const bench = new RpcBench(2 * MIB);
  const [one, other] = [bench.welcomed(), bench.welcomed()];
  for (let i = 0; i < 3; i++) one.batch([set(`k${i}`, MIB)]);
  assert(one.stream.paused && other.stream.paused);
  bench.answer();
  assert(!one.stream.paused && !other.stream.paused);
  one.vanish();
  other.vanish();
  assert.equal(bench.admission.inFlightBytes, 0);
});

test('an announced frame is counted in full, and can be finished under memory pressure', () => {
  const bench = new RpcBench(2 * MIB);
  const [one, other, idle] = [bench.welcomed(), bench.welcomed(), bench.welcomed()];
  const frames = [one, other].map(({ session }) =>
    encodeRequest(9, {
      type: 'batch',
      session,
      number: 1,
      lowest: 1,
      atomic: false,
      ops: [set('k', MIB)],
      fence: null,
    }),
  );
  const [first = EMPTY_FRAME, second = EMPTY_FRAME] = frames;
  one.send(first.subarray(0, 100));
  assert.equal(bench.admission.inFlightBytes, first.length);
  idle.send(second.subarray(0, FRAME_HEADER_BYTES - 1));
  other.send(second.subarray(0, FRAME_HEADER_BYTES));
  assert.equal(bench.admission.inFlightBytes, first.length + second.length);
  assert(!one.stream.paused && !other.stream.paused, 'both are in the middle of a frame');
  assert(idle.stream.paused, 'the size of its next frame is unknown');
  one.send(first.subarray(100));
  assert(one.stream.paused, 'no new frame is read');
  bench.answer();
  assert.equal(one.takeCode(), 'ok');
  assert(!one.stream.paused && !other.stream.paused && !idle.stream.paused);
});

test('under sustained memory pressure, a client that trickles bytes is disconnected', () => {
  const bench = new RpcBench(2 * MIB);
  const client = bench.welcomed();
  const header = Buffer.alloc(FRAME_HEADER_BYTES);
  header.writeUInt32LE(3 * MIB);
  client.send(header);
  bench.clock.idle(2_900);
  client.send(Buffer.of(0));
  assert(!client.stream.destroyed);
  bench.clock.idle(250);
  assert(client.stream.destroyed);
});

test('a client that sends steadily is not disconnected under memory pressure', () => {
  const bench = new RpcBench(2 * MIB);
  const client = bench.welcomed();
  const header = Buffer.alloc(FRAME_HEADER_BYTES);
  header.writeUInt32LE(3 * MIB);
  client.send(header);
  for (let i = 0; i < 10; i++) {
    bench.clock.idle(2_000);
    client.send(Buffer.alloc(MIB / 4));
  }
  assert(!client.stream.destroyed);
});

const asksForValues: readonly (readonly [string, (client: RpcTestClient) => void])[] = [
  ['reads', (client) => client.ask({ type: 'get', stale: false, keys: ['k'] })],
  ['watches that wait for a change', (client) => client.ask({ type: 'watch', prefix: 'k', from: 2 })],
  ['watches from an old version', (client) => client.ask({ type: 'watch', prefix: 'k', from: 1 })],
  ['batches that return values', (client) => client.batch([touch])],
];
for (const [what, ask] of asksForValues) {
  test(`replies to ${what} are bounded across all clients that do not read`, () => {
    const bench = new RpcBench(8 * MIB);
    const writer = bench.welcomed();
    writer.batch([set('k', MIB)]);
    bench.answer();
    // The sessions have space to record this many results.
    const clients = Array.from({ length: 7 }, () => bench.welcomed());
    for (const client of clients) {
      client.stream.stalled = true;
      ask(client);
    }
    writer.batch([set('k', MIB)]);
    bench.answer();
    const held = () => clients.filter(({ stream }) => stream.unsentBytes > 0);
    assert.equal(held().length, 4, 'the last of them passes half of the limit');
    for (let round = 0; held().length > 0; round++) {
      assert(round < 10, 'all are answered one after the other');
      for (const client of held()) client.drain();
      for (let turn = 0; turn < 3; turn++) bench.answer();
    }
    for (const client of clients) assert.equal(client.takeCode(), 'ok');
  });
}

test('the values of a resent batch wait for the client to read, and are dropped once it acknowledges them', () => {
  const bench = new RpcBench();
  const client = bench.welcomed();
  client.batch([set('k', MIB)]);
  bench.answer();
  client.take();
  const send = (number: number, lowest: number): void => {
    const { session } = client;
    client.ask({ type: 'batch', session, number, lowest, atomic: false, ops: [touch], fence: null });
  };
  client.stream.stalled = true;
  for (let i = 0; i < 3; i++) send(2, 2);
  bench.answer();
  assert.equal(client.stream.payloads.length, 1);
  client.drain();
  bench.answer();
  assert.equal(client.stream.payloads.length, 2);
  send(3, 3);
  bench.answer();
  client.drain();
  bench.answer();
  const verdicts = client.stream.payloads.map((payload) => {
    const { fields } = decodeReply(payload);
    assert(fields !== null);
    return parseReply.batch(fields).verdict;
  });
  assert.deepEqual(verdicts, ['executed', 'executed', 'stale', 'executed']);
});

test('values too large for one reply are rejected, not truncated', () => {
  const bench = new RpcBench();
  const client = bench.welcomed();
  client.batch([set('big', MIB)]);
  bench.answer();
  client.take();
  client.ask({ type: 'get', stale: false, keys: new Array<string>(19).fill('big') });
  bench.answer();
  assert.equal(client.takeCode(), 'TOO_LARGE');
});

test('every kind of read reports the remaining time of the lease, unless the key expires earlier', () => {
  const bench = new RpcBench();
  const client = bench.welcomed();
  const answer = (): Fields => {
    bench.answer();
    return decodeReply(client.take()).fields!;
  };
  client.batch([{ op: 'lease-grant', ttlMs: 5_000 }]);
  const [granted] = parseReply.batch(answer()).results;
  const put = {
    op: 'set',
    value: Buffer.from('v'),
    flags: 0,
    when: 'always',
    lease: granted!.lease!,
  } as const;
  client.batch([{ ...put, key: 'a', ttlMs: 0 }, { ...put, key: 'b', ttlMs: 100 }, set('c')]);
  answer();
  // Log time advances by one millisecond per entry.
  const left = [4_999, 100, 0];
  client.ask({ type: 'get', stale: false, keys: ['a', 'b', 'c'] });
  assert.deepEqual(
    parseReply.get(answer()).map((record) => record?.ttlMs),
    left,
  );
  client.ask({
    type: 'range',
    stale: false,
    start: '',
    end: null,
    reverse: false,
    entriesMax: 3,
    keysOnly: false,
  });
  assert.deepEqual(
    parseReply.range(answer()).entries.map(({ ttlMs }) => ttlMs),
    left,
  );
  client.ask({ type: 'watch', prefix: '', from: 1 });
  assert.deepEqual(
    parseReply.watch(answer()).events.map(({ record }) => record?.ttlMs),
    left,
  );
});

test('a watch is answered only when it has changes to report', () => {
  const bench = new RpcBench();
  const client = bench.welcomed();
  const watch = client.ask({ type: 'watch', prefix: 'a', from: 1 });
  client.batch([set('b')]);
  bench.answer();
  assert.notEqual(decodeReply(client.take()).id, watch);
  client.batch([set('a1'), set('b'), { op: 'delete', key: 'a1', version: 0 }]);
  bench.answer();
  const replies = [decodeReply(client.take()), decodeReply(client.take())];
  const { fields } = replies.find(({ id }) => id === watch) ?? {};
  assert(fields instanceof Object);
  const { next, events } = parseReply.watch(fields);
  assert.equal(next, 5);
  assert.deepEqual(
    events.map(({ version, type, key }) => [version, type, key]),
    [
      [2, 'put', 'a1'],
      [4, 'delete', 'a1'],
    ],
  );
});

test('watches end on cancel, on disconnect, and when there are too many', () => {
  const bench = new RpcBench();
  const client = bench.welcomed();
  const first = client.ask({ type: 'watch', prefix: '', from: 1 });
  client.send(encodeRequest(first, { type: 'cancel' }));
  bench.answer();
  assert.equal(client.takeCode(), 'ABORTED');
  for (let i = 0; i < rpcLimits.watchesMax; i++) client.ask({ type: 'watch', prefix: '', from: 1 });
  bench.answer();
  assert.equal(client.stream.payloads.length, 0);
  client.ask({ type: 'watch', prefix: '', from: 1 });
  bench.answer();
  assert.equal(client.takeCode(), 'OVERLOADED');
  client.stop();
  bench.answer();
  assert.equal(client.takeCode(), 'STOPPED');
  assert(client.stream.ended);
});

test('a stopping server answers the requests that it has already received', () => {
  const bench = new RpcBench();
  const client = bench.welcomed();
  client.batch([set('k')]);
  client.stop();
  assert(!client.stream.ended);
  client.ask({ type: 'ping' });
  bench.answer();
  assert.equal(client.takeCode(), 'ok');
  assert(client.stream.ended);
  assert.equal(client.stream.payloads.length, 0, 'later requests are not answered');
});

test('the writes of a disconnected client still execute, and its resources are released', () => {
  const bench = new RpcBench();
  const client = bench.welcomed();
  client.batch([set('k')]);
  client.ask({ type: 'watch', prefix: '', from: 1 });
  client.ask({
    type: 'range',
    stale: false,
    start: '',
    end: null,
    reverse: false,
    entriesMax: 1,
    keysOnly: false,
  });
  client.vanish();
  bench.answer();
  assert.equal(bench.replicator.machine.get('k')?.version, 1);
  assert.equal(bench.admission.inFlightBytes, 0);
});

test('a keys-only range fits many keys with large values in a page, and sends no values', () => {
  const bench = new RpcBench();
  const client = bench.welcomed();
  const keys = ['a', 'b', 'c'];
  client.batch(keys.map((key) => set(key, MIB)));
  bench.answer();
  client.take();
  client.ask({
    type: 'range',
    stale: false,
    start: '',
    end: null,
    reverse: false,
    entriesMax: 9,
    keysOnly: true,
  });
  bench.answer();
  const reply = client.take();
  assert(reply.length < 100, `${reply.length} bytes`);
  assert.deepEqual(
    parseReply.range(decodeReply(reply).fields!).entries.map(({ key, version }) => [key, version]),
    keys.map((key, at) => [key, at + 1]),
  );
});

test('a range reads one version across its pages, in both directions', () => {
  const bench = new RpcBench();
  const client = bench.welcomed();
  client.batch(['a', 'b', 'c', 'd'].map((key) => set(key)));
  bench.answer();
  client.take();
  for (const [reverse, keys] of [
    [false, ['a', 'b', 'c', 'd']],
    [true, ['d', 'c', 'b', 'a']],
  ] as const) {
    client.ask({
      type: 'range',
      stale: false,
      start: '',
      end: null,
      reverse,
      entriesMax: 3,
      keysOnly: false,
    });
    bench.answer();
    const first = parseReply.range(decodeReply(client.take()).fields!);
    assert.equal(first.version, 4 + (reverse ? 1 : 0));
    client.batch([set('b', 5)]);
    bench.answer();
    client.take();
    client.ask({ type: 'range-next', range: first.range, entriesMax: 3 });
    bench.answer();
    const second = parseReply.range(decodeReply(client.take()).fields!);
    assert.deepEqual(
      [...first.entries, ...second.entries].map(({ key }) => key),
      keys,
    );
    assert.deepEqual([second.range, second.version], [0, first.version]);
  }
});

test('a batch that the log has refused for a full window must be repeated under its number', () => {
  const bench = new RpcBench();
  const client = bench.welcomed();
  client.batch([set('a')]);
  bench.replicator.proposals.shift()?.done({ ok: true, result: { status: 'window-full' } });
  bench.answer();
  const { error } = decodeReply(client.take());
  assert.deepEqual([error?.code, error?.outcome, error?.retryable], ['OVERLOADED', 'unknown', true]);
});

const blockOf = (count: number) =>
  ({ database: 0, resp: 2, commands: [['DEL', ...Array<string>(count).fill('k')]], watched: [] }) as const;

test('a request of many small items is counted by its memory use', () => {
  const bench = new RpcBench();
  bench.replicator.rise();
  const client = bench.welcomed();
  for (const ops of [Array<Op>(1_000).fill(set('k')), [{ op: 'redis', request: blockOf(5_000) } as const]]) {
    client.batch(ops);
    assert(bench.admission.inFlightBytes > 150_000, `${bench.admission.inFlightBytes} bytes are counted`);
    bench.answer();
  }
});

test('more Redis arguments than the servers have memory for are refused before they are decoded', (t) => {
  const bench = new RpcBench();
  const { machine } = bench.replicator;
  bench.replicator.rise();
  const client = bench.welcomed();
  const settings = { ...machine.settings, redisRequestMemoryBytesMax: 128 * 1_000 };
  t.mock.getter(machine, 'settings', () => settings);
  const op = { op: 'redis', request: blockOf(600) } as const;
  client.batch([op]);
  bench.answer();
  client.batch([op, op]);
  client.ask({ type: 'redis', request: blockOf(1_000) });
  assert.deepEqual(
    [client.takeCode(), client.takeCode(), client.takeCode()],
    ['ok', 'TOO_LARGE', 'TOO_LARGE'],
  );
});
