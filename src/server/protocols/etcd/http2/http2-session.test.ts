/** The limits of a connection: floods are stopped, and busy clients are not. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { errorCode, frameFlag, frameType, FrameWriter, setting, uint32 } from '../wire/http2-frames.ts';
import {
  EMPTY_MESSAGE,
  fieldsOf,
  framed,
  PUT,
  putOf,
  RANGE,
  RawClient,
  WATCH,
} from '#test/support/server/protocols/etcd/http2/raw-client.js';
import { largeCase } from '#test/support/full.js';

const { headers, continuation, settings, ping, data, windowUpdate, priority } = frameType;
const { endHeaders } = frameFlag;
const MIB = 1024 * 1024;
const FIELDS = fieldsOf(RANGE);
const CAMPAIGN = fieldsOf('/v3electionpb.Election/Campaign');

/** Repeats a step until the server closes the connection, and returns the number of steps. */
function stepsUntilClosed(client: RawClient, stepsMax: number, step: () => void): number {
  let steps = 0;
  for (; steps < stepsMax && client.goAway === null; steps++) step();
  assert.equal(client.goAway, errorCode.calmDown);
  return steps;
}

/** Starts a read that gets no response, and returns its stream id. */
function startRead(client: RawClient): number {
  const id = client.open(FIELDS);
  client.data(id, EMPTY_MESSAGE, true);
  return id;
}

const eventOf = (bytes: number) => ({ events: [{ kv: { value: Buffer.alloc(bytes) } }] });

test('a response of any size arrives in full at a client that sends only window updates', () => {
  for (const length of [10, 65_521, 65_522, 65_523, 200_000]) {
    for (const isUnary of [true, false]) {
      const client = new RawClient();
      const id = client.open(fieldsOf(isUnary ? PUT : WATCH));
      if (isUnary) client.data(id, framed(putOf(length)), true);
      else client.watches[0]?.send(eventOf(length));
      client.read();
      const response = client.response(id);
      for (let taken = 0; taken < response.body.length;) {
        const increment = response.body.length - taken;
        taken += increment;
        for (const each of [0, id]) client.window(each, increment);
      }
      assert.equal(response.body.length, 5 + response.body.readUInt32BE(1));
      assert.equal(response.hasEnded, isUnary);
    }
  }
});

test('rapid resets close the connection, but occasional ones do not', () => {
  const client = new RawClient();
  for (let i = 0; i < 3_000; i++) {
    client.cancel(startRead(client));
    client.clock.advance(10);
  }
  assert.equal(
    stepsUntilClosed(client, 2_000, () => client.cancel(startRead(client))),
    1_001,
  );
});

test('a client can give up on all its requests at once, but not again and again', () => {
  const client = new RawClient();
  const giveUp = (count: number): void => {
    const ids = Array.from({ length: count }, () => startRead(client));
    client.clock.advance(5);
    for (const id of ids) client.cancel(id);
  };
  giveUp(10_000);
  client.assertUsable();
  giveUp(100);
  assert.equal(client.goAway, errorCode.calmDown);
});

test('cancelling streams that have responded is free', () => {
  const client = new RawClient();
  client.window(0, MIB);
  for (let i = 0; i < 12_000; i++) client.cancel(client.watch());
  client.assertUsable();
});

test('resets that the client provokes count like those that it sends', () => {
  for (const [type, flags, ...parts] of [
    [windowUpdate, 0, uint32(2 ** 31 - 1)],
    [windowUpdate, 0, uint32(0)],
    [priority, 0],
    [data, 0],
    [headers, endHeaders],
  ] as const) {
    const client = new RawClient();
    stepsUntilClosed(client, 2_000, () => client.send(type, flags, startRead(client), ...parts));
    assert.equal(client.ranges.length, 1_001);
  }
});

test('too many frames without effect close the connection', () => {
  for (const [type, flags, stream, ...parts] of [
    [settings, 0, 0],
    [ping, 0, 0, Buffer.alloc(8)],
    [data, 0, 1],
    [priority, 0, 1, Buffer.alloc(5)],
  ] as const) {
    const client = new RawClient();
    client.open(FIELDS);
    assert.equal(
      stepsUntilClosed(client, 11_000, () => client.send(type, flags, stream, ...parts)),
      10_000,
    );
  }
});

test('malformed requests and frames on a closed stream are limited', () => {
  for (const [type, flags, ...parts] of [
    [data, 0, Buffer.alloc(1)],
    [headers, endHeaders],
    [windowUpdate, 0, uint32(1)],
    [frameType.resetStream, 0, uint32(0)],
  ] as const) {
    const client = new RawClient();
    client.cancel(client.open(FIELDS));
    stepsUntilClosed(client, 11_000, () => client.send(type, flags, 1, ...parts));
  }
  const client = new RawClient();
  stepsUntilClosed(client, 11_000, () => client.open(Buffer.alloc(0)));
});

test(
  'a PING, a window update and a reset after each response are free, but further frames are not',
  largeCase,
  () => {
    const client = new RawClient();
    const sendPing = (): void => client.send(ping, 0, 0, Buffer.alloc(8));
    client.window(0, MIB);
    for (let id = 1; id < 22_000; id += 2) {
      client.call();
      sendPing();
      client.window(id, 7);
      client.cancel(id);
    }
    client.assertUsable();
    stepsUntilClosed(client, 22_000, sendPing);
  },
);

test('a PING after each message of a stream is free', () => {
  const client = new RawClient();
  const id = client.watch();
  for (let i = 0; i < 11_000; i++) {
    client.data(id, EMPTY_MESSAGE);
    client.send(ping, 0, 0, Buffer.alloc(8));
  }
  client.assertUsable();
});

test('the body of a request that has already failed does not count against the client', () => {
  const client = new RawClient();
  const unknown = fieldsOf('/unknown');
  for (let i = 0; i < 12_000; i++) client.call(unknown);
  client.assertUsable();
});

test('an endless header block, or one that expands to megabytes, closes the connection', () => {
  const endless = new RawClient();
  endless.send(headers, 0, 1, FIELDS);
  stepsUntilClosed(endless, 40_000, () => endless.send(continuation, 0, 1));
  const bomb = new RawClient();
  // One large field in the dynamic table, referenced a thousand times.
  const field = Buffer.concat([Buffer.from([0x40, 1, 0x61, 0x7f, 0x81, 0x17]), Buffer.alloc(3_072, 'x')]);
  bomb.open(Buffer.concat([field, Buffer.alloc(1_000, 0x80 + 62)]));
  assert.equal(bomb.goAway, errorCode.compression);
});

test('a SETTINGS frame has at most 32 entries', () => {
  for (const [entries, code] of [
    [32, null],
    [33, errorCode.calmDown],
  ] as const) {
    const client = new RawClient();
    client.send(settings, 0, 0, Buffer.alloc(entries * 6));
    assert.equal(client.goAway, code);
  }
});

test('the second message of a unary call is an error at once, even if it is empty', () => {
  const client = new RawClient();
  const id = client.open(FIELDS);
  client.data(id, EMPTY_MESSAGE);
  assert.equal(client.response(id).status, undefined);
  client.data(id, EMPTY_MESSAGE);
  assert.equal(
    client.response(id).blocks[0]?.['grpc-message'],
    'grpc: a unary call requires exactly one request',
  );
  assert.equal(client.ranges.length, 0);
});

test('empty messages of a stream count as in flight until they are answered', () => {
  const client = new RawClient();
  const id = client.open(fieldsOf('/etcdserverpb.Lease/LeaseKeepAlive'));
  client.data(id, Buffer.alloc(10_000 * EMPTY_MESSAGE.length));
  assert.ok(client.socket.paused);
});

test('a client that keeps asking and opens no window for the responses is disconnected', () => {
  const client = new RawClient();
  const id = client.open(fieldsOf(WATCH));
  stepsUntilClosed(client, 50, () => client.data(id, Buffer.alloc(3_000 * EMPTY_MESSAGE.length)));
});

test('calls that wait for this client or another one count as memory, but do not stop the reading', () => {
  const waits: readonly ((client: RawClient) => void)[] = [
    (client) => Array.from({ length: 9_000 }, () => client.open(FIELDS)),
    (client) => Array.from({ length: 9_000 }, () => client.call(CAMPAIGN)),
    (client) => Array.from({ length: 5 }, () => client.data(client.open(FIELDS), framed(putOf(MIB)))),
    (client) =>
      Array.from({ length: 5 }, () =>
        client.call(CAMPAIGN, framed(Buffer.concat([Buffer.of(0x1a), putOf(MIB).subarray(1)]))),
      ),
  ];
  for (const wait of waits) {
    const client = new RawClient();
    wait(client);
    assert.ok(client.admission.inFlightBytes > 4 * MIB);
    client.assertUsable();
    client.connection.closed();
    assert.equal(client.admission.inFlightBytes, 0);
  }
});

test('beyond 64 MiB of incomplete requests, further large calls fail and the connection stays', () => {
  const client = new RawClient();
  const statuses = Array.from({ length: 70 }, () => {
    const id = client.open(FIELDS);
    client.data(id, Buffer.concat([Buffer.of(0), uint32(MIB)]));
    return client.response(id).status;
  });
  assert.deepEqual([statuses.indexOf('8'), statuses.at(-1)], [63, '8']);
  assert.ok(client.admission.inFlightBytes <= 64 * MIB);
  client.assertUsable();
});

test('an unread watch stops only its own output', () => {
  const client = new RawClient();
  client.window(0, 100 * MIB);
  const [id] = [client.watch(), client.watch()];
  const [unread, other] = client.watches;
  unread?.send(eventOf(2 * MIB));
  assert.deepEqual([unread?.hasCapacity, other?.hasCapacity], [false, true]);
  const read = client.call(FIELDS);
  client.answerRange(0, 100);
  assert.equal(read.status, '0');
  let notified = 0;
  client.onWatchCapacity = () => notified++;
  client.window(id, MIB);
  assert.equal(notified, 0);
  client.window(id, MIB);
  assert.deepEqual([notified, unread?.hasCapacity], [1, true]);
});

test('beside an unread watch, a burst of requests pauses the connection instead of failing', () => {
  const client = new RawClient();
  client.window(0, 100 * MIB);
  client.watch();
  client.watches[0]?.send(eventOf(2 * MIB));
  for (let i = 0; i < 6; i++) client.call(FIELDS, framed(putOf(MIB)));
  assert.deepEqual([client.ranges.length, client.socket.paused], [6, true]);
});

test('unread watches hold at most 16 MiB, and never delay a read', () => {
  const client = new RawClient();
  client.window(0, 100 * MIB);
  const ids = Array.from({ length: 20 }, () => client.watch());
  const sent = client.watches.filter(
    (watch) => watch.hasCapacity && (watch.send(eventOf(MIB + 65_535)), client.read(), true),
  );
  assert.equal(sent.length, 16);
  const read = client.call(FIELDS);
  client.answerRange(0, 100);
  assert.equal(read.status, '0');
  let notified = 0;
  client.onWatchCapacity = () => notified++;
  client.cancel(ids[0] as number);
  assert.equal(notified, 4);
});

test('unread unary responses delay reads only once there are four, and never a watch', () => {
  const client = new RawClient();
  client.window(0, 100 * MIB);
  const responses = Array.from({ length: 6 }, () => client.call(FIELDS));
  for (const index of responses.keys()) client.answerRange(index, 2 * MIB);
  const built = (): number => responses.filter(({ blocks }) => blocks.length > 0).length;
  assert.equal(built(), 4);
  client.watch();
  assert.equal(client.watches[0]?.hasCapacity, true);
  client.cancel(1);
  assert.equal(built(), 5);
});

test('a client that opens no window for the connection gets about 1 MiB of streamed output built', () => {
  const client = new RawClient();
  for (let i = 0; i < 20; i++) client.watch();
  assert.equal(
    client.watches.filter((watch) => watch.hasCapacity && (watch.send(eventOf(400_000)), true)).length,
    3,
  );
});

test('streams take turns at the window of the connection', () => {
  const client = new RawClient();
  client.setting(setting.initialWindow, 10 * MIB);
  const busy = client.watch();
  client.watches[0]?.send(eventOf(500_000));
  const read = client.call(FIELDS);
  client.answerRange(0, 100);
  const writer = new FrameWriter();
  for (const id of [0, busy]) writer.frame(windowUpdate, 0, id, uint32(1_000));
  const updates = Buffer.concat(writer.take());
  for (let i = 0; i < 2; i++) client.write(updates);
  assert.equal(read.status, '0');
});

test("a response that waits for its window takes the server's capacity for replies at once", () => {
  const client = new RawClient();
  const othersBytes = client.admission.inFlightBytesMax / 2 - MIB;
  client.admission.adjust(othersBytes, othersBytes);
  client.call(FIELDS);
  client.ranges[0]?.answer({ kvs: [{ value: Buffer.alloc(2 * MIB) }] });
  assert.equal(client.admission.hasCapacity, false);
});

test('a connection that needs window updates is read during an overflow, and its new requests are refused', () => {
  const client = new RawClient();
  const response = client.call(FIELDS);
  client.answerRange(0, 100_000);
  client.admission.adjust(2 * client.admission.inFlightBytesMax, 0);
  assert.equal(client.call(fieldsOf(PUT), framed(putOf(10))).status, '8');
  assert.equal(client.socket.paused, false);
  for (const stream of [0, 1]) client.window(stream, MIB);
  assert.deepEqual([response.status, client.socket.paused], ['0', true]);
});
