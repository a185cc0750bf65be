import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Http1Request } from '../../listeners/http1/http1-request.ts';
import { HttpConnection } from './http-connection.ts';
import { HttpStream } from './http-stream.ts';
import { CHUNK_BYTES, LargeString } from './large-json.ts';

test('a long response counts as stalled only while its client has data to read', () => {
  const turns: (() => void)[] = [];
  const admission = {
    join: () => true,
    adjust: () => undefined,
    longAnswers: { add: (turn: () => void) => turns.push(turn) },
  };
  const setup = { admission, service: {}, clock: { monotonicMs: () => 0 } };
  const connection = new HttpConnection(
    { destroy: () => undefined } as never,
    setup as never,
    {} as never,
    false,
  );
  const request = {
    unsentBytes: 0,
    guard: { run: (action: () => void) => action() },
    write: (bytes: Buffer) => (request.unsentBytes += bytes.length),
    whenClosed: () => undefined,
    onSent: () => undefined,
  };
  const stream = new HttpStream(request as unknown as Http1Request, connection, null);
  stream.write(new LargeString(Buffer.alloc(3 * CHUNK_BYTES), 'base64'));
  assert.ok(turns.length > 0);
  for (const turn of turns) {
    assert.equal(connection.shed(1), false);
    turn();
    assert.equal(connection.shed(1), request.unsentBytes > 0);
    request.unsentBytes = 0;
    request.onSent();
  }
  assert.equal(stream.isWaiting, false);
});
