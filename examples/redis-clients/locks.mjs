// Takes a lock through the Redis port, and writes only while it holds the lock. See docs/redis.md#locks.
// npm install redlock@4 ioredis
import { Redis } from 'ioredis';
import Redlock from 'redlock';
import { ca, password, sentinels, username } from './cluster.mjs';

const redis = new Redis({
  name: 'kvraft',
  sentinels,
  username,
  password,
  tls: { ca },
  sentinelUsername: username,
  sentinelPassword: password,
  sentinelTLS: { ca },
  enableTLSForSentinelMode: true,
  failoverDetector: true,
  sentinelCommandTimeout: 1000,
});
const redlock = new Redlock([redis]);
redlock.on('clientError', console.error);

// The lock can expire at any time, so one atomic script checks it and writes.
const SET_IF_HELD = `
  if redis.call('GET', KEYS[1]) ~= ARGV[1] then return 0 end
  redis.call('SET', KEYS[2], ARGV[2])
  return 1`;

// During longer work, call `lock.extend(30_000)`.
const lock = await redlock.lock('locks:report', 30_000); // rejects if the lock stays taken
try {
  const report = 'done'; // do the work here
  const saved = await redis.eval(SET_IF_HELD, 2, 'locks:report', 'report', lock.value, report);
  console.log(saved ? 'saved' : 'the lock was lost');
} finally {
  await lock.unlock().catch(console.error); // a lock that is not released expires
  redis.disconnect();
}
