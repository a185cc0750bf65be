/**
 * Cuts connections permanently at various offsets, and checks that the client reports the write's outcome correctly.
 */
import assert from 'node:assert/strict';
import { createServer, type AddressInfo, type Socket } from 'node:net';
import { test } from 'node:test';
import type { Clock, Timer } from '#dist/base/clock.js';
import { packFrame } from '#dist/common/frame.js';
import { nodeClock } from '#dist/base/node-clock.js';
import { randomPrng } from '#dist/base/random-prng.js';
import { connect, KvraftError } from '#dist/client/index.js';
import { openClient } from '#dist/client/open-client.js';
import { tcpDial } from '#dist/client/tcp-dial.js';
import { soak } from '../../support/full.ts';
import { ProcessCluster } from '../../support/processes.ts';
import { RawSocket } from '../../support/raw-socket.ts';

/** More bytes than the exchange has in either direction. */
const CUT_MAX = 180;
const CUT_EVERY = soak ? 1 : 9;
const AT_ONCE = 20;
const TIMEOUT_MS = 500;
const HANG_MS = 30_000;
const TOKEN = 'once;';

type Direction = 'to-server' | 'to-client';

/** Forwards `bytes` bytes in one direction, then cuts the connection and refuses new ones. */
async function cuttingProxy(port: number, direction: Direction, bytes: number) {
  let isFirst = true;
  let onCut = (): void => undefined;
  const cut = new Promise<void>((resolve) => (onCut = resolve));
  const server = createServer((socket) => {
    socket.on('error', () => undefined);
    if (!isFirst) return void socket.destroy();
    isFirst = false;
    socket.once('close', onCut).setTimeout(HANG_MS, onCut);
    void RawSocket.connect(port).then(({ socket: upstream }) => {
      relay(socket, upstream, direction === 'to-server' ? bytes : Infinity);
      relay(upstream, socket, direction === 'to-client' ? bytes : Infinity);
    });
  });
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  return {
    address: `127.0.0.1:${(server.address() as AddressInfo).port}`,
    /** Resolves when the connection has closed or hangs. */
    cut,
    close: () => server.close(),
  };
}

function relay(from: Socket, to: Socket, bytesMax: number): void {
  let left = bytesMax;
  from.on('data', (chunk: Buffer) => {
    // Close only after the forwarded bytes have been written, so that they arrive.
    to.write(chunk.subarray(0, left), () => {
      if (left > 0) return;
      from.destroy();
      to.destroy();
    });
    left = Math.max(0, left - chunk.length);
  });
  from.on('close', () => to.destroy());
}

/** A clock whose timers do not begin to run before `start` resolves. */
const clockFrom = (start: Promise<void>): Clock => ({
  ...nodeClock,
  setTimer(delayMs, callback) {
    let timer: Timer | undefined;
    let isCancelled = false;
    void start.then(() => {
      if (!isCancelled) timer = nodeClock.setTimer(delayMs, callback);
    });
    return {
      cancel() {
        isCancelled = true;
        timer?.cancel();
      },
    };
  },
});

/**
 * Connects and appends once. Returns `done` or the error's outcome. The client cannot time out before the cut, so a
 * slow server does not change how far the exchange gets.
 */
async function appendOnce(address: string, cut: Promise<void>, key: string): Promise<string> {
  try {
    const times = { timeout: TIMEOUT_MS, connectTimeout: TIMEOUT_MS };
    const environment = { clock: clockFrom(cut), prng: randomPrng(), dial: tcpDial(null) };
    await using db = await openClient({ servers: address, learnServers: false, ...times }, environment);
    await db.append(key, TOKEN);
    return 'done';
  } catch (error) {
    assert(error instanceof KvraftError, String(error));
    const { code, outcome, message } = error;
    assert.match(code, /^(TIMEOUT|UNREACHABLE)$/);
    const isUnknown = /the write may or may not be applied/;
    assert.match(
      message,
      outcome === 'unknown' ? isUnknown : /nothing was changed|cannot connect to any server/,
    );
    return outcome;
  }
}

test('the client reports a correct outcome wherever its connection is permanently cut', async () => {
  await using cluster = await ProcessCluster.create(1);
  cluster.startAll();
  await cluster.leader();
  const { ClientPort } = cluster.address(0);
  const cuts = (['to-server', 'to-client'] as const).flatMap((direction) =>
    Array.from({ length: Math.ceil(CUT_MAX / CUT_EVERY) }, (_, i) => ({ direction, bytes: i * CUT_EVERY })),
  );
  const ends = new Map<string, string>();
  for (let at = 0; at < cuts.length; at += AT_ONCE) {
    await Promise.all(
      cuts.slice(at, at + AT_ONCE).map(async ({ direction, bytes }) => {
        const proxy = await cuttingProxy(ClientPort, direction, bytes);
        const key = `${direction}-${bytes}`;
        ends.set(key, await appendOnce(proxy.address, proxy.cut, key));
        proxy.close();
      }),
    );
  }
  await using db = await connect({ servers: `127.0.0.1:${ClientPort}` });
  const seen = new Set<string>();
  for (const [key, end] of ends) {
    const value = (await db.get(key))?.string() ?? '';
    const possible = { done: [TOKEN], 'not-applied': [''], unknown: ['', TOKEN] }[end];
    assert(possible?.includes(value), `cut ${key}: ${end}, and the value is "${value}"`);
    seen.add(`${end} "${value}"`);
  }
  const all = [`done "${TOKEN}"`, 'not-applied ""', 'unknown ""', `unknown "${TOKEN}"`];
  assert.deepEqual([...seen].toSorted(), all, 'every possible result occurred');
});

test('the error for an incompatible server names both protocol versions', async () => {
  const future = createServer((socket) => socket.end(packFrame([2, 7, 'whatever comes then'])));
  await new Promise<void>((resolve) => future.listen(0, '127.0.0.1', resolve));
  const { port } = future.address() as AddressInfo;
  await assert.rejects(connect({ servers: `127.0.0.1:${port}` }), {
    code: 'UNSUPPORTED_VERSION',
    outcome: 'not-applied',
    message: /uses protocol version 7, but this client uses 1/,
  });
  future.close();
});
