import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Clock } from '../base/clock.ts';
import { KvraftError } from '../common/errors.ts';
import { makeToken } from '../common/token.ts';
import { AccessScript, known } from '#test/support/state/access/access-script.js';
import { parseReply, type RpcWatchPage } from '../api/rpc/rpc-replies.ts';
import type { ClientCore } from './core.ts';
import type { Credentials } from './credentials.ts';
import { FakeCluster } from '#test/support/client/fake-cluster.js';
import type { CallOutcome } from './pending-call.ts';
import { Script, type ScriptedCall } from '#test/support/client/script.js';

const ada = { user: 'ada', password: 'secret' };

/** A cluster with one user, who is an administrator. */
class Guarded extends FakeCluster {
  readonly access = new AccessScript(this.machine);
  readonly events: string[] = [];

  constructor({ isOn = true } = {}) {
    super(1);
    this.setPassword('secret');
    if (isOn) this.access.change({ action: 'switch', on: true });
  }

  setPassword(password: string): void {
    this.access.change({ action: 'set-user', user: 'ada', roles: ['admin'], password: known(password) });
  }

  /** Connects a client that calls `bring` for every login. */
  clientWith(provide: () => Credentials | KvraftError): ClientCore {
    return this.connected({
      credentials: (done) => done(provide()),
      emit: (name, what) => {
        if (what instanceof KvraftError) this.events.push(`${name} ${what.code}`);
      },
    });
  }

  /** Runs a call to completion and returns it with its duration. */
  run(core: ClientCore, start: (script: Script) => ScriptedCall): { call: ScriptedCall; ms: number } {
    const script = new Script(this, core);
    const beganMs = this.nowMs;
    const call = start(script);
    script.settle();
    return { call, ms: this.nowMs - beganMs };
  }
}

const append = (script: Script): ScriptedCall => script.append('k', 'x');

test('a password or a token authenticates a client, and an anonymous client gets UNAUTHENTICATED', () => {
  const cluster = new Guarded();
  const { id: token, hash, text } = makeToken();
  cluster.access.change({ action: 'add-token', user: 'ada', token, hash, ttlMs: 0 });
  for (const credentials of [ada, { token: text }]) {
    const { call } = cluster.run(
      cluster.clientWith(() => credentials),
      append,
    );
    assert.equal(call.error, null);
  }
  const { call, ms } = cluster.run(cluster.connected(), append);
  assert.equal(call.error?.code, 'UNAUTHENTICATED');
  assert.ok(ms < 1_000, 'the call fails without waiting for its timeout');
  assert.equal(call.error.outcome, 'not-applied');
  assert.ok(!call.error.retryable);
});

test('wrong credentials fail immediately, without trying other servers', () => {
  for (const isOn of [true, false]) {
    const cluster = new Guarded({ isOn });
    for (const wrong of [{ ...ada, password: 'wrong' }, { token: makeToken().text }]) {
      const dials = cluster.dials.length;
      const beganMs = cluster.nowMs;
      assert.throws(() => cluster.clientWith(() => wrong), { code: 'UNAUTHENTICATED', retryable: false });
      assert.ok(cluster.nowMs - beganMs < 1_000);
      assert.equal(cluster.dials.length, dials + 1);
    }
  }
});

test('a logged-in client keeps its session when authentication is enabled', () => {
  const cluster = new Guarded({ isOn: false });
  const core = cluster.clientWith(() => ada);
  assert.equal(cluster.run(core, append).call.error, null);
  const { sessionCount } = cluster.machine;
  cluster.access.change({ action: 'switch', on: true });
  const { call, ms } = cluster.run(core, append);
  assert.equal(call.error, null);
  assert.ok(ms < 100, `${ms} ms`);
  assert.equal(cluster.machine.sessionCount, sessionCount);
  assert.deepEqual(cluster.events, []);
});

test('a client logs in again with new credentials when the old ones are rejected', () => {
  const cluster = new Guarded();
  let { password } = ada;
  const core = cluster.clientWith(() => ({ ...ada, password }));
  assert.equal(cluster.run(core, append).call.error, null);
  const dials = cluster.dials.length;
  password = 'next';
  cluster.setPassword(password);
  for (const start of [append, (script: Script) => script.get('k')]) {
    const { call, ms } = cluster.run(core, start);
    assert.equal(call.error, null);
    assert.ok(ms < 1_000, `${ms} ms`);
  }
  assert.equal(cluster.dials.length, dials, 'on the same connection');
});

test('after a password change, calls fail immediately until the credentials are valid again', () => {
  const cluster = new Guarded();
  const core = cluster.clientWith(() => ada);
  assert.equal(cluster.run(core, append).call.error, null);
  cluster.setPassword('next');
  for (let i = 0; i < 3; i++) {
    const { call, ms } = cluster.run(core, append);
    assert.equal(call.error?.code, 'UNAUTHENTICATED');
    assert.equal(call.error.outcome, 'not-applied');
    assert.ok(ms < 1_000, `${ms} ms`);
  }
  assert.ok(cluster.events.includes('disconnect UNAUTHENTICATED'), cluster.events.join());
  const dials = cluster.dials.length;
  cluster.scheduler.runFor(60_000);
  assert.ok(cluster.dials.length - dials <= 6, 'the client backs off between login attempts');
  cluster.setPassword('secret');
  cluster.scheduler.runFor(11_000);
  assert.equal(cluster.run(core, append).call.error, null);
});

test('a closed client leaves no timer after two of its connections were rejected', () => {
  const cluster = new Guarded();
  const { clock: real } = cluster.process;
  const timers = new Set<object>();
  const clock: Clock = {
    monotonicMs: () => real.monotonicMs(),
    wallMs: () => real.wallMs(),
    defer: (callback) => real.defer(callback),
    nextTurn: (callback) => real.nextTurn(callback),
    setTimer(delayMs, callback) {
      const timer = real.setTimer(delayMs, () => timers.delete(timer) && callback());
      timers.add(timer);
      return { cancel: () => void timers.delete(timer) };
    },
  };
  // The client connects to a follower. Its second login, at the leader, takes longer.
  let logins = 0;
  const core = cluster.connected({
    clock,
    servers: cluster.addresses.slice(1, 2),
    credentials: (done) => void cluster.scheduler.schedule(++logins === 2 ? 1_000 : 0, () => done(ada)),
  });
  cluster.scheduler.runFor(100);
  cluster.setPassword('next');
  assert.equal(cluster.run(core, append).call.error?.code, 'UNAUTHENTICATED');
  cluster.scheduler.runFor(2_000);
  core.close(() => undefined);
  cluster.scheduler.runFor(100);
  assert.deepEqual([logins, timers.size], [3, 0]);
});

test('a client logs in to every server that it connects to', () => {
  const cluster = new Guarded();
  const core = cluster.clientWith(() => ada);
  for (const { id } of cluster.servers.slice(0, 2)) {
    assert.equal(cluster.run(core, append).call.error, null);
    cluster.leaderId = id + 1;
    cluster.server(id).crash();
  }
  assert.equal(cluster.run(core, append).call.error, null);
});

test('the client retries when the credentials function fails', () => {
  const cluster = new Guarded();
  const missing = new KvraftError('UNAUTHENTICATED', 'the file is not there', { retryable: true });
  let asked = 0;
  const core = cluster.clientWith(() => (++asked < 3 ? missing : ada));
  assert.equal(cluster.run(core, append).call.error, null);
});

test('a watch survives a password change only if the client has the new password', () => {
  for (const canRenew of [true, false]) {
    const cluster = new Guarded();
    let { password } = ada;
    const core = cluster.clientWith(() => ({ ...ada, password }));
    const outcomes: CallOutcome<RpcWatchPage>[] = [];
    const request = { type: 'watch', prefix: 'k', from: 1 } as const;
    const call = { request, parse: parseReply.watch, deadlineMs: Infinity, waits: true, only: null };
    core.call<RpcWatchPage>(call, (outcome) => outcomes.push(outcome));
    cluster.scheduler.runFor(100);
    cluster.setPassword('next');
    if (canRenew) password = 'next';
    const writer = cluster.clientWith(() => ({ ...ada, password: 'next' }));
    assert.equal(cluster.run(writer, append).call.error, null);
    cluster.scheduler.runFor(1_000);
    const [outcome] = outcomes;
    assert.ok(outcome !== undefined);
    if (canRenew) assert.equal(outcome.ok && outcome.value.events.length, 1);
    else assert.equal(outcome.ok || outcome.error.code, 'UNAUTHENTICATED');
  }
});
