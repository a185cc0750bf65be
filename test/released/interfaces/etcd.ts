/** The etcd API. The JSON gateway shows the behavior of each method, and a few gRPC calls show the framing. */
import { once } from 'node:events';
import { connect, type IncomingHttpHeaders } from 'node:http2';
import { buffer } from 'node:stream/consumers';
import { gzipSync } from 'node:zlib';
import { WebSocket } from 'ws';
import { ask, metricsOf } from './http.ts';
import { fieldsOf, shapeOf, type Interface } from './interface.ts';
import { roundTime, Versions } from './versions.ts';

export interface GatewayCall {
  readonly path: string;
  /** The JSON request; without one, the call is a GET. */
  readonly body?: object;
  /** Send the token of the last login. */
  readonly withToken?: true;
  /** Send the request over a WebSocket, and read one response. */
  readonly webSocket?: true;
  /** For a stream: disconnect after this many responses. */
  readonly responses?: number;
  /** Compare only the names of the JSON fields. */
  readonly compare?: 'fields';
}

export const base64 = (text: string): string => Buffer.from(text).toString('base64');

export const call = (method: string, body: object = {}, more: Partial<GatewayCall> = {}): GatewayCall => ({
  path: `/v3/${method}`,
  body,
  ...more,
});

const [a, b, c, z] = ['a', 'b', 'c', 'z'].map(base64);
const [one, two] = ['one', 'two'].map(base64);
const all = { key: a, range_end: z };
const fields = { compare: 'fields' } as const;
const LEASE = 1_000;
const LARGEST_ID = String(2n ** 63n - 1n);
/** The key with which `LEASE` holds a lock or leads an election: the name, a slash and the lease ID in hexadecimal. */
const ownerKey = (name: string): string => base64(`${name}/${LEASE.toString(16)}`);
const leader = { name: base64('vote'), key: ownerKey('vote'), rev: '$rev', lease: LEASE };

const calls: readonly GatewayCall[] = [
  call('kv/put', { key: a, value: one }),
  call('kv/range', { key: a }),
  call('kv/put', { key: a, value: two, prev_kv: true }),
  call('kv/put', { key: b, value: one }),
  call('kv/range', { ...all, limit: 1, sort_order: 'DESCEND', sort_target: 'KEY' }),
  call('kv/range', { ...all, keys_only: true, serializable: true }),
  call('kv/range', { ...all, count_only: true }),
  call('kv/range', { key: a, revision: '#1' }),
  call('kv/range', { key: a, revision: 2 ** 50 }),
  call('kv/put', { value: one }),
  call('kv/txn', {
    compare: [{ key: a, target: 'VALUE', result: 'EQUAL', value: two }],
    success: [{ request_put: { key: c, value: one } }, { request_range: { key: c } }],
  }),
  call('kv/txn', {
    compare: [{ key: a, target: 'MOD', result: 'EQUAL', mod_revision: '#1' }],
    failure: [{ request_txn: { success: [{ request_delete_range: { key: c, prev_kv: true } }] } }],
  }),
  call('kv/txn', { success: [{ request_put: { key: c } }, { request_put: { key: c } }] }),
  call('watch', { create_request: { key: a, start_revision: '#3', prev_kv: true } }, { responses: 2 }),
  call('kv/deleterange', { ...all, prev_kv: true }),
  call('lease/grant', { ID: LEASE, TTL: 300 }),
  call('lease/grant', { ID: LEASE, TTL: 300 }),
  call('kv/put', { key: a, value: one, lease: LEASE }),
  call('kv/put', { key: a, value: one, lease: LEASE + 1 }),
  call('kv/range', { key: a }),
  call('lease/keepalive', { ID: LEASE }, { responses: 1 }),
  call('lease/timetolive', { ID: LEASE, keys: true }),
  call('lease/leases', {}, fields),
  call('lock/lock', { name: base64('lock'), lease: LEASE }),
  call('lock/unlock', { key: ownerKey('lock') }),
  call('election/campaign', { name: leader.name, lease: LEASE, value: one }),
  call('election/proclaim', { leader, value: two }),
  call('election/leader', { name: leader.name }),
  call('election/observe', { name: leader.name }, { responses: 1 }),
  call('election/resign', { leader }),
  call('election/leader', { name: leader.name }),
  call('lease/revoke', { ID: LEASE }),
  call('lease/revoke', { ID: LEASE }),
  call('kv/range', { key: a }),
  call('kv/compaction', { revision: '#3' }),
  call('kv/range', { key: a, revision: '#1' }),
  call('cluster/member/list', {}, fields),
  ...['remove', 'promote'].map((change) => call(`cluster/member/${change}`, { ID: 99 })),
  call('maintenance/status', {}, fields),
  call('maintenance/alarm', { action: 'GET' }),
  ...['NOSPACE', 'CORRUPT'].flatMap((alarm) => [
    call('maintenance/alarm', { action: 'ACTIVATE', memberID: 1, alarm }),
    call('maintenance/alarm', { action: 'GET' }),
    call('maintenance/status', {}, fields),
    call('kv/put', { key: a, value: one }),
    call('kv/deleterange', { key: a }),
    call('maintenance/alarm', { action: 'DEACTIVATE', memberID: 1, alarm }),
  ]),
  call('maintenance/hash', {}, fields),
  call('maintenance/defragment'),
  call('maintenance/snapshot', {}, { responses: 1, ...fields }),
  call('maintenance/transfer-leadership', { targetID: 99 }),
  call('watch', { create_request: { key: a } }, { webSocket: true }),
  call('lease/grant', { ID: LARGEST_ID, TTL: 300 }),
  call('lease/revoke', { ID: LARGEST_ID }),
  call('kv/put', { key: base64('k'.repeat(1_900)) }),
  call('kv/put', { key: base64('k'.repeat(8_192)) }),
  { path: '/v3beta/kv/range', body: { key: a } },
  { path: '/version', ...fields },
  { path: '/health' },
  { path: '/livez' },
  { path: '/readyz' },
  { path: '/livez/serializable_read' },
  ...['data_corruption', 'serializable_read', 'linearizable_read', 'non_learner'].map((check) => ({
    path: `/readyz/${check}`,
  })),
  { path: '/readyz?exclude=linearizable_read' },
  { path: '/metrics' },
];

export const etcdGateway: Interface<GatewayCall> = {
  name: 'etcd-gateway',
  users: 'etcd clients',
  requests: () => calls,
  open(subject) {
    const revisions = new Versions();
    /** The values from the server's most recent responses. */
    const last = { rev: '', token: '' };
    return {
      async answer(request) {
        const { path, body, withToken, webSocket, responses, compare } = revisions.fill(request);
        const port = subject.port('etcd');
        if (path === '/metrics') return metricsOf((await ask(port, { path })).body);
        const mask = (json: string): unknown =>
          JSON.parse(json, (name, value: unknown) => maskField(name, value, revisions));
        if (webSocket) return mask(await firstMessage(`ws://127.0.0.1:${port}${path}`, body));
        const response = await fetch(`http://127.0.0.1:${port}${path}`, {
          ...(body && { method: 'POST', body: JSON.stringify(body).replace('$rev', last.rev) }),
          headers: withToken ? { Authorization: last.token } : {},
        });
        const lines = await linesOf(response, responses);
        last.rev = /"rev":"(\d+)"/.exec(lines.join())?.[1] ?? last.rev;
        last.token = /"token":"([^"]+)"/.exec(lines.join())?.[1] ?? last.token;
        const bodies = lines.map((line): unknown => {
          if (!line.startsWith('{')) return line;
          return compare === 'fields' ? fieldsOf(JSON.parse(line)) : mask(line);
        });
        return { status: response.status, bodies };
      },
    };
  },
};

async function firstMessage(url: string, request: unknown): Promise<string> {
  const socket = new WebSocket(url);
  await once(socket, 'open');
  socket.send(JSON.stringify(request));
  const [message] = (await once(socket, 'message')) as [Buffer];
  socket.terminate();
  return message.toString();
}

async function linesOf({ body }: Response, count = Infinity): Promise<string[]> {
  let text = '';
  for await (const chunk of body ?? []) {
    text += Buffer.from(chunk as Uint8Array).toString();
    if (text.split('\n').length > count) break;
  }
  return text.trimEnd().split('\n').slice(0, count);
}

/** etcd's own error texts are part of the protocol, because clients compare them. Other error texts are prose. */
const isEtcdText = (text: unknown): boolean => /^(etcdserver|election): /.test(String(text));

function maskField(name: string, value: unknown, revisions: Versions): unknown {
  if (name === 'header' || name === 'token') return shapeOf(value);
  if (['create_revision', 'mod_revision', 'rev'].includes(name)) return revisions.nameOf(Number(value));
  if (name === 'TTL') return roundTime(Number(value), 100);
  if ((name === 'error' || name === 'message') && typeof value === 'string')
    return isEtcdText(value) ? value : undefined;
  return value;
}

interface GrpcCall {
  readonly path: string;
  /** The protobuf message, in hexadecimal. */
  readonly message: string;
  /** Additional metadata. With `grpc-encoding`, the message is sent compressed with gzip. */
  readonly headers?: Readonly<Record<string, string>>;
}

const GRPC_PREFIX_BYTES = 5;
const HEALTH_CHECK = '/grpc.health.v1.Health/Check';
const RANGE_STREAM = '/etcdserverpb.KV/RangeStream';

export const etcdGrpc: Interface<GrpcCall> = {
  name: 'etcd-grpc',
  users: 'etcd clients',
  requests: () => [
    // Put a = b, count the key, delete it, and put without a key.
    { path: '/etcdserverpb.KV/Put', message: '0a0161120162' },
    { path: '/etcdserverpb.KV/Range', message: '0a01614801' },
    { path: '/etcdserverpb.KV/DeleteRange', message: '0a0161' },
    { path: '/etcdserverpb.KV/Put', message: '' },
    // Grant lease 7 for 100 seconds, renew it, and revoke it twice.
    { path: '/etcdserverpb.Lease/LeaseGrant', message: '08641007' },
    { path: '/etcdserverpb.Lease/LeaseKeepAlive', message: '0807' },
    { path: '/etcdserverpb.Lease/LeaseRevoke', message: '0807' },
    { path: '/etcdserverpb.Lease/LeaseRevoke', message: '0807' },
    { path: '/etcdserverpb.Maintenance/Alarm', message: '' },
    { path: '/v3electionpb.Election/Leader', message: '0a0161' },
    { path: '/etcdserverpb.KV/Unknown', message: '' },
    { path: '/etcdserverpb.KV/Put', message: '0a0161120162', headers: { 'grpc-encoding': 'gzip' } },
    { path: '/etcdserverpb.KV/Range', message: '0a01614801', headers: { hasleader: 'true' } },
    { path: HEALTH_CHECK, message: '' },
    { path: RANGE_STREAM, message: '0a01614801' },
  ],
  open(subject) {
    const session = connect(`http://127.0.0.1:${subject.port('etcd')}`);
    return {
      async answer({ path, message, headers = {} }) {
        const isCompressed = 'grpc-encoding' in headers;
        const plain = Buffer.from(message, 'hex');
        const payload = isCompressed ? gzipSync(plain) : plain;
        const prefix = Buffer.alloc(GRPC_PREFIX_BYTES);
        prefix.writeUInt8(Number(isCompressed));
        prefix.writeUInt32BE(payload.length, 1);
        const stream = session.request({
          ':method': 'POST',
          ':path': path,
          'content-type': 'application/grpc',
          te: 'trailers',
          ...headers,
        });
        const metadata: IncomingHttpHeaders = {};
        for (const event of ['response', 'trailers'])
          stream.on(event, (received: object) => Object.assign(metadata, received));
        stream.end(Buffer.concat([prefix, payload]));
        const [body] = await Promise.all([buffer(stream), once(stream, 'close')]);
        const error = decodeURIComponent(String(metadata['grpc-message']));
        // The response of a range stream is field 1 of each message.
        const start = GRPC_PREFIX_BYTES + (path === RANGE_STREAM ? 2 : 0);
        // Every etcd response starts with field 1, a header of less than 128 bytes whose values vary.
        const headerBytes = path === HEALTH_CHECK ? 0 : 2 + (body[start + 1] ?? 0);
        return {
          status: metadata['grpc-status'],
          ...(isEtcdText(error) && { error }),
          ...(body.length > 0 && { afterHeader: body.toString('hex', start + headerBytes) }),
        };
      },
      close: () => session.close(),
    };
  },
};
