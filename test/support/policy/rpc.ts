import assert from 'node:assert/strict';
import { connect, type Socket } from 'node:net';
import { FrameDecoder } from '#dist/common/frame.js';
import { unpack } from '#dist/common/msgpack.js';
import type { AccessChange } from '#dist/api/access-change.js';
import type { Op } from '#dist/api/ops.js';
import { prefixEnd, oneKey } from '#dist/api/transaction.js';
import type { OpResult } from '#dist/api/replies.js';
import { allClientFeatures, encodeHello, RPC_PREAMBLE, RPC_VERSION } from '#dist/api/rpc/rpc-handshake.js';
import { rpcLimits } from '#dist/api/rpc/rpc-limits.js';
import { decodeReply, parseReply } from '#dist/api/rpc/rpc-replies.js';
import {
  encodeRequest,
  type BatchRequest,
  type RpcRequest,
  type RpcRequestType,
} from '#dist/api/rpc/rpc-requests.js';
import {
  DELTA,
  entry,
  LISTS,
  READS,
  show,
  STORES,
  verdictOf,
  withoutTimes,
  type Entry,
  type Fixture,
  type Protocol,
  type Reply,
  type Verdict,
} from './entry.ts';

const admin = (name: string, fields: object): RpcRequest => ({
  type: 'admin',
  name,
  json: JSON.stringify(fields),
});

type Terms = Partial<Pick<BatchRequest, 'atomic' | 'fence' | 'bringsBack'>>;

/** Sends single requests without the retries and checks of the typed client. */
export class RpcConnection {
  /** The session ID; 0 until `register` is called. */
  session = 0;
  readonly #socket: Socket;
  readonly #waiting = new Map<number, (payload: Buffer) => void>();
  /** Rejects when the server closes the connection. */
  readonly #lost: Promise<never>;
  #isDisposed = false;
  #id = 0;
  #number = 0;

  constructor(port: number, features = allClientFeatures) {
    const frames = new FrameDecoder(rpcLimits.frameBytesMax);
    let isWelcomed = false;
    this.#socket = connect({ port, host: '127.0.0.1', noDelay: true });
    this.#lost = new Promise((_, reject) => {
      this.#socket.on('error', reject).on('close', () => {
        if (!this.#isDisposed) reject(new Error('the server has closed the connection'));
      });
    });
    this.#lost.catch(() => undefined);
    this.#socket.write(RPC_PREAMBLE);
    this.#socket.write(encodeHello({ version: RPC_VERSION, features, clusterId: '' }));
    this.#socket.on('data', (chunk: Buffer) => {
      frames.push(chunk);
      for (let payload = frames.next(); payload !== null; payload = frames.next()) {
        if (isWelcomed) this.#waiting.get(decodeReply(payload).id)?.(payload);
        isWelcomed = true;
      }
    });
  }

  /** The id of the last request. */
  get id(): number {
    return this.#id;
  }

  async send(request: RpcRequest): Promise<Reply> {
    return replyOf(await this.#exchange(request));
  }

  cancel(id: number): void {
    this.#socket.write(encodeRequest(id, { type: 'cancel' }));
  }

  async register(): Promise<void> {
    const { fields, error } = decodeReply(await this.#exchange({ type: 'register' }));
    assert.ok(fields !== null, show(error));
    this.session = parseReply.register(fields).session;
  }

  async batch(
    ops: readonly Op[],
    terms: Terms = {},
  ): Promise<Reply & { readonly results: readonly OpResult[] }> {
    const number = ++this.#number;
    const batch = {
      session: this.session,
      number,
      lowest: number,
      atomic: false,
      fence: null,
      ops,
      ...terms,
    };
    const payload = await this.#exchange({ type: 'batch', ...batch });
    const { fields } = decodeReply(payload);
    if (fields === null) return { ...replyOf(payload), results: [] };
    const { verdict, results } = parseReply.batch(fields);
    const failure = results.find(({ status }) => status !== 'ok' && status !== 'deleted')?.status;
    const verdicts: Readonly<Record<string, Verdict>> = {
      executed: 'ok',
      'quota-exceeded': 'storage',
      'too-large': 'too-large',
    };
    return { verdict: verdicts[failure ?? verdict] ?? 'other', text: `${verdict} ${show(results)}`, results };
  }

  /** Applies operations to set up a test. Every operation must succeed. */
  async apply(ops: readonly Op[]): Promise<OpResult[]> {
    const results: OpResult[] = [];
    for (let at = 0; at < ops.length; at += rpcLimits.opsMax) {
      const reply = await this.batch(ops.slice(at, at + rpcLimits.opsMax), { bringsBack: true });
      assert.equal(reply.verdict, 'ok', reply.text.slice(-500));
      results.push(...reply.results);
    }
    return results;
  }

  async change(...changes: readonly AccessChange[]): Promise<void> {
    await this.apply(changes.map((change) => ({ op: 'access', change })));
  }

  [Symbol.dispose](): void {
    this.#isDisposed = true;
    this.#socket.destroy();
  }

  #exchange(request: RpcRequest): Promise<Buffer> {
    const id = ++this.#id;
    this.#socket.write(encodeRequest(id, request));
    return Promise.race([new Promise<Buffer>((resolve) => this.#waiting.set(id, resolve)), this.#lost]);
  }
}

function replyOf(payload: Buffer): Reply {
  const { error } = decodeReply(payload);
  if (error !== null) return { verdict: verdictOf(error.code, error.retryable), text: show(error) };
  return { verdict: 'ok', text: show((unpack(payload) as unknown[]).slice(2)) };
}

export const setOp = (key: string, value: string, lease = 0): Op => ({
  ...{ op: 'set', key, value: Buffer.from(value), flags: 0, ttlMs: 0, when: 'always', lease },
});

type Row = Entry<RpcConnection>;

const request = (
  needs: Row['needs'],
  traits: Row['traits'],
  make: (fixture: Fixture, session: number) => RpcRequest,
  passes?: RegExp,
): Row => entry(needs, traits, (rpc, fixture) => rpc.send(make(fixture, rpc.session)), passes);
const op = (needs: Row['needs'], traits: Row['traits'], make: (fixture: Fixture) => Op, terms?: Terms): Row =>
  entry(needs, traits, (rpc, fixture) => rpc.batch([make(fixture)], terms));
const valued = ({ key, value }: Fixture) => ({ key, value: Buffer.from(value) });
const range = ({ prefix }: Fixture, entriesMax = 3) =>
  ({
    type: 'range',
    stale: false,
    start: prefix,
    end: prefixEnd(prefix),
    reverse: false,
    entriesMax,
    keysOnly: false,
  }) as const;
const backup = '0'.repeat(32);

/** The operations that RPC accepts. The matrix compares the names with the table of operations. */
export const operations: Readonly<Partial<Record<`batch, ${Op['op']}`, Row>>> = {
  'batch, set': op('write', STORES, (f) => setOp(f.key, f.value)),
  'batch, cas': op('write', STORES, (f) => ({
    op: 'cas',
    ...valued(f),
    flags: 0,
    ttlMs: 0,
    version: f.version,
  })),
  'batch, delete': op('write', ['key'], ({ key }) => ({ op: 'delete', key, version: 0 })),
  'batch, append': op('write', STORES, (f) => ({ op: 'append', ...valued(f), when: 'always' })),
  'batch, prepend': op('write', STORES, (f) => ({ op: 'prepend', ...valued(f), when: 'always' })),
  'batch, increment': op('write', ['key', 'grows'], ({ key }) => ({
    op: 'increment',
    key,
    by: BigInt(DELTA),
    down: false,
    initial: null,
    ttlMs: 0,
  })),
  'batch, touch': op('write', READS, ({ key }) => ({ op: 'touch', key, ttlMs: 0 })),
  'batch, put-hash': op('write', [...STORES, 'absent'], (f) => ({ op: 'put-hash', ...valued(f) })),
  'batch, check': op('read', ['key'], ({ key, version }) => ({ op: 'check', key, version })),
  'batch, getset': op('write', [...STORES, ...READS], (f) => ({ op: 'getset', ...valued(f) })),
  'batch, flush': op('admin', ['alone'], () => ({ op: 'flush' })),
  'batch, lease-grant': op('some', [], () => ({ op: 'lease-grant', ttlMs: 3_600_000 })),
  'batch, lease-keep-alive': op('write', ['lease'], ({ lease }) => ({ op: 'lease-keep-alive', lease })),
  'batch, lease-revoke': op('write', ['lease'], ({ lease }) => ({ op: 'lease-revoke', lease })),
  'batch, access': op('admin', [], (f) => ({
    op: 'access',
    change: { action: 'remove-user', user: f.scratch },
  })),
  'batch, transaction': op('write', STORES, (f) => ({
    op: 'transaction',
    transaction: {
      conditions: [{ range: oneKey(f.key), by: 'changes', relation: 'less', operand: 1_000 }],
      ifHeld: [{ step: 'put', ...valued(f), lease: 0, withPrevious: false }],
      otherwise: [],
    },
  })),
};

/** `redis-blocks.ts` has the entries for Redis commands. */
const entries: Readonly<
  Record<Exclude<RpcRequestType, 'redis'>, Row> & Record<`${RpcRequestType}, ${string}`, Row>
> = {
  ...operations,
  batch: op('write', STORES, (f) => setOp(f.key, f.value), { atomic: true }),
  'batch, fence': entry('read', ['lease'], (rpc, { key: lock, version: token }) =>
    rpc.batch([setOp('other/fenced', '')], { fence: { lock, token } }),
  ),
  login: request('nothing', [], ({ login }) => ({ type: 'login', user: login.user, password: login.secret })),
  'set-name': request('nothing', [], () => ({ type: 'set-name', name: 'worker' })),
  ping: request('nothing', [], () => ({ type: 'ping' })),
  cancel: entry('nothing', [], (rpc) => (rpc.cancel(1_000), rpc.send({ type: 'ping' }))),
  'range-close': request('nothing', [], () => ({ type: 'range-close', range: 1 })),
  'backup-close': request('nothing', [], () => ({ type: 'backup-close', backup: 1 })),
  access: request('login', [], () => ({ type: 'access', after: '' })),
  register: request('login', [], () => ({ type: 'register' })),
  'keep-alive': request('login', [], (_, session) => ({ type: 'keep-alive', session })),
  'end-session': request('login', [], (_, session) => ({ type: 'end-session', session })),
  status: request('login', ['totals'], () => ({ type: 'status' })),
  describe: request('login', ['totals'], () => ({ type: 'describe' })),
  admin: request('login', ['totals'], () => admin('cluster-disks', {})),
  'admin, usage': entry('login', LISTS, async (rpc, { prefix }) =>
    withoutTimes(await rpc.send(admin('cluster-usage', { prefix }))),
  ),
  'admin, compact': request('admin', ['alone', 'totals'], () => admin('cluster-compact', { version: 0 })),
  'admin, write-back': entry(
    'admin',
    [],
    (rpc) => rpc.send(admin('write-back', { isAppendOnly: false, choices: [] })),
    /redis\.conf/,
  ),
  'admin, members': request('login', ['totals'], () => admin('cluster-members', {})),
  'admin, change': request('admin', ['alone', 'totals'], () =>
    admin('cluster-change', { change: { kind: 'transfer', server: 0 }, isTrial: false }),
  ),
  get: request('read', READS, ({ key }) => ({ type: 'get', stale: false, keys: [key] })),
  'get, past': request('read', READS, ({ key, version }) => ({
    type: 'get',
    stale: true,
    keys: [key],
    past: { version },
  })),
  history: request('read', READS, ({ key }) => ({ type: 'history', key, before: 0, changesMax: 1 })),
  range: request('login', LISTS, range),
  'range, past': request('login', LISTS, (f) => ({
    ...range(f),
    reverse: true,
    past: { version: f.version },
  })),
  'range-next': entry(
    'login',
    [],
    async (rpc, f) => (
      await rpc.send(range(f, 1)),
      rpc.send({ type: 'range-next', range: rpc.id, entriesMax: 1 })
    ),
    /SNAPSHOT_EXPIRED/,
  ),
  watch: request('read', READS, ({ prefix, version }) => ({ type: 'watch', prefix, from: version })),
  'watch, position': request('read', ['key'], ({ prefix }) => ({ type: 'watch', prefix, from: 0 })),
  turn: request('read', ['key', 'absent'], ({ key }) => ({ type: 'turn', key })),
  backup: request('admin', ['alone', 'backup'], () => ({ type: 'backup', stale: false })),
  'backup-next': entry(
    'admin',
    ['alone', 'backup'],
    async (rpc) => (
      await rpc.send({ type: 'backup', stale: false }),
      rpc.send({ type: 'backup-next', backup: rpc.id })
    ),
  ),
  'backup-taken': request('admin', ['unaudited', 'backup'], () => ({ type: 'backup-taken', takenAtMs: 1 })),
  'backup-snapshot': request('admin', ['alone', 'backup'], () => ({ type: 'backup-snapshot' })),
  'backup-log': request('admin', ['alone', 'backup'], () => ({ type: 'backup-log', after: null })),
  'backup-progress': request('admin', ['unaudited', 'backup'], () => ({
    type: 'backup-progress',
    index: 1,
    timeMs: 0,
  })),
  'backup-note': request('admin', ['unaudited', 'backup'], () => ({
    type: 'backup-note',
    topic: 'garbage',
    number: 0,
    text: '',
  })),
  'raise-versions': request('admin', [], () => ({ type: 'raise-versions', above: 1 })),
  'restore-status': request('admin', ['unaudited'], () => ({ type: 'restore-status' })),
  'restore-prepare': request('admin', [], () => ({
    type: 'restore-prepare',
    step: 'release',
    attempt: 1,
    after: 0,
    note: '',
  })),
  'restore-begin': request(
    'admin',
    [],
    () => ({ type: 'restore-begin', backup, attempt: 1, version: 1, logTimeMs: 1 }),
    /EXISTS/,
  ),
  'restore-block': request(
    'admin',
    ['unaudited'],
    () => ({ type: 'restore-block', backup, number: 0, block: Buffer.alloc(1) }),
    /NOT_FOUND/,
  ),
  'restore-end': request('admin', [], () => ({ type: 'restore-end', backup, blocks: 0 }), /NOT_FOUND/),
  'restore-drop': request('admin', ['alone'], () => ({ type: 'restore-drop' }), /NOT_FOUND/),
};

export const rpc: Protocol<RpcConnection> = {
  name: 'RPC',
  family: 'rpc',
  entries,
  async connect({ ClientPort }, credentials) {
    const connection = new RpcConnection(ClientPort);
    if (credentials === null) return connection;
    const { verdict, text } = await connection.send({
      type: 'login',
      user: credentials.user,
      password: credentials.secret,
    });
    assert.equal(verdict, 'ok', text);
    await connection.register();
    return connection;
  },
};
