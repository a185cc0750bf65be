import assert from 'node:assert/strict';
import { Socket } from 'node:net';
import { test } from 'node:test';
import { KvraftError } from '../../common/errors.ts';
import { CloneCheck } from './clone-check.ts';
import { encodeHello } from './handshake.ts';
import { Acceptor } from './tcp-acceptor.ts';
import {
  contextOf,
  identityOf,
  ManualClock,
  processFrameOf,
} from '#test/support/replication/net/transport.js';

/** Delivers a peer's hello to an acceptor whose handler throws `error`. Returns the exceptions that were caught. */
function greet(error: Error): unknown[] {
  const caught: unknown[] = [];
  const acceptor = new Acceptor({
    context: contextOf(
      new ManualClock(),
      () => assert.fail('an acceptor does not dial'),
      () => {
        throw error;
      },
    ),
    cloneCheck: new CloneCheck(new ManualClock(), () => null),
    onAdmin: null,
    onException: (exception) => caught.push(exception),
    secret: null,
    protectedMode: false,
    onBlocked: () => undefined,
    onPeer: () => assert.fail('the peer is not admitted'),
  });
  const socket = new Socket();
  // A socket without a connection would close at the acceptor's first response.
  socket.write = () => true;
  acceptor.onSocket(socket, true);
  socket.emit('data', encodeHello({ kind: 'control', identity: identityOf(1), expectServer: 0 }));
  socket.emit('data', processFrameOf(identityOf(1)));
  assert.ok(socket.destroyed);
  return caught;
}

test('a handshake that shows that this build is too old for its cluster stops the server', () => {
  const tooOld = new KvraftError('UNSUPPORTED_VERSION', 'the cluster version is newer');
  assert.throws(() => greet(tooOld), tooOld);
});

test('any other exception in a handshake closes only its connection', () => {
  const bug = new TypeError('a bug');
  assert.deepEqual(greet(bug), [bug]);
});
