/** Checks every figure in the table of Redis limits in docs/configuration.md, just below and just above the limit. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { connect } from 'node:net';
import { test } from 'node:test';
import { encodeReply } from '#dist/api/redis/reply.js';
import { redisOf } from '#dist/client/collections.js';
import { type RawRedis, type RedisStage, redisStage } from '../../support/server/protocols/redis/redis.ts';

const MIB = 1024 * 1024;
const UNITS: Readonly<Record<string, number>> = { KiB: 1024, MiB: MIB, seconds: 1_000 };
/** What the kernel can buffer for a connection, in addition to the server. */
const SOCKET_BYTES_MAX = 16 * MIB;
const SUCCESS = /^[+:$*]/;
const LINK = /\[(.*?)\]\(.*?\)/g;

const manual = readFileSync(new URL('../../../../docs/configuration.md', import.meta.url), 'utf8');
const table = /^### Redis limits\n[^]*?^((?:\|.*\n)+)/m.exec(manual)?.[1] ?? '';

/** The figures of each row, by its name. Links in a maximum contain none. */
const figures = new Map(
  table
    .trim()
    .split('\n')
    .slice(2)
    .map((line) => {
      const [, name = '', maximum = ''] = line.split('|');
      const found = [...maximum.replaceAll(LINK, '').matchAll(/(\d+(?:,\d{3})*)(?: (KiB|MiB|seconds))?/g)];
      return [
        name.replaceAll(LINK, '$1').trim(),
        found.map(([, digits = '', unit = '']) => Number(digits.replaceAll(',', '')) * (UNITS[unit] ?? 1)),
      ];
    }),
);

const text = (length: number): string => 'x'.repeat(length);
const names = (length: number, prefix = ''): string[] => Array.from({ length }, (_, at) => `${prefix}${at}`);

type Check = (stage: RedisStage, limit: number) => Promise<void>;
/** Sends a request of a size, and returns the first reply. */
type Probe = (redis: RawRedis, size: number) => Promise<string>;

/** Checks that a request succeeds at `margin` below the limit, and fails at the next size above it. */
const exact =
  (probe: Probe, refusal = /^-/, margin = 0): Check =>
  async ({ open }, limit) => {
    assert.match((await probe(await open(), limit + 1)).slice(0, 300), refusal);
    assert.match((await probe(await open(), limit - margin)).slice(0, 300), SUCCESS);
  };

/** For a limit that takes too long to reach: checks the default of its setting, and then the limit at a lower value. */
const lowered =
  (setting: string, value: number, check: Check, share = 1): Check =>
  async (stage, limit) => {
    const redis = await stage.open();
    await redis.expect(
      [`CONFIG GET ${setting}`, new RegExp(` ${limit / share}$`)],
      [`CONFIG SET ${setting} ${value}`, '+OK'],
    );
    await check(stage, share * value);
  };

/** A command that counts as `size` bytes if each argument counts `overhead` more than its length. */
function commandOf(name: string, size: number, overhead: number): string[] {
  const args = [name, 'key'];
  let left = size - args.join('').length - 2 * overhead;
  for (; left > 9 * MIB; left -= 8 * MIB + overhead) args.push(text(8 * MIB));
  return [...args, text(left - overhead)];
}

/** Runs a script that does something for each MiB of a size, with ample time. */
const perMebibyte =
  (body: string): Probe =>
  async (redis, size) => {
    await redis.expect(['CONFIG SET redisWorkMsBase 30000', '+OK'], ['DEL list', /^:/]);
    const script = `local t, s = {}, ('x'):rep(${MIB - 8}) for i = 1, ARGV[1] do ${body} end return 1`;
    return redis.call(['EVAL', script, '0', String(Math.ceil(size / MIB))]);
  };

const checkWork: Check = async ({ open }, limit) => {
  const redis = await open();
  await redis.expect([`CONFIG SET redisWorkMsBase ${2 * limit}`, '+OK']);
  const loop = (count: number): Promise<string> =>
    redis.call(['EVAL', 'for i = 1, ARGV[1] do end return 1', '0', String(count)]);
  let [fits, exceeds] = [1e5, 1e9];
  while (exceeds > 1.04 * fits) {
    const middle = Math.round(Math.sqrt(fits * exceeds));
    if ((await loop(middle)) === ':1') fits = middle;
    else exceeds = middle;
  }
  assert.match(await loop(exceeds), new RegExp(`redisWorkMsMax is ${limit}$`));
  await redis.expect([`CONFIG SET redisWorkMsMax ${1.05 * limit}`, '+OK']);
  assert.equal(await loop(exceeds), ':1');
};

const sortList: Probe = async (redis, size) => {
  const length = Math.ceil(size / MIB);
  await redis.call('DEL list');
  for (const name of names(length)) await redis.call(['RPUSH', 'list', name.padEnd(MIB)]);
  return redis.call(`SORT_RO list ALPHA LIMIT ${length - 1} 1`);
};

const checkUnread: Check = async ({ open }, limit) => {
  const [subscriber, publisher] = [await open(), await open()];
  await subscriber.call('SUBSCRIBE channel');
  subscriber.socket.pause();
  let bytes = 0;
  for (; (await publisher.call('PUBSUB NUMSUB channel')).endsWith(':1'); bytes += MIB) {
    assert.ok(bytes <= limit + SOCKET_BYTES_MAX, 'the subscriber is closed');
    await publisher.call(['PUBLISH', 'channel', text(MIB)]);
  }
  assert.ok(bytes >= limit, `the subscriber was closed after ${bytes} bytes`);
};

const checkPipeline: Check = async ({ open, portOf }, limit) => {
  await (await open()).call(['SET', 'large', text(MIB)]);
  const filler = encodeReply(['EXISTS', text(8_000)], 2);
  const lastReplyAfter = async (bytes: number): Promise<string> => {
    const socket = connect(await portOf(0), '127.0.0.1').pause();
    // The unread replies stop the execution, so the rest of the pipeline queues up.
    const requests = 'GET large\r\n'.repeat(56) + filler.repeat(bytes / filler.length);
    await new Promise((sent) => socket.write(requests, sent));
    let tail = '';
    socket.on('data', (chunk: Buffer) => (tail = (tail + chunk.subarray(-200).toString()).slice(-200)));
    await once(socket.end().resume(), 'close');
    return tail;
  };
  assert.match(await lastReplyAfter(limit - MIB), /:0\r\n$/);
  assert.match(await lastReplyAfter(limit + SOCKET_BYTES_MAX), /-ERR the pipeline exceeds/);
};

const checkBlockedKeys: Check = async ({ open }, limit) => {
  const other = await open();
  const refusal = async (count: number): Promise<string> =>
    (await open()).call(['BLPOP', ...names(count), '0']);
  assert.match(await refusal(limit / 2 + 1), /^-.*at most half/);
  for (let left = limit, clients = 1; left > 0; left = Math.floor(left / 2), clients++) {
    (await open()).send(['BLPOP', ...names(Math.ceil(left / 2)), '0']);
    await other.until('INFO clients', new RegExp(`blocked_clients:${clients} `));
  }
  assert.match(await refusal(1), /^-.*a server accepts/);
};

const setKeyIn =
  (database: number): Probe =>
  async (redis, size) => {
    await redis.expect([`SELECT ${database}`, '+OK']);
    return redis.call(['SET', text(size), 'v']);
  };

const checkLongerPrefixes: Check = async (stage, first) => {
  const keyBytes = figures.get('key')?.[0] ?? 0;
  await (await stage.open()).expect([`CONFIG SET redisDatabases ${10 * first + 1}`, '+OK']);
  for (const [lostBytes, database] of [first - 1, first, 10 * first].entries())
    await exact(setKeyIn(database))(stage, keyBytes - lostBytes);
};

const checkRpcArguments: Check = async ({ cluster, open }, bytesEach) => {
  await (await open()).expect([`CONFIG SET redisRequestMemoryBytesMax ${16 * MIB}`, '+OK']);
  const { send } = redisOf(await cluster.client(), new AbortController().signal);
  // The command, its name and its key count too.
  const ask = (count: number) => send(0, [['SMISMEMBER', 'key', ...Array<string>(count - 3).fill('')]]);
  await assert.rejects(ask((16 * MIB) / bytesEach + 1), /exceed the limit of \d+ arguments/);
  await ask((16 * MIB) / bytesEach);
};

function loadLibrary(redis: RawRedis, name: string, size: number): Promise<string> {
  const code = `#!lua name=${name}\nredis.register_function('${name}', function() end) --`;
  return redis.call(['FUNCTION', 'LOAD', code.padEnd(size, 'x')]);
}

const checkAllLibraries: Check = async ({ open }, limit) => {
  const redis = await open();
  // Each library and each function counts a few hundred bytes more.
  for (const name of names(limit / MIB, 'library'))
    assert.match(await loadLibrary(redis, name, MIB - 1_024), SUCCESS);
  assert.match(await loadLibrary(redis, 'last', limit / 1_024), /^-.*would exceed the limit/);
};

/** Checks a limit on clients that have not logged in. Within it, the command gets as far as the check of the login. */
const anonymous =
  (commandOf: (size: number) => string[]): Check =>
  async ({ cluster, open }, limit) => {
    const admin = { user: 'ada', password: 'secret' };
    await (await cluster.client()).access.setUser(admin.user, { password: admin.password, roles: ['admin'] });
    await (await cluster.client(admin)).access.enable();
    assert.match(await (await open()).call(commandOf(limit + 1)), /^-.*unauthenticated/);
    assert.match(await (await open()).call(commandOf(limit)), /^-NOAUTH/);
  };

/** For each row, a check for each of its figures. */
const checks: Readonly<Record<string, readonly Check[]>> = {
  key: [exact(setKeyIn(15)), checkLongerPrefixes],
  databases: [
    exact((redis, count) => redis.call(`SELECT ${count - 1}`)),
    exact((redis, count) => redis.call(`CONFIG SET redisDatabases ${count}`)),
  ],
  'argument, such as a string or an element': [
    exact((redis, size) => redis.call(['RPUSH', 'list', text(size)])),
  ],
  'string that APPEND or SETRANGE has grown': [
    exact((redis, size) => redis.call(`SETRANGE grown ${size - 1} x`)),
  ],
  'command or MULTI block': [
    exact((redis, size) => redis.call(commandOf('SMISMEMBER', size, 32)), /^-.*redisCommandBytesMax/),
    // A request has a header of 16 bytes.
    exact((redis, size) => redis.call(commandOf('SREM', size - 16, 2)), /^-.*arguments of a write/),
  ],
  'arguments of an RPC request': [checkRpcArguments],
  'work of a command, block or script': [lowered('redisWorkMsMax', 500, checkWork)],
  // It has no figure. The size test in control groups checks it.
  'all memory of a request': [],
  'keys and changes of a request': [
    lowered(
      'redisChangesBytesMax',
      32 * MIB,
      exact(perMebibyte("redis.call('rpush', 'list', s)"), /^-.*redisChangesBytesMax/, MIB),
    ),
  ],
  'data that a read-only command sorts': [
    lowered('redisChangesBytesMax', 160 * MIB, exact(sortList, /^-.*redisChangesBytesMax/, MIB), 3 / 8),
  ],
  'entry of a stream': [
    exact((redis, size) => redis.call(['XADD', 'stream', '*', text(size >>> 1), text(size - (size >>> 1))])),
  ],
  reply: [
    lowered(
      'redisReplyBytesMax',
      MIB,
      exact(
        async (redis, size) => {
          await redis.call(['SET', 'key', text(size)]);
          return redis.call('GET key');
        },
        /^-.*redisReplyBytesMax/,
        64,
      ),
    ),
  ],
  'libraries of functions': [exact((redis, size) => loadLibrary(redis, 'only', size)), checkAllLibraries],
  'memory of a script': [exact(perMebibyte('t[i] = i .. s'), /^-.*redisScriptBytesMax/, 8 * MIB)],
  'unread replies and messages of a client': [checkUnread],
  'pipeline of a client that does not read': [checkPipeline],
  // It has no figure. The tests of `SubscriptionMemory` check it.
  subscriptions: [],
  'keys of blocked commands': [checkBlockedKeys],
  'channel name': [exact((redis, size) => redis.call(['SUBSCRIBE', text(size)]))],
  'pattern of a subscription': [exact((redis, size) => redis.call(['PSUBSCRIBE', text(size)]))],
  'inline command': [
    exact((redis, size) => {
      redis.socket.write(`${'EXISTS'.padEnd(size - 1)}k\n`);
      return redis.next();
    }),
  ],
  'command before authentication': [
    anonymous((size) => ['DEL', ...names(size - 1)]),
    anonymous((size) => ['SET', 'key', text(size)]),
  ],
};

test('every figure in the table has a check', () => {
  assert.deepEqual(
    Object.entries(checks).map(([name, { length }]) => [name, length]),
    [...figures].map(([name, { length }]) => [name, length]),
  );
});

for (const [name, row] of Object.entries(checks))
  for (const [at, check] of row.entries())
    test(`figure ${at + 1} of the limit "${name}" holds`, { timeout: 120_000 }, async (t) =>
      check(await redisStage(t), figures.get(name)?.[at] ?? assert.fail('the table lacks this figure')),
    );
