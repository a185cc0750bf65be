import type { GuardedStore } from '../../service/access/guarded-store.ts';
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import type { TestContext } from 'node:test';
import type { Clock } from '#dist/base/clock.js';
import { silentLogger } from '#dist/base/logger.js';
import { nodeClock } from '#dist/base/node-clock.js';
import { Admission } from '#dist/server/listeners/admission.js';
import { HttpHosts } from '#dist/server/protocols/http/http-hosts.js';
import { HttpListener } from '#dist/server/protocols/http/http-listener.js';
import { LoginCookie } from '#dist/server/protocols/http/http-login-cookie.js';
import { route } from '#dist/server/protocols/http/http-route.js';
import { requestSettings } from '#dist/server/service/effective-settings.js';
import { threadsOfTest } from '../../listeners/threads/both-ways.ts';
import { MachineService } from '../../service/machine-service.ts';
import { ManualClock } from '../text/connection.ts';

interface Options {
  readonly clock?: Clock;
  readonly receiveMsMax?: number;
  readonly connectionsMax?: number;
  readonly inFlightBytesMax?: number;
  /** A store that requires authentication. By default, the server has no users. */
  readonly store?: GuardedStore;
  /** If true, the service responds only when the test triggers it. */
  readonly silent?: boolean;
  readonly clusterId?: string;
}

interface Running {
  readonly listener: HttpListener;
  readonly service: MachineService;
  readonly admission: Admission;
  /** Sends a request. The path is used as is, without encoding. */
  readonly ask: (method: string, path: string, init?: RequestInit) => Promise<Response>;
}

export async function start(t: TestContext, options: Options = {}): Promise<Running> {
  const {
    clock = nodeClock,
    connectionsMax = 100,
    inFlightBytesMax,
    receiveMsMax,
    silent = false,
    store,
    clusterId = 'a1b2c3d4e5f60718',
  } = options;
  const service = new MachineService(clock);
  if (!silent) service.onRequest = () => void setImmediate(() => service.finishOne());
  const admission = new Admission({
    clock,
    connectionsMax,
    ...(inFlightBytesMax === undefined ? {} : { inFlightBytesMax }),
  });
  const listener = new HttpListener({
    service: store?.service ?? service,
    cookie: new LoginCookie(() => clusterId),
    clock,
    logger: silentLogger,
    admission,
    threads: threadsOfTest(clock),
    port: 0,
    host: '127.0.0.1',
    settings: requestSettings(),
    hosts: new HttpHosts(() => ['kv-0.example.org']),
    routes: [
      route({
        name: 'page',
        method: 'GET',
        path: '/page',
        about: 'A page',
        needs: 'name',
        isForAnyHost: true,
        answers: { 200: { about: 'it' } },
        answer: (exchange) => exchange.answerJson({ page: 1 }),
      }),
    ],
    ...(receiveMsMax !== undefined && { receiveMsMax }),
  });
  await listener.start();
  t.after(
    () =>
      new Promise<void>((resolve) => {
        listener.stop(resolve);
        if (clock instanceof ManualClock) clock.advance(100_000);
      }),
  );
  const ask = (method: string, path: string, init: RequestInit = {}): Promise<Response> =>
    fetch(`http://127.0.0.1:${listener.port}${path}`, { method, ...init });
  return { listener, service, admission, ask };
}

/** A client that writes raw HTTP to a socket. */
export class RawClient {
  readonly socket: Socket;
  received = '';
  readonly closed: Promise<void>;

  constructor(port: number) {
    this.socket = connect({ port, host: '127.0.0.1' });
    this.socket.setEncoding('latin1');
    this.socket.on('data', (text) => (this.received += String(text)));
    this.socket.on('error', () => undefined);
    this.closed = new Promise((resolve) => this.socket.once('close', () => resolve()));
  }

  send(text: string): void {
    this.socket.write(text, 'latin1');
  }

  async expect(pattern: RegExp): Promise<void> {
    while (!pattern.test(this.received)) {
      assert.ok(!this.socket.closed, `closed after: ${this.received}`);
      await Promise.race([once(this.socket, 'data'), this.closed]);
    }
  }
}

export const head = (method: string, path: string, ...headers: string[]): string =>
  [`${method} ${path} HTTP/1.1`, 'Host: here', ...headers, '', ''].join('\r\n');

/** Sets all keys to the same value. */
export function fill(service: MachineService, keys: readonly string[], value = Buffer.from('v')): void {
  const ops = keys.map((key) => ({ op: 'set', key, value, flags: 0, ttlMs: 0, when: 'always' }) as const);
  service.write(ops, 0, () => undefined);
  service.finishOne();
}
