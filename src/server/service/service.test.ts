import assert from 'node:assert/strict';
import { test } from 'node:test';
import { KvraftError } from '../../common/errors.ts';
import { limits } from '../../common/limits.ts';
import { nodeClock } from '../../base/node-clock.ts';
import { decodeCommand, encodeCommand } from '../../state/commands.ts';
import { set } from '#test/support/state/kv.js';
import { SHARED_OWNER, type Op } from '../../api/ops.ts';
import { rangeOf, type TransactionStep } from '../../api/transaction.ts';
import { ManualClock } from '#test/support/server/protocols/text/connection.js';
import { GuardedStore, passwordHash } from '#test/support/server/service/access/guarded-store.js';
import { Policy } from './access/policy.ts';
import type { Principal } from './access/principal.ts';
import { RequestRates } from './access/request-rates.ts';
import { ReadView, type ReadOutcome } from './read-view.ts';
import type { ClientCommand } from './writes/client-commands.ts';

const ALL = { start: '', end: null };
const PAGE = { limit: 100, bytesMax: Infinity };

/** A store with the keys `app/1`, `config/1` and `secret/1`. Its clock is frozen, so rate quotas do not refill. */
class Bench {
  readonly clock = new ManualClock();
  readonly store: GuardedStore;
  readonly service: GuardedStore['service'];

  constructor() {
    this.store = new GuardedStore(this.clock);
    this.service = this.store.service;
    this.write(this.service.self, set('app/1', 'a'), set('config/1', 'c'), set('secret/1', 's'));
  }

  as(certificate: string | null): Principal {
    return this.store.gate.principal({ address: '10.0.0.1', certificate });
  }

  await<T>(start: (done: (outcome: T) => void) => void): T {
    const outcomes: T[] = [];
    start((outcome) => outcomes.push(outcome));
    for (let turn = 0; outcomes.length === 0; turn++) {
      assert.ok(turn < 100, 'the service calls back');
      this.clock.advance(0);
    }
    return outcomes[0] as T;
  }

  view(principal: Principal): ReadView {
    const outcome = this.await<ReadOutcome>((done) => this.service.read(principal, Infinity, done));
    assert.ok(outcome.ok);
    return outcome;
  }

  /** Writes in the server's session. Returns the error code, or `ok`. */
  write(principal: Principal, ...ops: Op[]): string {
    return this.await((done) =>
      this.service.write(ops, Infinity, (outcome) => done(outcome.ok ? 'ok' : outcome.error.code), principal),
    );
  }

  /** Writes in a new session of the client. */
  batch(principal: Principal, ...ops: Op[]): string {
    const session = this.submit(principal, { command: 'register' });
    if (typeof session === 'string') return session;
    return String(
      this.submit(principal, { command: 'batch', session, number: 1, lowest: 1, atomic: false, ops }),
    );
  }

  submit(principal: Principal, command: ClientCommand): string | number {
    return this.await((done) =>
      this.service.submit(principal, command, Infinity, (outcome) => {
        if (!outcome.ok) return done(outcome.error.code);
        done(outcome.result.status === 'registered' ? outcome.result.session : outcome.result.status);
      }),
    );
  }
}

function codeOf(read: () => unknown): string {
  try {
    read();
    return 'ok';
  } catch (error) {
    if (!(error instanceof KvraftError)) throw error;
    return error.code;
  }
}

/** The methods of a view that read the key `secret/1`. */
const keyReads: Readonly<Record<string, (view: ReadView) => unknown>> = {
  get: (view) => view.get('secret/1'),
  getAll: (view) => view.getAll(['app/1', 'secret/1'], null, (record) => record),
  history: (view) => view.history('secret/1', Infinity, 1),
  scan: (view) => view.scan(rangeOf('sec')),
};

test('every method of a view that returns data requires authentication', () => {
  const reads: typeof keyReads = {
    ...keyReads,
    scanAll: (view) => view.scanAll('hash'),
    lease: (view) => view.lease(1),
    leaseIds: (view) => view.leaseIds(),
    leaseKeys: (view) => view.leaseKeys(1),
    accessPage: (view) => view.accessPage(''),
    redis: (view) => view.redis({ database: 0, resp: 2, commands: [['keys', '*']] }),
    redisDatabases: (view) => view.redisDatabases(),
    userPermissions: (view) => view.userPermissions('acl|list'),
    redisEvents: (view) => view.redisEvents,
    redisEviction: (view) => view.redisEviction(0),
    redisQuota: (view) => view.redisQuota,
    redisGroup: (view) =>
      view.redisGroup(() => view.redis({ database: 0, resp: 2, commands: [['keys', '*']] })),
    redisIfShort: (view) => view.redisIfShort({ database: 0, resp: 2, commands: [['keys', '*']] }),
    redisScriptCounts: (view) => view.redisScriptCounts,
    redisSubscribers: (view) => view.redisSubscribers('c', [], 'pubsub|numsub'),
    redisTopics: (view) => view.redisTopics('c', 'pubsub|channels'),
    watchedKey: (view) => view.watchedKey('redis/0/a'),
  };
  const withoutData = ['constructor', 'endsAtMs', 'metadata', 'versionAt'];
  assert.deepEqual(
    Object.getOwnPropertyNames(ReadView.prototype).toSorted(),
    [...Object.keys(reads), ...withoutData].toSorted(),
  );
  const bench = new Bench();
  const view = bench.view(bench.as(null));
  for (const [name, read] of Object.entries(reads))
    assert.equal(
      codeOf(() => read(view)),
      'UNAUTHENTICATED',
      name,
    );
  assert.equal(view.metadata('secret/1'), undefined);
});

test('a group of Redis reads is admitted at once only if no request could be refused, counted or audited', () => {
  const bench = new Bench();
  const { machine, gate } = bench.store;
  const policyWith = (auditor: typeof gate.auditor) =>
    new Policy({
      machine,
      rates: new RequestRates(() => machine.quotas, bench.clock),
      auditor,
      self: bench.service.self,
    });
  const all = { read: [''], write: [''], manage: [] };
  const roles = {
    writer: all,
    reader: { ...all, write: [] },
    redis: { ...all, read: ['redis/0/'], write: ['redis/0/'] },
    denied: { ...all, deny: ['keys'] },
    ruled: { ...all, rules: ['+@all', '-get'] },
  };
  for (const [role, grants] of Object.entries(roles))
    bench.store.change(
      { action: 'set-role', role, grants },
      { action: 'set-user', user: role, roles: [role], password: passwordHash('secret') },
    );
  const admitted = (policy: Policy) =>
    [null, 'unknown', 'app', 'ada', ...Object.keys(roles)].filter((user) =>
      policy.admitsAllRedis(bench.as(user)),
    );
  assert.deepEqual(admitted(policyWith(null)), ['ada', 'writer']);
  assert.deepEqual(admitted(policyWith(gate.auditor)), []);
  bench.store.change({ action: 'set-quota', prefix: 'secret/', requests: 1 });
  assert.deepEqual(admitted(policyWith(null)), []);
});

for (const [name, read] of Object.entries(keyReads)) {
  test(`${name} is checked, counted and audited, and a denial consumes no rate quota`, () => {
    const bench = new Bench();
    bench.store.change({ action: 'set-quota', prefix: 'secret/', requests: 1 });
    const codes = ['app', 'ada', 'ada'].map((user) => codeOf(() => read(bench.view(bench.as(user)))));
    assert.deepEqual(codes, ['PERMISSION_DENIED', 'ok', 'QUOTA_EXCEEDED']);
    const entries = bench.store.audited.filter((entry) => entry.includes(' sec'));
    assert.deepEqual(
      entries.map((entry) => entry.replace(/ \S+ \S+$/, '')),
      ['app may not', 'ada did'],
    );
  });
}

for (const path of ['write', 'batch'] as const) {
  test(`${path} is checked, counted and audited, and a denial consumes no rate quota`, () => {
    const bench = new Bench();
    bench.store.change({ action: 'set-quota', prefix: 'secret/', requests: 1 });
    const codes = [null, 'app', 'ada', 'ada'].map((user) =>
      bench[path](bench.as(user), set('secret/1', 'new')),
    );
    assert.deepEqual(codes, ['UNAUTHENTICATED', 'PERMISSION_DENIED', 'ok', 'QUOTA_EXCEEDED']);
    assert.deepEqual(bench.store.audited.slice(-2), ['app may not set secret/1', 'ada did set secret/1']);
  });

  test(`${path} is admitted by a lagging server that learns of the permission behind the barrier`, () => {
    const bench = new Bench();
    const readBarrier = bench.store.readBarrier.bind(bench.store);
    bench.store.readBarrier = (deadlineMs, done) => {
      bench.store.change({ action: 'set-user', user: 'app', roles: ['admin'] });
      readBarrier(deadlineMs, done);
    };
    assert.equal(bench[path](bench.as('app'), set('secret/1', 'new')), 'ok');
    assert.deepEqual(bench.store.audited, ['app did set secret/1']);
  });

  test(`${path} refuses a key that the store cannot hold`, () => {
    const bench = new Bench();
    const write = (bytes: number): string => bench[path](bench.as('ada'), set('k'.repeat(bytes), 'v'));
    assert.deepEqual([write(limits.keyBytesCeiling), write(limits.keyBytesCeiling + 1)], ['ok', 'TOO_LARGE']);
  });

  test(`${path} does not return the value of a write-only key`, () => {
    const bench = new Bench();
    const ranges = [{ right: 'write', ...rangeOf('secret/') } as const];
    bench.store.change({
      action: 'set-role',
      role: 'app',
      grants: { read: [], write: [], manage: [], ranges },
    });
    const key = 'secret/1';
    const ops: Op[] = [
      { op: 'getset', key, value: Buffer.of(1) },
      { op: 'touch', key, ttlMs: 0 },
      { op: 'increment', key, by: 0n, down: false, initial: null, ttlMs: 0 },
    ];
    for (const op of ops) assert.equal(bench[path](bench.as('app'), op), 'PERMISSION_DENIED', op.op);
    assert.equal(bench[path](bench.as('app'), set(key, 'new')), 'ok');
  });

  test(`${path} attaches a key to a shared lease only for a user who can write all its keys`, () => {
    const bench = new Bench();
    const value = Buffer.of(1);
    const attach = (key: string, lease: number): Op => ({
      ...{ op: 'set', key, value, flags: 0, ttlMs: 0, when: 'always', lease },
    });
    const open = (name: bigint): Op => ({ op: 'lease-open', ttlMs: 60_000, name, owner: SHARED_OWNER });
    bench.write(bench.as('ada'), open(101n), open(102n), { op: 'lease-grant', ttlMs: 60_000 });
    bench.write(bench.as('ada'), attach('app/1', 1), attach('secret/1', 2), attach('secret/2', 3));
    const codes = (lease: number): string[] => {
      const put: TransactionStep = { step: 'put', key: 'app/2', value, lease, withPrevious: false };
      const transaction = { conditions: [], ifHeld: [], otherwise: [put] };
      const nested = {
        ...transaction,
        ifHeld: [{ step: 'transaction', transaction } as const],
        otherwise: [],
      };
      const ops: Op[] = [
        attach('app/2', lease),
        { op: 'cas', key: 'app/2', value, flags: 0, ttlMs: 0, version: 1, lease },
        { op: 'transaction', transaction: nested },
      ];
      return [...new Set(ops.map((op) => bench[path](bench.as('app'), op)))];
    };
    assert.deepEqual([1, 2, 3].map(codes), [['ok'], ['PERMISSION_DENIED'], ['ok']]);
  });

  for (const op of ['lease-keep-alive', 'lease-revoke'] as const) {
    for (const [owner, grantedBefore, code, isChanged] of [
      ['ada', 'readBarrier', 'PERMISSION_DENIED', false],
      ['ada', 'propose', 'ok', false],
      ['app', 'readBarrier', 'ok', true],
    ] as const) {
      test(`${path} checks the owner in a ${op} of a lease that ${owner} is granted before ${grantedBefore}`, () => {
        const bench = new Bench();
        const { store } = bench;
        const { machine } = store;
        const access = { user: machine.access.users.get(owner)?.id ?? 0, version: machine.access.version };
        const session = Number(bench.submit(bench.as(owner), { command: 'register' }));
        const ops = [{ op: 'lease-grant', ttlMs: 60_000, owner: access.user } as const];
        const batch = {
          command: 'batch',
          session,
          number: 1,
          lowest: 1,
          atomic: false,
          ops,
          access,
        } as const;
        let granted: unknown;
        const grant = (): void => {
          machine.apply(encodeCommand(batch), machine.stampMs);
          granted ??= machine.lease(1);
        };
        const [readBarrier, propose] = [store.readBarrier.bind(store), store.propose.bind(store)];
        store.readBarrier = (...barrier) => {
          if (grantedBefore === 'readBarrier') grant();
          readBarrier(...barrier);
        };
        store.propose = (...proposal) => {
          if (decodeCommand(proposal[0], machine.release)?.command === 'batch') grant();
          propose(...proposal);
        };
        assert.equal(bench[path](bench.as('app'), { op, lease: 1 }), code);
        assert.ok(granted !== undefined);
        assert.equal(machine.lease(1) !== granted, isChanged);
      });
    }
  }
}

for (const isOn of [false, true]) {
  test(`a session belongs to a user that a lagging server did not know, with authentication ${isOn ? 'on' : 'off'}`, () => {
    const bench = new Bench();
    const { store } = bench;
    store.change({ action: 'switch', on: false });
    const propose = store.propose.bind(store);
    store.propose = (...proposal) => {
      store.propose = propose;
      store.change({ action: 'set-user', user: 'new', roles: ['app'] }, { action: 'switch', on: isOn });
      propose(...proposal);
    };
    const owner = bench.as('new');
    const session = Number(bench.submit(owner, { command: 'register' }));
    store.change({ action: 'switch', on: true });
    const ops = [set('app/2', 'v')];
    const batch = { command: 'batch', session, number: 1, lowest: 1, atomic: false, ops } as const;
    assert.equal(bench.submit(bench.as('app'), batch), 'session-expired');
    assert.equal(bench.submit(owner, batch), 'ok');
  });
}

test('a scan stays within its range, and a partial one within the current permissions', () => {
  const bench = new Bench();
  const view = bench.view(bench.as('app'));
  const whole = view.scan(rangeOf('app/'));
  assert.throws(() => whole.page({ ...ALL, ...PAGE }), /admitted range/);
  assert.throws(() => whole.get('secret/1'), /admitted range/);
  const partial = view.scan(ALL, { isPartial: true });
  const keys = (): string[] => partial.page({ ...ALL, ...PAGE }).entries.map(({ key }) => key);
  assert.deepEqual(keys(), ['app/1', 'config/1']);
  assert.deepEqual([partial.get('secret/1'), partial.knownCount(partial.version)], [undefined, null]);
  bench.store.change({
    action: 'set-role',
    role: 'app',
    grants: { read: ['config/'], write: [], manage: [] },
  });
  assert.deepEqual(keys(), ['config/1']);
});

test('the load names a scan after its prefix, and a continued one after a key that it has read', () => {
  const bench = new Bench();
  const view = bench.view(bench.as('ada'));
  for (const range of [rangeOf('app/'), { start: 'app/1\0', end: null }, { start: 'z\0', end: null }])
    view.scan(range).page({ ...range, ...PAGE });
  const { keys } = bench.service.activity.load({ seconds: 60, sort: 'rate', limit: 10 }, 16);
  assert.deepEqual(keys.map(({ key }) => key).sort(), ['app/', 'config/1']);
});

test('a count that left out keys is not cached, even if the user can read all keys by its end', () => {
  const bench = new Bench();
  const range = rangeOf('secret/');
  const partial = bench.view(bench.as('app')).scan(range, { isPartial: true });
  partial.page({ ...range, ...PAGE });
  bench.store.change({ action: 'set-user', user: 'app', roles: ['admin'] });
  partial.cacheCount(partial.version, 5_000);
  assert.equal(bench.view(bench.as('ada')).scan(range).knownCount(partial.version), null);
});

test('a partial scan consumes no rate quota of keys that it leaves out', () => {
  const bench = new Bench();
  bench.store.change({ action: 'set-quota', prefix: 'secret/', requests: 1 });
  const codes = ['app', 'app', 'ada', 'ada', 'app'].map((user) =>
    codeOf(() => bench.view(bench.as(user)).scan(ALL, { isPartial: true })),
  );
  assert.deepEqual(codes, ['ok', 'ok', 'ok', 'QUOTA_EXCEEDED', 'ok']);
});

test('a stale read is refused while a restore is incomplete', () => {
  const store = new GuardedStore(nodeClock);
  Object.defineProperty(store.machine, 'isHalfRestored', { value: true });
  const outcomes: ReadOutcome[] = [];
  store.service.read(store.service.self, Infinity, (outcome) => outcomes.push(outcome), true);
  assert.deepEqual(
    outcomes.map((outcome) => outcome.ok || outcome.error.code),
    ['RESTORING'],
  );
});

test('the audit log records what a change grants, and no hash', () => {
  const bench = new Bench();
  const grants = { read: [Buffer.from('é/').toString('latin1')], write: ['w/'], manage: [] };
  bench.write(
    bench.as('ada'),
    { op: 'access', change: { action: 'set-role', role: 'r', grants } },
    {
      op: 'access',
      change: { action: 'set-user', user: 'bob', roles: ['r'], password: passwordHash('word') },
    },
    { op: 'access', change: { action: 'add-token', user: 'bob', token: 't1', hash: 'c2VjcmV0', ttlMs: 5 } },
  );
  assert.deepEqual(bench.store.audited, [
    'ada did set-role r {"read":["é/"],"write":["w/"],"manage":[]}',
    'ada did set-user bob {"roles":["r"],"password":"set"}',
    'ada did add-token bob {"token":"t1","ttlMs":5}',
  ]);
});
