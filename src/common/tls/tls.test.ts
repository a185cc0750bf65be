import assert from 'node:assert/strict';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { createServer, type AddressInfo, type Server, type Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, test, type TestContext } from 'node:test';
import { connect, type TLSSocket } from 'node:tls';
import type { Logger } from '../../base/logger.ts';
import { nodeClock } from '../../base/node-clock.ts';
import { Authority, type IssuedFiles } from '#test/support/common/tls/authority.js';
import type { Handshakes } from './handshakes.ts';
import { openTls } from './open-tls.ts';
import type { TlsFiles } from './tls-files.ts';
import { Tls } from './tls.ts';

const host = '127.0.0.1';
const directory = mkdtempSync(join(tmpdir(), 'kvraft-test-'));
after(() => rmSync(directory, { recursive: true, force: true }));
const authority = await Authority.create(directory);
const other = await Authority.create(join(directory, 'other'));
const files = await authority.issue('server', { hosts: [host] });

/** Records all log messages above the debug level. */
class Log implements Logger {
  readonly lines: string[] = [];
  readonly debug = (): void => undefined;
  readonly info = (_fields: object, message: string): void => void this.lines.push(message);
  readonly warn = this.info;
  readonly error = this.info;
}

const greet = (socket: Socket): void => void socket.on('error', () => undefined).end('hello');

/** Starts a server, and returns its port. */
async function listen(t: TestContext, server: Server): Promise<number> {
  server.listen(0, host);
  t.after(() => server.close());
  await once(server, 'listening');
  return (server.address() as AddressInfo).port;
}

const handshakes: Handshakes = {
  clock: nodeClock,
  logger: new Log(),
  wantsCertificate: false,
  begin: () => () => undefined,
};

const serve = (t: TestContext, tls: Tls, options: Partial<Handshakes> = {}): Promise<number> =>
  listen(t, tls.createServer({}, { ...handshakes, ...options }, greet));

/** Connects, and returns the server's response or the error message. */
async function call(port: number, tls: Tls, name = host): Promise<string> {
  const socket = tls.connect({ port, host: name });
  socket.write('a greeting');
  try {
    const [chunk] = (await once(socket, 'data')) as [Buffer];
    return chunk.toString();
  } catch (error) {
    return (error as Error).message;
  }
}

test('an invalid TLS file is reported with its path and the problem', async () => {
  const second = await authority.issue('second');
  const text = join(directory, 'text');
  writeFileSync(text, 'no certificate');
  const twoCas = join(directory, 'two-cas');
  const ca = readFileSync(files.ca, 'latin1');
  writeFileSync(twoCas, `the old one\n${ca}the new one\n${ca}`);
  await openTls({ ca: twoCas });
  const cut = join(directory, 'cut');
  writeFileSync(cut, readFileSync(twoCas).subarray(0, -100));
  const cases: [TlsFiles, RegExp][] = [
    [{ ...files, key: '/nowhere/key' }, /^cannot read the TLS key file: ENOENT.*\/nowhere\/key/],
    [{ ...files, cert: text }, /^the TLS certificate file .*text contains no PEM certificate/],
    [{ ...files, ca: text }, /^the TLS CA file .*text contains no PEM certificate/],
    [{ ...files, ca: cut }, /^the TLS CA file .*cut contains no PEM certificate, or a truncated one/],
    [{ ...files, key: text }, /^the TLS key file .*text contains no unencrypted PEM private key/],
    [
      { ...files, key: second.key },
      /^the TLS key file .*second\.key does not match the certificate in .*server/,
    ],
    [{ ca: files.ca, cert: files.cert }, /^tls\.cert and tls\.key must be set together/],
  ];
  for (const [faulty, message] of cases)
    await assert.rejects(openTls(faulty), { code: 'INVALID_CONFIG', message });
});

test('a client is told why the TLS handshake failed', async (t) => {
  const own = await openTls(files);
  const client = await openTls({ ca: files.ca });
  const port = await serve(t, own);
  assert.equal(await call(port, client), 'hello');
  assert.match(await call(port, await openTls({})), /is not from a trusted CA/);
  assert.match(
    await call(port, client, 'localhost'),
    /is for IP Address:127\.0\.0\.1, not for localhost: issue/,
  );

  const expired = await openTls(await authority.issue('expired', { hosts: [host], expired: true }));
  assert.match(await call(await serve(t, expired), client), /has expired: renew it/);

  const strict = await serve(t, own, { wantsCertificate: true });
  assert.equal(await call(strict, own), 'hello');
  assert.match(await call(strict, client), /requires a client certificate: configure one/);
  const stranger = await openTls({ ...(await other.issue('stranger')), ca: files.ca });
  assert.match(await call(strict, stranger), /the client certificate may be missing or untrusted/);

  assert.match(
    await call(await listen(t, createServer(greet)), client),
    /does not use TLS: configure "tls" on both ends/,
  );
  const mute = createServer((socket) => socket.destroy()).listen(0, host);
  t.after(() => mute.close());
  await once(mute, 'listening');
  assert.match(
    await call((mute.address() as AddressInfo).port, client),
    /is at its connection limit or does not use TLS/,
  );
});

test('a common name that matches the host does not count as a host certificate', async (t) => {
  const named = await openTls(await authority.issue('localhost'));
  assert.match(await call(await serve(t, named), named, 'localhost'), /is for no host, not for local/);

  const own = await openTls(files);
  const members: boolean[] = [];
  const server = own.createServer({}, { ...handshakes, wantsCertificate: true }, (socket) => {
    members.push(own.isOneOf(['localhost', host], socket));
    greet(socket);
  });
  const port = await listen(t, server);
  for (const tls of [named, own]) assert.equal(await call(port, tls), 'hello');
  assert.deepEqual(members, [false, true]);
});

test('TLS session resumption cannot bypass the client certificate check', async (t) => {
  const port = await serve(t, await openTls(files), { wantsCertificate: true });
  const pems = { ca: readFileSync(files.ca), cert: readFileSync(files.cert), key: readFileSync(files.key) };
  for (const maxVersion of ['TLSv1.2', 'TLSv1.3'] as const) {
    let session: Buffer | undefined;
    for (const turn of ['first', 'second']) {
      const socket = connect({ port, host, ...pems, maxVersion, ...(session && { session }) });
      socket.on('session', (given) => (session = given));
      await once(socket, 'secureConnect');
      assert.equal(socket.isSessionReused(), false, `${maxVersion}, ${turn}`);
      socket.resume();
      await once(socket, 'close');
    }
  }
});

test('a refused connection is logged once for each remote address', async () => {
  let nowMs = 0;
  const logger = new Log();
  const clock = { ...nodeClock, monotonicMs: () => (nowMs += 1_000) };
  const server = (await openTls(files)).createServer({}, { ...handshakes, clock, logger }, greet);
  for (const remoteAddress of ['10.0.0.1', '10.0.0.1', '10.0.0.2']) {
    const error = Object.assign(new Error(), { code: 'CERT_HAS_EXPIRED' });
    server.emit('tlsClientError', error, { remoteAddress } as TLSSocket);
  }
  const reason = "the peer's certificate has expired: renew it";
  assert.deepEqual(logger.lines, [
    `refused a TLS connection from 10.0.0.1: ${reason}`,
    `refused a TLS connection from 10.0.0.2: ${reason}`,
  ]);
});

test('a warning is logged daily when the local certificate is about to expire or has expired', async () => {
  const dayMs = 86_400_000;
  // The certificate has 28 of its 30 days left.
  const old = await authority.issue('old');
  const startMs = nodeClock.wallMs() + 1_000;
  const log = new Log();
  let nowMs = 0;
  const tls = new Tls(old, { ...nodeClock, monotonicMs: () => nowMs, wallMs: () => startMs + nowMs }, log);
  for (; nowMs < 30 * dayMs; nowMs += dayMs / 2) {
    const leftMs = (tls.expiresAtMs ?? 0) - startMs;
    assert.ok(leftMs > 27 * dayMs && leftMs < 28 * dayMs);
  }
  const warnings = log.lines.map((line) => /expires soon|has expired/.exec(line)?.[0]);
  assert.deepEqual(warnings, [
    ...new Array<string>(3).fill('expires soon'),
    ...new Array<string>(2).fill('has expired'),
  ]);
});

test('new connections use renewed files, but not invalid ones', async (t) => {
  let nowMs = 0;
  const log = new Log();
  const tls = new Tls(files, { ...nodeClock, monotonicMs: () => nowMs }, log);
  const port = await serve(t, tls);
  const client = await openTls({ ca: files.ca });
  const serial = async (): Promise<string> => {
    nowMs += 1_000;
    const socket = client.connect({ port, host }) as TLSSocket;
    await once(socket, 'secureConnect');
    const { serialNumber } = socket.getPeerCertificate();
    socket.destroy();
    return serialNumber;
  };
  const first = await serial();

  const renewed: IssuedFiles = await authority.issue('renewed', { hosts: [host] });
  writeFileSync(files.cert, readFileSync(renewed.cert).subarray(0, 100));
  assert.equal(await serial(), first);
  writeFileSync(files.cert, readFileSync(renewed.cert));
  assert.equal(await serial(), first);
  assert.equal(await serial(), first);
  writeFileSync(files.key, readFileSync(renewed.key));
  assert.notEqual(await serial(), first);

  const [half, mismatch, taken, ...rest] = log.lines;
  assert.match(
    half ?? '',
    /are invalid, keeping the previous ones: the TLS certificate file .* contains no PEM certificate/,
  );
  assert.match(
    mismatch ?? '',
    /are invalid, keeping the previous ones: the TLS key file .* does not match the certificate/,
  );
  assert.match(taken ?? '', /new connections use them/);
  assert.deepEqual(rest, []);
});
