/** Each scenario elects a new leader as fast as it can, while the old one holds a read lease and hears of nothing. */
import { READ_LEASE_MS, VOTE_HOLD_MS } from '../../../replication/raft/read-lease.ts';
import type { SimServer } from '../sim-server.ts';
import type { Scenario } from './scenario.ts';
import { SMALL_LOG, type Stage, type StageOptions } from './stage.ts';

/** The largest drift, in either direction, that lease reads tolerate. */
export const LEASE_CLOCK_DRIFT = (VOTE_HOLD_MS - READ_LEASE_MS) / (VOTE_HOLD_MS + READ_LEASE_MS);

const options: StageOptions = {
  servers: 3,
  mixesReleases: false,
  clockDrift: LEASE_CLOCK_DRIFT,
  replica: { ...SMALL_LOG, logBytesMax: 64_000, leaseReads: true },
};

const GET = { kind: 'get', key: 'k' } as const;

/** Returns a leader that has just got a lease from all servers. */
function leaseHolder(stage: Stage): SimServer {
  const leader = stage.leader();
  stage.clients.mustCall('c', leader, { kind: 'append', key: 'k', value: 'old;' });
  stage.run(2 * VOTE_HOLD_MS);
  stage.clients.mustCall('c', leader, GET);
  stage.run(2);
  return leader;
}

/** Reads from the old leader as soon as its successor has acknowledged a write. */
function supersede(stage: Stage, old: SimServer): void {
  const { clients } = stage;
  const next = stage.leader(stage.others(old));
  clients.mustCall('c', next, { kind: 'append', key: 'k', value: 'new;' });
  old.process?.resume();
  const { ok } = clients.call('late', old, GET);
  stage.expect(!ok, 'a deposed leader returns no value');
}

/** Lets a server believe that the leader has exited, as a firewall does that rejects connections. */
export function suspect(server: SimServer, leader: SimServer): void {
  server.run(() => server.open?.replica.peers.onDisconnected(leader.serverId, true));
  server.run(() => server.open?.replica.node.forgetLeader());
}

function withoutMessages(stage: Stage): void {
  const leader = leaseHolder(stage);
  stage.partition([leader], stage.others(leader));
  stage.expect(stage.clients.call('c', leader, GET).ok, 'a lease needs no other server');
  stage.run(VOTE_HOLD_MS);
  stage.expect(!stage.clients.call('c', leader, GET).ok, 'a lease ends');
}

function transfer(stage: Stage): void {
  const old = leaseHolder(stage);
  const release = stage.hold(
    (message, from, to) => to === old.id || (from === old.id && message.type !== 'TimeoutNow'),
  );
  old.run(() => old.open?.replica.handOver());
  const sinceMs = stage.scheduler.nowMs;
  stage.leader(stage.others(old));
  stage.expect(stage.scheduler.nowMs - sinceMs < 100 + 20, 'a lease delays a transfer by at most 100 ms');
  supersede(stage, old);
  release('drop');
}

const falseAlarm =
  (isPaused: boolean) =>
  (stage: Stage): void => {
    const old = leaseHolder(stage);
    stage.partition([old], stage.others(old));
    if (isPaused) old.process?.pause(60_000);
    for (const server of stage.others(old)) suspect(server, old);
    supersede(stage, old);
  };

/** Without the staggered timers of a fast failover, both followers would campaign when the lease ends. */
function crashedLeader(stage: Stage): void {
  for (let round = 0; round < 5; round++) {
    const old = leaseHolder(stage);
    const [term, sinceMs] = [old.open?.replica.node.term ?? 0, stage.scheduler.nowMs];
    old.crash();
    for (const server of stage.others(old)) suspect(server, old);
    const next = stage.leader(stage.others(old));
    stage.expect(next.open?.replica.node.term === term + 1, 'the first election succeeds');
    stage.expect(stage.scheduler.nowMs - sinceMs < 100 + 50, 'a lease delays a failover by at most 100 ms');
    old.start();
  }
}

function restartedVoters(stage: Stage): void {
  const old = leaseHolder(stage);
  const others = stage.others(old);
  stage.partition([old], others);
  for (const server of others) server.crash();
  for (const server of others) server.start();
  stage.run(5);
  others[0]?.run(() => others[0]?.open?.replica.node.campaign());
  supersede(stage, old);
}

/** The leader removes itself, which leaves a voter that needs no message to be elected. */
function soleVoter(stage: Stage): void {
  const old = leaseHolder(stage);
  const [heir] = stage.others(old) as [SimServer];
  const release = stage.hold((_message, _from, to) => to === old.id);
  const steps = [{ type: 'remove', member: old.id }] as const;
  old.run(() => old.open?.replica.node.proposeConfChange({ steps, context: new Uint8Array(0) }, 0));
  stage.until('the change has arrived', () => heir.open?.replica.node.confState().voters.length === 1);
  stage.partition([old], [heir]);
  heir.run(() => heir.open?.replica.node.campaign());
  supersede(stage, old);
  release('drop');
  old.leave();
}

export const readLeaseScenarios: readonly Scenario[] = [
  {
    name: 'ReadLease',
    about: 'a leader with a lease answers reads by itself, until the lease ends',
    options,
    play: withoutMessages,
  },
  {
    name: 'ReadLeaseTransfer',
    about: 'a leadership transfer waits for the read lease',
    options,
    play: transfer,
  },
  {
    name: 'ReadLeaseFalseAlarm',
    about: 'followers that believe the leader has exited wait for its read lease',
    options,
    play: falseAlarm(false),
  },
  {
    name: 'ReadLeaseFailover',
    about: 'a read lease delays a fast failover only briefly',
    options,
    play: crashedLeader,
  },
  {
    name: 'ReadLeasePausedLeader',
    about: 'the read lease of a leader ends while it is paused',
    options,
    play: falseAlarm(true),
  },
  {
    name: 'ReadLeaseRestartedVoters',
    about: 'restarted followers wait for a read lease that they may have granted',
    options,
    play: restartedVoters,
  },
  {
    name: 'ReadLeaseSoleVoter',
    about: 'a membership change ends the read lease',
    options: { ...options, servers: 2 },
    play: soleVoter,
  },
];
