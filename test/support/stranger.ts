/**
 * A client without credentials, which tries every protocol on each port of a test's server, and prints the replies as JSON.
 * Usage: node stranger.ts <host> <port,…> [the CA of a server with TLS]
 */
import { connect as connectHttp2 } from 'node:http2';
import { connect as connectTcp, type Socket } from 'node:net';
import { connect as connectTls } from 'node:tls';
import { connect } from '#dist/client/index.js';
import { messageOf } from '#dist/common/errors.js';
import { askPeerWith } from '#dist/operations/admin/peer-port.js';

export interface Attempt {
  readonly port: number;
  readonly request: string;
  readonly reply: string;
  readonly isServed: boolean;
}

/** A port does not always answer the request of another protocol. */
const TIMEOUT_MS = 2_000;
const SERVED = 'served';

const [host = '', ports = '', ca] = process.argv.slice(2);

const open = (port: number, ALPNProtocols: string[] = []): Socket =>
  ca === undefined
    ? connectTcp(port, host)
    : connectTls({ host, port, ALPNProtocols, rejectUnauthorized: false });

/** Returns all that arrives until the connection ends or is silent. */
const raw = (request: string) => (port: number) =>
  new Promise<string>((resolve) => {
    let reply = '';
    const socket = open(port).setTimeout(TIMEOUT_MS, () => socket.destroy());
    socket.on('data', (chunk: Buffer) => (reply += chunk.toString('latin1')));
    socket.on('error', (error) => (reply ||= messageOf(error))).on('close', () => resolve(reply));
    socket.write(request, 'latin1');
  });

const http = (line: string, body = '') =>
  raw(
    `${line} HTTP/1.1\r\nHost: ${host}\r\nConnection: close\r\nContent-Length: ${body.length}\r\n\r\n${body}`,
  );

/** Reads the key `k`. */
const grpcRange = (port: number) =>
  new Promise<string>((resolve) => {
    const session = connectHttp2(`http://${host}:${port}`, { createConnection: () => open(port, ['h2']) });
    const finish = (reply: string): void => (resolve(reply), session.destroy());
    const onStatus = ({ 'grpc-status': status, 'grpc-message': message }: Record<string, unknown>): void => {
      if (typeof status === 'string') finish(status === '0' ? SERVED : decodeURIComponent(String(message)));
    };
    session.setTimeout(TIMEOUT_MS, () => finish(''));
    session.on('error', () => finish('')).on('close', () => finish(''));
    session
      .request({ ':method': 'POST', ':path': '/etcdserverpb.KV/Range', 'content-type': 'application/grpc' })
      .on('response', onStatus)
      .on('trailers', onStatus)
      .on('error', () => finish(''))
      .resume()
      .end(Buffer.from('\0\0\0\0\x03\x0a\x01k'));
  });

async function rpcGet(port: number): Promise<string> {
  const timeouts = { timeout: TIMEOUT_MS, connectTimeout: TIMEOUT_MS };
  const tls = ca === undefined ? {} : { tls: { ca } };
  await using client = await connect({ servers: [{ host, port }], learnServers: false, ...timeouts, ...tls });
  await client.get('k');
  return SERVED;
}

async function peerStatus(port: number): Promise<string> {
  await askPeerWith({ tls: null, secret: null }, TIMEOUT_MS)({ host, port }, { ask: 'status' });
  return SERVED;
}

const OK = /^HTTP\/1.1 20/;

/** Each request, with the reply of a server that serves it. */
const REQUESTS: Readonly<Record<string, readonly [(port: number) => Promise<string>, RegExp]>> = {
  'Redis FLUSHALL': [raw('FLUSHALL\r\n'), /^\+OK/],
  'Redis HELLO': [raw('HELLO 3\r\n'), /^%/],
  'Redis AUTH': [raw('AUTH default any\r\n'), /^\+OK/],
  'Redis SENTINEL': [raw('SENTINEL MASTERS\r\n'), /^\*/],
  'text get': [raw('getm k\r\n'), /^(VALUE|ERR_NOT_FOUND)/],
  'memcached set': [raw('set k 0 0 1\r\nv\r\n'), /^STORED/],
  'memcached stats': [raw('stats\r\n'), /^STAT/],
  'memcached binary get': [raw(`\x80\0\0\x01${'\0'.repeat(7)}\x01${'\0'.repeat(12)}k`), /^\x81.{6}[^ ]/s],
  'HTTP put': [http('PUT /v1/keys/k', 'v'), OK],
  'HTTP status': [http('GET /v1/cluster'), OK],
  'HTTP metrics': [http('GET /metrics'), OK],
  'etcd JSON': [http('POST /v3/kv/range', '{"key":"aw=="}'), OK],
  'etcd gRPC': [grpcRange, /^served$/],
  RPC: [rpcGet, /^served$/],
  peer: [peerStatus, /^served$/],
};

const attempts = ports.split(',').flatMap((text) =>
  Object.entries(REQUESTS).map(async ([request, [send, served]]): Promise<Attempt> => {
    const reply = await send(Number(text)).catch(messageOf);
    return { port: Number(text), request, reply: reply.slice(0, 1_000), isServed: served.test(reply) };
  }),
);
console.log(JSON.stringify(await Promise.all(attempts)));
