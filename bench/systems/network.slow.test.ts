import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { connect, createServer, type AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { buffer } from 'node:stream/consumers';
import { test } from 'node:test';
import { cannotSlowDisks } from '#test/support/slow-disk.js';
import { networkOf, relayedBytes } from './network.ts';
import { freePorts } from '#test/support/ports.js';
import { isListening } from './ports.ts';
import { until } from './system.ts';

const ROUND_TRIP_MS = 60;

test(
  'a relay delays a round trip, and keeps the bytes in order',
  { skip: cannotSlowDisks() },
  async (context) => {
    const folder = mkdtempSync(join(tmpdir(), 'kvraft-test-'));
    const echo = createServer((socket) => socket.pipe(socket)).listen(0, '127.0.0.1');
    await once(echo, 'listening');
    const target = (echo.address() as AddressInfo).port;
    const {
      ports: [port = 0],
      relays,
    } = networkOf([target], await freePorts(1), folder, ROUND_TRIP_MS);
    context.after(async () => {
      for (const relay of relays) await relay.kill('SIGKILL');
      echo.close();
      rmSync(folder, { recursive: true });
    });
    for (const relay of relays) relay.start();
    await until('the relay listens', async () => (await isListening(port)) || null);

    // The larger message exceeds the relay's queue.
    for (const bytes of [1, 10_000_000]) {
      const sent = randomBytes(bytes);
      const startMs = performance.now();
      const received = await buffer(connect(port, '127.0.0.1').end(sent));
      assert.ok(performance.now() - startMs >= ROUND_TRIP_MS);
      assert.ok(received.equals(sent));
      assert.ok(relayedBytes(relays) >= 2 * bytes);
    }
  },
);
