/** The pressure collector must hear of large input and output, because no timer fires while the event loop serves its sockets. */
import assert from 'node:assert/strict';
import { IncomingMessage, ServerResponse } from 'node:http';
import { Socket } from 'node:net';
import { test, type TestContext } from 'node:test';
import { ManualClock } from '#test/support/replication/net/transport.js';
import { longWork } from '../../common/long-work.ts';
import { SocketRequest } from './http1/socket-request.ts';
import { SocketStream } from './socket-stream.ts';

const LARGE = Buffer.alloc(64 * 1024);
const nothing = (): void => undefined;
const receiver = { received: nothing, ended: nothing, drained: nothing };

/** The sizes that the collector hears of while `run` uses an unconnected socket. */
function countedBy(t: TestContext, run: (socket: Socket) => void): number[] {
  const { mock } = t.mock.method(longWork, 'beforeAllocation');
  const socket = new Socket().on('error', nothing);
  run(socket);
  socket.destroy();
  return mock.calls.map(({ arguments: [bytes] }) => bytes);
}

test('a stream counts its large chunks in both directions', (t) => {
  const counted = countedBy(t, (socket) => {
    const stream = new SocketStream(socket, new ManualClock());
    stream.serve(receiver, nothing);
    for (const chunk of [Buffer.from('small'), LARGE]) {
      socket.emit('data', chunk);
      stream.write(chunk);
    }
  });
  assert.deepEqual(counted, [LARGE.length, LARGE.length]);
});

for (const isRead of [true, false])
  test(`an HTTP request counts its response, and a body that is ${isRead ? 'read' : 'discarded'}`, (t) => {
    const counted = countedBy(t, (socket) => {
      const message = new IncomingMessage(socket);
      message.headers = { 'content-length': String(LARGE.length) };
      const request = new SocketRequest(message, new ServerResponse(message));
      if (isRead) request.receive(receiver);
      request.answer(200, {}, LARGE);
      message.emit('data', LARGE);
    });
    assert.deepEqual(counted, [LARGE.length, LARGE.length]);
  });
