import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { KvraftError } from '../../../common/errors.ts';
import { Guard } from '../../../common/guard.ts';
import type { PasswordHasher } from '../../../common/password-hash.ts';
import { makeToken } from '../../../common/token.ts';
import { type AccessChange } from '../../../api/access-change.ts';
import { AccessScript, known } from '#test/support/state/access/access-script.js';
import { encodeCommand, SERVER } from '../../../state/commands.ts';
import { KvStateMachine } from '../../../state/machine/machine.ts';
import { MemoryStorage } from '../../../state/values/memory-storage.ts';
import type { Credentials } from '../../../api/wire/credentials.ts';
import { ManualClock } from '#test/support/server/protocols/text/connection.js';
import { gateTo } from '#test/support/server/service/access/gate.js';
import type { Principal } from './principal.ts';
import { TestService } from '#test/support/server/service/service.js';

class Bench {
  readonly clock = new ManualClock();
  readonly machine = new KvStateMachine(new MemoryStorage());
  readonly service = new TestService(this.clock, this.machine);
  readonly gate = this.service.gate;
  readonly #script = new AccessScript(this.machine);

  constructor() {
    this.change(
      { action: 'set-role', role: 'app', grants: { read: ['config/'], write: ['app/'], manage: [] } },
      { action: 'set-user', user: 'ada', roles: ['admin'], password: known('secret') },
      { action: 'set-user', user: 'app', roles: ['app'], password: known('word') },
      { action: 'switch', on: true },
    );
  }

  change(...changes: readonly AccessChange[]): void {
    this.#script.change(...changes);
  }

  /** Logs in, advancing the clock as needed, and returns the result and the elapsed time. */
  enter(
    principal: Principal,
    credentials: Credentials,
  ): { readonly code: string | null; readonly ms: number } {
    const answers: (KvraftError | null)[] = [];
    const begunMs = this.clock.monotonicMs();
    this.gate.enter(principal, credentials, Infinity, (refusal) => answers.push(refusal));
    assert.equal(answers.length, 0, 'the callback is asynchronous');
    while (answers.length === 0) this.clock.advance(answers.length === 0 && this.#isIdle() ? 50 : 0);
    return { code: answers[0]?.code ?? null, ms: this.clock.monotonicMs() - begunMs };
  }

  #turns = 0;

  /** Callbacks that are already due need a few iterations to run. */
  #isIdle(): boolean {
    return ++this.#turns % 8 === 0;
  }
}

const codeOf = (refusal: KvraftError | null): string | null => refusal?.code ?? null;

test('failed logins are reported, unless the server has yet to create its users', () => {
  const { clock, machine } = new Bench();
  for (const credentials of [{ user: 'app', password: 'wrong' }, { token: 'wrong' }])
    for (const [gate, reported] of [
      [gateTo(clock, undefined, undefined, 'creating the users'), 0],
      [gateTo(clock, machine, undefined, 'loading the data'), 1],
      [gateTo(clock, machine), 1],
    ] as const) {
      const codes: (string | null)[] = [];
      for (let count = 0; count < 5; count++) {
        gate.enter(gate.principal(), credentials, Infinity, (refusal) => codes.push(codeOf(refusal)));
        while (codes.length === count) clock.advance(50);
      }
      assert.deepEqual(new Set(codes), new Set(['UNAUTHENTICATED']));
      assert.equal(gate.refusals.logins.repeated.length, reported);
    }
});

test('a Redis password that is refused outside its scope is reported, and the error asks for a token', () => {
  const bench = new Bench();
  const { clock, machine } = bench;
  bench.change({
    action: 'set-user',
    user: 'app',
    roles: ['app'],
    password: { ...known('word'), input: 'sha256' },
  });
  const scope = { protocols: ['redis'], plaintext: true, addresses: ['127.0.0.1'] };
  const peer = {
    address: '10.0.0.5',
    localAddress: '10.0.0.1',
    certificate: null,
    isEncrypted: true,
  } as const;
  for (const protocol of ['redis', 'http']) {
    const gate = gateTo(clock, machine, (_password, _hash, done) => clock.defer(() => done(true)), '', scope);
    const answers: (KvraftError | null)[] = [];
    gate.enter(gate.principal(peer, protocol), { user: 'app', password: 'word' }, Infinity, (refusal) =>
      answers.push(refusal),
    );
    while (answers.length === 0) clock.advance(50);
    assert.match(answers[0]?.message ?? '', /a token from kvraft token create/);
    assert.deepEqual(
      gate.legacy.status?.clients.map((client) => [
        client.protocol,
        client.reason,
        client.user,
        client.isRefused,
      ]),
      [[protocol, 'redis-password', 'app', true]],
    );
  }
});

test('an unauthenticated client is denied everything', () => {
  const bench = new Bench();
  const principal = bench.gate.principal();
  assert.equal(
    codeOf(bench.service.check(principal, { type: 'keys', right: 'read', keys: ['config/a'] })),
    'UNAUTHENTICATED',
  );
  assert.equal(
    codeOf(
      bench.service.check(principal, { type: 'write', ops: [{ op: 'delete', key: 'app/1', version: 0 }] }),
    ),
    'UNAUTHENTICATED',
  );
  assert.equal(bench.enter(principal, { user: 'app', password: 'wrong' }).code, 'UNAUTHENTICATED');
  assert.equal(bench.enter(principal, { user: 'nobody', password: 'word' }).code, 'UNAUTHENTICATED');
  assert.equal(codeOf(bench.service.check(principal, { type: 'any' })), 'UNAUTHENTICATED');
  assert.equal(bench.enter(principal, { user: 'app', password: 'word' }).code, null);
  assert.equal(principal.user, 'app');
  assert.equal(
    codeOf(bench.service.check(principal, { type: 'keys', right: 'read', keys: ['config/a'] })),
    null,
  );
  assert.equal(
    codeOf(bench.service.check(principal, { type: 'keys', right: 'write', keys: ['config/a'] })),
    'PERMISSION_DENIED',
  );
  assert.equal(
    codeOf(
      bench.service.check(principal, { type: 'write', ops: [{ op: 'delete', key: 'app/1', version: 0 }] }),
    ),
    null,
  );
  assert.equal(
    codeOf(bench.service.check(principal, { type: 'write', ops: [{ op: 'flush' }] })),
    'PERMISSION_DENIED',
  );
});

test('a permission change applies immediately to connected clients', () => {
  const bench = new Bench();
  const principal = bench.gate.principal();
  bench.enter(principal, { user: 'app', password: 'word' });
  const read = (): string | null =>
    codeOf(bench.service.check(principal, { type: 'keys', right: 'read', keys: ['config/a'] }));
  bench.change({ action: 'set-role', role: 'app', grants: { read: [], write: ['app/'], manage: [] } });
  assert.equal(read(), 'PERMISSION_DENIED');
  bench.change({ action: 'set-user', user: 'app', roles: ['admin'] });
  assert.equal(read(), null);
  bench.change({ action: 'set-user', user: 'app', password: known('other') });
  assert.equal(read(), 'UNAUTHENTICATED', 'the password used for the login has been replaced');
  bench.enter(principal, { user: 'app', password: 'other' });
  bench.change({ action: 'remove-user', user: 'app' });
  bench.change({ action: 'set-user', user: 'app', roles: ['admin'], password: known('other') });
  assert.equal(read(), 'UNAUTHENTICATED', 'the name now belongs to a different user');
});

test('a login succeeds if its password is set while it is being verified', () => {
  const bench = new Bench();
  const principal = bench.gate.principal();
  bench.gate.enter(principal, { user: 'app', password: 'new' }, Infinity, (refusal) =>
    assert.equal(refusal, null),
  );
  bench.change({ action: 'set-user', user: 'app', password: known('new') });
  while (principal.user === '') bench.clock.advance(50);
});

test('a token authenticates its user until it is removed', () => {
  const bench = new Bench();
  const { text: token, id, hash } = makeToken();
  const principal = bench.gate.principal();
  assert.equal(bench.enter(principal, { token }).code, 'UNAUTHENTICATED');
  bench.change({ action: 'add-token', user: 'app', token: id, hash, ttlMs: 0 });
  assert.equal(
    bench.enter(principal, { token: `${token.slice(0, -1)}${token.endsWith('A') ? 'E' : 'A'}` }).code,
    'UNAUTHENTICATED',
  );
  assert.equal(bench.enter(principal, { token }).code, null);
  assert.equal(
    codeOf(bench.service.check(principal, { type: 'keys', right: 'write', keys: ['app/1'] })),
    null,
  );
  bench.change({ action: 'remove-token', token: id });
  assert.equal(
    codeOf(bench.service.check(principal, { type: 'keys', right: 'write', keys: ['app/1'] })),
    'UNAUTHENTICATED',
  );
});

test('a client certificate authenticates the user with that name', () => {
  const bench = new Bench();
  const principal = bench.gate.principal({ address: '::1', certificate: 'app' });
  assert.equal(
    codeOf(bench.service.check(principal, { type: 'keys', right: 'write', keys: ['app/1'] })),
    null,
  );
  const stranger = bench.gate.principal({ address: '::1', certificate: 'nobody' });
  assert.equal(
    codeOf(bench.service.check(stranger, { type: 'keys', right: 'write', keys: ['app/1'] })),
    'UNAUTHENTICATED',
  );
  bench.change({ action: 'set-user', user: 'nobody', roles: ['app'], password: null });
  assert.equal(
    codeOf(bench.service.check(stranger, { type: 'keys', right: 'write', keys: ['app/1'] })),
    null,
    'also a user created after the client connected',
  );
});

test('users can change their own password, but not that of others', () => {
  const bench = new Bench();
  const principal = bench.gate.principal();
  bench.enter(principal, { user: 'app', password: 'word' });
  const may = (change: AccessChange): boolean =>
    bench.service.check(principal, { type: 'write', ops: [{ op: 'access', change }] }) === null;
  assert.equal(may({ action: 'set-user', user: 'app', password: known('new') }), true);
  assert.equal(may({ action: 'set-user', user: 'app', password: known('new'), roles: ['admin'] }), false);
  assert.equal(may({ action: 'set-user', user: 'ada', password: known('new') }), false);
  assert.equal(may({ action: 'switch', on: false }), false);
});

test('a role cannot be removed while it restricts the other roles of a user', () => {
  for (const [more, isRefused] of [
    [{ deny: ['flushall'] }, true],
    [{ rules: ['+@read'] }, true],
    [{ rules: ['~*', '+@all'] }, false],
  ] as const) {
    const bench = new Bench();
    const ada = bench.gate.principal();
    bench.enter(ada, { user: 'ada', password: 'secret' });
    const ops = [{ op: 'access', change: { action: 'remove-role', role: 'limit' } }] as const;
    const isRemovable = (...roles: string[]): boolean => {
      bench.change({ action: 'set-user', user: 'app', roles });
      return bench.service.check(ada, { type: 'write', ops }) === null;
    };
    bench.change({ action: 'set-role', role: 'limit', grants: { read: [], write: [], manage: [], ...more } });
    assert.deepEqual([isRemovable('app', 'limit'), isRemovable('limit')], [!isRefused, true]);
  }
});

test('only administrators can change quotas', () => {
  const bench = new Bench();
  bench.change({ action: 'set-role', role: 'app', grants: { read: [], write: [], manage: ['app/'] } });
  const change = { action: 'set-quota', prefix: 'app/', keys: 9 } as const;
  const refusals = ['ada', 'app'].map((certificate) =>
    bench.service.check(bench.gate.principal({ address: '', certificate }), {
      type: 'write',
      ops: [{ op: 'access', change }],
    }),
  );
  assert.deepEqual(
    refusals.map((refusal) => refusal?.message ?? null),
    [null, 'user "app" is not allowed to change quotas'],
  );
});

test('a lease can be renewed and revoked by its owner, but not by other ordinary users', () => {
  const bench = new Bench();
  const principals = ['ada', 'app', 'bob'].map((user) => {
    if (user === 'bob') bench.change({ action: 'set-user', user, roles: ['app'], password: null });
    return bench.gate.principal({ address: '', certificate: user });
  });
  const owner = bench.machine.access.users.get('app')?.id ?? 0;
  const { version } = bench.machine.access;
  const ops = [{ op: 'lease-grant', ttlMs: 1_000, owner } as const];
  const batch = { session: 1, number: 99, lowest: 99, atomic: false, ops, access: { user: SERVER, version } };
  bench.machine.apply(encodeCommand({ command: 'batch', ...batch }), 0);
  const refusals = principals.map((principal) =>
    codeOf(bench.service.check(principal, { type: 'write', ops: [{ op: 'lease-revoke', lease: 1 }] })),
  );
  assert.deepEqual(refusals, [null, null, 'PERMISSION_DENIED']);
});

test('only an administrator can enable authentication', () => {
  const bench = new Bench();
  bench.change({ action: 'switch', on: false });
  const principal = bench.gate.principal({ address: '10.0.0.1', certificate: null });
  const on = [{ op: 'access', change: { action: 'switch', on: true } } as const];
  assert.equal(codeOf(bench.service.check(principal, { type: 'write', ops: [{ op: 'flush' }] })), null);
  assert.equal(codeOf(bench.service.check(principal, { type: 'write', ops: on })), 'UNAUTHENTICATED');
  assert.deepEqual([...bench.gate.unknown], [['10.0.0.1', 1]]);
  bench.enter(principal, { user: 'app', password: 'word' });
  assert.equal(codeOf(bench.service.check(principal, { type: 'write', ops: on })), 'PERMISSION_DENIED');
  bench.enter(principal, { user: 'ada', password: 'secret' });
  assert.equal(codeOf(bench.service.check(principal, { type: 'write', ops: on })), null);
});

test('wrong passwords get increasing delays that do not affect other clients', () => {
  const bench = new Bench();
  const thief = bench.gate.principal({ address: '10.0.0.66', certificate: null });
  const guess = (password: string): number => bench.enter(thief, { user: 'app', password }).ms;
  assert.deepEqual(['a', 'b', 'c', 'd'].map(guess), [100, 200, 400, 800]);
  assert.deepEqual(['a', 'a', 'd'].map(guess), [100, 100, 100], 'a repeated password is not a new guess');
  assert.equal(guess('e'), 1_600);
  const app = bench.gate.principal({ address: '10.0.0.1', certificate: null });
  assert(bench.enter(app, { user: 'app', password: 'word' }).ms <= 50);
});

test('a wrong password is verified once, regardless of how many clients send it', () => {
  const bench = new Bench();
  let checks = 0;
  const slow: PasswordHasher['check'] = (password, { hash }, done) => {
    checks++;
    bench.clock.setTimer(300, () => done(password === hash));
  };
  const gate = gateTo(bench.clock, bench.machine, slow);
  for (const round of [1, 2]) {
    let answers = 0;
    for (let program = 0; program < 6; program++)
      gate.enter(gate.principal(), { user: 'app', password: 'old' }, Infinity, (refusal) => {
        assert.equal(refusal?.code, 'UNAUTHENTICATED');
        answers++;
      });
    // Logins by other users also change the access version.
    const { id: token, hash } = makeToken();
    bench.change({ action: 'add-token', user: 'ada', token, hash, ttlMs: 0 });
    for (let passed = 0; passed < 500; passed += 10)
      for (let i = 0; i < 8; i++) bench.clock.advance(i === 0 ? 10 : 0);
    assert.deepEqual([answers, checks], [6, 1], `round ${round}`);
  }
});

test('a password that is replaced while it is checked does not log in', () => {
  const bench = new Bench();
  const answers: (string | null)[] = [];
  const credentials = { user: 'app', password: 'word' };
  bench.gate.enter(bench.gate.principal(), credentials, Infinity, (refusal) => answers.push(codeOf(refusal)));
  bench.change({ action: 'set-user', user: 'app', password: known('new') });
  while (answers.length === 0) bench.clock.advance(50);
  assert.deepEqual(answers, ['UNAUTHENTICATED']);
});

test('a connection stays revoked when the id of its token is reused', () => {
  const bench = new Bench();
  const { text, id: token, hash } = makeToken();
  const principal = bench.gate.principal();
  bench.change({ action: 'add-token', user: 'app', token, hash, ttlMs: 0 });
  assert.equal(bench.enter(principal, { token: text }).code, null);
  bench.change(
    { action: 'remove-token', token },
    { action: 'add-token', user: 'app', token, hash: makeToken().hash, ttlMs: 0 },
  );
  assert.equal(codeOf(bench.service.check(principal, { type: 'any' })), 'UNAUTHENTICATED');
});

test('the password queue is bounded by address, in total and by size, and a new address is still admitted', () => {
  const accepted = (addresses: number, each: number, padding = ''): number => {
    const bench = new Bench();
    const gate = gateTo(bench.clock, bench.machine, () => undefined);
    let refused = 0;
    const done = (outcome: unknown): void => {
      assert.equal((outcome as KvraftError).code, 'OVERLOADED');
      refused++;
    };
    for (let address = 0; address < addresses; address++) {
      const principal = gate.principal({ address: String(address), certificate: null });
      for (let i = 0; i < each; i++) {
        if (i % 2 === 0) gate.enter(principal, { user: 'app', password: `${i}${padding}` }, Infinity, done);
        else gate.hashPassword(principal, `${i}${padding}`, done);
      }
    }
    bench.clock.advance(1);
    // One job is running, not queued.
    return addresses * each - refused - 1;
  };
  assert.equal(accepted(1, 100), 64);
  assert.equal(accepted(12, 100), 512 + 4);
  assert.equal(accepted(1_100, 1), 1_024);
  assert.equal(accepted(1, 20, 'x'.repeat(2 ** 20)), 8);
});

test('a failed password check is not cached as a wrong password', () => {
  const bench = new Bench();
  const results = [null, true];
  const gate = gateTo(bench.clock, bench.machine, (_password, _hash, done) =>
    bench.clock.defer(() => done(results.shift() ?? null)),
  );
  const answers: (string | null)[] = [];
  for (const count of [1, 2]) {
    gate.enter(gate.principal(), { user: 'app', password: 'word' }, Infinity, (refusal) =>
      answers.push(codeOf(refusal)),
    );
    while (answers.length < count) bench.clock.advance(50);
  }
  assert.deepEqual(answers, ['OVERLOADED', null]);
});

test('a handler that throws on a password result does not stop the queue', () => {
  const bench = new Bench();
  let exceptions = 0;
  const guard = new Guard(
    () => exceptions++,
    () => undefined,
  );
  const faulty = bench.gate.principal({ address: '', certificate: null, guard });
  bench.gate.enter(faulty, { user: 'ada', password: 'secret' }, Infinity, () => assert.fail('a bug'));
  bench.gate.hashPassword(faulty, 'new', () => assert.fail('a bug'));
  const other = bench.gate.principal({ address: '', certificate: null });
  assert.equal(bench.enter(other, { user: 'app', password: 'word' }).code, null);
  assert.equal(exceptions, 2);
});

test('the program that embeds a server does not get all permissions back when its login fails', () => {
  const bench = new Bench();
  const principal = bench.gate.principal({ address: '', certificate: null, isOwner: true });
  assert.equal(principal.can('write', 'other'), true);
  assert.equal(bench.enter(principal, { user: 'app', password: 'word' }).code, null);
  bench.change({ action: 'remove-user', user: 'app' });
  assert.equal(bench.enter(principal, { user: 'app', password: 'word' }).code, 'UNAUTHENTICATED');
  assert.deepEqual([principal.isAuthenticated, principal.can('write', 'other')], [false, false]);
});

test('repeated failed logins are reported until they stop, with the names of existing users only', () => {
  const bench = new Bench();
  const { logins } = bench.gate.refusals;
  const address = '10.0.0.8';
  const principal = bench.gate.principal({ address, certificate: null });
  const { text } = makeToken();
  for (let attempt = 0; attempt < 5; attempt++) {
    assert.equal(logins.repeated.length, 0);
    for (const user of ['app', text]) bench.enter(principal, { user, password: text });
  }
  assert.deepEqual(
    logins.repeated,
    ['app', ''].map((user) => ({ user, address, count: 5 })),
  );
  bench.clock.advance(120_000);
  assert.deepEqual(logins.repeated, []);
});
