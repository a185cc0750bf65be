import { once } from 'node:events';
import { mkdirSync, mkdtempSync, readFileSync, writeFileSync } from 'node:fs';
import { createServer, type IncomingMessage, type RequestListener, type Server } from 'node:http';
import { createServer as createTlsServer } from 'node:https';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { Program } from '../../support/command.ts';
import { Authority, type IssuedFiles } from '../../support/common/tls/authority.ts';
import { executableOf } from '../../support/processes.ts';
import { setOf, type Interface } from './interface.ts';

/** `$s3`, `$other`, `$tls` and `$proxy` in a value stand for the ports of these mocks. */
type Variables = Readonly<Record<string, string>>;

interface Request {
  readonly variables: Variables;
  /** By default, the command lists the bucket `bucket`. */
  readonly command?: string;
}

const TIMEOUT_MS = 120_000;

/** All requests stay on this machine, even if a build ignores the endpoint. */
const LOCAL: Variables = {
  AWS_ENDPOINT_URL: 'http://127.0.0.1:$s3',
  AWS_EC2_METADATA_DISABLED: 'true',
  HTTPS_PROXY: 'http://127.0.0.1:$proxy',
};

const KEYS = { AWS_ACCESS_KEY_ID: 'variable', AWS_SECRET_ACCESS_KEY: 'secret' };
const TLS = { ...KEYS, AWS_ENDPOINT_URL: 'https://127.0.0.1:$tls', AWS_MAX_ATTEMPTS: '1' };
const PROXY = { ...KEYS, HTTP_PROXY: 'http://127.0.0.1:$proxy' };
const NAMED = { ...PROXY, AWS_ENDPOINT_URL: 'http://localhost:$s3' };

const profile = (name: string, key: string): string =>
  `[${name}]\naws_access_key_id = ${key}\naws_secret_access_key = secret\n`;

/** The files in the home directory, which is also the working directory. */
const FILES = {
  '.aws/credentials': profile('default', 'home') + profile('named', 'profile'),
  '.aws/config': '[profile named]\nregion = ap-south-1\n',
  credentials: profile('default', 'file'),
  config: '[default]\nregion = sa-east-1\n',
};

const requests: readonly Request[] = [
  ...[
    {},
    { AWS_PROFILE: 'named' },
    { AWS_SHARED_CREDENTIALS_FILE: 'credentials', AWS_CONFIG_FILE: 'config' },
    { ...KEYS, AWS_SESSION_TOKEN: 'session', AWS_DEFAULT_REGION: 'eu-north-1' },
    { ...KEYS, AWS_REGION: 'eu-west-1', AWS_DEFAULT_REGION: 'eu-north-1' },
    { ...KEYS, AWS_ENDPOINT_URL_S3: 'http://127.0.0.1:$other' },
    { ...TLS, NO_PROXY: '127.0.0.1' },
    { ...TLS, NO_PROXY: '127.0.0.1', AWS_CA_BUNDLE: 'ca.pem' },
    { ...TLS, NO_PROXY: '127.0.0.1', NODE_EXTRA_CA_CERTS: 'ca.pem' },
    { ...TLS, AWS_CA_BUNDLE: 'ca.pem' },
    { ...TLS, AWS_CA_BUNDLE: 'ca.pem', https_proxy: 'http://ada:secret@127.0.0.1:$proxy' },
    PROXY,
    { ...PROXY, http_proxy: 'ada:secret@127.0.0.1:$proxy' },
    { ...PROXY, NO_PROXY: 'localhost, 127.0.0.1' },
    { ...PROXY, no_proxy: '127.0.0.1:$s3' },
    NAMED,
    { ...NAMED, KVRAFT_S3_PATH_STYLE: 'false' },
  ].map((variables) => ({ variables })),
  { variables: { ...KEYS, AWS_MAX_ATTEMPTS: '2' }, command: 'backup --verify s3://busy/backup.kvb' },
  ...['5MiB', '1'].map((size) => ({
    variables: { ...KEYS, KVRAFT_S3_PART_SIZE: size },
    command: 'backup s3://bucket/backup.kvb',
  })),
];

/** Where the requests for a backup location go, and how they are signed. */
export const s3Variables: Interface<Request> = {
  name: 's3-variables',
  users: 'services that back up to S3',
  requests: () => requests,
  async open(subject) {
    const cwd = mkdtempSync(join(subject.cluster.folder, 's3-'));
    mkdirSync(join(cwd, '.aws'));
    for (const [name, text] of Object.entries(FILES)) writeFileSync(join(cwd, name), text);
    const authority = await Authority.create(cwd);
    const mocks = await startMocks(await authority.issue('s3', { hosts: ['127.0.0.1'] }));
    const inherited = Object.keys(process.env).filter((name) => /^AWS_|_proxy$/i.test(name));
    return {
      async answer({ variables, command = 'backup --list s3://bucket/kvraft/' }) {
        const own = Object.entries({ ...LOCAL, ...variables }).map(([name, value]) => [
          name,
          mocks.fill(value),
        ]);
        const env = {
          ...Object.fromEntries([...inherited.map((name) => [name, undefined]), ...own]),
          HOME: cwd,
          KVRAFT_SERVERS: `127.0.0.1:${subject.port('kvraft')}`,
        } as Variables;
        const { code } = await new Program(executableOf(subject.build), command.split(' '), {
          cwd,
          env,
        }).ended(TIMEOUT_MS);
        if (code === null) throw new Error('the command has timed out');
        const seen = mocks.seen.splice(0);
        return { code, seen: setOf(seen), ...(command.includes('//busy') && { attempts: seen.length }) };
      },
      close: mocks.close,
    };
  },
};

/** Describes a request without what depends on the command or the time. */
function describe(mock: string, { url = '', headers }: IncomingMessage): string {
  const [, key, region] = /Credential=(\w+)\/\d+\/([\w-]+)/.exec(headers.authorization ?? '') ?? [];
  const [, login] = headers['proxy-authorization']?.split(' ') ?? [];
  const parts = {
    host: headers.host?.replace(/:\d+$/, ''),
    bucket: /^(?:http:\/\/[^/]+)?\/(bucket|busy)\b/.exec(url)?.[1],
    key,
    region,
    token: headers['x-amz-security-token'],
    login: login && atob(login),
  };
  const given = Object.entries(parts).filter(([, value]) => value !== undefined);
  return [mock, ...given.map((part) => part.join('='))].join(' ');
}

/** Each mock answers as an empty S3 service, whose bucket `busy` is overloaded. The proxy forwards nothing. */
async function startMocks({ cert, key }: IssuedFiles) {
  const seen: string[] = [];
  const answerAs =
    (mock: string): RequestListener =>
    (request, response) => {
      seen.push(describe(mock, request));
      const { method, url = '' } = request;
      const [status, body] = url.startsWith('/busy')
        ? [503, '<Error><Code>SlowDown</Code></Error>']
        : url.includes('list-type=')
          ? [200, '<ListBucketResult></ListBucketResult>']
          : [method === 'PUT' ? 200 : 404, ''];
      request.resume().on('end', () => response.writeHead(status).end(body));
    };
  const tls = createTlsServer({ cert: readFileSync(cert), key: readFileSync(key) }, answerAs('tls'));
  const proxy = createServer(answerAs('proxy')).on('connect', (request, socket) => {
    seen.push(describe('tunnel', request));
    socket.write('HTTP/1.1 200 OK\r\n\r\n');
    tls.emit('connection', socket);
  });
  const servers: Record<string, Server> = {
    s3: createServer(answerAs('s3')),
    other: createServer(answerAs('other')),
    tls,
    proxy,
  };
  await Promise.all(Object.values(servers).map((server) => once(server.listen(0, '127.0.0.1'), 'listening')));
  return {
    seen,
    fill: (value: string): string =>
      value.replace(/\$(\w+)/, (_, name: string) => String((servers[name]!.address() as AddressInfo).port)),
    close: (): void => {
      for (const server of Object.values(servers)) server.close().closeAllConnections();
    },
  };
}
