import { assert } from '#dist/base/assert.js';
import type { Prng } from '#dist/base/prng.js';
import { gateTo } from '../support/server/service/access/gate.ts';
import { Admission } from '#dist/server/listeners/admission.js';
import { gatewayTo, steadyLeader } from '../support/server/protocols/etcd/gateway/gateway.ts';
import { GrpcConnection } from '#dist/server/protocols/etcd/grpc/grpc-connection.js';
import { GrpcCounts } from '#dist/server/protocols/etcd/grpc/grpc-counts.js';
import { grpcMethods } from '#dist/server/protocols/etcd/grpc/grpc-method.js';
import { PREFIX_BYTES, writePrefix } from '#dist/server/protocols/etcd/wire/grpc-messages.js';
import { encodeFields } from '#dist/server/protocols/etcd/wire/hpack.js';
import { frameFlag, frameType, FrameWriter, PREFACE } from '#dist/server/protocols/etcd/wire/http2-frames.js';
import { toJson } from '#dist/server/protocols/etcd/wire/json.js';
import { PutRequest } from '#dist/server/protocols/etcd/wire/messages/kv.js';
import { encodeMessage } from '#dist/server/protocols/etcd/wire/protobuf.js';
import { requestSettings } from '#dist/server/service/effective-settings.js';
import { FakeStream, ManualClock } from '../support/server/protocols/text/connection.ts';
import { mutate, pick, pickWeighted, chunks, repeat } from './choices.ts';
import type { FuzzProtocol } from './fuzz.ts';
import { expectSame } from './text.ts';

const GRPC_FIELDS = encodeFields({
  ...{ ':method': 'POST', ':scheme': 'http', ':path': '/etcdserverpb.KV/Put' },
  ...{ 'content-type': 'application/grpc', te: 'trailers' },
});
const JSON_FIELDS = encodeFields({ ':method': 'POST', ':scheme': 'http', ':path': '/v3/kv/put' });
/** Bytes that are significant in HTTP/2 and its header encoding. */
const meaningful = ['\0', '\x01', '\x04', '\x09', '\x40', '\x7f', '\x80', '\xbe', '\xff'];
const heldBytesMax = 1_000_000;

/** A store that echoes each put's key and value. */
const methods = grpcMethods({
  'etcdserverpb.KV': { Put: ({ key, value }, call) => call.answer({ prev_kv: { key, value } }) },
});

/** Generates a sequence of requests, interleaved with random legal and illegal frames. */
function makeInput(prng: Prng): string {
  const writer = new FrameWriter();
  writer.frame(frameType.settings, 0, 0);
  for (const stream of repeat(1 + prng.below(4), (i) => 2 * i + 1)) {
    const request = { key: Buffer.from('k'), value: Buffer.alloc(prng.below(200), 'v') };
    const isJson = prng.chance(0.3);
    const fields = isJson ? JSON_FIELDS : GRPC_FIELDS;
    const body = isJson
      ? Buffer.from(JSON.stringify(toJson(PutRequest, request)))
      : encodeMessage(PutRequest, request, PREFIX_BYTES);
    if (!isJson) writePrefix(body);
    const cut = prng.below(fields.length);
    pickWeighted(prng, [
      [3, () => writer.frame(frameType.headers, frameFlag.endHeaders, stream, fields)],
      [
        1,
        () => {
          writer.frame(frameType.headers, 0, stream, fields.subarray(0, cut));
          writer.frame(frameType.continuation, frameFlag.endHeaders, stream, fields.subarray(cut));
        },
      ],
    ])();
    if (prng.chance(0.3)) {
      const type = pick(prng, Object.values(frameType));
      writer.frame(
        type,
        prng.below(64),
        prng.below(8),
        Buffer.alloc(pick(prng, [0, 4, 5, 6, 8]), prng.below(256)),
      );
    }
    writer.frame(frameType.data, frameFlag.endStream, stream, body);
  }
  const input = Buffer.concat([PREFACE, ...writer.take()]).toString('latin1');
  return prng.chance(0.5) ? mutate(prng, input, meaningful) : input;
}

/** Returns the server's output for a client that sends these chunks. */
function answersTo(input: Iterable<Buffer>): string {
  const clock = new ManualClock();
  const admission = new Admission({ clock });
  const stream = new FakeStream();
  const setup = {
    methods,
    gateway: gatewayTo({ methods, clock, settings: requestSettings() }),
    counts: new GrpcCounts(),
    gate: gateTo(clock),
    leader: steadyLeader,
    clock,
    admission,
    settings: requestSettings(),
  };
  const connection = new GrpcConnection(setup, stream);
  assert(admission.join(connection), 'the connection must be admitted');
  for (const chunk of input) {
    if (stream.ended || stream.destroyed) break;
    connection.received(chunk);
    while (clock.isBusy) clock.advance(0);
    assert(admission.inFlightBytes <= heldBytesMax, `holds ${admission.inFlightBytes} bytes`);
  }
  admission.leave(connection);
  connection.closed();
  while (clock.isBusy) clock.advance(0);
  assert(admission.inFlightBytes === 0, 'a closed connection must hold no bytes');
  return stream.received;
}

export const etcdProtocol: FuzzProtocol = {
  name: 'etcd',
  about: 'gRPC and JSON over HTTP/2: random frames give the same responses however they are split',
  run(prng) {
    const input = makeInput(prng);
    const bytes = Buffer.from(input, 'latin1');
    expectSame(input, answersTo([Buffer.from(bytes)]), answersTo(chunks(prng, bytes)));
  },
};
