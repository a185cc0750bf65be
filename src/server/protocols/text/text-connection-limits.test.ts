import assert from 'node:assert/strict';
import { test } from 'node:test';
import { FirstByteConnection } from '../first-byte-connection.ts';
import {
  FakeStream,
  makeServer,
  requestTimeoutMs,
  TestClient,
} from '#test/support/server/protocols/text/connection.js';
import { TextConnection } from './text-connection.ts';

const setOf = (key: string, bytes: number): string => `set ${key} 0 ${bytes}\r\n${'v'.repeat(bytes)}\r\n`;

test('a connection with too many bytes in flight is paused until its requests are answered', () => {
  const server = makeServer({ inFlightBytesMax: 1_000 });
  const client = new TestClient(server);
  client.send(setOf('a', 700));
  assert.equal(client.stream.paused, false);
  client.send(setOf('b', 700));
  assert.equal(client.stream.paused, true);
  server.service.finishWrite();
  assert.equal(client.stream.paused, false);
  server.service.finishAll();
  assert.equal(client.stream.take(), 'OK 1\r\nOK 2\r\n');
});

test('many tiny requests are counted by their memory use', () => {
  const server = makeServer({ inFlightBytesMax: 10_000 });
  const client = new TestClient(server);
  client.send('get a\n'.repeat(100));
  assert.equal(client.stream.paused, true);
});

test('a client that does not read its replies is neither read nor served until it does', () => {
  const server = makeServer({ unsentBytesMax: 1_000 });
  const { service } = server;
  const client = new TestClient(server);
  client.send(setOf('k', 600));
  service.finishAll();
  client.stream.take();
  client.stream.stalled = true;
  client.send('get k\r\n'.repeat(5), 'set l 0 1\r\nx\r\n');
  service.finishRead();
  assert.equal(
    client.stream.unsentBytes,
    2 * 'VALUE 600\r\n\r\n'.length + 2 * 600,
    'the replies that fit, plus one',
  );
  assert.equal(client.stream.paused, true);
  assert.equal(service.barriers.length + service.writes.length, 0, 'nothing more is executed');
  client.stream.drain(client.connection);
  assert.equal(client.stream.paused, false);
  assert.equal(service.barriers.length, 1, 'the rest is read behind a separate barrier');
  client.stream.stalled = false;
  service.finishAll();
  const replies = client.stream.take();
  assert.equal(replies, `VALUE 600\r\n${'v'.repeat(600)}\r\n`.repeat(5) + 'OK 2\r\n');
});

test('the reads of a disconnected client are not executed', () => {
  const server = makeServer({ unsentBytesMax: 1_000 });
  const { service } = server;
  const client = new TestClient(server);
  client.send(setOf('k', 600));
  service.finishAll();
  client.send('get k\r\n'.repeat(5));
  client.vanish();
  let reads = 0;
  service.records.get = () => void reads++;
  service.finishAll();
  assert.equal(reads, 0);
  assert.equal(server.admission.inFlightBytes, 0);
});

test('many large replies proceed without waiting if the network accepts them at once', () => {
  const server = makeServer({ unsentBytesMax: 1_000 });
  const client = new TestClient(server);
  client.send(setOf('k', 600));
  server.service.finishAll();
  client.stream.take();
  client.send('get k\r\n'.repeat(10));
  server.service.finishAll();
  assert.equal(client.stream.take(), `VALUE 600\r\n${'v'.repeat(600)}\r\n`.repeat(10));
});

test('the timeout of a request does not run while its client is not reading', () => {
  const server = makeServer({ unsentBytesMax: 10 });
  const { service, clock } = server;
  const client = new TestClient(server);
  client.stream.stalled = true;
  client.send('get a\r\n', 'get b\r\n');
  service.finishRead();
  clock.advance(requestTimeoutMs * 2);
  client.stream.drain(client.connection);
  assert.equal(service.barriers[0]?.deadlineMs, requestTimeoutMs * 3);
});

test('the timeout of a request does not run while earlier requests are served', () => {
  const server = makeServer();
  const { service, clock } = server;
  const client = new TestClient(server);
  client.send('set a 0 1\r\nx\r\nget a\r\nset a 0 1\r\ny\r\nget a\r\n');
  for (const finish of [() => service.finishWrite(), () => service.finishRead()]) {
    clock.advance(requestTimeoutMs - 1);
    finish();
  }
  const deadlineMs = clock.monotonicMs() + requestTimeoutMs;
  assert.equal(service.writes[0]?.deadlineMs, deadlineMs);
  clock.advance(requestTimeoutMs);
  service.failWrite();
  assert.equal(service.barriers[0]?.deadlineMs, deadlineMs, 'timeouts do not add up');
});

test('error replies also wait for the client to read', () => {
  const server = makeServer({ unsentBytesMax: 100 });
  const client = new TestClient(server);
  client.stream.stalled = true;
  for (let i = 0; i < 50; i++) if (!client.stream.paused) client.send('bad\r\nbad\r\n');
  assert.ok(client.stream.paused);
  assert.ok(client.stream.unsentBytes < 200, String(client.stream.unsentBytes));
});

test('at the memory limit of the server, all connections pause until enough requests are answered', () => {
  const server = makeServer({}, 2_000);
  const { service, admission } = server;
  const [one, other, idle] = [new TestClient(server), new TestClient(server), new TestClient(server)];
  one.send(setOf('a', 1_500));
  assert.equal(admission.underPressure, false);
  other.send('get a\r\n'.repeat(10));
  assert.equal(admission.underPressure, true);
  assert.ok(one.stream.paused && other.stream.paused && idle.stream.paused);
  service.finishWrite();
  assert.equal(admission.underPressure, false);
  assert.ok(!one.stream.paused && !other.stream.paused && !idle.stream.paused);
  service.finishAll();
  assert.equal(admission.inFlightBytes, 0);
});

test('a new connection is paused under memory pressure before its protocol is known', () => {
  const server = makeServer({}, 2_000);
  const { service, admission, setup } = server;
  new TestClient(server).send(setOf('a', 2_500));
  const late = new TestClient(server);
  const stream = new FakeStream();
  admission.join(new FirstByteConnection(stream, admission, () => new TextConnection(setup, stream)));
  assert.ok(late.stream.paused && stream.paused);
  service.finishWrite();
  assert.ok(!late.stream.paused && !stream.paused);
});

test('an announced value is counted in full, and can be finished under memory pressure', () => {
  const server = makeServer({}, 2_000);
  const [one, other] = [new TestClient(server), new TestClient(server)];
  one.send('set a 0 1900\r\nab');
  other.send('set b 0 500\r\ncd');
  assert.equal(server.admission.inFlightBytes, 2_400);
  assert.ok(!one.stream.paused && !other.stream.paused, 'both are in the middle of a value');
  const idle = new TestClient(server);
  idle.send('get a\r\n');
  assert.equal(idle.stream.paused, true);
  one.send(`${'v'.repeat(1_898)}\r\n`);
  assert.equal(one.stream.paused, true, 'no new request is read');
  server.service.writes[0]?.done({ ok: true, results: [{ status: 'ok', version: 1 }], stampMs: 0 });
  assert.equal(server.admission.underPressure, false);
  assert.ok(!one.stream.paused && !other.stream.paused && !idle.stream.paused);
});

test('under memory pressure, a pipeline of values waits for its earlier requests, and is not taken for stalled', () => {
  const server = makeServer({}, 2_000);
  const client = new TestClient(server);
  client.send(`${setOf('a', 1_200)}set b 0 1900\r\nab`);
  assert.equal(client.stream.paused, true);
  server.clock.idle(4_000);
  assert.equal(client.stream.destroyed, false);
  server.service.writes[0]?.done({ ok: true, results: [{ status: 'ok', version: 1 }], stampMs: 0 });
  assert.equal(server.admission.underPressure, true);
  assert.equal(client.stream.paused, false, 'the next value can now be finished');
  server.clock.idle(3_250);
  assert.equal(client.stream.destroyed, true, 'a client that does not finish it has stalled');
});

test('under sustained memory pressure, connections that only wait for their client are closed', () => {
  const server = makeServer({}, 2_000);
  const { clock, service, admission } = server;
  const [sleeper, deaf, busy] = [new TestClient(server), new TestClient(server), new TestClient(server)];
  deaf.stream.stalled = true;
  deaf.send('bad\r\n');
  sleeper.send('set a 0 1900\r\nab');
  busy.send('get k\r\n');
  assert.equal(admission.underPressure, true);
  clock.idle(2_900);
  assert.ok(!sleeper.stream.destroyed && !deaf.stream.destroyed);
  clock.idle(250);
  assert.ok(sleeper.stream.destroyed && deaf.stream.destroyed);
  assert.equal(busy.stream.destroyed, false, 'this client is waiting for the server');
  sleeper.vanish();
  deaf.vanish();
  assert.equal(admission.underPressure, false);
  assert.equal(busy.stream.paused, false);
  service.finishAll();
  assert.equal(admission.inFlightBytes, 0);
  clock.idle(100_000);
  assert.equal(busy.stream.destroyed, false);
});

test('clients that do not read share a fraction of the memory limit, and others wait until they are disconnected', () => {
  const server = makeServer({}, 4_000);
  const { clock, service, admission } = server;
  const writer = new TestClient(server);
  writer.send(setOf('k', 600));
  service.finishAll();
  const deaf = Array.from({ length: 10 }, () => new TestClient(server));
  // All requests arrive before any is answered, so pausing input cannot help.
  for (const client of deaf) {
    client.stream.stalled = true;
    client.send('get k\r\n');
  }
  service.finishAll();
  const heldBytes = deaf.reduce((sum, { stream }) => sum + stream.unsentBytes, 0);
  assert.ok(
    heldBytes > 2_000 && heldBytes <= 2_700,
    `${heldBytes} bytes are held: half of the limit, and one reply`,
  );
  assert.equal(admission.hasCapacity, false);
  const late = new TestClient(server);
  late.send('get k\r\n');
  service.finishAll();
  assert.equal(late.stream.take(), '');

  const slow = new TestClient(server);
  slow.send('set slow 0 5\r\na');
  clock.idle(2_900);
  assert.ok(deaf.every(({ stream }) => !stream.destroyed));
  slow.send('b');
  clock.idle(1_000);
  assert.equal(slow.stream.destroyed, false, 'this client is making progress');
  const dropped = deaf.filter(({ stream }) => stream.destroyed);
  assert.equal(dropped.length, 4, 'only the clients with unsent replies');
  for (const client of dropped) client.vanish();
  for (const client of deaf) client.stream.stalled = false;
  clock.advance(0);
  service.finishAll();
  const whole = `VALUE 600\r\n${'v'.repeat(600)}\r\n`;
  for (const client of [late, ...deaf.filter((one) => !dropped.includes(one))]) {
    assert.equal(client.stream.take(), whole);
  }
  slow.vanish();
  assert.equal(admission.inFlightBytes, 0);
  assert.ok(admission.hasCapacity);
});

test('small replies are sent while large ones wait for clients that do not read', () => {
  const server = makeServer({}, 400_000);
  const { service, admission } = server;
  const writer = new TestClient(server);
  writer.send(setOf('long', 60_000), setOf('short', 10));
  service.finishAll();
  for (let i = 0; i < 6; i++) {
    const deaf = new TestClient(server);
    deaf.stream.stalled = true;
    deaf.send('get long\r\n');
    service.finishAll();
  }
  assert.deepEqual([admission.hasCapacity, admission.underPressure], [false, false]);
  const client = new TestClient(server);
  client.send('get short\r\n');
  service.finishAll();
  assert.equal(client.stream.take(), `VALUE 10\r\n${'v'.repeat(10)}\r\n`);
  client.send('get long\r\n', 'get short\r\n');
  service.finishAll();
  assert.equal(client.stream.take(), '', 'replies follow the order of their requests');
  assert.equal(
    service.barriers.length,
    0,
    'a request that waits for capacity does not repeat its read barrier',
  );
});

/** A server whose memory for replies is exhausted by each call of `exhaust`, which returns the clients that do not read. */
function serverWithDeafClients() {
  const server = makeServer({}, 4_000);
  const { clock, service, admission } = server;
  new TestClient(server).send(setOf('k', 600));
  service.finishAll();
  const exhaust = (): TestClient[] => {
    const deaf = Array.from({ length: 4 }, () => new TestClient(server));
    for (const client of deaf) {
      client.stream.stalled = true;
      client.send('get k\r\n');
    }
    service.finishAll();
    assert.equal(admission.hasCapacity, false);
    return deaf;
  };
  const release = (deaf: readonly TestClient[]): void => {
    for (const client of deaf) client.vanish();
    assert.equal(admission.hasCapacity, true);
  };
  /** How long it takes until a new group of such clients is disconnected. */
  const lastsMs = (): number => {
    const deaf = exhaust();
    const sinceMs = clock.monotonicMs();
    while (!deaf.every(({ stream }) => stream.destroyed)) clock.idle(25);
    release(deaf);
    return clock.monotonicMs() - sinceMs;
  };
  return { clock, exhaust, release, lastsMs };
}

test('each successive group of clients that do not read is disconnected sooner', () => {
  const { clock, lastsMs } = serverWithDeafClients();
  assert.deepEqual([lastsMs(), lastsMs(), lastsMs(), lastsMs(), lastsMs()], [3_000, 1_500, 750, 500, 500]);
  clock.idle(61_000);
  assert.equal(lastsMs(), 3_000, 'the timeout resets after a calm period');
});

test('shortages that end without a disconnection neither shorten the stall timeout nor keep it short', () => {
  const { clock, exhaust, release, lastsMs } = serverWithDeafClients();
  const passShortages = (seconds: number): void => {
    for (let second = 0; second < seconds; second++) {
      const slow = exhaust();
      clock.idle(1_000);
      assert.ok(slow.every(({ stream }) => !stream.destroyed));
      release(slow);
    }
  };
  passShortages(10);
  assert.equal(lastsMs(), 3_000);
  passShortages(61);
  assert.equal(lastsMs(), 3_000);
});

test('a client that stalls after the pressure began is disconnected after its own timeout', () => {
  const server = makeServer({}, 2_000);
  const { clock } = server;
  const [early, late] = [new TestClient(server), new TestClient(server)];
  early.send('set a 0 1900\r\nab');
  late.send('set b 0 1900\r\nab');
  clock.idle(1_500);
  late.send('cd', `${'v'.repeat(1_896)}\r\nset b 0 1900\r\nab`);
  server.service.writes[0]?.done({ ok: true, results: [{ status: 'ok', version: 1 }], stampMs: 0 });
  clock.idle(1_600);
  assert.ok(early.stream.destroyed);
  assert.equal(late.stream.destroyed, false);
  early.vanish();
  clock.idle(1_500);
  assert.equal(late.stream.destroyed, true);
});

test('a slow client is not disconnected without memory pressure', () => {
  const server = makeServer();
  const client = new TestClient(server);
  client.send('set k 0 3\r\na');
  server.clock.advance(1_000_000);
  client.send('bc\r\n');
  server.service.finishAll();
  assert.equal(client.stream.take(), 'OK 1\r\n');
});

test('a refused value is not counted', () => {
  const server = makeServer();
  const client = new TestClient(server);
  client.send(`set k 0 2000000\r\n${'v'.repeat(1_000)}`);
  assert.equal(client.stream.take(), 'ERR_CMD_ERR\r\n');
  assert.equal(server.admission.inFlightBytes, 0);
});
