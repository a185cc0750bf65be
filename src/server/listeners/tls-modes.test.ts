import assert from 'node:assert/strict';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { connect, type Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Duplex } from 'node:stream';
import { text } from 'node:stream/consumers';
import { after, type TestContext } from 'node:test';
import { connect as connectTls } from 'node:tls';
import type { Clock } from '../../base/clock.ts';
import { silentLogger } from '../../base/logger.ts';
import { nodeClock } from '../../base/node-clock.ts';
import { Authority } from '#test/support/common/tls/authority.js';
import { openTls } from '../../common/tls/open-tls.ts';
import type { TlsMode } from '../../common/tls/tls-mode.ts';
import { Admission } from './admission.ts';
import { clientPort, ignoreInput } from './socket-listener.ts';
import { bothWays, threadsOfTest } from '#test/support/server/listeners/threads/both-ways.js';
import { TlsAcceptor } from './tls-acceptor.ts';

const host = '127.0.0.1';
const directory = mkdtempSync(join(tmpdir(), 'kvraft-test-'));
after(() => rmSync(directory, { recursive: true, force: true }));
const authority = await Authority.create(directory);
const files = await authority.issue('server', { hosts: [host] });
const client = await openTls({ ca: files.ca });

async function until(condition: () => boolean): Promise<void> {
  while (!condition()) await new Promise(setImmediate);
}

/** Opens a port that answers the end of input with the kind of connection and the input. Timers fire only in `expire`. */
async function open(t: TestContext, mode: TlsMode) {
  const timers = new Set<() => void>();
  const setTimer: Clock['setTimer'] = (_, fire) => (timers.add(fire), { cancel: () => timers.delete(fire) });
  const clock = { ...nodeClock, setTimer };
  const common = { clock, logger: silentLogger, admission: new Admission({ clock }) };
  const tls = await openTls({ ...files, mode });
  const acceptor = new TlsAcceptor({ ...common, tls, wantsCertificate: false });
  const threads = threadsOfTest(clock, tls, acceptor);
  const listening = clientPort({ ...common, port: 0, host, tls: acceptor, threads });
  await listening.open((stream) => {
    const chunks: Buffer[] = [];
    const ended = (): void => {
      stream.write(Buffer.concat([Buffer.from(stream.peer.isEncrypted ? 'tls ' : 'plaintext '), ...chunks]));
      stream.end();
    };
    stream.serve(
      { ...ignoreInput, received: (chunk) => chunks.push(Buffer.from(chunk)), ended },
      () => undefined,
    );
    return true;
  });
  const address = { host, port: listening.port };
  const sockets: Socket[] = [];
  let stopped: Promise<void> | null = null;
  const stop = (): Promise<void> => {
    acceptor.close();
    return (stopped ??= new Promise((resolve) => listening.close(resolve)));
  };
  t.after(() => (sockets.forEach((socket) => socket.destroy()), stop()));
  return {
    address,
    stop,
    admission: common.admission,
    usage: () => acceptor.usage?.report(),
    expire: () => [...timers].forEach((fire) => timers.delete(fire) && fire()),
    /** Connects, and waits until the server has reserved a slot for the connection. */
    async pending(): Promise<Socket> {
      const before = common.admission.connections;
      const socket = connect({ ...address, noDelay: true }).on('error', () => undefined);
      sockets.push(socket);
      await until(() => common.admission.connections > before);
      return socket;
    },
  };
}

const answerOf = (socket: Duplex, request: string): Promise<string> =>
  text(socket.end(request)).catch(() => '');

bothWays('a client port accepts plaintext only in the modes allow and prefer', async (t) => {
  for (const mode of ['allow', 'prefer', 'require'] as const) {
    const { address } = await open(t, mode);
    assert.equal(await answerOf(client.connect(address), 'get a\r\n'), 'tls get a\r\n');
    if (mode === 'require') {
      assert.doesNotMatch(await answerOf(connect(address), 'get a\r\n'), /plaintext/);
      continue;
    }
    for (const request of ['g', 'get a\r\n', '\x16\x03\x00', 'x'.repeat(300_000)])
      assert.equal(await answerOf(connect(address), request), `plaintext ${request}`);
  }
});

bothWays('a TLS handshake is recognized when it arrives one byte at a time', async (t) => {
  const raw = await (await open(t, 'allow')).pending();
  const write = async (chunk: Buffer): Promise<void> => {
    for (const part of [chunk.subarray(0, 1), chunk.subarray(1, 2), chunk.subarray(2)]) {
      raw.write(part);
      for (let turn = 0; turn < 3; turn++) await new Promise(setImmediate);
    }
  };
  const slow = new Duplex({
    read: () => undefined,
    write: (chunk: Buffer, _, done) => void write(chunk).then(() => done()),
  });
  raw.on('data', (chunk) => slow.push(chunk)).on('end', () => slow.push(null));
  const socket = connectTls({ socket: slow, host, ca: readFileSync(files.ca) });
  await once(socket, 'secureConnect');
  assert.equal(await answerOf(socket, 'a'), 'tls a');
});

bothWays('a silent client becomes a plaintext client, but a stalled handshake is closed', async (t) => {
  const server = await open(t, 'prefer');
  const [silent, stalled] = [await server.pending(), await server.pending()];
  stalled.write('\x16');
  assert.equal(await answerOf(client.connect(server.address), 'a'), 'tls a');
  // The timeout consists of two timers.
  server.expire();
  server.expire();
  await new Promise((resolve) => stalled.resume().once('close', resolve));
  assert.equal(await answerOf(silent, 'late'), 'plaintext late');
});

bothWays('connections that have sent nothing hold a slot, and do not delay a shutdown', async (t) => {
  const server = await open(t, 'allow');
  const [ending, reset] = [await server.pending(), await server.pending()];
  ending.end();
  reset.resetAndDestroy();
  await until(() => server.admission.connections === 0);
  await server.pending();
  await server.stop();
  assert.equal(server.usage()?.plaintext.total, 0);
});

bothWays('open and past clients of each kind are counted', async (t) => {
  const server = await open(t, 'prefer');
  (await server.pending()).write('a');
  for (let i = 0; i < 2; i++) await answerOf(client.connect(server.address), 'a');
  await until(() => server.usage()?.tls.open === 0 && server.usage()?.plaintext.open === 1);
  const { tls, plaintext } = server.usage() ?? assert.fail();
  assert.deepEqual([tls.total, plaintext.total, plaintext.last?.address], [2, 1, host]);
  assert.equal((await open(t, 'require')).usage(), undefined);
});
