import assert from 'node:assert/strict';
import { test } from 'node:test';
import { KvraftError } from '../../../common/errors.ts';
import { makeToken } from '../../../common/token.ts';
import type { Token } from '../../../state/access/access.ts';
import { KvStateMachine } from '../../../state/machine/machine.ts';
import { MemoryStorage } from '../../../state/values/memory-storage.ts';
import { ManualClock } from '#test/support/server/protocols/text/connection.js';
import { TestService } from '#test/support/server/service/service.js';
import { AccessScript } from '#test/support/state/access/access-script.js';
import type { Principal } from './principal.ts';
import { USE_RESOLUTION_MS } from './token-uses.ts';

const EPOCH_MS = 1_700_000_000_000;

/** A server with one token, whose proposals wait until the test ends them. */
class Bench {
  readonly clock = new ManualClock();
  readonly machine = new KvStateMachine(new MemoryStorage());
  readonly proposals: ((isApplied: boolean) => void)[] = [];
  readonly made = makeToken();
  readonly service: TestService;
  readonly script: AccessScript;

  constructor() {
    const { clock, machine, made } = this;
    this.service = new TestService(clock, machine, {
      logTime: { nowMs: () => clock.monotonicMs(), isCurrent: true },
      propose: (bytes, _deadlineMs, done) =>
        void this.proposals.push((isApplied) => {
          const stampMs = clock.monotonicMs();
          if (isApplied) done({ ok: true, result: machine.apply(bytes, stampMs) });
          else done({ ok: false, error: new KvraftError('TIMEOUT', 'no majority') });
        }),
    });
    this.script = new AccessScript(machine);
    const reading = { epochMsMin: EPOCH_MS, epochMsMax: EPOCH_MS, isAfterDowntime: false };
    machine.apply(machine.clockCommand(reading), 0);
    this.script.change(
      { action: 'set-user', user: 'app', roles: ['admin'] },
      { action: 'add-token', user: 'app', token: made.id, hash: made.hash, ttlMs: 0 },
    );
  }

  get token(): Token | undefined {
    return this.machine.access.users.get('app')?.tokens[this.made.id];
  }

  /** Starts a login, which is complete once the principal has a user. */
  logIn(token = this.made.text): Principal {
    const principal = this.service.gate.principal();
    this.service.gate.enter(principal, { token }, Infinity, () => undefined);
    this.pass(0);
    return principal;
  }

  pass(ms: number): void {
    this.clock.advance(ms);
    while (this.clock.isBusy) this.clock.advance(0);
  }

  /** Ends the only proposal. */
  end(isApplied = true): void {
    assert.equal(this.proposals.length, 1);
    this.proposals.pop()?.(isApplied);
  }
}

test('the first logins wait for one log entry, and later ones need none', () => {
  const bench = new Bench();
  const { version } = bench.machine.access;
  bench.pass(5);
  const first = [bench.logIn(), bench.logIn()];
  assert.deepEqual(
    first.map(({ user }) => user),
    ['', ''],
  );
  bench.end();
  assert.deepEqual(
    first.map(({ user }) => user),
    ['app', 'app'],
  );
  assert.deepEqual([bench.token?.createdAtMs, bench.token?.usedAtMs], [EPOCH_MS, EPOCH_MS + 5]);
  assert.equal(bench.machine.access.version, version, 'requests in flight need no second check');

  bench.pass(USE_RESOLUTION_MS - 1);
  assert.equal(bench.logIn().user, 'app');
  assert.equal(bench.proposals.length, 0);
  bench.pass(1);
  assert.equal(bench.logIn().user, 'app', 'only the first use waits');
  bench.end();
  assert.equal(bench.token?.usedAtMs, EPOCH_MS + 5 + USE_RESOLUTION_MS);
});

test('a request on an old connection counts as a use, but an idle connection does not', () => {
  const bench = new Bench();
  const principal = bench.logIn();
  bench.end();
  bench.pass(USE_RESOLUTION_MS);
  bench.service.gate.tokenUses.tick();
  bench.pass(0);
  assert.equal(bench.proposals.length, 0);
  bench.script.change({ action: 'switch', on: true });
  assert.equal(bench.service.check(principal, { type: 'any' }), null);
  bench.pass(0);
  bench.end();
  assert.equal(bench.token?.usedAtMs, EPOCH_MS + USE_RESOLUTION_MS);
});

test('a first login succeeds without a majority, and is recorded later', () => {
  for (const hasLeader of [true, false]) {
    const bench = new Bench();
    if (!hasLeader) bench.service.loseLeader();
    const principal = bench.logIn();
    if (hasLeader) bench.end(false);
    assert.deepEqual([principal.user, bench.logIn().user, bench.proposals.length], ['app', 'app', 0]);
    bench.service.findLeader();
    bench.service.gate.tokenUses.tick();
    bench.end();
    assert.equal(bench.token?.usedAtMs, EPOCH_MS);
  }
});

test('a wrong secret is no use, and a token that is sent while authentication is disabled is one', () => {
  const bench = new Bench();
  const { gate } = bench.service;
  const wrong = `kvraft_${bench.made.id}_${'x'.repeat(43)}`;
  gate.greet(gate.principal(), { token: wrong });
  bench.logIn(wrong);
  assert.equal(bench.proposals.length, 0);
  gate.greet(gate.principal(), { user: 'app', password: bench.made.text });
  bench.pass(0);
  bench.end();
  assert.equal(bench.token?.usedAtMs, EPOCH_MS);
});

test('a token that is revoked while its first login waits stays revoked', () => {
  const bench = new Bench();
  const principal = bench.logIn();
  bench.script.change({ action: 'remove-token', token: bench.made.id });
  bench.end();
  assert.deepEqual([principal.user, bench.token], ['', undefined]);
});
