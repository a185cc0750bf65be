import { once } from 'node:events';
import { connect } from 'node:net';
import { assert } from '#dist/base/assert.js';
import { silentLogger } from '#dist/base/logger.js';
import { nodeClock } from '#dist/base/node-clock.js';
import type { Prng } from '#dist/base/prng.js';
import { GuardedStore } from '../support/server/service/access/guarded-store.ts';
import { Admission } from '#dist/server/listeners/admission.js';
import { HttpHosts } from '#dist/server/protocols/http/http-hosts.js';
import { HttpListener } from '#dist/server/protocols/http/http-listener.js';
import { LoginCookie } from '#dist/server/protocols/http/http-login-cookie.js';
import { requestSettings } from '#dist/server/service/effective-settings.js';
import { mutate, pick, pickWeighted, chunks, repeat } from './choices.ts';
import type { FuzzProtocol } from './fuzz.ts';

const patienceMs = 10_000;

/** The initial keys. The user `app` can write keys with the prefix `app/`, and read those with `config/`. */
const seeds = { 'config/a': 'may-read', 'secrets/a': 'may-not-see' } as const;

const keys = [
  'app/a',
  'app%2Fb',
  'config/a',
  'secrets/a',
  'secrets%2fa',
  '',
  '%',
  '%zz',
  '%00',
  'é',
  '..',
  'k'.repeat(251),
];
const numbers = [
  '0',
  '1',
  '2',
  '7',
  '-1',
  '1e3',
  '9007199254740993',
  '99999999999999999999',
  '',
  'x',
  '5s',
  'never',
];
const names = [
  'prefix',
  'start',
  'limit',
  'consistency',
  'details',
  'values',
  'delimiter',
  'separators',
  'only',
  'countMax',
  'exact',
  'count',
  'op',
  'by',
  'ttl',
  'lease',
  'token',
  'from',
];
const words = [
  'true',
  'text',
  'base64',
  'stale',
  'increment',
  'touch',
  'getset',
  'folders',
  '/',
  '%2F',
  ...keys,
  ...numbers,
];
const paths = [
  'keys/',
  'keys',
  'batch',
  'locks/',
  'leases/',
  'leases',
  'changes',
  'login',
  'logout',
  'me',
  'openapi.json',
  '',
];
const methods = ['GET', 'HEAD', 'PUT', 'POST', 'PATCH', 'DELETE'] as const;
const noise = ['"', '{', '}', '[', ']', ',', ':', 'null', '%', '&', '=', '\r\n', '\0', '\xff', '0', ';'];

const basic = (password: string): string => `Basic ${Buffer.from(`app:${password}`).toString('base64')}`;
const fields = [
  'If-Match: *',
  'If-Match: "1", W/"2"',
  'If-None-Match: *',
  'Kvraft-Fence: app%2Fa;1',
  'Kvraft-Fence: ;',
  'Last-Event-ID: 1-4',
  'Cookie: kvraft-a1b2c3d4e5f6=kvraft_a; kvraft=kvraft_a; kvraft=',
  'Origin: http://evil.example',
  'Sec-Fetch-Site: cross-site',
  'Content-Encoding: gzip',
] as const;

/** Generates a request body of one of the usual shapes, valid or not. */
function json(prng: Prng, depth = 0): unknown {
  const key = (): string => pick(prng, keys);
  return pickWeighted(prng, [
    [depth < 3 ? 4 : 0, () => ({ operations: repeat(prng.below(4), () => json(prng, depth + 1)) })],
    [4, () => ({ op: 'put', key: key(), value: pick(prng, words), ttl: pick(prng, numbers) })],
    [2, () => ({ op: 'put', key: key(), base64: pick(prng, words), ifVersion: prng.below(3) })],
    [2, () => ({ op: pick(prng, ['append', 'delete', 'swap']), key: key(), value: 'x' })],
    [2, () => ({ op: 'check', key: key(), version: prng.chance(0.5) ? null : prng.below(3) })],
    [2, () => ({ ttl: pick(prng, numbers), wait: 0.001, value: pick(prng, words) })],
    [1, () => ({ user: 'app', password: pick(prng, ['pässword', 'guess']) })],
    [1, () => pick(prng, [null, 1, '', [], {}, true, JSON.parse('{"__proto__":{"op":"put"}}') as object])],
  ])();
}

function request(prng: Prng): string {
  const query = repeat(prng.below(4), () => `${pick(prng, names)}=${pick(prng, words)}`).join('&');
  const path = `/v1/${pick(prng, paths)}${prng.chance(0.7) ? pick(prng, keys) : ''}`;
  const target = Buffer.from(`${path}${query === '' ? '' : `?${query}`}`).toString('latin1');
  const text = Buffer.from(JSON.stringify(json(prng))).toString('latin1');
  const body = prng.chance(0.2) ? mutate(prng, text, noise) : text;
  const head = [
    `${pick(prng, methods)} ${prng.chance(0.1) ? mutate(prng, target, noise) : target} HTTP/1.1`,
    'Host: localhost',
    `Content-Type: ${prng.chance(0.9) ? 'application/json' : 'text/plain'}`,
    `Content-Length: ${body.length}`,
    ...(prng.chance(0.8) ? [`Authorization: ${basic(prng.chance(0.9) ? 'pässword' : 'guess')}`] : []),
    ...repeat(prng.below(3), () => pick(prng, fields)),
  ];
  return `${head.join('\r\n')}\r\n\r\n${body}`;
}

/** A server that requires authentication. */
class Bench {
  readonly store = new GuardedStore(nodeClock);
  readonly listener: HttpListener;

  constructor() {
    const { store } = this;
    this.listener = new HttpListener({
      ...{ service: store.service, clock: nodeClock, logger: silentLogger },
      cookie: new LoginCookie(() => 'a1b2c3d4e5f60718'),
      admission: new Admission({ clock: nodeClock }),
      ...{ port: 0, host: '127.0.0.1', routes: [] },
      settings: requestSettings({ valueBytesMax: 1_000, requestTimeoutMs: patienceMs }),
      hosts: new HttpHosts(() => []),
    });
  }

  async start(): Promise<void> {
    await this.listener.start();
    const ops = Object.entries(seeds).map(
      ([key, value]) =>
        ({ op: 'set', key, value: Buffer.from(value), flags: 0, ttlMs: 0, when: 'always' }) as const,
    );
    await new Promise<void>((resolve) => this.store.service.write(ops, Infinity, () => resolve()));
  }
}

let bench: Promise<Bench> | null = null;

async function started(): Promise<Bench> {
  const made = new Bench();
  await made.start();
  return made;
}

/** Sends the input and returns everything received until the server closes or starts an event stream. */
async function exchange(port: number, input: Iterable<Buffer>): Promise<string> {
  const socket = connect({ port, host: '127.0.0.1', allowHalfOpen: true, noDelay: true });
  const patience = nodeClock.setTimer(patienceMs, () =>
    socket.destroy(new Error('the server did not respond')),
  );
  let received = '';
  socket.on('data', (chunk) => {
    received += chunk.toString('latin1');
    if (received.includes('text/event-stream')) socket.destroy();
  });
  // The server may close the connection while the client is still sending.
  let failure: Error | null = null;
  socket.on('error', (error: NodeJS.ErrnoException) => {
    if (error.code !== 'ECONNRESET' && error.code !== 'EPIPE') failure = error;
  });
  const closed = once(socket, 'close').catch(() => undefined);
  socket.on('end', () => socket.end());
  for (const chunk of input) socket.write(chunk);
  socket.end();
  await closed;
  patience.cancel();
  if (failure !== null) throw failure as Error;
  return received;
}

export const httpProtocol: FuzzProtocol = {
  name: 'http',
  about: 'HTTP with authentication: every request is answered, and no user exceeds their permissions',
  async run(prng: Prng): Promise<void> {
    bench ??= started();
    const { store, listener } = await bench;
    const input = repeat(1 + prng.below(5), () => request(prng)).join('');
    const received = await exchange(listener.port, chunks(prng, Buffer.from(input, 'latin1')));
    const quotedInput = JSON.stringify(input);
    assert(received === '' || received.startsWith('HTTP/1.1 '), `no valid response to ${quotedInput}`);
    assert(
      !received.includes('"code":"INTERNAL"'),
      `internal error in the response ${received} to ${quotedInput}`,
    );
    assert(!received.includes(seeds['secrets/a']), `a forbidden value was returned for ${quotedInput}`);
    for (const [key, value] of Object.entries(seeds))
      assert(store.valueOf(key) === value, `${key} was changed by ${quotedInput}`);
    const { entries } = store.machine.range({ start: '', end: null, limit: 1_000, bytesMax: Infinity });
    const others = entries.filter(({ key }) => !key.startsWith('app/') && !Object.hasOwn(seeds, key));
    assert(others.length === 0, `${others[0]?.key} was created by ${quotedInput}`);
  },
  async close(): Promise<void> {
    const running = await bench;
    bench = null;
    await new Promise<void>((resolve) => (running === null ? resolve() : running.listener.stop(resolve)));
  },
};
