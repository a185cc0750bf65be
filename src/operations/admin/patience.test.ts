import assert from 'node:assert/strict';
import { EventEmitter, once } from 'node:events';
import { createServer, type AddressInfo, type Socket } from 'node:net';
import { test, type TestContext } from 'node:test';
import { KvraftError } from '../../common/errors.ts';
import type { Impatience } from '../../replication/net/tcp-sockets.ts';
import { nodeClock } from '../../base/node-clock.ts';
import { ClientPorts } from './client-ports.ts';
import { Patience } from './patience.ts';
import { askAt } from '../../server/peers/admin-client.ts';

const host = '127.0.0.1';

async function listen(t: TestContext, onSocket: (socket: Socket) => void) {
  const server = createServer((socket) => onSocket(socket.on('error', () => undefined).resume()));
  t.after(() => server.close());
  await once(server.listen(0, host), 'listening');
  return { host, port: (server.address() as AddressInfo).port };
}

const transports = {
  'a peer port': (address: { host: string; port: number }, impatience: Impatience) =>
    askAt(address, undefined, impatience)({ ask: 'status' }),
  'a client port': (address: { host: string; port: number }, impatience: Impatience) =>
    new ClientPorts({ addresses: [], tls: null, credentials: null }).describe(address, impatience),
};

for (const [name, ask] of Object.entries(transports))
  test(`a request to ${name} reports its connection, and can be given up`, async (t) => {
    const reason = new KvraftError('TIMEOUT', 'given up');
    const address = await listen(t, (socket) => socket.write(Buffer.from([0])));
    const impatience: Impatience = (socket, giveUp) =>
      socket.once('connectionAttempt', () => socket.once('data', () => giveUp(reason)));
    await assert.rejects(ask(address, impatience), reason);
  });

/** Replaces the clock. `pass` advances it, and `ask` starts a request whose socket has emitted these events. */
function simulate(t: TestContext) {
  t.mock.timers.enable({ apis: ['setTimeout'] });
  let nowMs = 0;
  let port = 0;
  t.mock.method(nodeClock, 'monotonicMs', () => nowMs);
  const turn = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));
  return {
    pass: async (ms: number): Promise<void> => {
      await turn();
      nowMs += ms;
      t.mock.timers.tick(ms);
      await turn();
      await turn();
    },
    ask: (patience: Patience, ...events: string[]) => {
      const address = { host, port: ++port };
      const socket = new EventEmitter();
      let respond = (): void => undefined;
      const request = (impatience: Impatience) =>
        new Promise<void>((resolve, reject) => {
          respond = () => (socket.emit('data'), resolve());
          impatience(socket as Socket, reject);
        });
      patience.wait(address, request).catch(() => undefined);
      for (const event of events) socket.emit(event);
      return { address, socket, respond, isGivenUp: () => patience.isSilent(address) };
    },
  };
}

test('in each batch, a silent member is given up only after another has responded, and is not asked again', async (t) => {
  const { ask, pass } = simulate(t);
  let patience = new Patience();
  for (const batch of ['first', 'second']) {
    const silent = ask(patience, 'connectionAttempt', 'connect');
    await pass(60_000);
    assert.equal(silent.isGivenUp(), false, batch);
    const other = ask(patience, 'connectionAttempt');
    other.respond();
    await pass(1_000);
    assert.deepEqual([silent.isGivenUp(), other.isGivenUp()], [true, false]);
    patience = patience.nextBatch();
    await assert.rejects(
      patience.wait(silent.address, () => assert.fail()),
      /does not respond/,
    );
  }
});

test('a DNS lookup, a TLS handshake and the start of a response are not silence', async (t) => {
  const { ask, pass } = simulate(t);
  const patience = new Patience();
  const resolving = ask(patience);
  const members = [
    resolving,
    ask(patience, 'connectionAttempt', 'connect', 'secureConnect'),
    ask(patience, 'connectionAttempt', 'connect', 'data'),
    ask(patience, 'connectionAttempt'),
  ];
  ask(patience, 'connectionAttempt').respond();
  await pass(1_000);
  assert.deepEqual(
    members.map(({ isGivenUp }) => isGivenUp()),
    [false, false, false, true],
  );
  for (const event of ['connectionAttempt', 'connect']) {
    resolving.socket.emit(event);
    await pass(400);
    assert.equal(resolving.isGivenUp(), false, event);
  }
  await pass(100);
  assert.equal(resolving.isGivenUp(), true);
});

test('the wait grows with the time of the first response', async (t) => {
  const { ask, pass } = simulate(t);
  const patience = new Patience();
  const first = ask(patience, 'connectionAttempt');
  await pass(600);
  first.respond();
  const silent = ask(patience, 'connectionAttempt');
  await pass(1_700);
  assert.equal(silent.isGivenUp(), false);
  await pass(100);
  assert.equal(silent.isGivenUp(), true);
});

test('unlimited patience gives up no member', async (t) => {
  const { ask, pass } = simulate(t);
  const patience = Patience.unlimited().nextBatch();
  const silent = ask(patience, 'connectionAttempt');
  ask(patience, 'connectionAttempt').respond();
  await pass(60_000);
  assert.equal(silent.isGivenUp(), false);
});
