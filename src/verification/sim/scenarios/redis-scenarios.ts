/** Scenarios for the kinds of faults that Jepsen found in RedisRaft ("Redis-Raft 1b3fbf6", 2020). The numbers are its issues. */
import { founding } from '../access/draw-change.ts';
import { TYPED_USER } from '../access/named-clients.ts';
import { RedisClients } from '../redis/redis-clients.ts';
import { RespClient, type Reply, type RespSurroundings } from '../redis/resp-client.ts';
import type { ClientServer } from '../rpc-server.ts';
import type { SimServer } from '../sim-server.ts';
import { remove } from './member-scenarios.ts';
import type { Scenario } from './scenario.ts';
import { SMALL_LOG, type Stage, type StageOptions } from './stage.ts';

/** Without scripts, so that the lab can show the scenarios. */
const options: StageOptions = { servers: 3, mixesReleases: false, redisClients: 4, thinkMsMax: 10 };
const withSnapshots: StageOptions = { ...options, replica: SMALL_LOG, checkpointBytes: 1_000 };

export const CLOSED = 'closed';
const WAIT_MS_MAX = 20_000;

type ConnectionStage = RespSurroundings & Pick<Stage, 'until' | 'expect'>;

/** A connection that a scenario controls. */
export class Connection {
  readonly #stage: ConnectionStage;
  readonly #client: RespClient;
  /** The replies and messages that have not been checked yet. */
  readonly #replies: Reply[] = [];

  constructor(stage: ConnectionStage, server: ClientServer) {
    this.#stage = stage;
    this.#client = new RespClient(stage, server);
    this.#client.onMessage = (message) => void this.#replies.push(message);
    stage.until(`server ${server.id} accepts a Redis client`, () => this.#client.state === 'open');
  }

  get isClosed(): boolean {
    return this.#client.state === 'closed';
  }

  /** Pipelines the commands, which are split at their spaces. */
  send(...commands: readonly string[]): this {
    this.#stage.expect(!this.isClosed, `the connection is still open for ${commands[0]}`);
    const split = commands.map((command) => command.split(' '));
    this.#client.send(split, WAIT_MS_MAX, (reply) =>
      this.#replies.push(reply === undefined ? CLOSED : reply),
    );
    return this;
  }

  /** Waits for the next replies, and checks them. */
  gets(...wanted: readonly Reply[]): this {
    const text = JSON.stringify(wanted);
    this.#stage.until(`a Redis client gets ${text}`, () => this.#replies.length >= wanted.length);
    const given = JSON.stringify(this.#replies.splice(0, wanted.length));
    this.#stage.expect(given === text, `a Redis client gets ${text}, not ${given}`);
    return this;
  }
}

/** Runs `disturb` while random clients work, and checks their histories. `progress` waits for more of their requests. */
export function withClients(stage: Stage, disturb: (progress: (requests: number) => void) => void): void {
  const { network, scheduler, world, servers, prng } = stage;
  const clients = new RedisClients({
    network,
    scheduler,
    world,
    servers,
    prng,
    say: (text) => stage.say(text),
  });
  const progress = (requests: number): void => {
    const goal = clients.counts.ok + requests;
    stage.until(`${requests} Redis requests have succeeded`, () => clients.counts.ok >= goal);
  };
  progress(30);
  disturb(progress);
  clients.stop();
  stage.until('the Redis clients have read all keys', () => clients.isIdle);
  const violation = clients.check();
  stage.expect(violation === null, `the Redis clients see nothing wrong, but ${violation}`);
  stage.expect(clients.counts.undecided === 0, 'the checker decides all Redis histories');
}

function roles(stage: Stage): { leader: SimServer; follower: SimServer; other: SimServer } {
  const leader = stage.leader();
  const [follower, other] = stage.others(leader) as [SimServer, SimServer];
  return { leader, follower, other };
}

/** Issue 13. The follower sends its write again to the next leader, because it has not heard that it was committed. */
function executesOnce(stage: Stage): void {
  const { leader, follower, other } = roles(stage);
  const client = new Connection(stage, follower).send('rpush jobs a b c').gets(3);
  stage.network.cut(leader.id, follower.id);
  client.send('lpop jobs', 'incr done');
  stage.run(30);
  new Connection(stage, other).send('get done').gets('1');
  leader.crash();
  client.gets('a', 1);
  stage.heal();
  leader.start();
  stage.run(500);
  const { commitIndex } = stage.cluster;
  stage.run(2_000);
  stage.expect(stage.cluster.commitIndex === commitIndex, 'the log does not grow while the clients are idle');
  client.send('lrange jobs 0 -1', 'get done').gets(['b', 'c'], '1');
}

/** Issue 14. */
function survivesFailovers(stage: Stage): void {
  withClients(stage, (progress) => {
    for (let round = 0; round < 4; round++) {
      const leader = stage.leader();
      leader.losePower();
      progress(20);
      leader.start();
      progress(20);
    }
  });
}

/** Issues 17, 28 and 44. An isolated leader tries to remove the others, and the majority removes it and takes it back. */
function changesMembers(stage: Stage): void {
  withClients(stage, (progress) => {
    for (let round = 0; round < 2; round++) {
      const leader = stage.leader();
      const others = stage.others(leader);
      stage.partition([leader], others);
      const deadlineMs = (leader.process?.clock.monotonicMs() ?? 0) + 200;
      for (const { id: server } of others)
        leader.run(() =>
          leader.open?.replica.engine.changeMembers({ kind: 'remove', server }, deadlineMs, () => undefined),
        );
      stage.leader(others);
      progress(20);
      stage.heal();
      remove(stage, leader);
      progress(20);
      stage.rebuild(leader);
      stage.until(`server ${leader.id} votes again`, () => !leader.isRebuilt);
      progress(20);
    }
  });
}

/** Issues 18 and 30. The clients connect before any server has replayed its log. */
function readsAfterRestart(stage: Stage): void {
  new Connection(stage, stage.leader()).send('rpush jobs a b', 'hset user name ada').gets(2, 1);
  for (const server of stage.servers) server.losePower();
  stage.startAll();
  const readers = stage.servers.map((server) =>
    new Connection(stage, server).send('lrange jobs 0 -1', 'hget user name'),
  );
  for (const reader of readers) reader.gets(['a', 'b'], 'ada');
}

/** Issue 19. */
function readsOnDeposedLeader(stage: Stage): void {
  const { leader, follower, other } = roles(stage);
  const reader = new Connection(stage, leader).send('sadd members old').gets(1);
  stage.partition([leader], [follower, other]);
  new Connection(stage, stage.leader([follower, other])).send('smove members former old').gets(1);
  reader.send('smembers members').gets(CLOSED);
}

/** Issue 19, for a pop whose list is empty on its own server. */
function pollsOnDeposedLeader(stage: Stage): void {
  const { leader, follower, other } = roles(stage);
  const worker = new Connection(stage, leader).send('lpop jobs').gets(null);
  stage.partition([leader], [follower, other]);
  new Connection(stage, stage.leader([follower, other])).send('rpush jobs a').gets(1);
  worker.send('lpop jobs').gets(CLOSED);
}

/** Issue 21. */
function waitsThroughElections(stage: Stage): void {
  for (let round = 1; round <= 3; round++) {
    const { leader, follower } = roles(stage);
    const [writer, reader] = [new Connection(stage, follower), new Connection(stage, follower)];
    leader.crash();
    writer.send('incr elections');
    reader.send('exists nothing');
    writer.gets(round);
    reader.gets(0);
    leader.start();
    stage.run(200);
  }
}

/** Issue 23. The follower can forward the write, but never learns its outcome. */
function closesOnUnknownOutcome(stage: Stage): void {
  const { leader, follower, other } = roles(stage);
  const client = new Connection(stage, follower).send('rpush jobs a').gets(1);
  for (const { id } of [leader, other]) stage.network.cut(id, follower.id);
  client.send('rpush jobs b').gets(CLOSED);
  new Connection(stage, leader).send('lrange jobs 0 -1').gets(['a', 'b']);
}

/** Issue 25. */
function discardEndsMulti(stage: Stage): void {
  const { leader, follower } = roles(stage);
  const client = new Connection(stage, follower).send('watch jobs', 'multi', 'rpush jobs discarded');
  client.gets('+OK', '+OK', '+QUEUED');
  leader.crash();
  client.send('discard', 'rpush jobs a').gets('+OK', 1);
  client.send('multi', 'rpush jobs b', 'exec').gets('+OK', '+QUEUED', [2]);
  client.send('watch jobs', 'lpop jobs', 'multi', 'rpush jobs aborted', 'exec', 'lrange jobs 0 -1');
  client.gets('+OK', 'a', '+OK', '+QUEUED', null, ['b']);
}

/** Issue 26. The pipelines of many clients share batches, which the follower resends when the leader changes. */
function repliesReachTheirClients(stage: Stage): void {
  const { leader, follower } = roles(stage);
  const clients = Array.from({ length: 8 }, () => new Connection(stage, follower));
  for (let round = 1; round <= 3; round++) {
    for (const [at, client] of clients.entries()) {
      const [list, counter] = [`list${at}`, `counter${at}`];
      client.send(
        ...[`incrby ${counter} ${at + 1}`, `rpush ${list} job${at}`, `echo client${at}`, `blpop ${list} 0`],
        ...[`blpop ${list} 0.01`, `get ${counter}`],
      );
    }
    stage.run(stage.prng.float() * 8);
    if (round === 2) leader.crash();
    for (const [at, client] of clients.entries()) {
      const sum = round * (at + 1);
      client.gets(sum, 1, `client${at}`, [`list${at}`, `job${at}`], null, String(sum));
    }
  }
}

/** Issues 42 and 43. A lagging follower loses power again and again while it receives a snapshot. */
function crashesAroundSnapshots(stage: Stage): void {
  withClients(stage, (progress) => {
    for (let round = 0; round < 3; round++) {
      const { leader, follower } = roles(stage);
      follower.crash();
      outrun(stage, leader, follower.promised.lastIndex, () => progress(10));
      for (let attempt = 0; attempt < 3; attempt++) {
        follower.start();
        stage.run(stage.prng.float() * 60);
        follower.losePower();
      }
      follower.start();
      progress(10);
      leader.losePower();
      leader.start();
    }
  });
}

/** Repeats `write` until the leader has compacted its log beyond an index. */
function outrun(stage: Stage, leader: SimServer, index: number, write: () => void): void {
  for (let writes = 0; (leader.open?.replica.node.firstIndex ?? 0) <= index + 10; writes++) {
    stage.expect(writes < 1_000, 'the leader compacts its log');
    write();
  }
}

/** A snapshot skips entries, so its server sees neither their messages nor their changes of keys. */
function snapshotSkipsEntries(stage: Stage): void {
  const { leader, follower, other } = roles(stage);
  const subscriber = new Connection(stage, follower).send('subscribe news').gets(['subscribe', 'news', 1]);
  const waiter = new Connection(stage, follower).send('blpop jobs 0');
  const writer = new Connection(stage, leader);
  stage.run(50);
  stage.partition([follower], [leader, other]);
  writer.send('publish news missed', 'rpush jobs a').gets(1, 1);
  outrun(stage, leader, stage.cluster.commitIndex, () =>
    writer.send(`set filler ${'x'.repeat(500)}`).gets('+OK'),
  );
  stage.expect(!subscriber.isClosed, 'the partition is too short to close connections');
  stage.heal();
  waiter.gets(['jobs', 'a']);
  stage.until('the subscriber is disconnected', () => subscriber.isClosed, 1_000);
}

/** The follower admits the write before it knows of any user, but the write follows them in the log. */
function authenticationStarts(stage: Stage): void {
  const { leader, follower } = roles(stage);
  const client = new Connection(stage, follower).send('incr count').gets(1);
  stage.network.cut(leader.id, follower.id);
  const ops = founding(['root', TYPED_USER], []).map((change) => ({ op: 'access', change }) as const);
  leader.run(() => {
    const { service, process } = leader;
    service?.write(ops, (process?.clock.monotonicMs() ?? 0) + 1_000, () => undefined, service.self);
  });
  stage.until('authentication is on', () => leader.open?.machine.access.isOn === true);
  client.send('incr count');
  stage.run(20);
  stage.heal();
  client.gets(2);
}

export const redisScenarios: readonly Scenario[] = [
  {
    name: 'RedisExecutesOnce',
    about: 'a pop that a server resends after a failover executes once, and applying it proposes nothing',
    options,
    play: executesOnce,
  },
  {
    name: 'RedisSurvivesFailovers',
    about: 'collections keep all acknowledged changes when one leader after another loses power',
    options,
    play: survivesFailovers,
  },
  {
    name: 'RedisChangesMembers',
    about: 'queues lose nothing while leaders are isolated, removed and added again',
    options,
    play: changesMembers,
  },
  {
    name: 'RedisReadsAfterRestart',
    about: 'the first reads after a restart of all servers see all acknowledged writes',
    options,
    play: readsAfterRestart,
  },
  {
    name: 'RedisReadsOnDeposedLeader',
    about: 'an isolated leader closes the connection instead of returning stale data',
    options,
    play: readsOnDeposedLeader,
  },
  {
    name: 'RedisPollsOnDeposedLeader',
    about: 'an isolated leader closes the connection instead of reporting an empty list',
    options,
    play: pollsOnDeposedLeader,
  },
  {
    name: 'RedisWaitsThroughElections',
    about: 'commands that arrive during an election succeed without an error',
    options,
    play: waitsThroughElections,
  },
  {
    name: 'RedisClosesOnUnknownOutcome',
    about: 'a write that times out and may have happened closes the connection instead of returning an error',
    options: { ...options, requestTimeoutMs: 300 },
    play: closesOnUnknownOutcome,
  },
  {
    name: 'RedisDiscardEndsMulti',
    about: 'DISCARD and an aborted EXEC end a MULTI block, even while there is no leader',
    options,
    play: discardEndsMulti,
  },
  {
    name: 'RedisRepliesReachTheirClients',
    about: 'each client gets the replies to its own pipeline, in order, through a failover',
    options,
    play: repliesReachTheirClients,
  },
  {
    name: 'RedisCrashesAroundSnapshots',
    about: 'large collections survive power losses while snapshots are sent and installed',
    options: withSnapshots,
    play: crashesAroundSnapshots,
  },
  {
    name: 'RedisSnapshotSkipsEntries',
    about: 'a server that installs a snapshot wakes its blocked clients and disconnects its subscribers',
    options: withSnapshots,
    play: snapshotSkipsEntries,
  },
  {
    name: 'RedisAuthenticationStarts',
    about:
      "a write that is in flight when authentication starts runs as the user of the client's certificate",
    options,
    play: authenticationStarts,
  },
];
