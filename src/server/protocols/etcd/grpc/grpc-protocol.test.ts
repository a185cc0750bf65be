/**
 * The rules for a server in gRPC's documents PROTOCOL-HTTP2.md and compression.md, by their headings.
 *
 * These requirements do not apply:
 *
 * - Decoding and echoing metadata: no method reads binary metadata or returns any.
 * - Synthesizing a status, decoding `grpc-message`, mapping RST_STREAM codes, and retries: they bind the client.
 * - Timeouts of the server's own PING frames: it sends none.
 *
 * Two recommendations are not followed. Other content types go to the JSON gateway, which responds with 404 instead of
 * 415. A stream that outlives its `grpc-timeout` stays open until the client cancels it.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { gzipSync } from 'node:zlib';
import { healthAnswers } from '../answers/health-answers.ts';
import { EtcdError } from '../etcd-error.ts';
import {
  EMPTY_MESSAGE,
  fieldsOf,
  framed,
  PUT,
  putOf,
  RANGE,
  RawClient,
  WATCH,
  type Fields,
} from '#test/support/server/protocols/etcd/http2/raw-client.js';
import { errorCode, frameFlag } from '../wire/http2-frames.ts';

const GZIP = fieldsOf(PUT, { 'grpc-encoding': 'gzip' });
const gzipped = (message: Buffer): Buffer => framed(gzipSync(message), 1);

/** Returns the HTTP status and the gRPC status of a put that must not be executed. */
function refusalOf(fields: Fields, body = EMPTY_MESSAGE): (string | undefined)[] {
  const client = new RawClient();
  const { blocks, status } = client.call(fieldsOf(PUT, fields), body);
  assert.equal(client.puts, 0);
  client.assertUsable();
  assert.equal(client.admission.inFlightBytes, 0);
  return [blocks[0]?.[':status'], status];
}

test('Requests: the method must be POST', () => {
  for (const method of ['GET', 'HEAD', 'PUT', 'post'])
    assert.deepEqual(refusalOf({ ':method': method }), ['405', '13']);
});

test('Requests: the path is case-sensitive', () => {
  for (const path of [PUT.toLowerCase(), `${PUT}?a`, '/'])
    assert.deepEqual(refusalOf({ ':path': path }), ['200', '12']);
});

test('Requests: the content type is application/grpc, with an optional suffix', () => {
  for (const type of ['application/grpc+proto', 'application/grpc;charset=utf-8'])
    assert.equal(new RawClient().call(fieldsOf(PUT, { 'content-type': type })).status, '0');
  for (const type of [undefined, 'application/json', 'application/grpc-web'])
    assert.deepEqual(refusalOf({ 'content-type': type }), ['404', undefined]);
});

test('Requests: a timeout is at most eight digits and a unit', () => {
  const client = new RawClient();
  for (const [timeout, ms] of Object.entries({
    '1H': 3_600_000,
    '2M': 120_000,
    '3S': 3_000,
    '99999999m': 99_999_999,
    '5000u': 5,
    '6000000n': 6,
  })) {
    client.call(fieldsOf(RANGE, { 'grpc-timeout': timeout }));
    assert.equal(client.ranges.at(-1)?.deadlineMs, ms);
  }
  for (const timeout of ['', '1', 'S', '1s', '-1S', '1.5S', '123456789m'])
    assert.deepEqual(refusalOf({ 'grpc-timeout': timeout }), ['400', '13'], timeout);
});

test('Requests: binary metadata with or without padding, and any valid HTTP field value, are accepted', () => {
  const fields = {
    'a-bin': 'YQ==',
    'b-bin': 'YQ',
    'c-bin': 'YQ,Yg==',
    d: 'caf\xe9\t!',
    'grpc-message-type': 'a.B',
    e: 'e'.repeat(7_000),
  };
  assert.equal(new RawClient().call(fieldsOf(PUT, fields)).status, '0');
});

test('Requests: an empty DATA frame can end the request, and nothing is executed before it', () => {
  const client = new RawClient();
  const id = client.open(fieldsOf(PUT));
  client.data(id, EMPTY_MESSAGE);
  assert.equal(client.puts, 0);
  client.data(id, Buffer.alloc(0), true);
  assert.equal(client.response(id).status, '0');
});

test('Requests: a unary call has exactly one complete message', () => {
  const two = Buffer.concat([EMPTY_MESSAGE, framed(putOf(3))]);
  for (let length = 0; length <= two.length; length++)
    if (length !== EMPTY_MESSAGE.length)
      assert.deepEqual(refusalOf({}, two.subarray(0, length)), ['200', '13'], `${length} bytes`);
  assert.deepEqual(refusalOf({}, Buffer.concat([EMPTY_MESSAGE, EMPTY_MESSAGE])), ['200', '13']);
  const client = new RawClient();
  assert.equal(client.response(client.open(fieldsOf(PUT), frameFlag.endStream)).status, '13');
});

test('Requests: a stream that ends within a message fails', () => {
  const client = new RawClient();
  assert.deepEqual([client.call(fieldsOf(WATCH), Buffer.of(0)).status, client.abandoned], ['13', 1]);
});

test('Requests: the compressed flag is 0 or 1, and 1 requires an encoding', () => {
  assert.deepEqual(refusalOf({ 'grpc-encoding': 'gzip' }, framed(gzipSync(''), 2)), ['200', '13']);
  for (const encoding of [undefined, 'identity'])
    assert.deepEqual(refusalOf({ 'grpc-encoding': encoding }, gzipped(putOf(1))), ['200', '13']);
});

test('Data Frames: messages, each compressed on its own or not at all, are independent of frame boundaries', () => {
  const request = Buffer.of(0x1a, 0);
  const body = Buffer.concat([gzipped(request), framed(request), gzipped(Buffer.alloc(0)), EMPTY_MESSAGE]);
  for (let at = 0; at <= body.length; at++) {
    const client = new RawClient();
    const id = client.open(fieldsOf(WATCH, { 'grpc-encoding': 'gzip' }));
    for (const part of [body.subarray(0, at), body.subarray(at)]) client.data(id, part);
    assert.deepEqual(
      [client.response(id).chunks.length, client.response(id).status],
      [4, undefined],
      `cut at ${at}`,
    );
  }
});

test('Responses: headers, messages, and trailers that have the status even if it is OK', () => {
  const { blocks, body, hasEnded } = new RawClient().call();
  assert.deepEqual(blocks, [
    { ':status': '200', 'content-type': 'application/grpc' },
    { 'grpc-status': '0' },
  ]);
  assert.deepEqual([body.toString('hex'), hasEnded], ['00000000021200', true]);
});

test('Responses, Errors: an error is in the trailers, or in the only header block, with a percent-encoded message', () => {
  const client = new RawClient();
  const responses = [client.call(fieldsOf(RANGE)), client.response(client.watch())];
  for (const call of [...client.ranges, ...client.watches]) call.fail(new EtcdError('notFound', ' 5% \n€ '));
  client.read();
  assert.deepEqual(
    responses.map(({ blocks }) => blocks.length),
    [1, 2],
  );
  for (const { blocks, status, hasEnded } of responses) {
    assert.deepEqual([blocks[0]?.[':status'], blocks[0]?.['content-type']], ['200', 'application/grpc']);
    assert.deepEqual(
      [status, blocks.at(-1)?.['grpc-message'], hasEnded],
      ['5', '%205%25 %0A%E2%82%AC%20', true],
    );
  }
});

test('Early Server Closure: trailers before the end of the request are followed by RST_STREAM with NO_ERROR', () => {
  const client = new RawClient();
  const response = client.response(client.watch());
  client.watches[0]?.end();
  client.read();
  assert.deepEqual([response.status, response.reset], ['0', errorCode.none]);
});

test('Client Cancellation, Connection failure: handlers are notified, and the memory is released', () => {
  const client = new RawClient();
  const [first] = [client.watch(), client.watch()];
  client.cancel(first);
  assert.equal(client.abandoned, 1);
  client.connection.closed();
  assert.deepEqual([client.abandoned, client.admission.inFlightBytes], [2, 0]);
});

test('GOAWAY Frame: a server that stops announces it, and finishes the calls that it has accepted', () => {
  const client = new RawClient();
  const response = client.call(fieldsOf(RANGE));
  client.connection.stop();
  client.read();
  assert.deepEqual([client.goAway, client.socket.ended], [errorCode.none, false]);
  client.answerRange(0, 1);
  assert.deepEqual([response.status, client.socket.ended], ['0', true]);
});

test('Compression: gzip is decoded, and the response lists it', () => {
  const client = new RawClient();
  const { body, blocks } = client.call(GZIP, gzipped(putOf(30_000)));
  assert.deepEqual(body, client.call(fieldsOf(PUT), framed(putOf(30_000))).body);
  assert.equal(blocks[0]?.['grpc-accept-encoding'], 'gzip');
});

test('Compression: another encoding is UNIMPLEMENTED, and the response lists the supported one', () => {
  const { status, blocks } = new RawClient().call(fieldsOf(PUT, { 'grpc-encoding': 'snappy' }));
  assert.deepEqual([status, blocks[0]?.['grpc-accept-encoding']], ['12', 'gzip']);
});

test('the size limits apply after decompression, whatever size the data declares', () => {
  const gzip = { 'grpc-encoding': 'gzip' };
  assert.deepEqual(refusalOf(gzip, gzipped(putOf(1_600_000))), ['200', '3']);
  const large = gzipped(putOf(3_000_000));
  assert.deepEqual(refusalOf(gzip, large), ['200', '8']);
  // A gzip stream can have several members, of which only the last one's size is at the end.
  const understated = framed(Buffer.concat([large.subarray(5), gzipSync('')]), 1);
  for (const body of [understated, framed(Buffer.of(1), 1), framed(Buffer.alloc(30), 1)])
    assert.deepEqual(refusalOf(gzip, body), ['200', '13']);
});

test('the rate of decompression is limited', () => {
  const client = new RawClient();
  const body = gzipped(putOf(1_500_000));
  const ask = (): string | undefined => {
    const id = client.open(GZIP);
    client.data(id, body);
    client.cancel(id);
    return client.response(id).status;
  };
  assert.equal(Array.from({ length: 45 }, ask).indexOf('8'), 44);
  client.clock.advance(100);
  assert.equal(ask(), undefined);
});

test('the health service knows the empty service name', () => {
  const client = new RawClient({ answers: { 'grpc.health.v1.Health': healthAnswers } });
  const ask = (method: string, request: Buffer): unknown[] => {
    const { body, status } = client.call(fieldsOf(`/grpc.health.v1.Health/${method}`), request);
    return [body.toString('hex', 5), status];
  };
  const named = framed(Buffer.of(0x0a, 1, 0x61));
  assert.deepEqual(ask('Check', EMPTY_MESSAGE), ['0801', '0']);
  assert.deepEqual(ask('Check', named), ['', '5']);
  assert.deepEqual(ask('Watch', EMPTY_MESSAGE), ['0801', undefined]);
  assert.deepEqual(ask('Watch', named), ['0803', undefined]);
});
