import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { test } from 'node:test';
import { cachedDataVersionTag } from 'node:v8';
import { createServer } from '#dist/index.js';
import { REVEALING } from '#dist/kv/redis/lua/scripts.test-support.js';
import { encodeReply } from '#dist/kv/redis/reply.js';
import { RawRedis } from '#dist/protocols/redis/redis.test-support.js';
import { Authority } from '#dist/tls/authority.test-support.js';
import { openTls } from '#dist/tls/open-tls.js';
import { freePorts } from '../support/ports.ts';
import { ProcessCluster } from '../support/processes.ts';

/** Stores everything that could differ between servers, so that the state hash covers it. */
const STORING = `return redis.call('rpush', 'seen', cjson.encode((function() ${REVEALING.source} end)()))`;

test('long scripts cause no election, and a restarted server computes the same state', async () => {
  const ports = await freePorts(3);
  // On a busy machine, a script can outlast the default limit, at which a leader stops sending heartbeats.
  const settings = { diskStallMsMax: 60_000 };
  await using cluster = await ProcessCluster.create(3, settings, (id) => ({ RedisPort: ports[id] }));
  cluster.startAll();
  const leader = await cluster.leader();
  using client = new RawRedis(ports[leader]!);
  await client.until('set a 1', /OK/);
  const sha = (await client.call(['script', 'load', STORING])).slice(-40);
  const { term } = await cluster.converged();
  await client.expect(
    [`evalsha ${sha} 0`, ':1'],
    [['eval', `redis.call('del', 'seen') while true do end`, '0'], /work limit/],
    [['eval_ro', `return ('a'):rep(1000):find(('.-'):rep(10) .. 'b')`, '0'], /work limit/],
    [`evalsha ${sha} 0`, ':2'],
  );
  assert.equal((await cluster.converged()).term, term);

  // After a clean stop, the server has the text of the script and has never compiled it.
  const follower = (leader + 1) % 3;
  await cluster.kill('SIGTERM', follower);
  await client.expect([`evalsha ${sha} 0`, ':3']);
  cluster.start(follower);
  await client.expect([`evalsha ${sha} 0`, ':4']);
  await cluster.converged();
});

/** A preloaded module that blocks its process whenever that hashes `<process id> <milliseconds>`. */
const PAUSING_MODULE = `
  const { prototype } = require('node:crypto').Hash;
  const { update } = prototype;
  prototype.update = function (data, ...rest) {
    const [pid, ms] = String(data).split(' ');
    if (pid === String(process.pid)) Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, Number(ms));
    return update.call(this, data, ...rest);
  };`;

/** Takes several election timeouts on one server, and almost no time on the others. The loop lets it send a heartbeat. */
const SLOW_ON_ONE_SERVER = `
  for _, ms in ipairs({100, 100, 4000}) do
    redis.sha1hex(ARGV[1] .. ' ' .. ms)
    for _ = 1, 1000000 do end
  end
  return redis.call('incr', 'runs')`;

test('a long script causes no election with TLS, where the followers must repeat the heartbeat', async (t) => {
  const ports = await freePorts(3);
  await using cluster = await ProcessCluster.create(3, {}, (id) => ({ RedisPort: ports[id] }));
  const authority = await Authority.create(cluster.folder);
  const files = await authority.issue('server', { hosts: ['127.0.0.1'] });
  const tls = (cluster.tls = await openTls(files));
  const timeouts = { electionTimeoutMs: 1_000, diskStallMsMax: 60_000 };
  for (const id of cluster.ids) cluster.configure(id, { tls: files, ...timeouts });
  const preloaded = join(cluster.folder, 'pause.cjs');
  writeFileSync(preloaded, PAUSING_MODULE);
  const { env } = process;
  t.after(() => (process.env = env));
  process.env = { ...env, NODE_OPTIONS: `--require ${JSON.stringify(preloaded)}` };
  cluster.startAll();
  const runOn = (server: number, slowPid = 0): Promise<string> => {
    const socket = tls.connect({ host: '127.0.0.1', port: ports[server]! });
    return text(socket.end(encodeReply(['eval', SLOW_ON_ONE_SERVER, '0', String(slowPid)], 2)));
  };
  // The first run loads Lua.
  assert.equal(await runOn(await cluster.leader()), ':1\r\n');
  const leader = await cluster.leader();
  const { term } = await cluster.converged();

  const startMs = performance.now();
  assert.equal(await runOn(leader, cluster.pid(leader)), ':2\r\n');
  assert.ok(performance.now() - startMs > 4_000, 'the leader was blocked');
  await cluster.converged();
  for (const id of cluster.ids) assert.equal((await cluster.status(id))?.term, term);
});

test('an embedded server runs scripts without changing the V8 flags of its program', async () => {
  const [port] = await freePorts(1);
  await using cluster = await ProcessCluster.create(1, {}, () => ({ RedisPort: port }));
  const flagsTag = cachedDataVersionTag();
  await using server = await createServer({ id: 0, config: cluster.configFile });
  using client = new RawRedis(port!);
  await client.until('set a 1', /OK/);
  await client.expect([['eval', `return redis.call('incr', 'a')`, '0'], ':2']);
  assert.equal((await server.status()).keys, 1);
  assert.equal(cachedDataVersionTag(), flagsTag);
});
