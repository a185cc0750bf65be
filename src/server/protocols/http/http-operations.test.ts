import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { start } from '#test/support/server/protocols/http/http.js';

/** Returns helpers that send a `PATCH` for the key `k` and read its `Kvraft-Ttl`. */
async function open(t: TestContext) {
  const { ask, service } = await start(t);
  const patch = async (query: string, body?: string): Promise<[status: number, body: string]> => {
    const response = await ask('PATCH', `/v1/keys/k?${query}`, body === undefined ? {} : { body });
    return [response.status, await response.text()];
  };
  const put = (body: string): Promise<Response> => ask('PUT', '/v1/keys/k', { body });
  const ttl = async (): Promise<string | null> => (await ask('HEAD', '/v1/keys/k')).headers.get('kvraft-ttl');
  return { ask, service, patch, put, ttl };
}

test('increment creates a missing key, stops at 0, wraps around on overflow and rejects non-numeric values', async (t) => {
  const { patch, put, ttl } = await open(t);
  assert.deepEqual(await patch('op=increment&ttl=60'), [200, '1']);
  assert.deepEqual(await patch('op=increment&by=5&ttl=5'), [200, '6']);
  assert.equal(await ttl(), '60', 'the key keeps the ttl that it was created with');
  assert.deepEqual(await patch('by=-10&op=increment'), [200, '0']);
  await put(String(2n ** 64n - 1n));
  assert.deepEqual(await patch('op=increment&by=2'), [200, '1']);
  await put('five');
  const [status, text] = await patch('op=increment');
  assert.equal(status, 409);
  assert.deepEqual(JSON.parse(text), {
    code: 'NOT_A_NUMBER',
    message: 'the value is not an integer from 0 to 2^64 − 1',
    outcome: 'not-applied',
  });
});

test('touch returns the value and changes only the ttl', async (t) => {
  const { ask, patch, put, ttl } = await open(t);
  assert.equal((await patch('op=touch&ttl=60'))[0], 404);
  const { headers } = await put('v');
  const touched = await ask('PATCH', '/v1/keys/k?op=touch&ttl=10m');
  assert.deepEqual([touched.headers.get('etag'), await touched.text()], [headers.get('etag'), 'v']);
  assert.equal(await ttl(), '600');
  await patch('op=touch&ttl=never');
  assert.equal(await ttl(), null);
});

test('getset distinguishes an empty previous value from a missing key', async (t) => {
  const { ask, patch } = await open(t);
  assert.deepEqual(await patch('op=getset', ''), [204, '']);
  assert.deepEqual(await patch('op=getset', 'new'), [200, '']);
  assert.deepEqual(await patch('op=getset', 'newer'), [200, 'new']);
  assert.equal(await (await ask('GET', '/v1/keys/k')).text(), 'newer');
});

test('an invalid operation is rejected with a reason and has no effect', async (t) => {
  const { ask, service } = await open(t);
  const refused: [method: string, query: string, init: RequestInit, status: number, text: RegExp][] = [
    // A web page can send a POST to any server that the browser can reach.
    ['POST', 'op=increment', {}, 405, /supports only PATCH/],
    ['PATCH', '', {}, 405, /supports only GET, HEAD, PUT, DELETE/],
    ['PATCH', 'op=incr', {}, 400, /op must be one of increment, touch, getset, not incr/],
    ['PATCH', 'op=toString', {}, 400, /not toString/],
    ['PATCH', 'op=increment&by=much', {}, 400, /by must be an integer.*not much/],
    ['PATCH', `op=increment&by=${2 ** 53}`, {}, 400, /at most 9007199254740991/],
    ['PATCH', 'op=increment', { body: '5' }, 400, /increment does not accept a body/],
    [
      'PATCH',
      'op=increment',
      { headers: { 'If-Match': '"1"' } },
      400,
      /not supported with PATCH: use PUT or DELETE/,
    ],
    ['PATCH', 'op=touch', {}, 400, /touch requires a ttl/],
    ['PATCH', 'op=touch&ttl=soon', {}, 400, /invalid ttl soon/],
    ['PATCH', 'op=getset&ttl=5', { body: 'v' }, 400, /parameter ttl=5; this request accepts op, key/],
    [
      'PATCH',
      'op=getset',
      { body: 'v', headers: { 'Content-Encoding': 'gzip' } },
      415,
      /Content-Encoding gzip is not supported/,
    ],
  ];
  for (const [method, query, init, status, text] of refused) {
    const response = await ask(method, `/v1/keys/k?${query}`, init);
    assert.equal(response.status, status, `${method} ${query}`);
    const { message, outcome } = (await response.json()) as { message: string; outcome: string };
    assert.match(message, text);
    assert.equal(outcome, 'not-applied');
  }
  assert.equal(service.machine.version, 0);
});
