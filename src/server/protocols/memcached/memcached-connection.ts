import { BinaryParser } from './wire/memcached-binary-parser.ts';
import { BinaryReplies } from './wire/memcached-binary-replies.ts';
import { BINARY_REQUEST } from './wire/memcached-binary-requests.ts';
import { MemcachedParser } from './wire/memcached-parser.ts';
import { MemcachedReplies } from './wire/memcached-replies.ts';
import type { MemcachedLimits } from './wire/memcached-requests.ts';
import type { ClientConnection, ConnectionStream } from '../../listeners/client-connection.ts';
import { BinaryHandler } from './memcached-binary-handler.ts';
import { MemcachedHandler, type MemcachedHandlerSetup } from './memcached-handler.ts';
import { RequestConnection, type RequestConnectionSetup } from '../../listeners/request-connection.ts';
import { FirstByteConnection } from '../first-byte-connection.ts';

/** The settings that all connections of a listener share. */
export interface MemcachedConnectionSetup extends RequestConnectionSetup, MemcachedHandlerSetup {
  readonly requestLimits: MemcachedLimits;
}

/** Creates a connection for memcached's text protocol, or for the binary one if the first byte is its magic. */
export const connectMemcached = (
  setup: MemcachedConnectionSetup,
  stream: ConnectionStream,
): ClientConnection =>
  new FirstByteConnection(stream, setup.admission, ([firstByte]) =>
    firstByte === BINARY_REQUEST ? binaryConnection(setup, stream) : textConnection(setup, stream),
  );

function textConnection(setup: MemcachedConnectionSetup, stream: ConnectionStream): ClientConnection {
  const replies = new MemcachedReplies();
  const principal = setup.service.gate.principal(stream.peer, 'memcached');
  const parser = new MemcachedParser(setup.requestLimits, (limit, key) => principal.refused(limit, { key }));
  const handler = new MemcachedHandler(setup, replies, principal);
  return new RequestConnection(setup, stream, { parser, replies, handler, principal });
}

function binaryConnection(setup: MemcachedConnectionSetup, stream: ConnectionStream): ClientConnection {
  const replies = new BinaryReplies();
  const principal = setup.service.gate.principal(stream.peer, 'memcached');
  const parser = new BinaryParser(setup.requestLimits, (limit, key) => principal.refused(limit, { key }));
  const handler = new BinaryHandler(setup, replies, principal);
  return new RequestConnection(setup, stream, { parser, replies, handler, principal });
}
