/**
 * The requirements (MUST, MUST NOT) of RFC 9113 for a server, by section. `RawClient` checks the rules for senders on
 * every frame of every test. `request-fields.test.ts` covers sections 8.2 to 8.5, and `../etcd-listener.test.ts` TLS.
 *
 * These requirements do not apply:
 *
 * - 5.1 (reserved states), 6.6, 8.4, 10.4: the server never pushes, so it only has to refuse PUSH_PROMISE.
 * - 4.3.1 (as a decoder), 6.9.3: the server never reduces its header table or its windows.
 * - 5.5 (negotiation): the server uses no extensions.
 * - 6.1, 6.2 (zero padding): the server sends no padding.
 * - 6.8 (debug data): the server does not store or log it.
 * - 8.1.1, 8.2.1, 8.2.2, 8.3.1, 10.3 (forwarding), 8.5 (tunnels): the server is not an intermediary.
 * - 9.1.1 (certificates), and all rules that name clients: they bind the client. A client that skips ALPN (3.3) is served.
 * - 9.2.1 (compression, DHE): Node.js has no TLS compression, and no DHE unless the server sets parameters.
 * - 9.2.2 (INADEQUATE_SECURITY): the server never sends this error.
 * - 9.2.3: Node.js has no post-handshake authentication.
 * - 10.6: the server compresses neither responses nor header fields.
 *
 * One requirement is met only in part. Section 5.2.2 asks to read frames as soon as they arrive, but the server stops
 * reading while it, or the connection, is at its memory limit. It keeps reading if only the client's frames can free the
 * connection's memory.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { encodeFields } from '../wire/hpack.ts';
import {
  encodeSetting,
  errorCode,
  frameFlag,
  frameType,
  PREFACE,
  setting,
  uint32,
  type Frame,
} from '../wire/http2-frames.ts';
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

const {
  data,
  headers,
  priority,
  resetStream,
  settings,
  pushPromise,
  ping,
  goAway,
  windowUpdate,
  continuation,
} = frameType;
const { ack, endHeaders, endStream, padded } = frameFlag;
const { protocol, frameSize, flowControl, compression, streamClosed } = errorCode;

const WINDOW_MAX = 2 ** 31 - 1;
const UNKNOWN_TYPE = 0x77;
const FIELDS = fieldsOf(PUT);
const zeros = (length: number): Buffer => Buffer.alloc(length);
const plus = (fields: Record<string, string>): Buffer => Buffer.concat([FIELDS, encodeFields(fields)]);
const ofType = ({ frames }: RawClient, wanted: number): Frame[] =>
  frames.filter(({ type }) => type === wanted);

type Sent = readonly [type: number, flags: number, stream: number, ...parts: Buffer[]];
type Violation = readonly [name: string, code: number, ...frames: Sent[]];

const OPEN: Sent = [headers, endHeaders, 1, FIELDS];
const OPEN_3: Sent = [headers, endHeaders, 3, FIELDS];
const UNFINISHED: Sent = [headers, 0, 1, FIELDS];
const HALF_CLOSED: Sent[] = [
  [headers, endHeaders, 1, fieldsOf(RANGE)],
  [data, endStream, 1, EMPTY_MESSAGE],
];
const BODY: Sent = [data, 0, 1, EMPTY_MESSAGE];
const withSetting = (id: number, value: number): Sent => [settings, 0, 0, encodeSetting(id, value)];

const connectionErrors: readonly Violation[] = [
  ['4.2: DATA above the maximum frame size', frameSize, OPEN, [data, 0, 1, zeros(16_385)]],
  ['4.2: HEADERS above the maximum frame size', frameSize, [headers, endHeaders, 1, zeros(16_385)]],
  ['4.2: DATA too short for its pad length', frameSize, OPEN, [data, padded, 1]],
  [
    '4.2: HEADERS too short for its priority',
    frameSize,
    [headers, endHeaders | frameFlag.priority, 1, zeros(4)],
  ],
  ['4.2: GOAWAY too short for its fields', frameSize, [goAway, 0, 0, zeros(7)]],
  ['4.3: a truncated field block', compression, [headers, endHeaders, 1, FIELDS.subarray(0, -1)]],
  ['4.3: a field index of 0', compression, [headers, endHeaders, 1, Buffer.of(0x80)]],
  ['4.3: a field index beyond the table', compression, [headers, endHeaders, 1, Buffer.of(0x80 + 62)]],
  ['4.3: an overlong integer', compression, [headers, endHeaders, 1, Buffer.alloc(6, 0xff)]],
  ['4.3: invalid Huffman padding', compression, [headers, endHeaders, 1, Buffer.of(0x01, 0x81, 0x00)]],
  ['4.3: a table size update after a field', compression, [headers, endHeaders, 1, FIELDS, Buffer.of(0x20)]],
  [
    '4.3: a table size above the limit',
    compression,
    [headers, endHeaders, 1, Buffer.of(0x3f, 0xe2, 0x1f), FIELDS],
  ],
  ['5.1: DATA on an idle stream', protocol, BODY],
  ['5.1: WINDOW_UPDATE on an idle stream', protocol, [windowUpdate, 0, 1, uint32(1)]],
  ['5.1: DATA on an idle stream of the server', protocol, OPEN_3, [data, 0, 2, zeros(1)]],
  ['5.1: HEADERS on an idle stream of the server', protocol, OPEN_3, [headers, endHeaders | endStream, 2]],
  ['5.1.1: an even stream id', protocol, [headers, endHeaders, 2, FIELDS]],
  ['5.1.1: a decreasing stream id', protocol, OPEN_3, OPEN],
  ['5.1.1: a reused stream id', protocol, OPEN, [resetStream, 0, 1, uint32(8)], OPEN],
  [
    '5.4: a frame that is both a stream error and a connection error',
    protocol,
    ...HALF_CLOSED,
    [data, padded, 1, Buffer.of(1)],
  ],
  ['5.5: an extension frame within a field block', protocol, UNFINISHED, [UNKNOWN_TYPE, 0, 1]],
  ['6.1: DATA on stream 0', protocol, [data, 0, 0, zeros(1)]],
  ['6.1: DATA with excessive padding', protocol, OPEN, [data, padded, 1, Buffer.of(3, 0, 0)]],
  ['6.2: HEADERS on stream 0', protocol, [headers, 0, 0, FIELDS]],
  ['6.2: HEADERS with excessive padding', protocol, [headers, endHeaders | padded, 1, Buffer.of(2, 0)]],
  [
    '4.3, 6.2, 8.1: another frame type within a field block',
    protocol,
    UNFINISHED,
    [priority, 0, 1, zeros(5)],
  ],
  ['4.3, 6.2, 8.1: another stream within a field block', protocol, UNFINISHED, [continuation, endHeaders, 3]],
  ['6.3: PRIORITY on stream 0', protocol, [priority, 0, 0, zeros(5)]],
  [
    '6.3, 6.4: PRIORITY of the wrong length on a stream that cannot be reset',
    frameSize,
    [priority, 0, 1, zeros(4)],
  ],
  ['6.4: RST_STREAM on stream 0', protocol, [resetStream, 0, 0, uint32(8)]],
  ['6.4: RST_STREAM on an idle stream', protocol, [resetStream, 0, 1, uint32(8)]],
  ['6.4: RST_STREAM of the wrong length', frameSize, OPEN, [resetStream, 0, 1, zeros(3)]],
  ['6.5: a SETTINGS acknowledgment with a payload', frameSize, [settings, ack, 0, zeros(6)]],
  ['6.5: SETTINGS on a stream', protocol, OPEN, [settings, 0, 1]],
  ['6.5: an incomplete setting', frameSize, [settings, 0, 0, zeros(7)]],
  ['6.5.2: an ENABLE_PUSH of 2', protocol, withSetting(setting.enablePush, 2)],
  ['6.5.2: an INITIAL_WINDOW_SIZE of 2^31', flowControl, withSetting(setting.initialWindow, 2 ** 31)],
  ['6.5.2: a MAX_FRAME_SIZE below 2^14', protocol, withSetting(setting.frameBytesMax, 2 ** 14 - 1)],
  ['6.5.2: a MAX_FRAME_SIZE of 2^24', protocol, withSetting(setting.frameBytesMax, 2 ** 24)],
  ['6.6, 8.4: PUSH_PROMISE', protocol, OPEN, [pushPromise, endHeaders, 1, uint32(2), FIELDS]],
  ['6.7: PING on a stream', protocol, OPEN, [ping, 0, 1, zeros(8)]],
  ['6.7: PING of the wrong length', frameSize, [ping, 0, 0, zeros(7)]],
  ['6.8: GOAWAY on a stream', protocol, OPEN, [goAway, 0, 1, zeros(8)]],
  ['6.9: an increment of 0 for the connection', protocol, [windowUpdate, 0, 0, uint32(0)]],
  ['6.9: WINDOW_UPDATE of the wrong length', frameSize, OPEN, [windowUpdate, 0, 1, zeros(3)]],
  ['6.9.1: a connection window of 2^31', flowControl, [windowUpdate, 0, 0, uint32(2 ** 31 - 65_535)]],
  [
    '6.9.2: an initial window that overflows an open stream',
    flowControl,
    OPEN,
    [windowUpdate, 0, 1, uint32(WINDOW_MAX - 65_535)],
    withSetting(setting.initialWindow, 65_536),
  ],
  ['6.10: another frame type after CONTINUATION', protocol, UNFINISHED, [continuation, 0, 1], BODY],
  ['6.10: CONTINUATION on stream 0', protocol, UNFINISHED, [continuation, endHeaders, 0]],
  ['6.10: CONTINUATION after END_HEADERS', protocol, OPEN, [continuation, endHeaders, 1]],
];

for (const [name, code, ...frames] of connectionErrors) {
  test(`${name} is a connection error`, () => {
    const client = new RawClient();
    for (const frame of frames) {
      assert.equal(client.goAway, null);
      client.send(...frame);
    }
    assert.deepEqual([client.goAway, client.puts], [code, 0]);
  });
}

const withLength = (length: number, flags = 0): Sent => [
  headers,
  endHeaders | flags,
  1,
  plus({ 'content-length': String(length) }),
];
const trailers = (fields: Record<string, string>, flags: number = endStream): Sent => [
  headers,
  endHeaders | flags,
  1,
  encodeFields(fields),
];

const streamErrors: readonly Violation[] = [
  ['5.1, 6.1: DATA on a half-closed stream', streamClosed, ...HALF_CLOSED, BODY],
  ['5.1: HEADERS on a half-closed stream', streamClosed, ...HALF_CLOSED, trailers({})],
  ['6.3: PRIORITY of the wrong length', frameSize, OPEN, [priority, 0, 1, zeros(6)]],
  ['6.9: an increment of 0 for a stream', protocol, OPEN, [windowUpdate, 0, 1, uint32(0)]],
  ['6.9.1: a stream window of 2^31', flowControl, OPEN, [windowUpdate, 0, 1, uint32(2 ** 31 - 65_535)]],
  ['8.1, 8.3: a pseudo-header field in trailers', protocol, OPEN, BODY, trailers({ ':path': PUT })],
  ['8.1: a second field block without END_STREAM', protocol, OPEN, BODY, trailers({ a: 'b' }, 0)],
  ['8.2.1: an invalid field in trailers', protocol, OPEN, BODY, trailers({ A: 'b' })],
  ['8.1.1: a body longer than content-length', protocol, withLength(4), BODY],
  ['8.1.1: a body shorter than content-length', protocol, withLength(6), [data, endStream, 1, EMPTY_MESSAGE]],
  ['8.1.1: a short body with trailers', protocol, withLength(6), BODY, trailers({})],
  ['8.1.1: content-length without a body', protocol, withLength(1, endStream)],
];

for (const [name, code, ...frames] of streamErrors) {
  test(`${name} is a stream error`, () => {
    const client = new RawClient();
    for (const frame of frames) {
      assert.equal(client.response(1).reset, null);
      client.send(...frame);
    }
    assert.deepEqual([client.response(1).reset, client.puts], [code, 0]);
    assert.ok(client.ranges.length <= 1);
    client.send(...OPEN_3);
    client.data(3, EMPTY_MESSAGE, true);
    assert.equal(client.response(3).status, '0');
  });
}

test('3.4, 6.5, 6.5.2: the server sends its settings, without ENABLE_PUSH, before it acknowledges any', () => {
  const [first, second] = ofType(new RawClient(), settings);
  assert.deepEqual(first?.payload.toString('hex').match(/.{12}/g), [
    '000300002710',
    '000400400000',
    '000600008000',
  ]);
  assert.deepEqual([second?.flags, second?.payload.length], [ack, 0]);
});

test('3.4: an invalid preface closes the connection', () => {
  const garbled = new RawClient({ sendsPreface: false });
  garbled.write(Buffer.from('PRI * HTTP/2.0\r\n\r\nXX\r\n\r\n'));
  assert.ok(garbled.socket.destroyed);
  for (const frame of [OPEN, [ping, 0, 0, zeros(8)], [settings, ack, 0]] as Sent[]) {
    const client = new RawClient({ sendsPreface: false });
    client.write(PREFACE);
    client.send(...frame);
    assert.equal(client.goAway, protocol);
  }
});

test('4.1, 5.5: unknown frame types, unused flags and the reserved bit are ignored', () => {
  const client = new RawClient();
  for (const stream of [0, 1, 2]) client.send(UNKNOWN_TYPE, 0xff, stream, zeros(3));
  client.send(ping, 0xfe, 2 ** 31, zeros(8));
  client.send(windowUpdate, 0xff, 0, uint32(2 ** 31 + 1));
  client.send(headers, endHeaders | 0xd2, 2 ** 31 + 1, FIELDS);
  client.send(data, endStream | 0xf6, 1, EMPTY_MESSAGE);
  assert.deepEqual([ofType(client, ping).length, client.response(1).status], [1, '0']);
});

test('4.1, 4.2: frames of 16,384 bytes are accepted, and no larger ones are sent', () => {
  const client = new RawClient();
  const { chunks, status } = client.call(FIELDS, framed(putOf(40_000)));
  assert.deepEqual([chunks[0]?.length, status], [16_384, '0']);
});

test('4.3, 6.1, 6.2, 6.10, 8.1: a request can have padding, a priority, CONTINUATION frames and trailers', () => {
  const client = new RawClient();
  const block = plus({ 'content-length': '5', te: 'trailers', x: '', y: 'a \t\xff' });
  client.send(priority, 0, 1, zeros(5));
  client.send(
    headers,
    padded | frameFlag.priority,
    1,
    Buffer.of(2),
    zeros(5),
    block.subarray(0, 9),
    zeros(2),
  );
  client.send(continuation, 0, 1);
  client.send(continuation, endHeaders, 1, block.subarray(9));
  client.send(data, padded, 1, Buffer.of(3), EMPTY_MESSAGE, zeros(3));
  client.send(...trailers({ a: 'b' }));
  assert.deepEqual([client.response(1).status, client.response(1).reset], ['0', null]);
});

/** Adds `:path: PUT` to the dynamic table. */
const INDEXING = Buffer.concat([Buffer.of(0x44, PUT.length), Buffer.from(PUT)]);
/** Refers to the newest entry of the dynamic table for its path. */
const INDEXED = Buffer.concat([Buffer.of(0x80 + 62), fieldsOf('', { ':path': undefined })]);

test('4.3, 5.1, 5.4.2, 6.4: field blocks of malformed requests and reset streams update the header table', () => {
  const client = new RawClient();
  assert.equal(client.call(INDEXING).reset, protocol);
  assert.equal(client.call(INDEXED).status, '0');
  const id = client.open(fieldsOf('/unknown'));
  assert.equal(client.response(id).reset, errorCode.none);
  client.send(headers, endHeaders | endStream, id, Buffer.of(0x40, 1, 0x61, 1, 0x62));
  assert.equal(client.call(Buffer.concat([Buffer.of(0x80 + 63), INDEXED.subarray(1)])).status, '0');
});

test('4.3.1: the first field block after a smaller HEADER_TABLE_SIZE starts with a size update', () => {
  const client = new RawClient();
  client.setting(setting.tableBytesMax, 0);
  client.call();
  assert.equal(ofType(client, headers)[0]?.payload[0], 0x20);
});

test('5.1, 5.4.2, 6.4, 7: after RST_STREAM with any code, the server sends nothing on that stream', () => {
  for (const code of [errorCode.none, errorCode.cancel, 0xffff_ffff]) {
    const client = new RawClient();
    client.setting(setting.initialWindow, 1);
    const id = client.watch();
    const count = client.frames.length;
    client.send(resetStream, 0, id, uint32(code));
    client.watches[0]?.send({});
    client.watches[0]?.end();
    client.window(id, 100);
    client.cancel(id);
    assert.deepEqual([client.frames.length, client.abandoned, client.goAway], [count, 1, null]);
  }
});

test('5.1: a request that was complete is not reset after its response', () => {
  const client = new RawClient();
  const response = client.response(client.open(fieldsOf('/', { 'content-type': undefined }), endStream));
  assert.deepEqual([response.hasEnded, response.reset], [true, null]);
});

test('5.1, 6.9: WINDOW_UPDATE and PRIORITY are allowed on half-closed and closed streams', () => {
  const client = new RawClient();
  const responses = [client.call(fieldsOf(RANGE)), client.call()];
  for (const id of [1, 3]) {
    client.window(id, 1);
    client.send(priority, 0, id, zeros(5));
  }
  for (const { reset } of responses) assert.equal(reset, null);
  client.assertUsable();
});

test('5.1, 6.8, 6.9: DATA counts toward the connection window on closed, failed and refused streams', () => {
  const streams: readonly ((client: RawClient) => number)[] = [
    (client) => client.open(fieldsOf('/unknown')),
    (client) => client.open(plus({ 'content-length': '0' })),
    (client) => (client.watch(), client.connection.stop(), client.open(FIELDS)),
  ];
  for (const open of streams) {
    const client = new RawClient();
    client.call(fieldsOf(RANGE));
    client.data(open(client), zeros(8 * 1024 * 1024));
    const [, update] = ofType(client, windowUpdate);
    assert.equal(update?.stream, 0);
    assert.ok(update.payload.readUInt32BE(0) >= 8 * 1024 * 1024);
  }
});

test('5.1.2, 5.2.2, 8.7: the advertised number of streams works, and one more is refused unprocessed', () => {
  const client = new RawClient();
  for (let i = 0; i < 10_000; i++) client.watch();
  assert.deepEqual([client.watches.length, client.socket.paused], [10_000, false]);
  assert.deepEqual([client.call().reset, client.puts], [errorCode.refusedStream, 0]);
  client.cancel(1);
  client.assertUsable();
});

test('5.2.1, 6.9.1: the server stays within both windows', () => {
  const client = new RawClient();
  const response = client.call(FIELDS, framed(putOf(100_000)));
  assert.equal(response.body.length, 65_535);
  client.window(1, 10);
  assert.equal(response.body.length, 65_535);
  client.window(0, 7);
  assert.equal(response.body.length, 65_542);
  client.window(0, 100_000);
  assert.deepEqual([response.body.length, response.hasEnded], [65_545, false]);
  client.window(1, 100_000);
  assert.equal(response.status, '0');
});

test('5.2.2: the server reads window updates while its requests exceed the limit and wait for them', () => {
  const client = new RawClient();
  client.setting(setting.initialWindow, WINDOW_MAX);
  const responses = [0, 1, 2, 3].map(() => client.call(fieldsOf(RANGE), framed(putOf(1_400_000))));
  assert.ok(client.socket.paused);
  client.answerRange(0, 2_000_000);
  client.answerRange(1, 1);
  assert.ok(!client.socket.paused);
  assert.equal(client.call().status, '8', 'new calls are refused meanwhile');
  client.window(0, 3_000_000);
  assert.deepEqual(
    responses.map(({ status }) => status),
    ['0', '0', undefined, undefined],
  );
});

test('5.5, 6.5, 6.5.2, 6.5.3: settings apply in order, unknown ones are ignored, and each frame is acknowledged', () => {
  const client = new RawClient();
  const entries = [
    [0xff, 1],
    [1, 0],
    [2, 0],
    [2, 1],
    [3, 0],
    [4, 100],
    [4, 2],
    [5, 2 ** 14],
    [5, 2 ** 24 - 1],
    [6, 8_192],
  ] as const;
  client.send(settings, 0, 0, ...entries.map(([id, value]) => encodeSetting(id, value)));
  client.send(settings, ack, 0);
  assert.deepEqual(
    ofType(client, settings).map(({ flags }) => flags),
    [0, ack, ack],
  );
  assert.equal(client.call().body.length, 2);
});

test('6.7: a PING is echoed, and an acknowledgment is not', () => {
  const client = new RawClient();
  client.send(ping, ack, 0, Buffer.from('ignored!'));
  client.send(ping, 0, 0, Buffer.from('anything'));
  assert.deepEqual(
    ofType(client, ping).map(({ flags, payload }) => [flags, String(payload)]),
    [[ack, 'anything']],
  );
});

test('6.8, 7: calls continue after a GOAWAY from the client, with any code and debug data', () => {
  const client = new RawClient();
  const id = client.open(FIELDS);
  client.send(goAway, 0, 0, uint32(0), uint32(0xffff), Buffer.from('why'));
  client.data(id, EMPTY_MESSAGE, true);
  assert.equal(client.response(id).status, '0');
});

test('6.8, 8.7: GOAWAY names the last stream that was processed, and that id never grows', () => {
  const client = new RawClient();
  client.call();
  client.call(fieldsOf(RANGE));
  client.connection.stop();
  assert.equal(client.call(Buffer.concat([INDEXING, INDEXED.subarray(1)])).reset, errorCode.refusedStream);
  assert.equal(client.call(INDEXED).reset, errorCode.refusedStream, 'the header table was updated');
  client.send(ping, 0, 0);
  assert.deepEqual(
    ofType(client, goAway).map(({ payload }) => payload.readUInt32BE(0)),
    [3, 3],
  );
  assert.equal(client.puts, 1);
});

test('6.9.2: a new initial window changes the windows of open streams, and can make them negative', () => {
  const client = new RawClient();
  client.setting(setting.initialWindow, 0);
  const response = client.response(client.watch());
  assert.equal(response.body.length, 0);
  client.setting(setting.initialWindow, 3);
  assert.equal(response.body.length, 3);
  client.setting(setting.initialWindow, 1);
  client.window(1, 2);
  assert.equal(response.chunks.length, 1);
  client.window(1, 1);
  assert.equal(response.body.length, 4);
});

test('6.9.2: a closed stream does not limit the initial window', () => {
  const client = new RawClient();
  const id = client.open(fieldsOf(WATCH));
  client.window(id, WINDOW_MAX - 65_535);
  client.cancel(id);
  client.setting(setting.initialWindow, WINDOW_MAX);
  client.assertUsable();
});

test('10.5.1: a field block that is too large to process closes the connection', () => {
  const client = new RawClient();
  client.send(...UNFINISHED);
  for (let i = 0; i < 2; i++) client.send(continuation, 0, 1, zeros(16_384));
  assert.equal(client.goAway, errorCode.calmDown);
});
