import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer, type AddressInfo, type Socket } from 'node:net';
import { test, type TestContext } from 'node:test';
import { nodeClock } from '../base/node-clock.ts';
import { createPrng } from '../base/prng.ts';
import { allFeatures, encodeRefusal, encodeWelcome } from '../api/rpc/rpc-handshake.ts';
import { AddressRotation } from './address-rotation.ts';
import { openClient } from './open-client.ts';
import { tcpDial } from './tcp-dial.ts';
import { timings } from './timings.ts';

/** The addresses that one host name resolves to. */
const hosts = ['127.0.0.1', '127.0.0.2', '127.0.0.3'];
const answer = hosts.map((address) => ({ address, family: 4 }));

const welcome = encodeWelcome({
  features: allFeatures,
  clusterId: 'a'.repeat(32),
  serverId: 0,
  leaderId: 0,
  servers: [],
  keyBytesMax: 250,
  valueBytesMax: 1_000,
});
const refusal = encodeRefusal({ code: 'WRONG_CLUSTER', message: 'another one', retryable: false });

async function listen(
  t: TestContext,
  host: string,
  port: number,
  greet: (socket: Socket) => void,
): Promise<number> {
  const sockets = new Set<Socket>();
  const server = createServer((socket) => {
    sockets.add(socket.on('error', () => undefined));
    greet(socket);
  });
  t.after(() => {
    server.close();
    for (const socket of sockets) socket.destroy();
  });
  server.listen(port, host);
  await once(server, 'listening');
  return (server.address() as AddressInfo).port;
}

for (const [what, greet] of [
  ['never responds', () => undefined],
  ['closes the connection', (socket: Socket) => void socket.end()],
  ['rejects the client', (socket: Socket) => void socket.write(refusal)],
] as const) {
  test(`the client tries a host's other addresses if the first server ${what}`, async (t) => {
    // Choose the port on the address that other tests use too.
    const port = await listen(t, '127.0.0.1', 0, greet);
    await listen(t, '127.0.0.3', port, (socket) => void socket.write(welcome));
    const dial = tcpDial(null, (_name, _options, done) => process.nextTick(done, null, answer));
    // Count ticks, as the client does, so that a pause of this process counts as one.
    let ticks = 0;
    const ticker = setInterval(() => ticks++, timings.tickMs);
    t.after(() => clearInterval(ticker));
    const client = await openClient(
      { servers: `kv:${port}` },
      { clock: nodeClock, prng: createPrng(1), dial },
    );
    const tookMs = ticks * timings.tickMs;
    await client.close();
    assert(tookMs < 4_000, `connected after ${tookMs} ms`);
  });
}

test('connect fails immediately if every address of a host rejects the client', async (t) => {
  const port = await listen(t, '127.0.0.1', 0, (socket) => void socket.write(refusal));
  for (const host of hosts.slice(1)) await listen(t, host, port, (socket) => void socket.write(refusal));
  const dial = tcpDial(null, (_name, _options, done) => process.nextTick(done, null, answer));
  const connecting = openClient({ servers: `kv:${port}` }, { clock: nodeClock, prng: createPrng(1), dial });
  await assert.rejects(connecting, { code: 'WRONG_CLUSTER' });
});

test('untried addresses come first in DNS order, followed by the least recently tried', () => {
  const rotation = new AddressRotation((_name, _options, done) => done(null, answer));
  const order = (): string => {
    let given = '';
    rotation.lookup('kv', { all: true }, (_error, addresses) => {
      if (typeof addresses !== 'string') given = addresses.map(({ address }) => address.at(-1)).join('');
    });
    return given;
  };
  assert.equal(order(), '123');
  rotation.tried('kv', hosts[0]!);
  assert.equal(rotation.hasOthers('kv'), true);
  assert.equal(order(), '231');
  rotation.tried('kv', hosts[2]!);
  assert.equal(order(), '213');
  rotation.tried('kv', hosts[1]!);
  assert.equal(rotation.hasOthers('kv'), false);
  assert.equal(order(), '123');
  assert.equal(rotation.hasOthers('127.0.0.1'), false, 'an IP address is not looked up');
});
