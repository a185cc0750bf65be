import assert from 'node:assert/strict';
import { test } from 'node:test';
import { fill, start } from '#test/support/server/protocols/http/http.js';

test('conditional writes follow HTTP semantics, and a failed one returns the current version', async (t) => {
  const { ask } = await start(t);
  const steps: [method: string, fields: Record<string, string>, status: number, etag: string | null][] = [
    ['PUT', { 'If-Match': '*' }, 412, null],
    ['PUT', { 'If-Match': '"1"' }, 412, null],
    ['DELETE', { 'If-Match': '*' }, 412, null],
    ['DELETE', { 'If-None-Match': '*' }, 404, null],
    ['PUT', { 'If-None-Match': '*' }, 201, '"1"'],
    ['PUT', { 'If-None-Match': '*' }, 412, '"1"'],
    ['PUT', { 'If-Match': '"1"' }, 204, '"2"'],
    ['PUT', { 'If-Match': '"1"' }, 412, '"2"'],
    ['PUT', { 'If-Match': '*' }, 204, '"3"'],
    ['GET', { 'If-None-Match': '"3"' }, 304, '"3"'],
    ['GET', { 'If-None-Match': 'W/"2", W/"3"' }, 304, '"3"'],
    ['GET', { 'If-None-Match': '"33"' }, 200, '"3"'],
    ['GET', { 'If-Match': '"2"' }, 412, '"3"'],
    ['GET', { 'If-Match': 'W/"3"' }, 412, '"3"'],
    // Lists of tags, tags that this server cannot have produced, and weak tags.
    ['PUT', { 'If-Match': '"1", "2"' }, 412, '"3"'],
    ['PUT', { 'If-Match': 'W/"3"' }, 412, '"3"'],
    ['PUT', { 'If-Match': '"a,b"' }, 412, '"3"'],
    ['PUT', { 'If-Match': '"2","3" ,, "9"' }, 204, '"4"'],
    ['PUT', { 'If-None-Match': '"3", W/"4"' }, 412, '"4"'],
    ['PUT', { 'If-None-Match': '"3"' }, 204, '"5"'],
    ['PUT', { 'If-Match': '*', 'If-None-Match': '"5"' }, 412, '"5"'],
    ['PUT', { 'If-Match': '*', 'If-None-Match': '"4"' }, 204, '"6"'],
    ['DELETE', { 'If-Match': '"5"' }, 412, '"6"'],
    ['DELETE', { 'If-None-Match': '*' }, 412, '"6"'],
    ['DELETE', { 'If-None-Match': '"5"' }, 204, null],
    ['PUT', { 'If-None-Match': '"5"' }, 201, '"8"'],
    ['DELETE', { 'If-Match': '"8", "7"' }, 204, null],
    ['PUT', {}, 201, '"10"'],
    ['PUT', {}, 204, '"11"'],
    // Both headers must hold, also for a version that If-Match lists.
    ['PUT', { 'If-Match': '"11"', 'If-None-Match': '*' }, 412, '"11"'],
    ['DELETE', { 'If-Match': '"10", "11"', 'If-None-Match': '"11"' }, 412, '"11"'],
    ['PUT', { 'If-Match': '"11", "12"', 'If-None-Match': '"12"' }, 204, '"12"'],
  ];
  for (const [method, headers, status, etag] of steps) {
    const response = await ask(method, '/v1/keys/k', { headers });
    const name = `${method} ${JSON.stringify(headers)}`;
    assert.deepEqual([response.status, response.headers.get('etag')], [status, etag], name);
  }
});

test('a key that changes concurrently is written only while the conditions hold', async (t) => {
  const { ask, service } = await start(t, { silent: true });
  fill(service, ['k']);
  const written = ask('PUT', '/v1/keys/k', { headers: { 'If-None-Match': '"3"' }, body: 'new' });
  while (service.isIdle) await new Promise(setImmediate);
  // Another client's write is queued after each attempt, and runs before the next attempt.
  for (let i = 0; i < 2; i++) {
    fill(service, ['k']);
    service.finishOne();
  }
  service.finishOne();
  const response = await written;
  assert.deepEqual([response.status, response.headers.get('etag')], [412, '"3"']);
  assert.equal(Buffer.from(service.get('k')?.value ?? []).toString(), 'v');
});
