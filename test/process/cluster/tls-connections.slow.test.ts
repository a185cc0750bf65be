/** Checks in a control group that the buffers of many TLS connections do not exhaust the smallest server. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { connect, createSecureContext, type TLSSocket } from 'node:tls';
import { openTls } from '#dist/common/tls/open-tls.js';
import { repeat } from '../../fuzz/choices.ts';
import { Authority } from '../../support/common/tls/authority.ts';
import { limitedCluster, MIB, withoutMemoryGroups as skip } from '../../support/memory-groups.ts';
import { anonymousBytesOf } from '../../support/process-usage.ts';
import { until } from '../../support/processes.ts';

const CLIENTS = 1_000;
const VALUE = 'end of the value'.padStart(150_000, 'v');

/** Each exchange has a request, and a pattern for the end of its reply. Values can be refused for now where input cannot wait. */
const EXCHANGES = {
  RedisPort: [
    [`*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$${VALUE.length}\r\n${VALUE}\r\n`, /^\+OK\r\n$/],
    ['GET k\r\n', /end of the value\r\n$/],
  ],
  HttpPort: [
    [
      `PUT /v1/keys/k HTTP/1.1\r\nHost: localhost\r\nContent-Length: ${VALUE.length}\r\n\r\n${VALUE}`,
      /^HTTP\/1.1 20[^]*\r\n\r\n$|"OVERLOADED".*}\s*$/,
    ],
    ['GET /v1/keys/k HTTP/1.1\r\nHost: localhost\r\n\r\n', /end of the value$|"OVERLOADED".*}\s*$/],
  ],
} as const;

function exchange(socket: TLSSocket, request: Buffer, ending: RegExp): Promise<void> {
  return new Promise((resolve, reject) => {
    let tail = '';
    const onClose = (): void => reject(new Error(`the connection was closed after: ${tail}`));
    const onData = (chunk: Buffer): void => {
      tail = (tail + chunk.subarray(-300).toString('latin1')).slice(-300);
      if (!ending.test(tail)) return;
      socket.off('data', onData).off('close', onClose);
      resolve();
    };
    socket.on('data', onData).on('close', onClose);
    socket.write(request);
  });
}

for (const [name, exchanges] of Object.entries(EXCHANGES))
  test(`${name}: ${CLIENTS} TLS clients write and read large values in 256 MiB`, { skip }, async (t) => {
    const directory = mkdtempSync(join(tmpdir(), 'kvraft-test-'));
    t.after(() => rmSync(directory, { recursive: true }));
    const tls = await (await Authority.create(directory)).issue('server', { hosts: ['127.0.0.1'] });
    const { cluster, ports, assertAlive } = await limitedCluster(t, 1, 256 * MIB, {
      tls,
      requestTimeoutMs: 600_000,
    });
    cluster.tls = await openTls(tls);
    cluster.startAll();
    await until('the server leads', async () => (await cluster.status(0))?.role === 'leader');

    const port = ports[0]![name as keyof typeof EXCHANGES];
    const secureContext = createSecureContext({ ca: readFileSync(tls.ca) });
    const sockets: TLSSocket[] = [];
    t.after(() => sockets.forEach((socket) => socket.destroy()));
    while (sockets.length < CLIENTS) {
      const some = repeat(50, () => connect({ host: '127.0.0.1', port, secureContext }));
      await Promise.all(some.map((socket) => once(socket, 'secureConnect')));
      sockets.push(...some.map((socket) => socket.on('error', () => undefined)));
    }
    const pid = cluster.pid(0)!;
    t.diagnostic(`idle: ${anonymousBytesOf(pid) >> 20} MiB`);
    for (const [text, ending] of exchanges) {
      const [request, start] = [Buffer.from(text), text.slice(0, 12).replaceAll('\r\n', ' ')];
      // No client must seem to stall while this process encrypts the requests of the others.
      cluster.signal('SIGSTOP', 0);
      const settled = Promise.allSettled(sockets.map((socket) => exchange(socket, request, ending)));
      cluster.signal('SIGCONT', 0);
      const replies = await settled;
      await cluster.status(0);
      assertAlive(start);
      assert.deepEqual(replies.filter(({ status }) => status === 'rejected').slice(0, 1), []);
      t.diagnostic(`${start}: ${anonymousBytesOf(pid) >> 20} MiB`);
    }
  });
