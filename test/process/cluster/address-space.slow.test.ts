/** Servers with a limited address space, as under `ulimit -v` or systemd's `LimitAS`. */
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { test } from 'node:test';
import { redisCluster } from '../../support/redis-data.ts';

/** Sets the limit that new servers inherit. */
const limitTo = (gibibytes: number): unknown =>
  execFileSync('prlimit', [`--pid=${process.pid}`, `--as=${gibibytes * 2 ** 30}:`]);

test('a server works at the documented limit, and names its need below that', async (t) => {
  limitTo(40);
  const { cluster, redis, ok } = await redisCluster(t);
  // After a script that has used much memory, the server replaces the interpreter, which has a large reservation.
  const script = 'local text = ARGV[1] return #(text .. text .. text .. text .. text .. text)';
  for (let count = 0; count < 8; count++) assert.equal(await redis.eval(script, 0, 'x'.repeat(8e6)), 48e6);
  await cluster.kill('SIGTERM', 0);

  limitTo(39);
  const refused = await ok('server', '0').then(assert.fail, String);
  assert.match(refused, /limited to 39 GiB, but this state needs 40 GiB.*ulimit -v/);
});
