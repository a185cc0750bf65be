import assert from 'node:assert/strict';
import { test } from 'node:test';
import { KvraftError } from '../../common/errors.ts';
import { nodeClock } from '../../base/node-clock.ts';
import type { AccessChange } from '../../api/access-change.ts';
import type { ReadOutcome } from '../../replication/replica/replicator.ts';
import { GuardedStore } from '#test/support/server/service/access/guarded-store.js';
import { answerClient, type ClientRow } from './dispatch.ts';
import { adminRequests, type AdminHost } from './requests.ts';

/** A server that applies the `missed` changes only when a read barrier makes it catch up. */
class LaggingServer extends GuardedStore {
  missed: AccessChange[] = [];
  hasQuorum = true;
  handled = 0;

  constructor() {
    super(nodeClock);
    this.change({ action: 'set-user', user: 'app', roles: ['admin'] });
  }

  override readBarrier(deadlineMs: number, done: (outcome: ReadOutcome) => void): void {
    if (!this.hasQuorum) return done({ ok: false, error: new KvraftError('NOT_LEADER', 'no quorum') });
    this.change(...this.missed.splice(0));
    super.readBarrier(deadlineMs, done);
  }

  /** Asks for the permission to defragment, as the user `app`. */
  async defragment(): Promise<void> {
    return this.#ask(adminRequests.authorize, { action: 'defragment' });
  }

  /** Asks to remove a server, as the user `app`. */
  async remove(isTrial = false): Promise<unknown> {
    const row = { ...adminRequests['cluster-change'], handle: () => [String(++this.handled)] };
    return this.#ask(row, { change: { kind: 'remove', server: 1 }, isTrial });
  }

  #ask<Request, Response>(row: ClientRow<AdminHost, Request, Response>, request: Request): Promise<Response> {
    const principal = this.gate.principal();
    principal.enter(this.gate.byCertificate('app'));
    const host = { service: this.service, replica: this } as unknown as AdminHost;
    return answerClient(row, host, request, { principal, deadlineMs: Infinity });
  }
}

test('a lagging server refuses a membership change by a user who is no longer an administrator', async () => {
  for (const [change, code] of [
    [{ action: 'set-user', user: 'app', roles: ['app'] }, 'PERMISSION_DENIED'],
    [{ action: 'remove-user', user: 'app' }, 'UNAUTHENTICATED'],
  ] as const) {
    const server = new LaggingServer();
    await server.remove();
    server.missed.push(change);
    await assert.rejects(server.remove(), { code });
    assert.equal(server.handled, 1);
    assert.match(server.audited.join('\n'), /^app did remove-server 1\n\w+ may not remove-server 1$/);
  }
});

test('without a quorum, a dry run works and a membership change times out', async () => {
  const server = new LaggingServer();
  server.hasQuorum = false;
  await server.remove(true);
  await assert.rejects(server.remove(), { code: 'TIMEOUT', outcome: 'not-applied' });
  assert.equal(server.handled, 1);
});

test('defragmentation needs no quorum, and is denied once the server has applied the loss of the permission', async () => {
  const server = new LaggingServer();
  server.hasQuorum = false;
  await server.defragment();
  server.hasQuorum = true;
  server.change({ action: 'set-user', user: 'app', roles: ['app'] });
  await assert.rejects(server.defragment(), { code: 'PERMISSION_DENIED' });
});
