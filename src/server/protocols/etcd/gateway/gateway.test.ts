import assert from 'node:assert/strict';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { request as requestHttp, type IncomingMessage } from 'node:http';
import { connect, type ClientHttp2Session } from 'node:http2';
import { request as requestHttps } from 'node:https';
import { connect as connectSocket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import type { Readable } from 'node:stream';
import { json as jsonOf, text as textOf } from 'node:stream/consumers';
import { after, test, type TestContext } from 'node:test';
import { setImmediate as turn } from 'node:timers/promises';
import { silentLogger } from '../../../../base/logger.ts';
import { nodeClock } from '../../../../base/node-clock.ts';
import { GuardedStore } from '#test/support/server/service/access/guarded-store.js';
import { Admission } from '../../../listeners/admission.ts';
import { TlsAcceptor } from '../../../listeners/tls-acceptor.ts';
import { Authority } from '#test/support/common/tls/authority.js';
import { openTls } from '../../../../common/tls/open-tls.ts';
import { bothWays, threadsOfTest } from '#test/support/server/listeners/threads/both-ways.js';
import { HttpHosts } from '../../http/http-hosts.ts';
import { etcdListener } from '../etcd-listener.ts';
import { backendOf, openStore, put } from '#test/support/server/protocols/etcd/etcd.js';
import { GrpcCounts } from '../grpc/grpc-counts.ts';
import { answerJson } from './http-reply.ts';
import { JsonValues } from './json-call.ts';

const folder = mkdtempSync(join(tmpdir(), 'kvraft-test-'));
after(() => rmSync(folder, { recursive: true, force: true }));
const keys = openTls(await (await Authority.create(folder)).issue('server', { hosts: ['127.0.0.1'] }));

/** The HTTP version and TLS setting of the current test. */
let way = { isHttp2: false, withTls: false };

/**
 * Runs a test for both HTTP versions, with and without TLS and a client thread. Clients choose the HTTP
 * version themselves, usually depending on TLS.
 */
function byAnyHttp(name: string, run: (t: TestContext) => Promise<void>): void {
  for (const isHttp2 of [false, true]) {
    for (const withTls of [false, true]) {
      bothWays(`${name}, over HTTP/${isHttp2 ? '2' : '1.1'}${withTls ? ' with TLS' : ''}`, async (t) => {
        way = { isHttp2, withTls };
        await run(t);
      });
    }
  }
}

type Fields = Readonly<Record<string, string>>;

interface Answered {
  readonly status: number;
  readonly body: Readable;
}

/** A client that trusts any certificate, because the responses do not depend on it. */
function clientOf(t: TestContext, port: number) {
  const { isHttp2, withTls } = way;
  const trust = { rejectUnauthorized: false };
  const url = `${withTls ? 'https' : 'http'}://127.0.0.1:${port}`;
  const session: ClientHttp2Session | null = isHttp2 ? connect(url, trust) : null;
  t.after(() => session?.destroy());
  return async (method: string, path: string, body = '', headers: Fields = {}): Promise<Answered> => {
    if (session !== null) {
      const stream = session.request({ ...headers, ':method': method, ':path': path }, { endStream: false });
      stream.end(body);
      const [fields] = (await once(stream, 'response')) as [{ readonly ':status': number }];
      return { status: fields[':status'], body: stream };
    }
    const request = (withTls ? requestHttps : requestHttp)(url + path, { ...trust, method, headers });
    request.end(body);
    const [response] = (await once(request, 'response')) as [IncomingMessage];
    return { status: response.statusCode ?? 0, body: response };
  };
}

async function open(t: TestContext, store = openStore()) {
  const admission = new Admission({ clock: nodeClock, connectionsMax: 100 });
  const counts = new GrpcCounts();
  const common = { clock: nodeClock, logger: silentLogger, admission };
  const tls = way.withTls ? await keys : null;
  const acceptor = tls && new TlsAcceptor({ ...common, tls, wantsCertificate: false });
  const listener = etcdListener({
    ...{ ...common, backend: backendOf(store), port: 0, host: '127.0.0.1', counts },
    tls: acceptor,
    threads: threadsOfTest(nodeClock, tls, acceptor),
    pages: new Map([
      ['/page', { needsName: true, answer: (reply) => answerJson(reply, 200, { is: 'here' }) }],
    ]),
    hosts: new HttpHosts(() => ['kv.example']),
  });
  await listener.start();
  const stop = (): Promise<void> => new Promise((resolve) => listener.stop(resolve));
  t.after(stop);
  const ask = clientOf(t, listener.port);
  const post = async (path: string, body: unknown, headers: Fields = {}) => {
    const answered = await ask('POST', path, typeof body === 'string' ? body : JSON.stringify(body), headers);
    return { status: answered.status, json: (await jsonOf(answered.body)) as Record<string, unknown> };
  };
  return { ask, post, store, stop, admission, counts, port: listener.port };
}

byAnyHttp('calls that require a leader fail without one, and other calls continue', async (t) => {
  const { ask, post, store } = await open(t);
  const needsLeader = { 'grpc-metadata-hasleader': 'true' };
  const watch = async (headers: Fields) => {
    const { body } = await ask('POST', '/v3/watch', '{"create_request":{"key":"YQ=="}}', headers);
    const lines = createInterface({ input: body })[Symbol.asyncIterator]();
    await lines.next();
    return lines;
  };
  const [strict, patient] = [await watch(needsLeader), await watch({})];
  store.service.loseLeader();
  assert.match(String((await strict.next()).value), /"grpc_code":14.*etcdserver: no leader/);
  assert.equal((await strict.next()).done, true);
  const { status, json } = await post('/v3/kv/range', { key: 'YQ==', serializable: true }, needsLeader);
  assert.deepEqual([status, json['message']], [503, 'etcdserver: no leader']);
  store.service.findLeader();
  await put(store, 'a', '1');
  assert.match(String((await patient.next()).value), /"events"/);
});

byAnyHttp('the paths of etcd 3.3 work too', async (t) => {
  const { post } = await open(t);
  assert.deepEqual(await post('/v3beta/auth/status', ''), await post('/v3/auth/status', ''));
});

byAnyHttp("field names, numbers and defaults match etcd's JSON", async (t) => {
  const { post, store } = await open(t);
  const header = { cluster_id: '11', member_id: '1', revision: '1', raft_term: '2' };
  assert.deepEqual(await post('/v3/lease/grant', { TTL: '5', ID: '9007199254740993' }), {
    status: 200,
    json: { header, ID: '9007199254740993', TTL: '5' },
  });
  assert.deepEqual((await post('/v3/lease/grant', { TTL: 5, unknown: 1 })).json, {
    header,
    ID: '2',
    TTL: '5',
  });
  assert.deepEqual((await post('/v3/auth/status', '')).json, {
    header,
    authRevision: String(store.machine.access.version + 1),
  });
  const role = await post('/v3/auth/role/add', { name: 'r' });
  assert.equal(role.status, 200);
  const perm = { permType: 'READWRITE', key: Buffer.from('ä').toString('base64') };
  await post('/v3/auth/role/grant', { name: 'r', perm });
  assert.deepEqual((await post('/v3/auth/role/get', { role: 'r' })).json['perm'], [perm]);
});

byAnyHttp('an invalid request is refused with a reason, in the format that clients expect', async (t) => {
  const { post, ask } = await open(t);
  const faults = [
    ['/v3/lease/grant', { TTL: 'x' }, 400, 3, /int64 field TTL/],
    ['/v3/lease/grant', { ID: 2 ** 64 }, 400, 3, /field ID/],
    ['/v3/lease/grant', '{', 400, 3, /JSON/],
    ['/v3/lease/revoke', { ID: 9 }, 404, 5, /^etcdserver: requested lease not found$/],
    ['/v3/auth/enable', {}, 400, 9, /^etcdserver: root user does not exist$/],
    ['/v3/nothing', {}, 404, 5, /Not Found/],
  ] as const;
  for (const [path, body, status, code, text] of faults) {
    const answer = await post(path, body);
    assert.deepEqual([answer.status, answer.json['code']], [status, code], path);
    assert.match(String(answer.json['error']), text);
    assert.equal(answer.json['message'], answer.json['error']);
  }
  for (const [method, path, status] of [
    ['GET', '/v3/lease/grant', 501],
    ['POST', '/page', 405],
    ['GET', '/', 404],
    ['POST', '/etcdserverpb.Lease/LeaseGrant', 404],
  ] as const) {
    const answered = await ask(method, path);
    assert.equal(answered.status, status, path);
    assert.match(await textOf(answered.body), /Method Not Allowed|Not Found/);
  }
});

byAnyHttp('a stream returns one line per request', async (t) => {
  const { ask, post } = await open(t);
  await post('/v3/lease/grant', { TTL: 7, ID: 1 });
  const body = '{"ID":1}\n{"ID":"404"}';
  const answered = await ask('POST', '/v3/lease/keepalive', body);
  const lines = (await textOf(answered.body)).trim().split('\n');
  const results = lines.map((line) => (JSON.parse(line) as { result: Record<string, unknown> }).result);
  assert.deepEqual(results.map(({ ID, TTL }) => [ID, TTL]).toSorted(), [
    ['1', '7'],
    ['404', undefined],
  ]);
});

byAnyHttp('a cross-site request changes nothing, even with DNS rebinding', async (t) => {
  const { post, store } = await open(t);
  const others = [
    { origin: 'http://evil.example' },
    { 'sec-fetch-site': 'cross-site', 'sec-fetch-mode': 'no-cors' },
  ];
  for (const headers of others)
    assert.equal(
      (await post('/v3/lease/grant', { TTL: 5 }, { 'content-type': 'text/plain', ...headers })).status,
      403,
    );
  assert.equal(store.machine.leaseCount, 0);
});

byAnyHttp('the Authorization header carries the token for pages and methods', async (t) => {
  const { ask, post } = await open(t, new GuardedStore(nodeClock));
  assert.equal((await ask('GET', '/page')).status, 401);
  const { json } = await post('/v3/auth/authenticate', { name: 'ada', password: 'secret' });
  const authorization = String(json['token']);
  assert.deepEqual(await jsonOf((await ask('GET', '/page', '', { authorization })).body), { is: 'here' });
  assert.equal(await textOf((await ask('HEAD', '/page', '', { authorization })).body), '');
  assert.equal((await post('/v3/auth/user/list', {})).status, 400);
  const { users } = (await post('/v3/auth/user/list', {}, { authorization })).json;
  assert.deepEqual(users, ['ada', 'app']);
});

byAnyHttp('a request has the same size limit as over gRPC, and its memory is released', async (t) => {
  const { post, admission } = await open(t);
  const ask = (bytes: number) =>
    post('/v3/kv/range', { key: 'YQ==', range_end: Buffer.alloc(bytes, 'z').toString('base64') });
  const tooLong = { status: 400, message: 'etcdserver: request is too large' };
  const write = (bytes: number) =>
    post('/v3/kv/put', { key: 'YQ==', value: Buffer.alloc(bytes).toString('base64') });
  assert.equal((await ask(1_600_000)).status, 200);
  for (const [send, bytes] of [
    [write, 1_600_000],
    [ask, 2_100_000],
  ] as const) {
    const { status, json } = await send(bytes);
    assert.deepEqual({ status, message: json['message'] }, tooLong, `${bytes} bytes`);
  }
  assert.ok(admission.inFlightBytes < 100_000, `${admission.inFlightBytes} bytes are held`);
});

byAnyHttp(
  'a watch continues after its request ends, until the client disconnects or the server stops',
  async (t) => {
    const { ask, store, stop, counts } = await open(t);
    await put(store, 'a', '1');
    const body = JSON.stringify({ create_request: { key: 'YQ==', start_revision: '2' } });
    const answered = await ask('POST', '/v3/watch', body);
    const lines = createInterface(answered.body)[Symbol.asyncIterator]();
    const next = async (): Promise<Record<string, unknown>> =>
      JSON.parse(String((await lines.next()).value)) as Record<string, unknown>;
    const nextEvents = async (): Promise<unknown> =>
      ((await next())['result'] as { events: { kv: { value: string } }[] }).events.map(({ kv }) => kv.value);
    assert.equal(((await next())['result'] as { created: boolean }).created, true);
    assert.deepEqual(await nextEvents(), ['MQ==']);
    await put(store, 'a', '2');
    assert.deepEqual(await nextEvents(), ['Mg==']);
    const watch = counts.methods.find(({ method }) => method === 'Watch');
    assert.deepEqual([watch?.started, watch?.ended[14]], [1, 0]);
    await stop();
    const error = { grpc_code: 14, http_code: 503, message: 'etcdserver: server stopped' };
    assert.deepEqual(await next(), { error });
    assert.equal(watch?.ended[14], 1);
  },
);

test('a stream of objects is split correctly at any chunk boundary', () => {
  const objects = [{ a: '}{"\\' }, { b: { c: [{}, { d: 1 }] } }, {}];
  const text = objects.map((object) => JSON.stringify(object)).join('\n ');
  for (let at = 0; at <= text.length; at++) {
    const values = new JsonValues();
    const found = [text.slice(0, at), text.slice(at)].flatMap((part) => values.read(Buffer.from(part)));
    assert.deepEqual(
      found.map((each) => JSON.parse(each) as unknown),
      objects,
      `cut at ${at}`,
    );
  }
});

bothWays('a client that half-closes after a call gets a response, unless it requests a lock', async (t) => {
  way = { isHttp2: false, withTls: false };
  const { port, post } = await open(t);
  const answerTo = (path: string, json: object): Promise<string> => {
    const body = JSON.stringify(json);
    const head = `POST ${path} HTTP/1.1\r\nHost: here\r\nContent-Length: ${body.length}\r\n\r\n`;
    return textOf(connectSocket(port, '127.0.0.1').end(head + body));
  };
  assert.match(await answerTo('/v3/kv/put', { key: 'aw==', value: 'dg==' }), /^HTTP\/1.1 200 /);
  assert.match(await answerTo('/v3/kv/range', { key: 'aw==' }), /"value":"dg=="/);
  for (const ID of [1, 2]) await post('/v3/lease/grant', { TTL: 600, ID });
  assert.equal((await post('/v3/lock/lock', { name: 'bA==', lease: 1 })).status, 200);
  assert.equal(await answerTo('/v3/lock/lock', { name: 'bA==', lease: 2 }), '');
});

bothWays(
  'bodies over HTTP/1.1 are counted, wait under pressure, and are refused during an overflow',
  async (t) => {
    way = { isHttp2: false, withTls: false };
    const { post, admission } = await open(t);
    const limit = admission.inFlightBytesMax;
    const body = { key: 'YQ==', value: Buffer.alloc(1_000_000).toString('base64') };
    // A new connection would wait before its protocol is known.
    await Promise.all([1, 2].map(() => post('/v3/kv/range', { key: 'YQ==' })));
    // Requests in flight, which will end the pressure by themselves.
    const work = (bytes: number): void => {
      admission.intake.count(0, 0, bytes);
      admission.adjust(bytes, 0);
    };
    work(limit + 1);
    const waiting = post('/v3/kv/put', body);
    while (admission.inFlightBytes < limit + 100_000) await turn();
    work(limit);
    assert.equal((await post('/v3/kv/put', body)).status, 429);
    assert(admission.inFlightBytes < 2 * limit + 200_000, 'the first body is still in its socket');
    work(-2 * limit - 1);
    assert.equal((await waiting).status, 200);
    while (admission.inFlightBytes > 0) await turn();
  },
);
