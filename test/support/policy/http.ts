import assert from 'node:assert/strict';
import { Agent, request } from 'node:http';
import {
  entry,
  DELTA,
  LISTS,
  READS,
  STORES,
  verdictOf,
  withoutTimes,
  type Entry,
  type Fixture,
  type Protocol,
  type Reply,
} from './entry.ts';

export interface HttpResponse {
  readonly status: number;
  readonly body: string;
}

/** Sends all requests over one socket. */
export class HttpConnection {
  readonly #agent = new Agent({ keepAlive: true, maxSockets: 1 });
  readonly #port: number;
  authorization: string | null;

  constructor(port: number, authorization: string | null) {
    this.#port = port;
    this.authorization = authorization;
  }

  /** Sends a request. A successful stream is closed once its text matches `enough`. */
  exchange(method: string, path: string, body?: string | object, enough?: RegExp): Promise<HttpResponse> {
    const headers = {
      ...(this.authorization !== null && { authorization: this.authorization }),
      ...(typeof body === 'object' && { 'content-type': 'application/json' }),
    };
    const options = { host: '127.0.0.1', port: this.#port, agent: this.#agent, method, path, headers };
    return new Promise((resolve, reject) => {
      const sent = request(options, (response) => {
        let text = '';
        const finish = (): void => resolve({ status: response.statusCode ?? 0, body: text });
        response.setEncoding('latin1').on('end', finish).on('error', reject);
        response.on('data', (chunk: string) => {
          text += chunk;
          if (response.statusCode !== 200 || enough?.test(text) !== true) return;
          finish();
          sent.destroy();
        });
      });
      sent.on('error', reject).end(typeof body === 'object' ? JSON.stringify(body) : body);
    });
  }

  async send(...parts: Parameters<HttpConnection['exchange']>): Promise<Reply> {
    const { status, body } = await this.exchange(...parts);
    const text = `${status} ${body.replaceAll('%2F', '/')}`;
    // A change stream reports a denial as an event.
    if (status < 400 && !body.includes('event: lost')) return { verdict: 'ok', text };
    // The response to HEAD has no body.
    const byStatus: Readonly<Record<number, string>> = {
      401: 'UNAUTHENTICATED',
      403: 'PERMISSION_DENIED',
      429: 'QUOTA_EXCEEDED',
    };
    const code = /"code":"(\w+)"/.exec(body)?.[1] ?? byStatus[status] ?? '';
    return { verdict: verdictOf(code, status === 429), text };
  }

  [Symbol.dispose](): void {
    this.#agent.destroy();
  }
}

type Request = (fixture: Fixture) => Parameters<HttpConnection['exchange']>;
type Row = Entry<HttpConnection>;

const route = (needs: Row['needs'], traits: Row['traits'], parts: Request): Row =>
  entry(needs, traits, (http, fixture) => http.send(...parts(fixture)));
const page = (needs: Row['needs'], path: string): Row => route(needs, ['totals'], () => ['GET', path]);
const holders = (what: string): Row => route('login', [], () => ['GET', `/v1/cluster/holders?what=${what}`]);
const access = (change: (fixture: Fixture) => object, ...traits: Row['traits']): Row =>
  route('admin', traits, (f) => ['POST', '/v1/access', change(f)]);
/** Removes something that does not exist. */
const removal = (change: (fixture: Fixture) => object): Row => ({ ...access(change), passes: /^404 / });
const batch = (needs: Row['needs'], traits: Row['traits'], op: (fixture: Fixture) => object): Row =>
  route(needs, traits, (f) => ['POST', '/v1/batch', { operations: [{ key: f.key, ...op(f) }] }]);

/** The policy matrix checks these routes against the server's OpenAPI document. */
const entries: Readonly<Record<string, Row>> = {
  'GET /livez': page('nothing', '/livez'),
  'GET /readyz': page('nothing', '/readyz'),
  'GET /health': page('nothing', '/health'),
  'GET /': page('nothing', '/'),
  'GET /console/{file}': page('nothing', '/console/main.js'),
  'GET /lab': page('nothing', '/lab'),
  'GET /v1/openapi.json': page('nothing', '/v1/openapi.json'),
  'GET /v1/me': page('nothing', '/v1/me'),
  'POST /v1/login': route('nothing', [], ({ login }) => [
    'POST',
    '/v1/login',
    { user: login.user, password: login.secret },
  ]),
  'POST /v1/logout': route('nothing', [], () => ['POST', '/v1/logout']),
  'GET /metrics': page('login', '/metrics'),
  'GET /status': page('login', '/status'),
  'GET /v1/limits': page('login', '/v1/limits'),
  'GET /v1/cluster': page('login', '/v1/cluster'),
  'GET /v1/cluster/series': page('login', '/v1/cluster/series'),
  'GET /v1/cluster/slow': page('login', '/v1/cluster/slow'),
  'GET /v1/cluster/top': page('login', '/v1/cluster/top'),
  'GET /v1/cluster/holders': holders('locks'),
  'GET /v1/cluster/holders, Redis locks': holders('redis-locks'),
  'GET /v1/cluster/holders, leases': holders('leases'),
  'GET /v1/cluster/holders, sessions': page('login', '/v1/cluster/holders?what=sessions'),
  'GET /v1/cluster/holders, clients': page('login', '/v1/cluster/holders?what=clients'),
  'GET /v1/cluster/usage': entry('login', LISTS, async (http, f) =>
    withoutTimes(await http.send('GET', `/v1/cluster/usage?prefix=${f.prefix}`)),
  ),
  'GET /v1/cluster/disks': page('login', '/v1/cluster/disks'),
  'POST /v1/cluster/compact': route('admin', ['alone', 'totals'], () => [
    'POST',
    '/v1/cluster/compact',
    { version: 0 },
  ]),
  'POST /v1/cluster/members': route('admin', ['alone'], () => [
    'POST',
    '/v1/cluster/members',
    { change: 'transfer', id: 0 },
  ]),
  'GET /v1/access': route('login', [], () => ['GET', '/v1/access']),
  'GET /v1/access, stale': route('login', [], () => ['GET', '/v1/access?consistency=stale']),
  'POST /v1/access': access((f) => ({ op: 'set-user', user: f.scratch, roles: [] })),
  'POST /v1/access, password': access((f) => ({ op: 'set-user', user: f.scratch, password: 'another' })),
  'POST /v1/access, remove-user': access((f) => ({ op: 'remove-user', user: f.scratch })),
  'POST /v1/access, set-role': access((f) => ({ op: 'set-role', role: f.scratch })),
  'POST /v1/access, remove-role': access((f) => ({ op: 'remove-role', role: f.scratch })),
  'POST /v1/access, create-token': access((f) => ({ op: 'create-token', user: f.scratch })),
  'POST /v1/access, remove-token': removal(() => ({ op: 'remove-token', id: 'unknown' })),
  'POST /v1/access, set-quota': access((f) => ({ op: 'set-quota', prefix: f.scratch, keys: 1 })),
  'POST /v1/access, remove-quota': removal((f) => ({ op: 'remove-quota', prefix: f.scratch })),
  'POST /v1/access, enable': access(() => ({ op: 'enable' })),
  'POST /v1/access, disable': access(() => ({ op: 'disable' }), 'alone'),
  'GET /v1/keys/{key}': route('read', READS, (f) => ['GET', `/v1/keys/${f.key}`]),
  'GET /v1/keys/{key}, HEAD': route('read', ['key'], (f) => ['HEAD', `/v1/keys/${f.key}`]),
  'GET /v1/keys/{key}, stale': route('read', READS, (f) => [
    'GET',
    `/v1/keys/?key=${f.key}&consistency=stale`,
  ]),
  'PUT /v1/keys/{key}': route('write', STORES, (f) => ['PUT', `/v1/keys/${f.key}`, f.value]),
  'DELETE /v1/keys/{key}': route('write', ['key'], (f) => ['DELETE', `/v1/keys/${f.key}`]),
  'PATCH /v1/keys/{key}': route('write', [...STORES, ...READS], (f) => [
    'PATCH',
    `/v1/keys/${f.key}?op=getset`,
    f.value,
  ]),
  'PATCH /v1/keys/{key}, increment': route('write', ['key', 'grows'], (f) => [
    'PATCH',
    `/v1/keys/${f.key}?op=increment&by=${DELTA}`,
  ]),
  'PATCH /v1/keys/{key}, touch': route('write', READS, (f) => [
    'PATCH',
    `/v1/keys/${f.key}?op=touch&ttl=never`,
  ]),
  'GET /v1/history/{key}': route('read', ['key'], (f) => ['GET', `/v1/history/${f.key}`]),
  'GET /v1/keys': route('some', LISTS, (f) => ['GET', `/v1/keys?prefix=${f.prefix}&details=true&limit=3`]),
  'GET /v1/keys, folders': route('some', LISTS, (f) => [
    'GET',
    `/v1/keys?prefix=${f.prefix}&delimiter=/&limit=3`,
  ]),
  'GET /v1/keys, counted folders': route('some', LISTS, (f) => [
    'GET',
    `/v1/keys?prefix=${f.prefix}&separators=/:&countMax=5&exact=true&limit=3`,
  ]),
  'GET /v1/keys, count': route('some', ['key', 'filtered'], (f) => [
    'GET',
    `/v1/keys?prefix=${f.prefix}&count=true`,
  ]),
  'DELETE /v1/keys': route('write', ['key'], (f) => ['DELETE', `/v1/keys?prefix=${f.prefix}`]),
  'GET /v1/changes': route('read', ['key', 'shows-key'], (f) => [
    'GET',
    `/v1/changes?prefix=${f.prefix}&from=${f.version}`,
    undefined,
    /data: .*"key".*\n/,
  ]),
  'POST /v1/batch': batch('write', STORES, ({ value }) => ({ op: 'put', value })),
  'POST /v1/batch, delete': batch('write', ['key'], () => ({ op: 'delete' })),
  'POST /v1/batch, check': batch('read', ['key'], ({ version }) => ({ op: 'check', version })),
  'POST /v1/locks/{name}': route('write', [...STORES, 'absent'], ({ key, value }) => [
    'POST',
    `/v1/locks/${key}`,
    { ttl: '1h', value },
  ]),
  'PUT /v1/locks/{name}': route('write', ['lease'], (f) => ['PUT', `/v1/locks/${f.key}?token=${f.version}`]),
  'DELETE /v1/locks/{name}': route('write', ['key', 'lease'], (f) => [
    'DELETE',
    `/v1/locks/${f.key}?token=${f.version}`,
  ]),
  'POST /v1/leases': route('some', [], () => ['POST', '/v1/leases', { ttl: '1h' }]),
  'PUT /v1/leases/{lease}': route('write', ['lease'], (f) => ['PUT', `/v1/leases/${f.lease}`]),
  'DELETE /v1/leases/{lease}': route('write', ['lease'], (f) => ['DELETE', `/v1/leases/${f.lease}`]),
};

export const http: Protocol<HttpConnection> = {
  name: 'HTTP',
  family: 'http',
  entries,
  async connect({ HttpPort }, credentials) {
    if (credentials === null) return new HttpConnection(HttpPort, null);
    const connection = new HttpConnection(
      HttpPort,
      `Basic ${btoa(`${credentials.user}:${credentials.secret}`)}`,
    );
    assert.ok((await connection.send('GET', '/v1/me')).text.includes(credentials.user));
    return connection;
  },
};
