import assert from 'node:assert/strict';
import { test } from 'node:test';
import { KvraftError } from '../../common/errors.ts';
import type { Observation } from '../../server/status/status.ts';
import { cluster, early, serverStatus, unfinished } from '#test/support/server/problems/observations.js';
import { waitUntilSettled } from './settled.ts';

/** A cluster without problems, in which server 1 has applied the log up to `lastApplied`. */
function observation(commitIndex: number, lastApplied: number, status: object = {}): Observation {
  const common = { up: true, term: 1, leaderId: 0, commitIndex };
  const servers = [commitIndex, lastApplied].map((applied, id) => ({
    ...serverStatus(id),
    lastApplied: applied,
    voters: [0, 1],
    ...common,
    ...status,
  }));
  return { engine: 'raft', servers, monitors: [], nowMs: 0, optionsText: '' } as unknown as Observation;
}

const inTurn =
  (...results: (Observation | Error)[]) =>
  (): Promise<Observation> => {
    const result = results.shift() ?? assert.fail('the wait continues');
    return result instanceof Error ? Promise.reject(result) : Promise.resolve(result);
  };

test('the wait ends once every member has applied what was committed, although writes continue', async () => {
  const caughtUp = observation(900, 800);
  assert.equal(await waitUntilSettled(inTurn(observation(800, 400), caughtUp), 60_000), caughtUp);
  assert.equal(await waitUntilSettled(inTurn(observation(800, 400)), 0), null);
});

test('the wait lasts until a server has moved or votes, unless it is a read replica', async () => {
  const at = { host: 'kv-1' };
  const isOver = async (place: object, status: object = {}): Promise<boolean> =>
    (await waitUntilSettled(inTurn(observation(1, 1, { places: [place], ...status })), 0)) !== null;
  const learner = { voters: [0], learners: [1] };
  assert.equal(await isOver({ id: 1, at, to: { host: 'kv-9' } }), false);
  assert.equal(await isOver({ id: 1, at }, learner), false);
  assert.equal(await isOver({ id: 1, at, copy: true }, learner), true);
  // A redis-server is a read replica while it joins.
  const joining = { id: 1, at, copy: true, voting: { replicasMin: 1 } };
  assert.equal(await isOver(joining, { ...learner, replicaPriority: 100 }), false);
  assert.equal(await isOver(joining, { ...learner, replicaPriority: 0 }), true);
  assert.equal(await isOver(joining, learner), true);
  // The second of two servers votes only with min-replicas-to-write or Sentinels.
  const second = { ...joining, voting: { replicasMin: 0 } };
  assert.equal(await isOver(second, { ...learner, replicaPriority: 100 }), true);
  assert.equal(await isOver(second, { ...learner, replicaPriority: 100, hasSentinels: true }), false);
  assert.equal(await isOver({ id: 2, at: null, to: at }), false);
});

test('the wait outlasts a new cluster that has no users yet, but not wrong credentials', async () => {
  const rejection = (message: string): Error => new KvraftError('UNAUTHENTICATED', message);
  const early = rejection('invalid or expired token (waiting for the leader to create the initial users)');
  assert.notEqual(await waitUntilSettled(inTurn(early, observation(1, 1)), 60_000), null);
  await assert.rejects(waitUntilSettled(inTurn(rejection('invalid or expired token')), 60_000), /invalid/);
});

test('a long wait reports each new reason once', async () => {
  const reasonsAfter = async (quietMs: number): Promise<string[]> => {
    const reasons: string[] = [];
    const blocked = cluster(unfinished, unfinished, early);
    const outage = new KvraftError('UNREACHABLE', 'no server responded', { retryable: true });
    const observe = inTurn(outage, blocked, blocked, observation(1, 1));
    await waitUntilSettled(observe, 60_000, (reason) => reasons.push(reason), quietMs);
    return reasons;
  };
  const [atOnce, never] = await Promise.all([reasonsAfter(0), reasonsAfter(Infinity)]);
  assert.match(
    atOnce.join('\n'),
    /^no server responded\nno client is served by server 2.*; next: .*--finish.*$/,
  );
  assert.deepEqual(never, []);
});
