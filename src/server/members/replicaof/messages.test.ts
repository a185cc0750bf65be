import assert from 'node:assert/strict';
import { test } from 'node:test';
import { parseRequest } from './messages.ts';

const endpoints = { host: 'a', logPort: 1, clients: ['redis:1'] };
const invitation = {
  clusterId: 'c',
  replaces: ['b'],
  secret: 's',
  token: 't',
  addresses: [{ id: 1, ...endpoints }],
};
const from = {
  ...{ stage: 'member', serverId: 1, clusterId: 'c', replaces: ['b'], invitedTo: 'd' },
  ...{ isUnused: false, hasLeader: true, isCache: false, at: endpoints },
  ...{ members: [0, 1], electorates: [[0]] },
  logEnd: { term: 2, index: 3 },
  timeline: { terms: [[2, 1]], lastIndex: 3 },
};
const requests = [
  { ask: 'describe' },
  { ask: 'describe', from },
  { ask: 'join', endpoints },
  { ask: 'claim', serverId: 1, invitation },
  { ask: 'refuse', host: 'a', reason: 'b' },
];

/** Every copy of a value in which one part is null or has another type. */
function* damaged(value: unknown): Generator {
  yield* [null, typeof value === 'boolean' ? 1 : true, typeof value === 'string' ? 1.5 : '/'];
  if (typeof value !== 'object' || value === null) return;
  for (const [name, part] of Object.entries(value))
    for (const other of damaged(part)) yield Object.assign(structuredClone(value), { [name]: other });
}

test('an introduction needs no timeline and no invitation', () => {
  const request = { ask: 'describe', from: { ...from, timeline: undefined, invitedTo: undefined } };
  assert.equal(parseRequest(JSON.stringify(request)).ask, 'describe');
});

test('a request can have further fields, but a damaged part refuses it', () => {
  for (const request of requests) {
    assert.equal(parseRequest(JSON.stringify({ ...request, later: 1 })).ask, request.ask);
    for (const text of ['{', ...Array.from(damaged(request), (each) => JSON.stringify(each))])
      assert.throws(() => parseRequest(text), { code: 'INVALID_ARGUMENT' }, text);
  }
});
