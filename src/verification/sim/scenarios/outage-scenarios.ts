import { unguarded } from '../../../common/guard.ts';
import { parseReply } from '../../../api/rpc/rpc-replies.ts';
import type { WriteOp, WriteOutcome, WriteResult } from '../../../server/service/kv-service.ts';
import { SimFailure } from '../failure.ts';
import type { SimServer } from '../sim-server.ts';
import { LockHolders } from './lock-holders.ts';
import type { Scenario } from './scenario.ts';
import type { Stage, StageOptions } from './stage.ts';
import { TypedClients } from './typed-clients.ts';

const options: StageOptions = { servers: 3 };

/** Executes one operation on the leader and waits for its result. */
function execute(stage: Stage, op: WriteOp): WriteResult {
  const { service, process, id } = stage.leader();
  if (service === null || process === null) throw new SimFailure(`server ${id} is down`);
  let outcome: WriteOutcome | null = null;
  const deadlineMs = process.clock.monotonicMs() + stage.world.requestTimeoutMs;
  process.after(0, () => service.write([op], deadlineMs, (given) => (outcome = given), service.self));
  stage.until(op.op, () => outcome !== null);
  const given = outcome as unknown as WriteOutcome;
  if (!given.ok) throw given.error;
  return given.results[0] as WriteResult;
}

function put(stage: Stage, key: string, { ttlMs = 0, lease = 0 } = {}): void {
  const op = { op: 'set', key, value: Buffer.from('x'), flags: 0, ttlMs, when: 'always', lease } as const;
  stage.expect(execute(stage, op).status === 'ok', `${key} is written`);
}

/** Grants a lease, attaches the key to it, and returns its id. */
function putLeased(stage: Stage, key: string, ttlMs: number): number {
  const { lease = 0 } = execute(stage, { op: 'lease-grant', ttlMs });
  put(stage, key, { lease });
  return lease;
}

/** Reads from the leader, linearizably. */
function exists(stage: Stage, key: string): boolean {
  const { service, process } = stage.leader();
  let seen: boolean | null = null;
  const deadlineMs = (process?.clock.monotonicMs() ?? 0) + stage.world.requestTimeoutMs;
  service?.read(service.self, deadlineMs, (outcome) => {
    if (!outcome.ok) throw outcome.error;
    seen = outcome.get(key) !== undefined;
  });
  stage.until('the read completes', () => seen !== null);
  return seen === true;
}

/** Keeps the cluster from serving for this long, and returns when it has a leader again. */
type Outage = (stage: Stage, durationMs: number) => void;

const outages: Readonly<Record<string, Outage>> = {
  partition(stage, durationMs) {
    stage.partition(...stage.servers.map((server) => [server]));
    stage.run(durationMs);
    stage.heal();
    stage.leader();
  },
  'crash-of-followers'(stage, durationMs) {
    const followers = stage.others(stage.leader());
    for (const server of followers) server.crash();
    stage.run(durationMs);
    for (const server of followers) server.start();
    stage.leader();
  },
  'restart-without-majority'(stage, durationMs) {
    const leader = stage.leader();
    for (const server of stage.servers) server.crash();
    leader.start();
    stage.run(durationMs);
    for (const server of stage.servers) server.start();
    stage.leader();
  },
  pause(stage, durationMs) {
    for (const server of stage.servers) server.process?.pause(durationMs);
    stage.run(durationMs + 1);
    stage.leader();
  },
};

/** The allowance for elections, and for the time that a server needs to notice an outage. */
const SLACK_MS = 700;
const OUTAGE_MS = 25_000;

/** No client can renew its lease during an outage that is longer than the lease. */
function leasesThrough(stage: Stage, outage: Outage): void {
  putLeased(stage, 'long', 20_000);
  const renewed = putLeased(stage, 'renewed', 3_000);
  putLeased(stage, 'abandoned', 3_000);
  putLeased(stage, 'ended', 1_000);
  stage.run(2_000);
  put(stage, 'with a TTL', { ttlMs: 5_000 });
  outage(stage, OUTAGE_MS);
  const resumedMs = stage.scheduler.nowMs;
  const runUntil = (afterMs: number): void => stage.run(resumedMs + afterMs - stage.scheduler.nowMs);
  stage.expect(!exists(stage, 'ended'), 'a lease that expired before the outage stays expired');
  // Log time continues with the new leader's, which has stood still if that server was down.
  const hasLeaderRun = (stage.leader().process?.clock.monotonicMs() ?? 0) > OUTAGE_MS / 2;
  stage.expect(
    exists(stage, 'with a TTL') !== hasLeaderRun,
    'the outage counts against the TTL of a key exactly if the new leader was running',
  );
  runUntil(3_000 - SLACK_MS);
  stage.expect(exists(stage, 'abandoned'), 'a client has the whole TTL of a short lease to reconnect');
  stage.expect(execute(stage, { op: 'lease-keep-alive', lease: renewed }).status === 'ok', 'it can renew');
  runUntil(3_000 + SLACK_MS);
  stage.expect(!exists(stage, 'abandoned') && exists(stage, 'renewed'), 'only the abandoned lease expires');
  runUntil(5_000 + SLACK_MS);
  stage.expect(!exists(stage, 'with a TTL'), 'a key gets no more than the time that it had left');
  runUntil(18_000 - SLACK_MS);
  stage.expect(exists(stage, 'long'), 'a long lease keeps the time that it had left');
  runUntil(18_000 + SLACK_MS);
  stage.expect(!exists(stage, 'long'), 'a long lease gets no more than that');
}

/** Leaders crash or hand over several times per TTL, and wall clocks jump by hours. */
function leaseOverLeaders(stage: Stage): void {
  const { scheduler, prng } = stage;
  const ttlMs = 4_000;
  stage.leader();
  const askedMs = scheduler.nowMs;
  putLeased(stage, 'abandoned', ttlMs);
  let servedMs = 0;
  while (exists(stage, 'abandoned')) {
    // The grace period can restart the TTL once.
    stage.expect(servedMs < 2 * ttlMs, 'elections do not keep an abandoned lease alive');
    const termMs = prng.float() * 300;
    stage.run(termMs);
    servedMs += termMs;
    const old = stage.leader();
    for (const { skew } of stage.servers) skew.wallOffsetMs += (prng.float() - 0.5) * 20 * 3_600_000;
    if (prng.chance(0.5)) old.crash();
    else old.run(() => old.open?.replica.handOver());
    stage.run(50);
    stage.leader();
    old.start();
  }
  stage.expect(scheduler.nowMs - askedMs >= ttlMs, 'no leader expires a lease early');
}

/** `LockHolders` checks that no two clients believe that they hold the lock, and that no former holder writes. */
function locksThroughOutages(stage: Stage): void {
  const { prng } = stage;
  stage.leader();
  const locks = new LockHolders(stage, { clients: 4, ttlMs: 600, fenced: true });
  for (const outage of [...Object.values(outages), ...Object.values(outages)]) {
    const { length } = locks.tokens;
    stage.until('the lock changes hands', () => locks.tokens.length > length + 2 && locks.holder !== -1);
    if (prng.chance(0.5)) locks.kill(locks.holder);
    outage(stage, prng.float() * 2_000);
  }
  locks.stop();
  stage.run(1_000);
  stage.leader();
  locks.check();
}

/** Only a server that stays without a leader ends its streams, and a typed client's watch moves away from it. */
function streamsOfCutOffServer(stage: Stage): void {
  const { electionTimeoutMs } = stage.world.replica;
  for (const isLeaderCut of [true, false]) {
    const leader = stage.leader();
    const cut = isLeaderCut ? leader : (stage.others(leader)[0] as SimServer);
    const notified: SimServer[] = [];
    const cancels = stage.servers.map((server) =>
      server.service?.leader.onLost(unguarded, () => notified.push(server)),
    );
    stage.partition([cut], stage.others(cut));
    stage.run(5 * electionTimeoutMs);
    stage.expect(notified.length === 0, 'streams outlast an election');
    stage.run(4 * electionTimeoutMs);
    stage.expect(notified.length === 1 && notified[0] === cut, 'only the streams of the cut-off server end');
    for (const cancel of cancels) cancel?.();
    stage.heal();
    stage.until('all servers have a leader', () =>
      stage.servers.every(({ service }) => service?.leader.isKnown),
    );
  }

  const from = (stage.leader().service?.store.version ?? 0) + 1;
  let seen: string | undefined;
  const { core } = new TypedClients(stage).open(() => {
    const request = { type: 'watch', prefix: '', from } as const;
    core.call(
      { request, parse: parseReply.watch, deadlineMs: Infinity, waits: true, only: null },
      (outcome) => {
        seen = outcome.ok ? outcome.value.events[0]?.key : outcome.error.code;
      },
    );
  });
  stage.run(1_000);
  const cut = stage.server(core.link?.welcome.serverId ?? -1);
  // The client still reaches all servers.
  const release = stage.hold((_message, from, to) => from === cut.id || to === cut.id);
  stage.leader(stage.others(cut));
  put(stage, 'written elsewhere');
  stage.until('the watch has the change', () => seen === 'written elsewhere', 7_000);
  release('drop');
}

/** Scenarios in which a server, or the whole cluster, has no leader for a while. */
export const outageScenarios: readonly Scenario[] = [
  ...Object.entries(outages).map(([name, outage]) => ({
    name: `leases-through-${name}`,
    about: 'an outage does not count against leases, and their clients get time to reconnect',
    options,
    play: (stage: Stage) => leasesThrough(stage, outage),
  })),
  {
    name: 'lease-over-leaders',
    about: 'an abandoned lease expires, but not early, while leaders change and wall clocks jump by hours',
    options,
    play: leaseOverLeaders,
  },
  {
    name: 'locks-through-outages',
    about: 'a lock has one holder at a time, and is released, although outages extend its lease',
    options,
    play: locksThroughOutages,
  },
  {
    name: 'streams-of-cut-off-server',
    about: 'streams do not stay silent on a server without a leader',
    options,
    play: streamsOfCutOffServer,
  },
];
