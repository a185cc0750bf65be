import assert from 'node:assert/strict';
import { test } from 'node:test';
import { READ_BYTES_MAX } from './flow-control.ts';
import { sample } from '#test/support/full.js';
import { Crowd, redis, workloads, type Client } from '#test/support/server/listeners/crowd.js';

const KIB = 1_024;
const LIMIT = 1_024 * KIB;
const LARGEST = 400 * KIB;
/** The limit with its margin, the complete requests of earlier turns, the request that has the turn, and the read that exceeded each. */
const BOUND = 1.75 * LIMIT + LARGEST + 3 * READ_BYTES_MAX;

const ping = redis(() => [['PING']], /^\+PONG/);
const times = <T>(count: number, create: () => T): T[] => Array.from({ length: count }, create);

function assertServed(crowd: Crowd, clients: readonly Client[], bound = BOUND): void {
  crowd.answer(clients);
  assert(crowd.peakBytes <= bound, `the server held ${crowd.peakBytes} bytes of input`);
  for (const client of crowd.clients) crowd.remove(client);
  assert.equal(crowd.admission.inFlightBytes, 0);
}

for (const [name, workload] of Object.entries(workloads))
  test(`${name}: the input of many clients waits in their sockets, and all are answered`, () => {
    const crowd = new Crowd(1, LIMIT);
    assertServed(
      crowd,
      times(20, () =>
        crowd
          .add(workload)
          .send(100 * KIB)
          .send(200 * KIB),
      ),
    );
    assert(crowd.peakBytes > LIMIT / 4, 'the requests overlap');
  });

test('random mixes of protocols, sizes, pipelines and speeds stay within the bound, and no client is disconnected', () => {
  const all = Object.values(workloads);
  for (let seed = 1; seed <= sample(12); seed++) {
    const crowd = new Crowd(seed, LIMIT);
    const { prng } = crowd;
    crowd.commitChance = [1, 0.3, 0.002][seed % 3]!;
    const clients = times(1 + prng.below(100), () => {
      const client = crowd.add(all[prng.below(all.length)]!);
      if (prng.chance(0.1)) client.bytesPerStep = 500 + prng.below(5_000);
      for (let left = 1 + prng.below(3); left > 0; left--)
        client.send(4 * Math.ceil((LARGEST / 4) * prng.float() ** 4) + 400);
      if (prng.chance(0.2)) crowd.step();
      return client;
    });
    assert.doesNotThrow(() => assertServed(crowd, clients), `seed ${seed}`);
  }
});

test('while slow clients take turns, small requests, subscribers and blocked commands are served', () => {
  const crowd = new Crowd(1, LIMIT);
  const blocked = crowd.add(redis(() => [['BLPOP', 'jobs', '0']], /^\*2/)).send(0);
  const subscriber = crowd.add(redis(() => [['SUBSCRIBE', 'news']], /^message/)).send(0);
  const slow = times(6, () => crowd.add(workloads.MSET).send(LARGEST));
  for (const client of slow) client.bytesPerStep = 1_000;
  while (!crowd.admission.underPressure) crowd.step();
  const small = [
    ping,
    redis(() => [['RPUSH', 'jobs', '1']], /^:1/),
    redis(() => [['PUBLISH', 'news', '1']], /^:1/),
  ];
  crowd.answer([blocked, subscriber, ...small.map((workload) => crowd.add(workload).send(0))], 400);
  const checker = crowd.add(ping);
  while (slow.every(({ unanswered }) => unanswered > 0)) {
    assert(crowd.admission.underPressure);
    crowd.answer([checker.send(0)], 100);
  }
  for (const client of slow) client.bytesPerStep = Infinity;
  assertServed(crowd, slow);
});

test('clients that stall in a request are disconnected, and those that wait behind them are not', () => {
  const crowd = new Crowd(1, LIMIT);
  const stalled = times(12, () => crowd.add(workloads.MSET).send(LARGEST, 0.5));
  while (!crowd.admission.underPressure) crowd.step();
  const waiting = times(12, () => crowd.add(workloads.MULTI).send(LARGEST));
  const tookMs = crowd.answer(waiting);
  const closed = stalled.filter(({ isClosed }) => isClosed).length;
  assert(closed >= 6 && tookMs < 6_000 + 750 * closed, `${closed} were disconnected in ${tookMs} ms`);
  assertServed(crowd, waiting);
});

test('a client that thinks after WATCH does not hold up large requests', () => {
  const crowd = new Crowd(1, LIMIT);
  const thinker = crowd.add(redis(() => [['WATCH', 'k']], /^\+OK/));
  crowd.answer([thinker.send(0)]);
  crowd.answer(
    times(10, () => crowd.add(workloads.MSET).send(LARGEST)),
    2_000,
  );
  assert(!thinker.isClosed);
});

test('large commands that block keep at most three quarters of the limit beyond the margin', () => {
  const crowd = new Crowd(1, LIMIT);
  const pop = redis((bytes) => [['BLPOP', ...times(bytes / 4_000, () => 'k'.repeat(4_000)), '1']], /^\*-1/);
  assertServed(
    crowd,
    times(20, () => crowd.add(pop).send(300_000)),
    BOUND + LIMIT / 2,
  );
});

test('under lasting overload, the clients that connected last are served too', () => {
  const crowd = new Crowd(1, LIMIT);
  const resumed: number[] = [];
  const clients = times(100, () => crowd.add(ping));
  for (const [at, client] of clients.entries()) client.resume = () => void resumed.push(at);
  const first = times(50, () => {
    resumed.length = 0;
    crowd.admission.adjust(2 * LIMIT, 0);
    crowd.admission.adjust(-2 * LIMIT, 0);
    return resumed.slice(0, 5);
  });
  assert.equal(new Set(first.flat()).size, clients.length);
});
