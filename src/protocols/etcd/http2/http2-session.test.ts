import assert from 'node:assert/strict';
import { test } from 'node:test';
import { gateTo } from '../../../service/access/gate.test-support.ts';
import { Admission } from '../../../listeners/admission.ts';
import { FakeStream, ManualClock } from '../../text/connection.test-support.ts';
import { gatewayTo, steadyLeader } from '../gateway/gateway.test-support.ts';
import { GrpcConnection } from '../grpc/grpc-connection.ts';
import { GrpcCounts } from '../grpc/grpc-counts.ts';
import { grpcMethods } from '../grpc/grpc-method.ts';
import { encodeFields } from '../wire/hpack.ts';
import {
  errorCode,
  FrameReader,
  frameFlag,
  frameType,
  FrameWriter,
  PREFACE,
  type Frame,
} from '../wire/http2-frames.ts';
import { Http2Session } from './http2-session.ts';
import { discardBody, type Http2Stream } from './http2-stream.ts';

const fieldsOf = (path: string): Buffer =>
  encodeFields({ ':method': 'POST', ':scheme': 'http', ':path': path, 'content-type': 'application/grpc' });
const FIELDS = fieldsOf('/etcdserverpb.KV/Range');
const EMPTY_MESSAGE = Buffer.alloc(5);
const { headers, continuation, resetStream, settings, ping, data, goAway, windowUpdate } = frameType;
const { endHeaders, endStream } = frameFlag;

const nothing = (): void => undefined;
const ignoring = { received: nothing, ended: nothing, abandoned: nothing, onCapacity: nothing };

/** A client that sends raw frames to a server whose reads never complete. */
class Bench {
  readonly clock = new ManualClock();
  readonly stream = new FakeStream();
  readonly connection: GrpcConnection;
  readonly #writer = new FrameWriter();
  /** The number of requests that were started. */
  begun = 0;

  constructor() {
    const methods = grpcMethods({
      'etcdserverpb.KV': { Range: () => void this.begun++ },
      // Responds to each request at once.
      'etcdserverpb.Watch': { Watch: (stream) => ({ ...ignoring, received: () => stream.send({}) }) },
      'etcdserverpb.Lease': { LeaseKeepAlive: () => ignoring },
    });
    const { clock } = this;
    const setup = {
      methods,
      gateway: gatewayTo({ methods, clock, requestTimeoutMs: 1 }),
      counts: new GrpcCounts(),
      gate: gateTo(clock),
      leader: steadyLeader,
      clock,
      admission: new Admission({ clock }),
      requestTimeoutMs: 1,
    };
    this.connection = new GrpcConnection(setup, this.stream);
    this.connection.received(Buffer.from(PREFACE));
  }

  send(type: number, flags: number, stream: number, ...parts: Buffer[]): void {
    this.#writer.frame(type, flags, stream, ...parts);
    this.connection.received(Buffer.concat(this.#writer.take()));
    this.clock.advance(0);
  }

  /** The frames that the server has sent since the last call. */
  frames(): Frame[] {
    const reader = new FrameReader();
    reader.push(Buffer.from(this.stream.take(), 'latin1'));
    const frames: Frame[] = [];
    for (let frame = reader.next(); frame !== null; frame = reader.next()) frames.push(frame);
    return frames;
  }

  /** The error code of the server's GOAWAY frame, or null if it sent none. */
  get end(): number | null {
    const frame = this.frames().find(({ type }) => type === goAway);
    if (frame === undefined) return null;
    assert.ok(this.stream.ended, 'the connection closes after GOAWAY');
    return frame.payload.readUInt32BE(4);
  }
}

const uint32 = (value: number): Buffer => {
  const bytes = Buffer.alloc(4);
  bytes.writeUInt32BE(value);
  return bytes;
};

test('a response of any size arrives in full at a client that sends only window updates', () => {
  for (const length of [10, 65_534, 65_535, 65_536, 200_000]) {
    for (const trailers of [null, encodeFields({ 'grpc-status': '0' })]) {
      let answered: Http2Stream | undefined;
      let hasOutput = false;
      const host = {
        open: (stream: Http2Stream) => ((answered = stream), discardBody),
        hasOutput: () => (hasOutput = true),
      };
      const session = new Http2Session(host, new ManualClock());
      const writer = new FrameWriter();
      writer.frame(headers, endHeaders, 1, FIELDS);
      session.received(Buffer.concat(writer.take()));
      session.output.take();
      answered?.data(Buffer.alloc(length), trailers);
      assert.ok(hasOutput, `part of ${length} bytes is sent without waiting for the client`);
      const reader = new FrameReader();
      let taken = 0;
      while (session.output.length > 0) {
        reader.push(Buffer.concat(session.output.take()));
        const before = taken;
        for (let frame = reader.next(); frame !== null; frame = reader.next())
          if (frame.type === data) taken += frame.payload.length;
        for (const id of [0, 1]) writer.frame(windowUpdate, 0, id, uint32(taken - before));
        session.received(Buffer.concat(writer.take()));
      }
      assert.equal(taken, length);
    }
  }
});

test('rapid resets close the connection, but occasional ones do not', () => {
  const bench = new Bench();
  const taken = (id: number): void => {
    bench.send(headers, endHeaders, id, FIELDS);
    bench.send(data, endStream, id, Buffer.alloc(5));
    bench.send(resetStream, 0, id, uint32(errorCode.cancel));
  };
  for (let i = 0; i < 3_000; i++) {
    taken(2 * i + 1);
    bench.clock.advance(10);
  }
  assert.equal(bench.end, null);
  for (let i = 3_000; i < 5_000 && !bench.stream.ended; i++) taken(2 * i + 1);
  assert.equal(bench.end, errorCode.calmDown);
  assert.ok(bench.begun < 5_000);
});

test('too many frames without effect close the connection', () => {
  for (const frame of [
    [settings, 0, 0],
    [ping, 0, 0, Buffer.alloc(8)],
    [data, 0, 1],
    [frameType.priority, 0, 1, Buffer.alloc(5)],
  ] as const) {
    const bench = new Bench();
    bench.send(headers, endHeaders, 1, FIELDS);
    const [type, flags, stream, ...parts] = frame;
    for (let i = 0; i < 9_000; i++) bench.send(type, flags, stream, ...parts);
    assert.equal(bench.end, null);
    for (let i = 0; i < 2_000 && !bench.stream.ended; i++) bench.send(type, flags, stream, ...parts);
    assert.equal(bench.end, errorCode.calmDown, `type ${type}`);
  }
});

test('an endless header block, or one that expands to megabytes, closes the connection', () => {
  const endless = new Bench();
  endless.send(headers, 0, 1, FIELDS);
  for (let i = 0; i < 40_000 && !endless.stream.ended; i++) endless.send(continuation, 0, 1);
  assert.equal(endless.end, errorCode.calmDown);
  const bomb = new Bench();
  // One large field in the dynamic table, referenced a thousand times.
  const field = Buffer.concat([Buffer.from([0x40, 1, 0x61, 0x7f, 0x81, 0x17]), Buffer.alloc(3_072, 'x')]);
  bomb.send(headers, endHeaders, 1, Buffer.concat([field, Buffer.alloc(1_000, 0x80 + 62)]));
  assert.equal(bomb.end, errorCode.compression);
});

test('a protocol violation closes the connection with the matching error code', () => {
  const cases: readonly (readonly [number, (bench: Bench) => void])[] = [
    [errorCode.protocol, (bench) => bench.send(headers, endHeaders, 2, FIELDS)],
    [errorCode.protocol, (bench) => bench.send(data, 0, 5, Buffer.from('x'))],
    [errorCode.protocol, (bench) => bench.send(frameType.pushPromise, 0, 1, Buffer.alloc(4))],
    [
      errorCode.protocol,
      (bench) => bench.send(headers, endHeaders | frameFlag.padded, 1, Buffer.from([9, 1])),
    ],
    [errorCode.frameSize, (bench) => bench.send(ping, 0, 0, Buffer.alloc(7))],
    [errorCode.frameSize, (bench) => bench.send(data, 0, 1, Buffer.alloc(20_000))],
    [
      errorCode.compression,
      (bench) => bench.send(headers, endHeaders, 1, Buffer.from([0xff, 0xff, 0xff, 0xff, 0xff])),
    ],
    [
      errorCode.flowControl,
      (bench) => {
        bench.send(windowUpdate, 0, 0, uint32(2 ** 31 - 1));
      },
    ],
  ];
  for (const [code, act] of cases) {
    const bench = new Bench();
    act(bench);
    assert.equal(bench.end, code);
  }
});

test('the second message of a unary call is an error, even if it is empty', () => {
  const bench = new Bench();
  bench.send(headers, endHeaders, 1, FIELDS);
  bench.send(data, 0, 1, EMPTY_MESSAGE);
  assert.ok(bench.frames().every(({ stream }) => stream === 0));
  bench.send(data, 0, 1, EMPTY_MESSAGE);
  const status = bench.frames().find(({ type }) => type === headers);
  assert.match(String(status?.payload), /a unary call requires exactly one request/);
  assert.equal(bench.begun, 0);
});

test('empty messages of a stream count as in flight until they are answered', () => {
  const bench = new Bench();
  bench.send(headers, endHeaders, 1, fieldsOf('/etcdserverpb.Lease/LeaseKeepAlive'));
  for (let i = 0; i < 10; i++) bench.send(data, 0, 1, Buffer.alloc(1_000 * EMPTY_MESSAGE.length));
  assert.ok(bench.stream.paused);
});

test('a client that keeps asking and opens no window for the responses is disconnected', () => {
  const bench = new Bench();
  bench.send(headers, endHeaders, 1, fieldsOf('/etcdserverpb.Watch/Watch'));
  for (let i = 0; i < 50 && !bench.stream.ended; i++)
    bench.send(data, 0, 1, Buffer.alloc(3_000 * EMPTY_MESSAGE.length));
  assert.equal(bench.end, errorCode.calmDown);
});

test('trailers after the end of a request do not execute it again', () => {
  const bench = new Bench();
  bench.send(headers, endHeaders, 1, FIELDS);
  bench.send(data, endStream, 1, EMPTY_MESSAGE);
  bench.send(headers, endHeaders | endStream, 1);
  assert.deepEqual([bench.begun, bench.end], [1, errorCode.streamClosed]);
});

test('a SETTINGS frame has at most 32 whole entries', () => {
  for (const [bytes, end] of [
    [32 * 6, null],
    [33 * 6, errorCode.calmDown],
    [7, errorCode.frameSize],
  ] as const) {
    const bench = new Bench();
    bench.send(settings, 0, 0, Buffer.alloc(bytes));
    assert.equal(bench.end, end);
  }
});

test('a new initial window applies to the streams that are open', () => {
  const bench = new Bench();
  const initialWindow = (bytes: number): void => bench.send(settings, 0, 0, Buffer.of(0, 4), uint32(bytes));
  const sent = (): number[] =>
    bench.frames().flatMap(({ type, payload }) => (type === data ? [payload.length] : []));
  initialWindow(0);
  bench.send(headers, endHeaders, 1, fieldsOf('/etcdserverpb.Watch/Watch'));
  bench.send(data, 0, 1, EMPTY_MESSAGE);
  assert.deepEqual(sent(), []);
  initialWindow(3);
  assert.deepEqual(sent(), [3]);
  initialWindow(1);
  bench.send(windowUpdate, 0, 1, uint32(3));
  assert.deepEqual(sent(), [1]);
});

test('resets that the client provokes count like those that it sends', () => {
  const bench = new Bench();
  for (let id = 1; id < 4_000 && !bench.stream.ended; id += 2) {
    bench.send(headers, endHeaders, id, FIELDS);
    bench.send(data, endStream, id, EMPTY_MESSAGE);
    bench.send(windowUpdate, 0, id, uint32(2 ** 31 - 1));
  }
  assert.deepEqual([bench.begun, bench.end], [1_001, errorCode.calmDown]);
});

test('frames on a closed stream are limited', () => {
  for (const [type, flags, ...parts] of [
    [data, 0, Buffer.alloc(1)],
    [headers, endHeaders],
    [windowUpdate, 0, uint32(1)],
  ] as const) {
    const bench = new Bench();
    bench.send(headers, endHeaders, 1, FIELDS);
    bench.send(resetStream, 0, 1, uint32(errorCode.cancel));
    for (let i = 0; i < 11_000 && !bench.stream.ended; i++) bench.send(type, flags, 1, ...parts);
    assert.equal(bench.end, errorCode.calmDown, `type ${type}`);
  }
});

test('the body of a request that has already failed does not count against the client', () => {
  const bench = new Bench();
  for (let id = 1; id < 24_000; id += 2) {
    bench.send(headers, endHeaders, id, fieldsOf('/unknown'));
    bench.send(data, endStream, id, EMPTY_MESSAGE);
    assert.equal(bench.end, null);
  }
});
