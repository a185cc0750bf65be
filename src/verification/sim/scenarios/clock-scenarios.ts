/** The clock that Redis commands see, while servers have wrong clocks. See docs/adr/0041-one-clock.md. */
import type { PrimaryBackupScenario } from '../primary-backup/scenario.ts';
import type { PrimaryBackupStage } from '../primary-backup/stage.ts';
import { ClockClients } from '../redis/clock-clients.ts';
import type { SimServer } from '../sim-server.ts';
import { Connection } from './redis-scenarios.ts';
import type { Scenario } from './scenario.ts';
import type { Stage, StageOptions } from './stage.ts';

const options: StageOptions = { servers: 3, mixesReleases: false };

const HOUR_MS = 3_600_000;
/** The offset of a correct wall clock from the scheduler's time. */
const TRUE_OFFSET_MS = 1_000 * HOUR_MS;

type EitherStage = Stage | PrimaryBackupStage;

function setClocks(
  stage: EitherStage,
  servers: readonly Pick<SimServer, 'skew'>[],
  offMs: () => number,
): void {
  for (const { skew } of servers) skew.wallOffsetMs = TRUE_OFFSET_MS + offMs();
  stage.say('clocks are set');
}

const anyError =
  ({ prng }: Stage) =>
  (): number =>
    Math.round((prng.float() - 0.5) * 20 * HOUR_MS);

function correctClocks(stage: EitherStage): void {
  setClocks(stage, stage.servers, () => 0);
  stage.until('the cluster has the time of its clocks', () =>
    stage.servers.every(({ open }) => Math.abs(open?.replica.clockSkewMs ?? Infinity) < 50),
  );
}

function stopAll(stage: EitherStage, downMs: number): void {
  for (const server of stage.servers) server.crash();
  stage.run(downMs);
}

/** Servers restart or are rebuilt, and the whole cluster stops, while the clock of one server jumps. */
function oneWrongClock(stage: Stage): void {
  const { prng, scheduler, servers, network, world } = stage;
  const pick = (): SimServer => servers[prng.below(servers.length)] as SimServer;
  correctClocks(stage);
  const trueMs = (): number => scheduler.nowMs + TRUE_OFFSET_MS;
  const clients = new ClockClients({ network, scheduler, world, servers, prng, trueMs });
  const wrong = pick();
  for (const fault of ['restart', 'rebuild', 'leader', 'all']) {
    setClocks(stage, [wrong], anyError(stage));
    const leader = stage.leader();
    const server = fault === 'leader' ? leader : (stage.others(leader)[prng.below(2)] as SimServer);
    if (fault === 'all') stopAll(stage, 100);
    else server.crash();
    stage.run(fault === 'all' ? 0 : 600);
    if (fault === 'rebuild') stage.rebuild(server);
    else for (const each of servers) if (!each.isUp) each.start();
    stage.run(1_000);
  }
  clients.stop();
  stage.expect(clients.locksTaken > 8, 'the locks expire and are taken again');
}

/** Every clock is wrong and jumps, and the leader changes. */
function allClocksJump(stage: Stage): void {
  const { prng, scheduler, servers, network, world } = stage;
  stage.leader();
  stage.run(500);
  const clients = new ClockClients({ network, scheduler, world, servers, prng, trueMs: null });
  for (let round = 0; round < 8; round++) {
    setClocks(stage, servers, anyError(stage));
    if (round % 2 === 0) stage.leader().open?.replica.handOver();
    stage.run(350);
  }
  clients.stop();
  stage.expect(clients.locksTaken > 3, 'the lock expires and is taken again');
}

function downtime(stage: Stage): void {
  correctClocks(stage);
  const atMs = Math.round(stage.scheduler.nowMs + TRUE_OFFSET_MS + 5_000);
  new Connection(stage, stage.leader())
    .send('set relative x ex 5', `set absolute x pxat ${atMs}`, 'set lasting x ex 60')
    .gets('+OK', '+OK', '+OK');
  stopAll(stage, 6_000);
  setClocks(stage, [stage.server(stage.prng.below(3))], anyError(stage));
  stage.startAll();
  for (const server of stage.servers)
    new Connection(stage, server).send('mget relative absolute lasting').gets([null, null, 'x']);
}

/** Stops the cluster for a minute, and starts two servers, one of whose clocks is off. Returns these two. */
function restartInDisagreement(stage: Stage, offMs: number): SimServer[] {
  correctClocks(stage);
  stopAll(stage, 60_000);
  const pair = [stage.server(0), stage.server(1)];
  setClocks(stage, [stage.server(0)], () => offMs);
  for (const server of pair) server.start();
  new Connection(stage, stage.leader()).send('set lock x ex 30').gets('+OK');
  return pair;
}

function missedDowntime(stage: Stage): void {
  restartInDisagreement(stage, -HOUR_MS);
  stopAll(stage, 100);
  stage.startAll();
  new Connection(stage, stage.leader()).send('get lock').gets('x');
}

function downtimeAfterDisagreement(stage: Stage): void {
  setClocks(stage, restartInDisagreement(stage, HOUR_MS), () => 0);
  stage.run(5_000);
  stopAll(stage, 30_000);
  stage.startAll();
  new Connection(stage, stage.leader()).send('get lock').gets(null);
}

function slowStart(stage: Stage): void {
  const restart = (downMs: number, offMs: number): Connection => {
    stopAll(stage, downMs);
    setClocks(stage, stage.servers, () => offMs);
    stage.startAll();
    return new Connection(stage, stage.leader());
  };
  correctClocks(stage);
  new Connection(stage, stage.leader()).send('set before x ex 600').gets('+OK');
  restart(60_000, -2 * HOUR_MS)
    .send('set during x ex 30')
    .gets('+OK');
  stage.rebuild(stage.others(stage.leader())[0] as SimServer);
  stage.run(1_000);
  restart(100, 0).send('mget before during').gets(['x', 'x']);
  restart(60_000, 0).send('mget before during').gets(['x', null]);
}

/** Leaves a primary without peers, and with two keys that expire in a minute. */
function lonePrimary(stage: PrimaryBackupStage): PrimaryBackupStage['servers'][number] {
  const { primary } = stage.pair();
  correctClocks(stage);
  for (const server of stage.others(primary)) server.crash();
  stage.until('the view has no backup', () => stage.views.view.backup === null);
  const atMs = Math.round(stage.scheduler.nowMs + TRUE_OFFSET_MS + 60_000);
  new Connection(stage, stage.leader())
    .send('set relative x ex 60', `set absolute x pxat ${atMs}`)
    .gets('+OK', '+OK');
  return primary;
}

function lonePrimaryStep(stage: PrimaryBackupStage): void {
  const primary = lonePrimary(stage);
  setClocks(stage, [primary], () => HOUR_MS);
  stage.run(2_000);
  new Connection(stage, primary).send('mget relative absolute').gets(['x', 'x']);
  stage.startAll();
}

function lonePrimaryRestart(stage: PrimaryBackupStage): void {
  const primary = lonePrimary(stage);
  stopAll(stage, 100);
  setClocks(stage, [primary], () => HOUR_MS);
  primary.start();
  new Connection(stage, stage.leader()).send('mget relative absolute').gets(['x', 'x']);
  stage.startAll();
}

function lonePrimaryDowntime(stage: PrimaryBackupStage): void {
  lonePrimary(stage);
  stopAll(stage, 61_000);
  stage.startAll();
  new Connection(stage, stage.leader()).send('mget relative absolute').gets([null, null]);
}

export const lonePrimaryClockScenarios: readonly PrimaryBackupScenario[] = [
  {
    name: 'RedisLonePrimaryStep',
    about: 'a primary without peers does not follow a step of its own clock',
    options,
    play: lonePrimaryStep,
  },
  {
    name: 'RedisLonePrimaryRestart',
    about: 'a primary that restarts without peers serves requests, and its wrong clock expires no key',
    options,
    play: lonePrimaryRestart,
  },
  {
    name: 'RedisLonePrimaryDowntime',
    about: 'downtime counts if a primary without a backup restarts together with its peers',
    options,
    play: lonePrimaryDowntime,
  },
];

export const clockScenarios: readonly Scenario[] = [
  {
    name: 'RedisOneWrongClock',
    about:
      'Redis time is never in the future, and a lock has one holder, while one clock jumps and servers return',
    options,
    play: oneWrongClock,
  },
  {
    name: 'RedisAllClocksJump',
    about: 'no step of a clock and no change of leader shortens the TTL of a Redis lock',
    options,
    play: allClocksJump,
  },
  {
    name: 'RedisDowntime',
    about: 'downtime counts against the TTLs of Redis keys, but one wrong clock at start-up does not',
    options,
    play: downtime,
  },
  {
    name: 'RedisMissedDowntime',
    about: 'a downtime that a wrong clock has hidden does not count at the next restart',
    options,
    play: missedDowntime,
  },
  {
    name: 'RedisDowntimeAfterDisagreement',
    about: 'downtime counts again once a wrong clock has been corrected',
    options,
    play: downtimeAfterDisagreement,
  },
  {
    name: 'RedisSlowStart',
    about: 'the correction of clocks that were all behind at start-up is not downtime',
    options,
    play: slowStart,
  },
];
