import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer, type AddressInfo, type Socket } from 'node:net';
import { test, type TestContext } from 'node:test';
import { KvraftError } from '../../common/errors.ts';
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
  'a peer port': (address: { host: string; port: number }, signal: AbortSignal) =>
    askAt(address, undefined, signal)({ ask: 'status' }),
  'a client port': (address: { host: string; port: number }, signal: AbortSignal) =>
    new ClientPorts({ addresses: [], tls: null, credentials: null }).describe(address, signal),
};

for (const [name, ask] of Object.entries(transports))
  test(`a request to ${name} is given up only if nothing has arrived`, async (t) => {
    const reason = new KvraftError('TIMEOUT', 'given up');
    const silent = new AbortController();
    await assert.rejects(ask(await listen(t, () => silent.abort(reason)), silent.signal), reason);

    const slow = new AbortController();
    const begins = (socket: Socket): void =>
      void socket.write(Buffer.from([0]), () =>
        // The client reads the byte within two turns.
        setImmediate(() =>
          setImmediate(() => {
            slow.abort(reason);
            socket.end();
          }),
        ),
      );
    await assert.rejects(ask(await listen(t, begins), slow.signal), (error) => error !== reason);
  });

test('a silent member is given up only after another has responded, and is not asked again', async (t) => {
  t.mock.timers.enable({ apis: ['setTimeout'] });
  const turn = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));
  const [silent, other] = [1, 2].map((port) => ({ host, port })) as [never, never];
  const patience = new Patience();
  const request = t.mock.fn(async (signal: AbortSignal) => {
    await once(signal, 'abort');
    signal.throwIfAborted();
  });
  const waiting = assert.rejects(patience.wait(silent, request), /does not respond/);
  await turn();
  t.mock.timers.tick(60_000);
  await turn();
  await turn();
  assert.equal(patience.isSilent(silent), false);

  await patience.wait(other, async () => undefined);
  await turn();
  t.mock.timers.tick(1_000);
  await waiting;
  await assert.rejects(patience.renew().wait(silent, request), /does not respond/);
  assert.deepEqual([request.mock.callCount(), patience.isSilent(other)], [1, false]);
});
