import assert from 'node:assert/strict';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { connect, type Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, type TestContext } from 'node:test';
import { limits } from '../../../common/limits.ts';
import { silentLogger } from '../../../base/logger.ts';
import { Authority } from '#test/support/common/tls/authority.js';
import { openTls } from '../../../common/tls/open-tls.ts';
import type { Tls } from '../../../common/tls/tls.ts';
import { textDialects } from './wire/text-dialects.ts';
import { Admission } from '../../listeners/admission.ts';
import { FakeService, ManualClock } from '#test/support/server/protocols/text/connection.js';
import type { Listener } from '../../listeners/listener.ts';
import { textListener } from './text-listener.ts';
import { bothWays, threadsOfTest } from '#test/support/server/listeners/threads/both-ways.js';
import { TlsAcceptor } from '../../listeners/tls-acceptor.ts';
import { requestSettings } from '../../service/effective-settings.ts';

const folder = mkdtempSync(join(tmpdir(), 'kvraft-test-'));
after(() => rmSync(folder, { recursive: true, force: true }));
const keys = openTls(await (await Authority.create(folder)).issue('server', { hosts: ['127.0.0.1'] }));

/** The TLS setting of the current test. */
let tls: Tls | null = null;

/** Runs a test four times: with and without TLS, and with and without a client thread. */
function test(name: string, run: (t: TestContext) => Promise<void>): void {
  for (const withTls of [false, true]) {
    bothWays(withTls ? `${name}, with TLS` : name, async (t) => {
      tls = withTls ? await keys : null;
      await run(t);
    });
  }
}

interface Running {
  readonly listener: Listener;
  readonly service: FakeService;
  readonly clock: ManualClock;
  readonly admission: Admission;
}

/** Starts a listener whose service responds automatically, unless `silent` is set. */
async function start(
  t: TestContext,
  options: { connectionsMax?: number; silent?: boolean } = {},
): Promise<Running> {
  const { connectionsMax = 100, silent = false } = options;
  const clock = new ManualClock();
  // Deferred callbacks run on the real event loop, like those of the sockets.
  clock.defer = clock.nextTurn = (callback) => void setImmediate(callback);
  const service = new FakeService();
  if (!silent) {
    service.onWrite = () => process.nextTick(() => service.finishWrite());
    service.onRead = () => process.nextTick(() => service.finishRead());
  }
  const admission = new Admission({ clock, connectionsMax });
  const acceptor =
    tls && new TlsAcceptor({ tls, clock, logger: silentLogger, admission, wantsCertificate: false });
  const listener = textListener({
    service,
    clock,
    logger: silentLogger,
    admission,
    threads: threadsOfTest(clock, tls, acceptor),
    dialect: textDialects.kvraft,
    redirects: null,
    port: 0,
    host: '127.0.0.1',
    settings: requestSettings(),
    rpc: null,
    tls: acceptor,
  });
  await listener.start();
  t.after(() => {
    listener.stop(() => undefined);
    clock.advance(100_000);
  });
  return { listener, service, clock, admission };
}

/** Yields to the event loop until the condition holds. With TLS, one end finishes a few iterations after the other. */
async function until(condition: () => boolean): Promise<void> {
  while (!condition()) await new Promise((resolve) => setImmediate(resolve));
}

/** Resolves when the service receives a write. */
const askedToWrite = (service: FakeService): Promise<void> =>
  new Promise((resolve) => {
    service.onWrite = resolve;
  });

class Client {
  readonly socket: Socket;
  #received = '';

  constructor(socket: Socket) {
    this.socket = socket;
    socket.setEncoding('latin1');
    socket.on('data', (text) => (this.#received += String(text)));
    socket.on('error', () => undefined);
  }

  static async connect(port: number): Promise<Client> {
    const options = { port, host: '127.0.0.1', allowHalfOpen: true };
    const socket = tls === null ? connect(options) : tls.connect(options);
    await once(socket, tls === null ? 'connect' : 'secureConnect');
    return new Client(socket);
  }

  send(text: string): void {
    this.socket.write(text, 'latin1');
  }

  /** Waits until exactly this text has arrived. */
  async expect(text: string): Promise<void> {
    while (this.#received.length < text.length) await once(this.socket, 'data');
    assert.equal(this.#received, text);
    this.#received = '';
  }

  async closed(): Promise<void> {
    if (!this.socket.readableEnded) await once(this.socket, 'end');
  }
}

test('requests are answered over a socket, whether whole, pipelined or split', async (t) => {
  const { listener } = await start(t);
  const client = await Client.connect(listener.port);
  client.send('set k 0 3\r\nabc\r\n');
  await client.expect('OK 1\r\n');
  client.send('get k\r\ngetm k\r\nset k 100 5\r\na\r\n\0\xff\r\ngetm k\r\n');
  await client.expect('VALUE 3\r\nabc\r\nVALUE 1 0 3\r\nabc\r\nOK 2\r\nVALUE 2 100 5\r\na\r\n\0\xff\r\n');
  client.send('delete');
  client.send(' k\r\n');
  await client.expect('DELETED\r\n');
});

test('large values are written and read back', async (t) => {
  const { listener, admission } = await start(t);
  const client = await Client.connect(listener.port);
  const value = 'v'.repeat(limits.valueBytesMax);
  for (let i = 1; i <= 10; i++) client.send(`set k 0 ${value.length}\r\n${value}\r\n`);
  await client.expect(Array.from({ length: 10 }, (_, i) => `OK ${i + 1}\r\n`).join(''));
  client.send('get k\r\n'.repeat(10));
  await client.expect(`VALUE ${value.length}\r\n${value}\r\n`.repeat(10));
  await until(() => admission.inFlightBytes === 0);
});

test('a client that does not read uses little memory, and gets its replies when it resumes', async (t) => {
  const { listener, service, admission } = await start(t);
  const value = Buffer.alloc(limits.valueBytesMax, 'v');
  service.records.set('k', { value, version: 1, flags: 0, expiresAtMs: 0 });
  const client = await Client.connect(listener.port);
  client.socket.pause();
  const requests = 40;
  client.send('get k\r\n'.repeat(requests));
  const other = await Client.connect(listener.port);
  const reply = `VALUE ${value.length}\r\n${value.toString()}\r\n`;
  for (let i = 0; i < 5; i++) {
    other.send('get k\r\n');
    await other.expect(reply);
    assert.ok(
      admission.inFlightBytes < 4 * value.length,
      'other clients are served, and little memory is used',
    );
  }
  client.socket.resume();
  await client.expect(reply.repeat(requests));
});

test('a client that half-closes gets its replies before the connection closes', async (t) => {
  const { listener } = await start(t);
  const client = await Client.connect(listener.port);
  client.socket.end('set k 0 1\r\nx\r\nget k\r\n');
  await client.expect('OK 1\r\nVALUE 1\r\nx\r\n');
  await client.closed();
});

test('a value of the wrong length gets its error before the connection closes, even if more input arrives', async (t) => {
  const { listener, service, clock } = await start(t);
  const client = await Client.connect(listener.port);
  client.send(`set k 0 3\r\n${'x'.repeat(1_000_000)}\r\nset k 0 1\r\nx\r\n`);
  await client.expect('ERR_CMD_ERR\r\n');
  await client.closed();
  assert.equal(service.records.size, 0);
  assert.equal(listener.connections, 1, 'the client has not closed its side');
  clock.idle(10_000);
  await until(() => listener.connections === 0);
  const other = await Client.connect(listener.port);
  await until(() => listener.connections === 1);
  other.socket.destroy();
});

test('a client beyond the connection limit gets an error, and another is admitted when one leaves', async (t) => {
  const { listener, admission } = await start(t, { connectionsMax: 1 });
  const first = await Client.connect(listener.port);
  first.send('get k\r\n');
  await first.expect('ERR_NOT_FOUND\r\n');
  const second = await Client.connect(listener.port);
  await second.expect('ERR_INTERNAL\r\n');
  await second.closed();
  second.socket.end();
  first.socket.end();
  await first.closed();
  await until(() => admission.connections === 0);
  const third = await Client.connect(listener.port);
  third.send('get k\r\n');
  await third.expect('ERR_NOT_FOUND\r\n');
});

test('an unfinished handshake holds a connection slot until it times out', async (t) => {
  if (tls === null) return;
  const { listener, clock, admission } = await start(t, { connectionsMax: 1 });
  const silent = connect({ port: listener.port, host: '127.0.0.1' });
  const closed = once(silent, 'close');
  await until(() => admission.connections === 1);
  const second = await Client.connect(listener.port);
  await second.expect('ERR_INTERNAL\r\n');
  // A single step of ten seconds would count as a blocked event loop.
  clock.idle(5_000);
  clock.idle(5_000);
  await closed;
  const third = await Client.connect(listener.port);
  third.send('get k\r\n');
  await third.expect('ERR_NOT_FOUND\r\n');
});

test('a client can disconnect abruptly, and its writes still execute', async (t) => {
  const { listener, service, admission } = await start(t, { silent: true });
  const client = await Client.connect(listener.port);
  const asked = askedToWrite(service);
  client.send('set k 0 1\r\nx\r\n');
  const other = await Client.connect(listener.port);
  await asked;
  if (tls === null) client.socket.resetAndDestroy();
  else client.socket.destroy();
  other.send('bad\r\n');
  await other.expect('ERR_CMD_ERR\r\n');
  service.finishWrite();
  assert.ok(service.records.has('k'));
  await until(() => admission.inFlightBytes === 0);
});

test('stop answers received requests, closes the connections and calls back', async (t) => {
  const { listener, service } = await start(t, { silent: true });
  const [busy, idle] = [await Client.connect(listener.port), await Client.connect(listener.port)];
  const asked = askedToWrite(service);
  busy.send('set k 0 1\r\nx\r\n');
  idle.send('bad\r\n');
  await idle.expect('ERR_CMD_ERR\r\n');
  await asked;
  const stopped = new Promise<void>((resolve) => listener.stop(resolve));
  await idle.closed();
  idle.socket.end();
  service.finishWrite();
  await busy.expect('OK 1\r\n');
  await busy.closed();
  busy.socket.end();
  await stopped;
  assert.equal(listener.connections, 0);
});

test('stop does not wait forever for a client that stays connected', async (t) => {
  const { listener, clock } = await start(t, { silent: true });
  const client = await Client.connect(listener.port);
  client.send('bad\r\nget k\r\n');
  await client.expect('ERR_CMD_ERR\r\n');
  const stopped = new Promise<void>((resolve) => listener.stop(resolve));
  clock.idle(10_000);
  await stopped;
});

test('a port in use causes an error that names the port', async (t) => {
  const { listener, clock, service, admission } = await start(t);
  const { port } = listener;
  const second = textListener({
    service,
    clock,
    logger: silentLogger,
    admission,
    dialect: textDialects.kvraft,
    redirects: null,
    port,
    host: '127.0.0.1',
    settings: requestSettings(),
    rpc: null,
  });
  await assert.rejects(second.start(), {
    code: 'INVALID_CONFIG',
    retryable: true,
    message: new RegExp(`${port}.*EADDRINUSE`),
  });
});
