import type { SimServer } from '../sim-server.ts';
import type { Scenario } from './scenario.ts';
import type { Stage } from './stage.ts';

const HOUR_MS = 3_600_000;

/** Wall clocks jump back and forth by up to an hour, but keys expire by log time. */
function clockJumps(stage: Stage): void {
  const { clients } = stage;
  const work = clients.append({ clients: 2, thinkMs: 50 });
  const jump = (): void => {
    for (const server of stage.servers) server.skew.wallOffsetMs += (stage.prng.float() - 0.5) * 2 * HOUR_MS;
  };
  for (let round = 0; round < 3; round++) {
    const key = `lease-${round}`;
    const server = stage.leader();
    clients.mustCall('c', server, { kind: 'set', key, value: 'mine', ttlMs: 600 }, 'versioned');
    jump();
    stage.run(300);
    const reader = stage.servers[stage.prng.below(stage.servers.length)] as SimServer;
    const early = clients.mustCall('r', reader, { kind: 'getm', key }, 'versioned');
    stage.expect(early.status === 'ok', 'a clock jump does not expire a key early');
    jump();
    if (round === 1) stage.leader().crash();
    stage.run(1_500);
    const late = clients.mustCall('r', stage.leader(), { kind: 'getm', key }, 'versioned');
    stage.expect(late.status === 'not-found', 'a clock jump does not delay an expiry');
    for (const each of stage.servers) each.start();
  }
  work.progress(5);
}

/** Leadership moves between servers whose clocks differ by hours, while a key's TTL runs. */
function hourApart(stage: Stage): void {
  const { clients } = stage;
  stage.servers.forEach(({ skew }, at) => (skew.wallOffsetMs = (at + 1) * HOUR_MS));
  const ttlMs = 2_000;
  const work = clients.append({ clients: 2, thinkMs: 20 });
  for (let round = 0; round < 2; round++) {
    const key = `lease-${round}`;
    const startMs = stage.scheduler.nowMs;
    clients.mustCall('c', stage.leader(), { kind: 'set', key, value: 'mine', ttlMs }, 'versioned');
    for (let change = 0; change < 3; change++) {
      const old = stage.leader();
      const next = stage.others(old)[stage.prng.below(stage.servers.length - 1)] as SimServer;
      stage.say(`transfer leadership from ${old.id} to ${next.id}, whose clock differs by hours`);
      old.run(() => old.open?.replica.node.transferLeadership(next.member));
      stage.until('the leader changes', () => stage.cluster.leader() !== old);
      work.progress(2);
      const { status } = clients.mustCall('r', stage.leader(), { kind: 'getm', key }, 'versioned');
      const isEarly = stage.scheduler.nowMs - startMs < ttlMs;
      stage.expect(status === 'ok' || !isEarly, 'a leader whose clock is ahead does not expire a key early');
    }
    // Time without a leader may extend a TTL, so allow for a few elections.
    stage.run(startMs + ttlMs + 1_000 - stage.scheduler.nowMs);
    for (const server of stage.servers) {
      const { status } = clients.mustCall('r', server, { kind: 'getm', key }, 'versioned');
      stage.expect(status === 'not-found', 'a leader whose clock is behind does not delay an expiry');
    }
  }
}

function handTo(stage: Stage, server: SimServer): void {
  const leader = stage.leader();
  if (leader !== server) leader.run(() => leader.open?.replica.node.transferLeadership(server.member));
  stage.until(`server ${server.id} leads`, () => stage.cluster.leader() === server);
}

/** A leader with an outdated log time sets a TTL, and a server with the current log time leads next. */
function leaderThatKnowsLess(stage: Stage): void {
  const { clients } = stage;
  const old = stage.leader();
  const [behind, ahead] = stage.others(old) as [SimServer, SimServer];
  clients.mustCall('c', old, { kind: 'append', key: 'k', value: 'x;' });
  stage.hold((message, _from, to) => message.type === 'LogTime' && to === behind.id);
  stage.run(3_000);
  behind.crash();
  behind.start();
  stage.run(100);
  old.crash();
  handTo(stage, behind);
  const lease = { kind: 'set', key: 'lease', value: 'mine', ttlMs: 1_000 } as const;
  clients.mustCall('c', behind, lease, 'versioned');
  handTo(stage, ahead);
  const early = clients.mustCall('r', ahead, { kind: 'getm', key: 'lease' }, 'versioned');
  stage.expect(early.status === 'ok', 'the time known to earlier leaders does not expire the key early');
  stage.run(1_500);
  const late = clients.mustCall('r', ahead, { kind: 'getm', key: 'lease' }, 'versioned');
  stage.expect(late.status === 'not-found', 'the key expires on time');
}

/** A follower with a faster clock takes over after a long term, just after a key was given a TTL. */
function fasterFollower(stage: Stage): void {
  const { clients } = stage;
  const [slow, , fast] = [...stage.servers].sort((a, b) => a.skew.rate - b.skew.rate) as [
    SimServer,
    SimServer,
    SimServer,
  ];
  handTo(stage, slow);
  stage.run(60_000);
  const lease = { kind: 'set', key: 'lease', value: 'mine', ttlMs: 1_000 } as const;
  clients.mustCall('c', slow, lease, 'versioned');
  handTo(stage, fast);
  const { status, ttlMs = 0 } = clients.mustCall('r', fast, { kind: 'getm', key: 'lease' }, 'versioned');
  stage.expect(
    status === 'ok' && ttlMs > 500,
    'clock drift accumulated over a long term does not expire the key early',
  );
  stage.run(1_500);
  const late = clients.mustCall('r', fast, { kind: 'getm', key: 'lease' }, 'versioned');
  stage.expect(late.status === 'not-found', 'the key expires on time');
}

/** Keys that expired together are still waiting to be purged when the leader changes. */
function goneTogether(stage: Stage): void {
  const { clients } = stage;
  const ttlMs = 2_000;
  const last = 'lease-79';
  for (let i = 0; i < 80; i++) {
    clients.mustCall(
      'c',
      stage.leader(),
      { kind: 'set', key: `lease-${i}`, value: 'mine', ttlMs },
      'versioned',
    );
  }
  stage.run(ttlMs);
  const storedAt = (server: SimServer): number => server.open?.machine.keyCount ?? 0;
  const isGone = (): void => {
    for (const server of stage.servers.filter(({ isUp }) => isUp)) {
      const { status } = clients.mustCall('r', server, { kind: 'getm', key: last }, 'versioned');
      stage.expect(status === 'not-found', 'all keys expire at the same moment');
      stage.expect(storedAt(server) > 0, 'some keys have not been purged yet');
    }
  };
  isGone();
  const old = stage.leader();
  old.crash();
  stage.leader(stage.others(old));
  isGone();
  old.start();
  stage.until('all keys are purged', () =>
    stage.servers.every((server) => server.isUp && storedAt(server) === 0),
  );
}

/** Idle servers tick less often. That must not delay failover or expiry. */
function endOfRest(stage: Stage): void {
  const { clients, network } = stage;
  const { electionTimeoutMs, heartbeatIntervalMs } = stage.world.replica;
  clients.mustCall('c', stage.leader(), { kind: 'set', key: 'k', value: 'v' }, 'versioned');
  stage.run(1_000);
  const { sent } = network.counts;
  stage.run(1_000);
  const heartbeats = (1_000 / heartbeatIntervalMs) * (stage.servers.length - 1);
  stage.expect(network.counts.sent - sent < 1.6 * heartbeats, 'an idle cluster sends few messages');

  const old = stage.leader();
  const others = stage.others(old);
  stage.partition([old], others);
  const cutMs = stage.scheduler.nowMs;
  stage.leader(others);
  // A follower notices within the longest election timeout, and wins unless the vote is split.
  const tookMs = stage.scheduler.nowMs - cutMs;
  stage.expect(
    tookMs < 3 * electionTimeoutMs,
    `an isolated leader is replaced promptly, but it took ${tookMs} ms`,
  );
  stage.heal();
  stage.run(1_000);

  clients.mustCall('c', stage.leader(), { kind: 'set', key: 'k', value: 'v', ttlMs: 305 }, 'versioned');
  stage.run(305 + 3 * stage.world.replica.tickMs);
  const isStored = stage.leader().open?.machine.get('k') !== undefined;
  stage.expect(!isStored, 'an idle cluster purges an expired key on time');
}

/** Scenarios with unreliable clocks and expiring keys. */
export const timeScenarios: readonly Scenario[] = [
  {
    name: 'EndOfRest',
    about: 'idle servers replace a lost leader and expire keys as promptly as busy ones',
    options: { servers: 3 },
    play: endOfRest,
  },
  {
    name: 'ClockJumpsExpiringKeys',
    about: 'keys expire on time while wall clocks jump by an hour',
    options: {},
    play: clockJumps,
  },
  {
    name: 'LeadersAnHourApart',
    about: "a key's expiry is unaffected by leaders whose clocks differ by an hour",
    options: { servers: 3 },
    play: hourApart,
  },
  {
    name: 'LeaderThatKnowsLess',
    about:
      'a key keeps its TTL when a leader with the current log time follows one with an outdated log time',
    options: { servers: 3 },
    play: leaderThatKnowsLess,
  },
  {
    name: 'FasterFollower',
    about: 'a key keeps its TTL when a server with a faster clock takes over after a long term',
    options: { servers: 3, clockDrift: 0.05 },
    play: fasterFollower,
  },
  {
    name: 'GoneTogether',
    about:
      'keys that expire together are invisible to all readers while they are purged one by one, under any leader',
    options: { servers: 3 },
    play: goneTogether,
  },
];
