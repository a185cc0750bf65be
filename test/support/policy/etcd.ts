import assert from 'node:assert/strict';
import { connect, type ClientHttp2Session } from 'node:http2';
import { revisionOf } from '#dist/server/protocols/etcd/etcd-backend.js';
import { ClientCall, methodAt } from '#dist/server/protocols/etcd/wire/client-call.js';
import { fromJson, toJson } from '#dist/server/protocols/etcd/wire/json.js';
import { services, type Method, type Services } from '#dist/server/protocols/etcd/wire/services.js';
import { prefixEnd } from '#dist/api/transaction.js';
import {
  baseName,
  entry,
  READS,
  show,
  STORES,
  type Credentials,
  type Entry,
  type Fixture,
  type Protocol,
  type Rank,
  type Reply,
  type Trait,
  type Verdict,
} from './entry.ts';
import { HttpConnection } from './http.ts';

const HEALTH = 'grpc.health.v1.Health';

/** The methods of the health service get a prefix, because etcd has a `Watch` too. */
type MethodName = {
  [
    Service in keyof Services
  ]: `${Service extends typeof HEALTH ? 'Health.' : ''}${keyof Services[Service] & string}`;
}[keyof Services];

const methods = new Map(
  Object.entries(services).flatMap(([service, all]) =>
    Object.entries<Method>(all).map(
      ([name, method]) =>
        [service === HEALTH ? `Health.${name}` : name, { ...method, path: `/${service}/${name}` }] as const,
    ),
  ),
);

function methodOf(name: string): Method & { readonly path: string } {
  const method = methods.get(name);
  assert.ok(method !== undefined, name);
  return method;
}

/** etcd's clients compare these texts, so they are part of the protocol. */
const verdicts: readonly (readonly [RegExp, Verdict])[] = [
  [/user name is empty|invalid auth token/, 'unauthenticated'],
  [/permission denied/, 'denied'],
  [/too many requests/, 'rate'],
  [/database space exceeded/, 'storage'],
  [/(request|key) is too large/, 'too-large'],
];

/** A refused watch is a response, not an error of the call. */
function replyOf(responses: readonly unknown[], error: string): Reply {
  const text = `${show(responses)} ${error}`;
  const failure = error || (/"cancel_reason":"([^"]+)/.exec(text)?.[1] ?? '');
  if (failure === '') return { verdict: 'ok', text };
  return { verdict: verdicts.find(([pattern]) => pattern.test(failure))?.[1] ?? 'other', text };
}

/** The number of responses after which a stream is closed. */
const responsesOf = (name: string): number => (name === 'Watch' ? 2 : 1);

export interface EtcdConnection extends Disposable {
  token: string | null;
  call(name: string, request: object): Promise<Reply>;
}

class GrpcConnection implements EtcdConnection {
  token: string | null = null;
  readonly #session: ClientHttp2Session;

  constructor(port: number) {
    this.#session = connect(`http://127.0.0.1:${port}`).on('error', () => undefined);
  }

  call(name: string, request: object): Promise<Reply> {
    const method = methodOf(name);
    const { token } = this;
    const call = new ClientCall(
      this.#session,
      methodAt(method.path, method),
      token === null ? {} : { token },
    );
    const { stream } = call;
    call.send(request);
    stream.end();
    return new Promise((resolve, reject) => {
      const responses: unknown[] = [];
      const finish = (): void => {
        const { status } = call;
        if (status !== null)
          resolve(replyOf(responses, status.code === 0 ? '' : `code ${status.code}: ${status.message}`));
      };
      stream.on('response', finish).on('trailers', finish).on('error', reject);
      stream.on('data', (bytes: Buffer) => {
        responses.push(...call.read(bytes));
        const reply = replyOf(responses.slice(0, responsesOf(name)), '');
        if (!method.streams || (responses.length < responsesOf(name) && reply.verdict === 'ok')) return;
        resolve(reply);
        stream.close();
      });
    });
  }

  [Symbol.dispose](): void {
    this.#session.destroy();
  }
}

class JsonConnection implements EtcdConnection {
  token: string | null = null;
  readonly #http: HttpConnection;

  constructor(port: number) {
    this.#http = new HttpConnection(port, null);
  }

  page(path: string): Promise<Reply> {
    this.#http.authorization = this.token;
    return this.#http.send('GET', path);
  }

  async call(name: string, request: object): Promise<Reply> {
    const method = methodOf(name);
    const count = responsesOf(name);
    const enough = method.streams ? new RegExp(`^(.*\n){${count}}|"canceled".*\n`) : undefined;
    this.#http.authorization = this.token;
    const { body } = await this.#http.exchange(
      'POST',
      method.paths[0] ?? '',
      toJson(method.request, request),
      enough,
    );
    const responses: unknown[] = [];
    for (const line of body.trim().split('\n').slice(0, count)) {
      const json = JSON.parse(line) as {
        result?: object;
        error?: string | { grpc_code: number; message: string };
        code?: number;
      };
      const { error } = json;
      if (typeof error === 'string') return replyOf(responses, `code ${json.code}: ${error}`);
      if (error !== undefined) return replyOf(responses, `code ${error.grpc_code}: ${error.message}`);
      responses.push(fromJson(method.response, JSON.stringify(json.result ?? json)));
    }
    return replyOf(responses, '');
  }

  [Symbol.dispose](): void {
    this.#http[Symbol.dispose]();
  }
}

type Row = readonly [
  needs: Rank,
  traits: readonly Trait[],
  request: (fixture: Fixture) => object,
  passes?: RegExp,
];

export const bytes = (text: string): Buffer => Buffer.from(text, 'latin1');
const none = (): object => ({});
const one = ({ key }: Fixture) => ({ key: bytes(key) });
const all = ({ prefix }: Fixture) => ({ key: bytes(prefix), range_end: bytes(prefixEnd(prefix) ?? '\0') });
const put = (f: Fixture) => ({ ...one(f), value: bytes(f.value) });
const lease = (f: Fixture) => ({ ID: BigInt(f.lease) });
/** The fixture's key leads this election. */
const election = ({ prefix }: Fixture) => ({ name: bytes(prefix.slice(0, -1)) });
const leader = (f: Fixture) => ({
  leader: { ...election(f), ...one(f), rev: revisionOf(f.version), lease: BigInt(f.lease) },
});
/** The server appends the lease to the name, which gives a key as long as the fixture's. */
const candidate = (f: Fixture) => ({
  name: bytes(f.key.slice(0, -1 - f.lease.toString(16).length)),
  lease: BigInt(f.lease),
});
const UNKNOWN_MEMBER = 99;

const rows: Readonly<Record<MethodName, Row> & Record<`${MethodName}, ${string}`, Row>> = {
  Range: ['read', READS, one],
  'Range, prefix': ['read', READS, (f) => ({ ...all(f), serializable: true, limit: 2 })],
  'Range, count': ['read', ['key'], (f) => ({ ...all(f), count_only: true })],
  'Range, revision': ['read', READS, (f) => ({ ...one(f), revision: revisionOf(f.version) })],
  RangeStream: ['read', READS, all],
  'RangeStream, count': ['read', ['key'], (f) => ({ ...all(f), count_only: true })],
  Put: ['write', STORES, put],
  'Put, previous': ['write', [...STORES, ...READS], (f) => ({ ...put(f), prev_kv: true })],
  'Put, lease': ['write', [...STORES, 'lease'], (f) => ({ ...put(f), lease: BigInt(f.lease) })],
  'Put, unknown lease': ['write', ['key'], (f) => ({ ...put(f), lease: 2n ** 40n }), /code 5:/],
  DeleteRange: ['write', ['key'], one],
  'DeleteRange, prefix': ['write', READS, (f) => ({ ...all(f), prev_kv: true })],
  Txn: ['write', STORES, (f) => ({ success: [{ request_put: put(f) }] })],
  'Txn, comparison': ['read', ['key'], (f) => ({ compare: [{ ...all(f), target: 'VERSION', version: 1 }] })],
  'Txn, nested': [
    'read',
    READS,
    (f) => ({ success: [{ request_txn: { success: [{ request_range: all(f) }] } }] }),
  ],
  'Txn, revision': [
    'read',
    READS,
    (f) => ({ success: [{ request_range: { ...one(f), revision: revisionOf(f.version) } }] }),
  ],
  'Txn, unknown lease': [
    'write',
    ['key'],
    (f) => ({ success: [{ request_put: { ...put(f), lease: 2n ** 40n } }] }),
    /code 5:/,
  ],
  'Txn, empty': ['login', [], none],
  Compact: ['admin', ['alone'], (f) => ({ revision: revisionOf(f.version) })],
  Watch: ['read', READS, (f) => ({ create_request: { ...all(f), start_revision: revisionOf(f.version) } })],
  LeaseGrant: ['some', [], () => ({ TTL: 3_600 })],
  LeaseRevoke: ['write', ['lease'], lease],
  LeaseKeepAlive: ['write', ['lease'], lease],
  LeaseTimeToLive: ['some', ['lease'], lease],
  'LeaseTimeToLive, keys': [
    'some',
    ['lease', 'key', 'filtered', 'shows-key'],
    (f) => ({ ...lease(f), keys: true }),
  ],
  LeaseLeases: ['some', [], none],
  MemberAdd: ['admin', ['alone'], () => ({ peerURLs: ['invalid'] }), /member URLs are invalid/],
  MemberRemove: ['admin', [], () => ({ ID: UNKNOWN_MEMBER }), /member not found/],
  MemberUpdate: [
    'admin',
    [],
    () => ({ ID: UNKNOWN_MEMBER, peerURLs: ['invalid'] }),
    /member URLs are invalid/,
  ],
  MemberPromote: ['admin', [], () => ({ ID: 1 }), /only promote a learner/],
  MemberList: ['login', ['totals'], none],
  Alarm: ['login', [], none],
  // An active alarm would refuse the writes of the other entries.
  'Alarm, activate': ['admin', [], () => ({ action: 'ACTIVATE', alarm: 'NONE' })],
  'Alarm, deactivate': ['admin', [], () => ({ action: 'DEACTIVATE', alarm: 'NOSPACE' })],
  Status: ['login', ['totals'], none],
  Defragment: ['admin', [], none],
  Hash: ['admin', [], none],
  HashKV: ['admin', ['alone'], none],
  Snapshot: ['admin', ['alone', 'backup'], none],
  MoveLeader: ['admin', ['alone'], () => ({ targetID: 1 })],
  Downgrade: ['nothing', [], none, /code (5|12):/],
  AuthEnable: ['login', [], none],
  AuthDisable: ['admin', ['alone'], none],
  AuthStatus: ['login', [], none],
  Authenticate: ['nothing', [], ({ login }) => ({ name: login.user, password: login.secret })],
  UserAdd: ['admin', [], (f) => ({ name: `${f.scratch}-new` })],
  UserGet: ['admin', ['unaudited'], (f) => ({ name: f.scratch })],
  UserList: ['admin', ['unaudited'], none],
  UserDelete: ['admin', [], (f) => ({ name: f.scratch })],
  UserChangePassword: ['admin', [], (f) => ({ name: f.scratch })],
  UserGrantRole: ['admin', [], (f) => ({ user: f.scratch, role: 'admin' })],
  UserRevokeRole: ['admin', [], (f) => ({ name: f.scratch, role: f.scratch })],
  RoleAdd: ['admin', [], (f) => ({ name: `${f.scratch}-new` })],
  RoleGet: ['admin', ['unaudited'], (f) => ({ role: f.scratch })],
  RoleList: ['admin', ['unaudited'], none],
  RoleDelete: ['admin', [], (f) => ({ role: f.scratch })],
  RoleGrantPermission: ['admin', [], (f) => ({ name: f.scratch, perm: { permType: 'READ', ...one(f) } })],
  RoleRevokePermission: ['admin', [], (f) => ({ role: f.scratch, ...all(f) })],
  Lock: ['write', ['key', 'grows', 'lease', 'absent'], candidate],
  Unlock: ['write', ['key'], one],
  Campaign: ['write', [...STORES, 'lease', 'absent'], (f) => ({ ...candidate(f), value: bytes(f.value) })],
  Proclaim: ['write', [...STORES, 'lease'], (f) => ({ ...leader(f), value: bytes(f.value) })],
  Leader: ['read', READS, election],
  Observe: ['read', READS, election],
  Resign: ['write', ['key', 'lease'], leader],
  'Health.Check': ['nothing', [], none],
  'Health.Watch': ['nothing', [], none],
};

function protocol<Connection extends EtcdConnection>(
  name: string,
  open: (port: number) => Connection,
  has: (method: Method) => boolean,
  pages: Readonly<Record<string, Entry<Connection>>> = {},
): Protocol<Connection> {
  const entries = { ...pages };
  for (const [form, [needs, traits, request, passes]] of Object.entries(rows)) {
    const method = baseName(form);
    if (has(methodOf(method)))
      entries[form] = entry(needs, traits, (etcd, f) => etcd.call(method, request(f)), passes);
  }
  const logIn = async (etcd: EtcdConnection, { user, secret }: Credentials): Promise<void> => {
    const { text } = await etcd.call('Authenticate', { name: user, password: secret });
    etcd.token = /"token":"([^"]+)/.exec(text)?.[1] ?? assert.fail(text);
    assert.equal((await etcd.call('AuthStatus', {})).verdict, 'ok');
  };
  return {
    ...{ name, family: 'etcd', entries },
    async connect({ EtcdPort }, credentials) {
      const etcd = open(EtcdPort);
      if (credentials !== null) await logIn(etcd, credentials);
      return etcd;
    },
  };
}

export const grpc = protocol(
  'etcd over gRPC',
  (port) => new GrpcConnection(port),
  () => true,
);

const page = (needs: Rank, path: string): Entry<JsonConnection> =>
  entry(needs, ['totals'], (etcd) => etcd.page(path));

/** The policy matrix checks these paths against the server's table of pages. */
export const pages = {
  'GET /health': page('nothing', '/health'),
  'GET /livez': page('nothing', '/livez'),
  'GET /livez/serializable_read': page('nothing', '/livez/serializable_read'),
  'GET /readyz': page('nothing', '/readyz'),
  'GET /readyz/data_corruption': page('nothing', '/readyz/data_corruption'),
  'GET /readyz/serializable_read': page('nothing', '/readyz/serializable_read'),
  'GET /readyz/linearizable_read': page('nothing', '/readyz/linearizable_read'),
  'GET /readyz/non_learner': page('nothing', '/readyz/non_learner'),
  'GET /version': page('nothing', '/version'),
  'GET /metrics': page('login', '/metrics'),
};

export const etcdJson = protocol(
  'etcd over JSON',
  (port) => new JsonConnection(port),
  ({ paths }) => paths.length > 0,
  pages,
);
