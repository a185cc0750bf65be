import { request as httpRequest } from 'node:http';
import { text } from 'node:stream/consumers';
import { until } from '../../support/processes.ts';
import { fieldsOf, setOf, statusShapeOf, type Interface } from './interface.ts';
import { roundTime, Versions } from './versions.ts';

export interface Asked {
  readonly method?: string;
  readonly path: string;
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: string;
  /** Compare only the names of the JSON fields, or only the status and content type. */
  readonly compare?: 'fields' | 'status';
  /** For a stream: disconnect after this many server-sent events. */
  readonly events?: number;
  /** Repeat the request until the body contains this text. */
  readonly until?: string;
}

interface Reply {
  readonly status: number;
  readonly headers: Readonly<Record<string, unknown>>;
  readonly body: string;
}

/** Transport headers, which vary between responses. */
const PLAIN_HEADERS = ['date', 'connection', 'keep-alive', 'content-length', 'transfer-encoding'];

/** Browser policies, which may become stricter. Programs do not read them. */
const POLICY_HEADERS = ['content-security-policy', 'cross-origin-resource-policy', 'x-content-type-options'];

export async function ask(port: number, { method, path, headers, body, events }: Asked): Promise<Reply> {
  const request = httpRequest({ host: '127.0.0.1', port, method, path, headers, agent: false });
  request.end(body);
  return new Promise((resolve, reject) => {
    request.on('error', reject);
    request.on('response', (response) => {
      const { statusCode: status = 0, headers } = response;
      const read = events === undefined ? text(response) : firstEvents(response, events);
      read.then((body) => resolve({ status, headers, body }), reject);
    });
  });
}

async function firstEvents(stream: AsyncIterable<Buffer>, count: number): Promise<string> {
  let received = '';
  for await (const chunk of stream) {
    received += chunk.toString();
    const events = received.match(/^id: .*\nevent: .*\ndata: .*\n\n/gm) ?? [];
    if (events.length >= count) return events.slice(0, count).join('');
  }
  return received;
}

export const post = (path: string, body: object, headers: Asked['headers'] = {}): Asked => ({
  method: 'POST',
  path,
  headers: { 'Content-Type': 'application/json', ...headers },
  // Placeholders stand for numbers.
  body: JSON.stringify(body).replaceAll(/"([#@]\d+)"/g, '$1'),
});

const batch = (...operations: readonly object[]): Asked => post('/v1/batch', { operations });

const at = (key: string): string => `/v1/keys/${key}`;

const requests: readonly Asked[] = [
  { path: '/livez' },
  { path: '/readyz' },
  { path: '/health' },
  { path: '/status' },
  { path: '/metrics' },
  { method: 'PUT', path: at('greeting'), body: 'hello' },
  { path: at('greeting') },
  { method: 'HEAD', path: at('greeting') },
  { path: at('greeting'), headers: { 'If-None-Match': '"#1"' } },
  { method: 'PUT', path: at('greeting'), headers: { 'If-Match': '"#1"' }, body: 'hey' },
  { method: 'PUT', path: at('greeting'), headers: { 'If-Match': '"#1"' }, body: 'too late' },
  { method: 'PUT', path: at('greeting'), headers: { 'If-None-Match': '*' }, body: 'new' },
  { method: 'PUT', path: at('none'), headers: { 'If-Match': '*' }, body: 'old' },
  { method: 'PUT', path: `${at('jobs/7')}?ttl=300`, body: '\0\u00ff' },
  { path: `${at('jobs%2F7')}?consistency=stale` },
  { path: '/v1/keys?prefix=jobs/' },
  { path: '/v1/keys?start=greeting&limit=1' },
  { method: 'PATCH', path: `${at('count')}?op=increment` },
  { method: 'PATCH', path: `${at('count')}?op=increment&by=-5&ttl=300` },
  { method: 'PATCH', path: `${at('count')}?op=touch&ttl=300` },
  { method: 'PATCH', path: `${at('count')}?op=getset`, body: 'a' },
  { method: 'PATCH', path: `${at('none')}?op=getset`, body: 'a' },
  { method: 'PATCH', path: `${at('greeting')}?op=increment` },
  { method: 'DELETE', path: at('count') },
  { method: 'DELETE', path: at('none') },
  { method: 'DELETE', path: at('greeting'), headers: { 'If-Match': '"#1"' } },
  { method: 'DELETE', path: at('greeting') },
  { method: 'DELETE', path: at('greeting') },
  { method: 'DELETE', path: at('jobs/7') },
  { path: at('greeting') },
  { path: '/v2' },
  { method: 'PATCH', path: at('greeting') },
  { method: 'PUT', path: `${at('greeting')}?ttl=soon`, body: 'a' },
  { method: 'PUT', path: at('k'.repeat(300)), body: 'a' },
  // History and changes.
  { path: '/v1/history/greeting?values=text&limit=1' },
  { path: '/v1/history/greeting?values=base64&before=#2&limit=1' },
  { path: '/v1/changes?prefix=greeting&from=#1&values=text&previous=true', events: 3 },
  { path: '/v1/changes?prefix=greeting&prefix=jobs/', headers: { 'Last-Event-ID': '#1' }, events: 2 },
  { path: `${at('greeting')}?at=#1` },
  { path: '/v1/keys?prefix=greeting&values=text&at=#1' },
  // Locks and leases.
  post('/v1/locks/deploy', { ttl: '5m', value: 'holder' }, { 'Kvraft-Client-Name': 'mailer' }),
  post('/v1/locks/deploy', { wait: '50ms' }),
  { method: 'PUT', path: '/v1/locks/deploy?token=$token' },
  { method: 'PUT', path: at('fenced'), headers: { 'Kvraft-Fence': 'deploy;$token' }, body: 'a' },
  post('/v1/leases', { ttl: 300 }),
  { method: 'PUT', path: `${at('leased')}?lease=@2`, body: 'a' },
  { method: 'PUT', path: '/v1/leases/@2' },
  { path: '/v1/keys?prefix=leased&details=true' },
  ...['locks', 'leases'].map((what): Asked => ({
    path: `/v1/cluster/holders?what=${what}`,
    compare: 'fields',
  })),
  { method: 'DELETE', path: '/v1/locks/deploy?token=$token' },
  { method: 'PUT', path: '/v1/locks/deploy?token=$token' },
  { method: 'PUT', path: at('fenced'), headers: { 'Kvraft-Fence': 'deploy;$token' }, body: 'b' },
  { method: 'DELETE', path: '/v1/leases/@2' },
  { method: 'PUT', path: '/v1/leases/@2' },
  { method: 'PUT', path: `${at('leased')}?lease=@2`, body: 'b' },
  // Batches and lists.
  batch(
    { op: 'check', key: 'dir/a', version: null },
    { op: 'put', key: 'dir/a', value: 'text', ifAbsent: true },
    { op: 'put', key: 'dir/sub/b', base64: '/wA=', ttl: 300 },
    { op: 'append', key: 'dir/a', value: '!' },
    { op: 'delete', key: 'fenced' },
  ),
  batch({ op: 'put', key: 'dir/c', value: 'a' }, { op: 'put', key: 'dir/a', value: 'b', ifVersion: '#1' }),
  batch({ op: 'unknown', key: 'a' }),
  { method: 'POST', path: '/v1/batch', body: '{}' },
  { path: '/v1/keys?prefix=dir/&values=text&details=true' },
  { path: '/v1/keys?prefix=dir/&values=base64&delimiter=/' },
  { path: '/v1/keys?prefix=dir/&count=true' },
  { path: '/v1/keys?prefix=dir&separators=/:&only=folders&countMax=10' },
  { path: '/v1/keys?prefix=dir/&separators=/&only=keys&exact=true' },
  { method: 'DELETE', path: '/v1/keys?prefix=dir/' },
  // Keys in the query.
  { method: 'PUT', path: '/v1/keys/?key=..%2F%2Fa+b', body: 'a' },
  { path: '/v1/keys/?key=..%2F%2Fa+b' },
  { path: '/v1/history/?key=..%2F%2Fa+b&limit=1' },
  post('/v1/batch?restore=true', { operations: [{ op: 'put', key: 'k'.repeat(300), value: 'a' }] }),
  // The cluster.
  { path: '/v1/me' },
  { path: '/v1/cluster', compare: 'fields' },
  { path: '/v1/cluster/series', compare: 'status' },
  { path: '/v1/cluster/slow', compare: 'status' },
  { path: '/v1/cluster/holders?what=clients', compare: 'status' },
  {
    ...post('/v1/cluster/members', { change: 'add', id: 7, host: '127.0.0.7', isTrial: true }),
    compare: 'fields',
  },
  { path: '/', compare: 'status' },
  { path: '/lab', compare: 'status' },
];

export const http: Interface<Asked> = {
  name: 'http',
  users: 'programs, load balancers and Prometheus that use HTTP',
  problems: ['requests-refused'],
  requests: () => requests,
  open(subject) {
    const names = { versions: new Versions(), leases: new Versions('@') };
    /** The values from the server's most recent responses, for requests that contain `$token` or `$cookie`. */
    const last = { token: '', cookie: '' };
    return {
      async answer(asked) {
        const filled = JSON.stringify(names.leases.fill(names.versions.fill(asked)))
          .replace('$token', last.token)
          .replace('$cookie', last.cookie);
        const { status, headers, body } = await until(`the body contains ${asked.until}`, async () => {
          const reply = await ask(subject.port('http'), JSON.parse(filled) as Asked);
          return reply.body.includes(asked.until ?? '') && reply;
        });
        last.token = /"token":(\d+)/.exec(body)?.[1] ?? last.token;
        last.cookie =
          /^[^=]+=[^;]+/.exec((headers['set-cookie'] as string[] | undefined)?.[0] ?? '')?.[0] ?? last.cookie;
        if (asked.compare === 'status') return { status, type: headers['content-type'] };
        const named = Object.entries(headers).filter(
          ([name]) => !PLAIN_HEADERS.includes(name) && !POLICY_HEADERS.includes(name),
        );
        return {
          // Treat 201 and 204 alike: a server may also report that a key is new.
          status: status === 201 ? 204 : status,
          headers: Object.fromEntries(
            named.map(([name, value]) => [name, headerOf(name, value, names.versions)]),
          ),
          body: bodyOf(asked, body, names),
        };
      },
    };
  },
};

interface Names {
  readonly versions: Versions;
  readonly leases: Versions;
}

function headerOf(name: string, value: unknown, versions: Versions): unknown {
  if (name === 'etag') return String(value).replace(/\d+/, (version) => versions.nameOf(Number(version)));
  if (name === 'set-cookie') return true;
  if (name === 'kvraft-ttl-ms') return roundTime(Number(value), 100_000);
  return name === 'kvraft-ttl' ? roundTime(Number(value), 100) : value;
}

function bodyOf({ path, compare, events, until: awaited }: Asked, body: string, names: Names): unknown {
  if (path.startsWith('/metrics')) return metricsOf(body, awaited !== undefined);
  if (events !== undefined) {
    return Array.from(body.matchAll(/^event: (.*)\ndata: (.*)$/gm), ([, event, data = '']) => ({
      event,
      data: maskJson(data, names),
    }));
  }
  if (!body.startsWith('{')) return body;
  if (compare === 'fields') return fieldsOf(JSON.parse(body));
  return path === '/status' ? statusShapeOf(body) : maskJson(body, names);
}

/** Like `Versions.mask`, and also for the fields that only HTTP has. A `ttl` is in seconds here. */
function maskJson(json: string, { versions, leases }: Names): unknown {
  return versions.mask(
    JSON.parse(json, (name, value: unknown) => {
      if (typeof value !== 'number') return value;
      if (['token', 'created', 'next'].includes(name)) return versions.nameOf(value);
      if (name === 'lease') return leases.nameOf(value);
      return name === 'ttl' ? `${roundTime(value, 100)} s` : value;
    }),
  );
}

/** The labels whose values are names that alerts select, and not data. */
const NAMING_LABELS = ['kind', 'limit', 'protocol', 'reason'];

/** The type of each metric, and its labels. Problems appear in the background, so they count only if the request has waited for them. */
export function metricsOf(all: string, withProblems = false): object {
  const lines = withProblems ? all : all.replaceAll(/^kvraft_problem\{.*\n/gm, '');
  return Object.fromEntries(
    Array.from(lines.matchAll(/^# TYPE (\S+) (\S+)$/gm), ([, name = '', type]) => {
      const samples = lines.matchAll(new RegExp(`^(${name}(?:_\\w+)?)(?:{(.*)})? `, 'gm'));
      const named = [...samples].flatMap(([, sample, labels]) =>
        labels === undefined ? [sample] : labelsOf(labels).map((label) => `${sample} by ${label}`),
      );
      return [name, { type, samples: setOf(named) }];
    }),
  );
}

const labelsOf = (labels: string): string[] =>
  [...labels.matchAll(/(\w+)="((?:[^"\\]|\\.)*)"/g)].flatMap(([, label = '', value]) =>
    NAMING_LABELS.includes(label) ? [label, `${label}=${value}`] : [label],
  );
