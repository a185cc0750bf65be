import assert from 'node:assert/strict';
import { test } from 'node:test';
import { serverStatus } from '#test/support/server/problems/observations.js';
import type { HttpReply } from '../protocols/etcd/gateway/http-reply.ts';
import { etcdHealthPages } from './etcd-health.ts';

/** Returns the status and body of a page, on a healthy server whose status has these changes. */
function get(url: string, changes: object = {}): string {
  const context = {
    clock: { monotonicMs: () => 0 },
    service: { leader: { isKnown: true, allowanceMs: 0 } },
    status: () => serverStatus(1, changes),
    replicator: { readBarrier: (_deadlineMs: number, done: (outcome: object) => void) => done({ ok: true }) },
  };
  const [path = '', query] = url.split('?');
  let response = '';
  const reply: Pick<HttpReply, 'send'> = {
    send: (status, _fields, body) => (response = `${status} ${body.toString()}`),
  };
  new Map(etcdHealthPages(context as never))
    .get(path)
    ?.answer(reply as HttpReply, new URLSearchParams(query), null);
  return response;
}

test('each fault fails exactly the checks that concern it', () => {
  const paths = etcdHealthPages({} as never).map(([path]) => path);
  const failing = (changes: object): string[] =>
    paths.filter((path) => !get(path, changes).startsWith('200 '));
  assert.deepEqual(failing({}), []);
  assert.deepEqual(failing({ health: { slowdown: 'disk-stalled' } }), []);
  assert.deepEqual(failing({ health: { isCommitStalled: true } }), failing({ leaderId: null }));
  assert.deepEqual(failing({ leaderId: null }), ['/health', '/readyz', '/readyz/linearizable_read']);
  assert.deepEqual(failing({ refusal: 'full' }), ['/health', '/readyz']);
  assert.deepEqual(failing({ refusesNewData: true }), []);
  assert.match(get('/health?serializable=true', { refusesNewData: true }), /^200 /);
  assert.deepEqual(failing({ alarms: [{ type: 'NOSPACE' }] }), ['/health']);
  assert.deepEqual(failing({ alarms: [{ type: 'CORRUPT' }] }), [
    '/health',
    '/readyz',
    '/readyz/data_corruption',
  ]);
  assert.deepEqual(failing({ learners: [1] }), ['/readyz/non_learner']);
});

test("checks are listed in etcd's format, and can be excluded", () => {
  const alone = { leaderId: null };
  assert.equal(get('/livez'), '200 ok\n');
  assert.equal(get('/livez?verbose'), '200 [+]serializable_read ok\nok\n');
  assert.equal(get('/readyz/linearizable_read', alone), '503 [-]linearizable_read failed: RAFT NO LEADER\n');
  assert.equal(get('/readyz?exclude=unknown&exclude=linearizable_read', alone), '200 ok\n');
  assert.equal(get('/readyz?exclude=NOSPACE', { refusal: 'full' }), '200 ok\n');
  assert.equal(get('/health', alone), '503 {"health":"false","reason":"RAFT NO LEADER"}');
  assert.equal(get('/health?serializable=true', alone), '200 {"health":"true","reason":""}');
});
