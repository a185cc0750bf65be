import assert from 'node:assert/strict';
import { Admission } from '#dist/server/listeners/admission.js';
import { gateTo } from '../../../service/access/gate.ts';
import { FakeStream, ManualClock } from '../../text/connection.ts';
import type { AllAnswers, Call, Stream } from '#dist/server/protocols/etcd/calls.js';
import { gatewayTo, steadyLeader } from '../gateway/gateway.ts';
import { GrpcConnection } from '#dist/server/protocols/etcd/grpc/grpc-connection.js';
import { GrpcCounts } from '#dist/server/protocols/etcd/grpc/grpc-counts.js';
import { grpcMethods } from '#dist/server/protocols/etcd/grpc/grpc-method.js';
import { encodeFields, HpackDecoder } from '#dist/server/protocols/etcd/wire/hpack.js';
import {
  encodeSetting,
  errorCode,
  FRAME_BYTES_MAX,
  frameFlag,
  FrameReader,
  frameType,
  FrameWriter,
  PREFACE,
  uint32,
  type Frame,
} from '#dist/server/protocols/etcd/wire/http2-frames.js';
import type { Draft, ValueOf } from '#dist/server/protocols/etcd/wire/message.js';
import { PutRequest, type RangeResponse } from '#dist/server/protocols/etcd/wire/messages/kv.js';
import type { WatchResponse } from '#dist/server/protocols/etcd/wire/messages/watch.js';
import { encodeMessage } from '#dist/server/protocols/etcd/wire/protobuf.js';
import { requestSettings } from '#dist/server/service/effective-settings.js';

export const PUT = '/etcdserverpb.KV/Put';
export const RANGE = '/etcdserverpb.KV/Range';
export const WATCH = '/etcdserverpb.Watch/Watch';

export type Fields = Readonly<Record<string, string | undefined>>;

/** The header block of a gRPC call. A field that is undefined in `changes` is left out. */
export function fieldsOf(path: string, changes: Fields = {}): Buffer {
  const fields = {
    ':method': 'POST',
    ':scheme': 'http',
    ':path': path,
    ':authority': 'kv',
    'content-type': 'application/grpc',
    ...changes,
  };
  return encodeFields(Object.fromEntries(Object.entries(fields).filter(([, value]) => value !== undefined)));
}

/** Adds the prefix of a gRPC message. */
export const framed = (message: Buffer, flag = 0): Buffer =>
  Buffer.concat([Buffer.of(flag), uint32(message.length), message]);

export const EMPTY_MESSAGE: Buffer = framed(Buffer.alloc(0));

export const putOf = (valueBytes: number): Buffer =>
  encodeMessage(PutRequest, { value: Buffer.alloc(valueBytes, 'v') });

const nothing = (): void => undefined;
const ignoring = { received: nothing, ended: nothing, abandoned: nothing, onCapacity: nothing };

/** The flags that the server has reason to set, by frame type. It sends no other types. */
const sentFlags: Readonly<Record<number, number>> = {
  [frameType.data]: frameFlag.endStream,
  [frameType.headers]: frameFlag.endStream | frameFlag.endHeaders,
  [frameType.resetStream]: 0,
  [frameType.settings]: frameFlag.ack,
  [frameType.ping]: frameFlag.ack,
  [frameType.goAway]: 0,
  [frameType.windowUpdate]: 0,
};

/** What the server has sent on one stream. */
export class Response {
  /** The header block and the trailers. */
  readonly blocks: Readonly<Record<string, string>>[] = [];
  readonly chunks: Buffer[] = [];
  hasEnded = false;
  /** The error code of the server's RST_STREAM frame. */
  reset: number | null = null;

  get body(): Buffer {
    return Buffer.concat(this.chunks);
  }

  get status(): string | undefined {
    return this.blocks.at(-1)?.['grpc-status'];
  }
}

/**
 * A client that sends raw frames to a connection in the same process. `Put` returns its value, `Watch` responds to
 * each request at once, and `Range`, `Campaign` and `LeaseKeepAlive` wait for the test. Every frame from the server
 * is checked against the rules that RFC 9113 has for senders.
 */
export class RawClient {
  readonly clock: ManualClock = new ManualClock();
  readonly socket: FakeStream = new FakeStream();
  readonly admission: Admission = new Admission({ clock: this.clock });
  readonly counts: GrpcCounts = new GrpcCounts();
  readonly connection: GrpcConnection;
  /** All frames from the server. */
  readonly frames: Frame[] = [];
  /** The calls that have reached their handlers. */
  puts = 0;
  readonly ranges: Call<ValueOf<typeof RangeResponse>>[] = [];
  readonly watches: Stream<ValueOf<typeof WatchResponse>>[] = [];
  /** The number of streaming calls that were abandoned. */
  abandoned = 0;
  onWatchCapacity: () => void = nothing;
  /** The error code of the server's last GOAWAY frame. */
  goAway: number | null = null;
  readonly #responses = new Map<number, Response>();
  readonly #reader = new FrameReader();
  readonly #fields = new HpackDecoder();
  #nextId = 1;

  constructor({ sendsPreface = true, answers = {} }: { sendsPreface?: boolean; answers?: AllAnswers } = {}) {
    const methods = grpcMethods({
      'etcdserverpb.KV': {
        Range: (_request, call) => void this.ranges.push(call),
        Put: ({ value }, call) => {
          this.puts++;
          call.answer({ prev_kv: { value } });
        },
      },
      'etcdserverpb.Watch': {
        Watch: (stream) => {
          this.watches.push(stream);
          return {
            ...ignoring,
            received: () => stream.send({}),
            abandoned: () => void this.abandoned++,
            onCapacity: () => this.onWatchCapacity(),
          };
        },
      },
      'etcdserverpb.Lease': { LeaseKeepAlive: () => ignoring },
      'v3electionpb.Election': { Campaign: nothing },
      ...answers,
    });
    const { clock, admission } = this;
    const common = {
      methods,
      clock,
      settings: requestSettings({ requestTimeoutMs: 2 ** 40 }),
      leader: steadyLeader,
    };
    const setup = {
      ...common,
      gateway: gatewayTo(common),
      counts: this.counts,
      gate: gateTo(clock),
      admission,
    };
    this.connection = new GrpcConnection(setup, this.socket);
    if (!sendsPreface) return;
    this.write(PREFACE);
    this.send(frameType.settings, 0, 0);
  }

  write(bytes: Buffer): void {
    this.connection.received(Buffer.from(bytes));
    this.read();
  }

  send(type: number, flags: number, stream: number, ...parts: Buffer[]): void {
    const writer = new FrameWriter();
    writer.frame(type, flags, stream, ...parts);
    this.write(Buffer.concat(writer.take()));
  }

  setting(id: number, value: number): void {
    this.send(frameType.settings, 0, 0, encodeSetting(id, value));
  }

  window(stream: number, increment: number): void {
    this.send(frameType.windowUpdate, 0, stream, uint32(increment));
  }

  cancel(stream: number): void {
    this.send(frameType.resetStream, 0, stream, uint32(errorCode.cancel));
  }

  /** Opens the next stream, and returns its id. */
  open(block: Buffer, flags = 0): number {
    const id = this.#nextId;
    this.#nextId += 2;
    this.send(frameType.headers, frameFlag.endHeaders | flags, id, block);
    return id;
  }

  /** Sends a body of any size. */
  data(stream: number, body: Buffer, isEnd = false): void {
    let at = 0;
    for (; at + FRAME_BYTES_MAX < body.length; at += FRAME_BYTES_MAX)
      this.send(frameType.data, 0, stream, body.subarray(at, at + FRAME_BYTES_MAX));
    this.send(frameType.data, isEnd ? frameFlag.endStream : 0, stream, body.subarray(at));
  }

  /** Sends a whole request. */
  call(block: Buffer = fieldsOf(PUT), body: Buffer = EMPTY_MESSAGE): Response {
    const id = this.open(block);
    this.data(id, body, true);
    return this.response(id);
  }

  /** Opens a watch that has sent its first response, and returns its stream id. */
  watch(): number {
    const id = this.open(fieldsOf(WATCH));
    this.data(id, EMPTY_MESSAGE);
    return id;
  }

  /** Answers a `Range` call with a value of this size, as soon as the connection has capacity. */
  answerRange(index: number, bytes: number): void {
    const response: Draft<ValueOf<typeof RangeResponse>> = { kvs: [{ value: Buffer.alloc(bytes) }] };
    const call = this.ranges.at(index);
    call?.whenCapacity(() => call.answer(response));
    this.read();
  }

  response(stream: number): Response {
    const response = this.#responses.get(stream) ?? new Response();
    this.#responses.set(stream, response);
    return response;
  }

  /** Asserts that the connection is still read, and serves a new call. */
  assertUsable(): void {
    assert.deepEqual([this.goAway, this.socket.paused, this.socket.destroyed], [null, false, false]);
    assert.equal(this.call().status, '0');
  }

  /** Runs the server's deferred work, and processes its output. */
  read(): void {
    while (this.clock.isBusy) this.clock.advance(0);
    const bytes = Buffer.from(this.socket.take(), 'latin1');
    for (let at = 0; at < bytes.length; at += 9 + bytes.readUIntBE(at, 3))
      assert.ok(bytes.readInt32BE(at + 5) >= 0, '4.1: the reserved bit is unset');
    // The reader throws on a frame above 16,384 bytes (4.2).
    this.#reader.push(bytes);
    for (let frame = this.#reader.next(); frame !== null; frame = this.#reader.next()) this.#onFrame(frame);
    if ((this.goAway ?? errorCode.none) !== errorCode.none)
      assert.ok(this.socket.ended, '5.4.1: the connection closes after an error');
  }

  #onFrame(frame: Frame): void {
    const { type, flags, stream, payload } = frame;
    const allowedFlags = sentFlags[type];
    assert.ok(
      allowedFlags !== undefined,
      '5.5, 6.6: the server sends no extension frames and no PUSH_PROMISE',
    );
    assert.equal(flags & ~allowedFlags, 0, '4.1, 6.1, 6.2: unused flags are unset, and there is no padding');
    if (this.frames.push(frame) === 1)
      assert.deepEqual([type, flags], [frameType.settings, 0], '3.4: SETTINGS comes first');
    if (type === frameType.goAway) this.goAway = payload.readUInt32BE(4);
    const isConnectionFrame =
      type === frameType.settings || type === frameType.ping || type === frameType.goAway;
    if (type !== frameType.windowUpdate)
      assert.equal(stream === 0, isConnectionFrame, '6: the stream id fits the type');
    if (stream === 0) return;
    assert.equal(stream % 2, 1, '5.1.1: the server opens no streams');
    const response = this.response(stream);
    assert.equal(response.reset, null, '5.1: nothing follows RST_STREAM');
    if (type === frameType.resetStream) response.reset = payload.readUInt32BE(0);
    if (type !== frameType.headers && type !== frameType.data) return;
    assert.ok(!response.hasEnded, '5.1: nothing follows END_STREAM');
    response.hasEnded = (flags & frameFlag.endStream) !== 0;
    if (type === frameType.headers) return this.#onHeaders(frame, response);
    assert.equal(response.blocks.length, 1, '8.1: DATA comes between the headers and the trailers');
    response.chunks.push(payload);
  }

  #onHeaders({ flags, payload }: Frame, response: Response): void {
    assert.ok((flags & frameFlag.endHeaders) !== 0, '4.3: a field block is not interrupted');
    const fields = this.#fields.decode(payload, Infinity);
    const isFirst =
      response.blocks.push(Object.fromEntries(fields.map(({ name, value }) => [name, value]))) === 1;
    if (isFirst) assert.equal(fields[0]?.name, ':status', '8.3.2: a response starts with :status');
    else assert.ok(response.hasEnded, '8.1: trailers end the stream');
    for (const { name, value } of fields.slice(Number(isFirst))) {
      assert.match(name, /^[a-z-]+$/, '8.2, 8.3: other names are lower-case regular fields');
      assert.doesNotMatch(
        name,
        /connection|keep-alive|transfer-encoding|upgrade/,
        '8.2.2: no connection-specific fields',
      );
      assert.match(value, /^(?! )[ -~]*(?<! )$/, '8.2.1: values are valid');
    }
  }
}
