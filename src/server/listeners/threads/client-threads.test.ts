import assert from 'node:assert/strict';
import { once } from 'node:events';
import { open } from 'node:fs/promises';
import { connect, createServer, type Socket } from 'node:net';
import { test, type TestContext } from 'node:test';
import { setImmediate as turn } from 'node:timers/promises';
import { isTakenPort, ListeningPort } from '../../../base/listening-port.ts';
import { silentLogger } from '../../../base/logger.ts';
import { nodeClock } from '../../../base/node-clock.ts';
import { Admission } from '../admission.ts';
import type { ClientConnection } from '../client-connection.ts';
import type { ClientStream } from '../client-port.ts';
import { SocketListener } from '../socket-listener.ts';
import { startLocally } from '#test/support/server/listeners/threads/both-ways.js';
import { ClientThreads } from './client-threads.ts';
import { PortCopies } from './port-copies.ts';
import { portSharing } from './shared-ports.ts';
import { UNCONSUMED_BYTES_MAX } from './records.ts';
import { ThreadStream } from './thread-stream.ts';
import { startWorker, type StartedThread, type StartThread } from './thread-worker.ts';
import { largeCase } from '#test/support/full.js';

const nothing = (): void => undefined;

/** An echo connection. */
const echo = (stream: ClientStream): ClientConnection => ({
  received: (chunk) => stream.write(chunk),
  ended: () => stream.end(),
  stop: () => stream.end(),
  ...{ drained: nothing, closed: nothing, pressureChanged: nothing, onCapacity: nothing, shed: () => false },
});

const echoListener = (
  threads: ClientThreads,
  host: string,
  admission = new Admission({ clock: nodeClock }),
): SocketListener =>
  new SocketListener({
    ...{ clock: nodeClock, logger: silentLogger, admission, threads, port: 0, host },
    ...{ connect: echo, refusal: Buffer.alloc(0) },
  });

interface Running {
  readonly listener: SocketListener;
  readonly admission: Admission;
  /** The threads that were started, in order. */
  readonly started: StartedThread[];
  /** Resolves when the thread with this index sends a message. */
  readonly said: (thread: number) => Promise<void>;
  /** The number of sockets that each running thread holds. */
  readonly held: () => number[];
}

const common = {
  ...{ socketsMax: 1_000, clock: nodeClock, logger: silentLogger, acceptor: null },
  setup: { tls: null, wantsCertificate: false },
};

async function start(
  t: TestContext,
  count: number,
  { sharing = portSharing(), host = '127.0.0.1' } = {},
): Promise<Running> {
  const started: StartedThread[] = [];
  const onSaid = new Map<number, () => void>();
  let slots: Int32Array = new Int32Array(0);
  const threads = new ClientThreads({
    ...{ ...common, count, sharing },
    startThread: (setup, threadHost) => {
      const place = started.length;
      slots = new Int32Array(setup.slots.memory);
      const woken = (): void => {
        threadHost.woken();
        onSaid.get(place)?.();
      };
      const thread = startWorker(setup, { ...threadHost, woken });
      started.push(thread);
      return thread;
    },
  });
  const admission = new Admission({ clock: nodeClock });
  const listener = echoListener(threads, host, admission);
  await listener.start();
  await threads.share();
  t.after(async () => {
    await new Promise<void>((resolve) => listener.stop(resolve));
    threads.stop();
  });
  const said = (thread: number): Promise<void> => new Promise((resolve) => onSaid.set(thread, resolve));
  return { listener, admission, started, said, held: () => [...slots] };
}

async function client(port: number): Promise<Socket> {
  const socket = connect({ port, host: '127.0.0.1' });
  socket.on('error', nothing);
  await once(socket, 'connect');
  return socket;
}

async function isServed(socket: Socket): Promise<boolean> {
  socket.write('hello');
  const answer = new Promise((resolve) => {
    socket.once('data', (chunk) => resolve(String(chunk)));
    socket.once('close', resolve);
  });
  return (await answer) === 'hello';
}

/** Connects many clients, and asserts that all are served. */
async function manyServed(port: number): Promise<Socket[]> {
  const clients = await Promise.all(Array.from({ length: 200 }, () => client(port)));
  assert.deepEqual(new Set(await Promise.all(clients.map(isServed))), new Set([true]));
  return clients;
}

/** Connects clients to every thread. A thread that is not scheduled for a moment can miss a whole batch. */
async function servedByEach({ listener, held }: Running): Promise<Socket[]> {
  for (let batch = 0; batch < 50; batch++) {
    while (held().some((sockets) => sockets > 0)) await turn();
    const clients = await manyServed(listener.port);
    if (held().every((sockets) => sockets > 0)) return clients;
    for (const socket of clients) socket.destroy();
  }
  assert.fail('a thread accepts no clients');
}

test('a thread that dies closes its connections and is replaced', async (t) => {
  const { listener, admission, started, said } = await start(t, 1);
  const { port } = listener;
  const first = await client(port);
  assert.ok(await isServed(first));
  const closed = once(first, 'close');
  const listens = said(1);
  started[0]?.end();
  await closed;
  while (admission.connections > 0) await turn();
  await listens;
  const second = await client(port);
  assert.ok(await isServed(second));
  second.destroy();
  assert.equal(started.length, 2);
  assert.equal(listener.port, port);
});

for (const sharing of ['copy', 'reuse'] as const) {
  const skip = sharing === 'reuse' && portSharing() !== 'reuse' && 'this system has no `reusePort`';

  test(`several threads serve a port, and continue when one dies: ${sharing}`, { skip }, async (t) => {
    const running = await start(t, 2, { sharing });
    const { started, said } = running;
    // First end the thread that opened the port, then the one from which its replacement copied the socket.
    for (const thread of [0, 1]) {
      const clients = await servedByEach(running);
      const listens = said(2 + thread);
      started[thread]?.end();
      await listens;
      const served = await Promise.all(clients.map(async (socket) => !socket.closed && isServed(socket)));
      const left = served.filter((isThere) => isThere).length;
      assert.ok(left > 0 && left < clients.length, `${left} are left`);
      for (const socket of clients) socket.destroy();
    }
  });

  test(`a port is free again when its threads have closed it: ${sharing}`, { skip }, async (t) => {
    const { listener } = await start(t, 3, { sharing, host: 'localhost' });
    const { port } = listener;
    for (const socket of await manyServed(port)) socket.destroy();
    await new Promise<void>((resolve) => listener.stop(resolve));
    assert.equal(await isTakenPort({ port, host: 'localhost' }), false);
  });

  test(
    `a port in use by another server is refused, even if the threads share ports: ${sharing}`,
    { skip },
    async (t) => {
      const { listener } = await start(t, 2, { sharing });
      const threads = new ClientThreads({ ...common, count: 2, sharing });
      t.after(() => threads.stop());
      const taken = threads.port({ port: listener.port, host: '127.0.0.1' });
      await assert.rejects(
        taken.open(() => true),
        { code: 'INVALID_CONFIG', retryable: true, message: /EADDRINUSE/ },
      );
    },
  );
}

test('a descriptor that no longer belongs to the port is not copied', async (t) => {
  const other = new ListeningPort(createServer(), {});
  await new Promise((resolve) => other.open({ port: 0, host: '127.0.0.1' }, resolve));
  t.after(() => other.close(nothing));
  const [descriptor = -1] = other.descriptors;
  const file = await open(import.meta.filename);
  t.after(() => file.close());
  const copies = new PortCopies([descriptor, file.fd]);
  t.after(() => copies.close());
  await assert.rejects(
    copies.copy(descriptor, other.port + 1),
    /the thread that listened on the port has exited/,
  );
  await assert.rejects(copies.copy(file.fd, other.port), /ended with code 1/);
  await assert.rejects(copies.copy(descriptor, other.port), /ended with code 1/);
});

test('no client is lost while the threads copy a port', largeCase, async (t) => {
  const threads = new ClientThreads({ ...common, count: 4, sharing: 'copy' });
  const listeners = [1, 2].map(() => echoListener(threads, 'localhost'));
  for (const listener of listeners) await listener.start();
  t.after(() => threads.stop());
  let isShared = false;
  const keepsConnecting = async ({ port }: SocketListener): Promise<void> => {
    do {
      const socket = await client(port);
      assert.ok(await isServed(socket));
      socket.resetAndDestroy();
    } while (!isShared);
  };
  const shared = threads.share().then(() => (isShared = true));
  await Promise.all([shared, ...[...listeners, ...listeners].map(keepsConnecting)]);
});

test('the thread that opened a port keeps serving it while the helper process fails', async (t) => {
  const warnings: string[] = [];
  let onInfo = (_message: string): void => undefined;
  const recovery = new Promise<string>((resolve) => (onInfo = resolve));
  const logger = {
    ...silentLogger,
    warn: (_: object, message: string) => void warnings.push(message),
    info: (_: object, message: string) => onInfo(message),
  };
  const threads = new ClientThreads({
    ...common,
    count: 2,
    sharing: 'copy',
    logger,
    startThread: startLocally(nodeClock, null),
  });
  const listener = echoListener(threads, '127.0.0.1');
  await listener.start();
  t.after(() => new Promise<void>((resolve) => listener.stop(resolve)));
  const { execPath } = process;
  process.execPath = '/no/such/node';
  await threads.share().finally(() => (process.execPath = execPath));
  assert.match(warnings.join(), /^port \d+ is served without client thread 1, which will retry .*ENOENT/);
  for (const socket of await manyServed(listener.port)) socket.destroy();
  assert.equal(await recovery, `client thread 1 now serves port ${listener.port}`);
});

test('startup continues when a thread dies during it', async (t) => {
  const started: StartedThread[] = [];
  let onReplaced = nothing;
  const startThread: StartThread = (setup, host) => {
    started.push(startWorker(setup, host));
    onReplaced();
    return started.at(-1) as StartedThread;
  };
  const threads = new ClientThreads({ ...common, count: 2, sharing: 'copy', startThread });
  t.after(() => threads.stop());
  const listener = echoListener(threads, '127.0.0.1');
  await listener.start();
  const replaced = new Promise<void>((resolve) => (onReplaced = resolve));
  started[1]?.end();
  await replaced;
  // The replacement thread is asked to listen on the port twice.
  await Promise.all([threads.share(), threads.share()]);
  for (const socket of await manyServed(listener.port)) socket.destroy();
});

test('the input of a connection that pauses stays in its socket', async (t) => {
  const sent = Buffer.alloc(4 * 1_024 * 1_024);
  const forwarded = t.mock.method(ThreadStream.prototype, 'received');
  let [takenBytes, aheadBytes] = [0, 0];
  const hesitant = (stream: ClientStream): ClientConnection => ({
    ...echo(stream),
    received(chunk) {
      takenBytes += chunk.length;
      const bytes = forwarded.mock.calls.reduce((sum, { arguments: [each] }) => sum + (each?.length ?? 0), 0);
      aheadBytes = Math.max(aheadBytes, bytes - takenBytes);
      stream.pause();
      setImmediate(() => stream.resume());
    },
  });
  const threads = new ClientThreads({
    ...common,
    count: 1,
    sharing: 'none',
    startThread: startLocally(nodeClock, null),
  });
  const listener = new SocketListener({
    ...{ clock: nodeClock, logger: silentLogger, admission: new Admission({ clock: nodeClock }), threads },
    ...{ port: 0, host: '127.0.0.1', connect: hesitant, refusal: Buffer.alloc(0) },
  });
  await listener.start();
  t.after(() => new Promise<void>((resolve) => listener.stop(resolve)));
  await once(connect(listener.port, '127.0.0.1').end(sent).resume(), 'close');
  assert.equal(takenBytes, sent.length);
  assert(aheadBytes <= 2 * UNCONSUMED_BYTES_MAX, `the thread was ${aheadBytes} bytes ahead`);
});
