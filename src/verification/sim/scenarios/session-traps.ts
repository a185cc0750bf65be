import type { SimServer } from '../sim-server.ts';
import type { ClientOutcome } from './client-route.ts';
import type { Scenario } from './scenario.ts';
import { SMALL_LOG, type Stage } from './stage.ts';
import { TypedRoute } from './typed-route.ts';

/**
 * A forwarded write is committed just as the leader crashes, and is retried through the next leader. It must run once.
 */
function retriedThroughAnother(stage: Stage): void {
  const { clients } = stage;
  for (let round = 0; round < 3; round++) {
    const old = stage.leader();
    const asked = stage.others(old)[0] as SimServer;
    // Wait until every server has heard from the leader.
    stage.run(50);
    const before = stage.cluster.commitIndex;
    const release = stage.hold(
      (message, from, to) => from === old.id && to === asked.id && message.type !== 'TimeoutNow',
    );
    let answered = false;
    clients.send('c', asked, { kind: 'append', key: 'k', value: `${round};` }, ({ ok }) => (answered = ok));
    stage.until('the write is committed', () => stage.cluster.commitIndex > before);
    stage.run(5);
    old.crash();
    release('drop');
    stage.until('the write is acknowledged', () => answered);
    old.start();
  }
  const { value } = clients.mustCall('c', stage.leader(), { kind: 'get', key: 'k' });
  stage.expect(value === '0;1;2;', 'every append was executed once');
}

/** A server's idle session expires. The next write gets a new session and is executed once. */
function retriedAfterExpiry(stage: Stage): void {
  const { clients } = stage;
  for (let round = 0; round < 3; round++) {
    for (const server of stage.servers)
      clients.mustCall('c', server, { kind: 'append', key: 'k', value: `${round}.${server.id};` });
    stage.run(1_000);
  }
  const { value = '' } = clients.mustCall('c', stage.leader(), { kind: 'get', key: 'k' });
  stage.expect(value.split(';').length === 3 * stage.servers.length + 1, 'every append was executed once');
}

/**
 * More clients write than there are session slots, and none closes its session. Restarting servers need sessions too.
 */
function clientsThatNeverClose(stage: Stage): void {
  const { clients } = stage;
  const typed = new TypedRoute(stage);
  const ofServers = clients.route;
  let written = '';
  const append = (client: string, server: SimServer): void => {
    clients.mustCall(client, server, { kind: 'append', key: 'k', value: `${client};` });
    written += `${client};`;
  };
  for (let round = 0; round < 12; round++) {
    clients.route = typed;
    append(`c${round}`, stage.leader());
    clients.route = ofServers;
    const server = stage.servers[round % stage.servers.length] as SimServer;
    server.crash();
    server.start();
    stage.leader();
    append(`s${round}`, server);
  }
  const { value } = clients.mustCall('c', stage.leader(), { kind: 'get', key: 'k' });
  stage.expect(value === written, 'every append was executed once');
}

/**
 * A write is executed, but its session is evicted before the client gets the response. The retry must not be
 * executed, however soon it comes.
 */
function cutOffClient(stage: Stage): void {
  const { clients } = stage;
  const ofServers = clients.route;
  const asked = stage.others(stage.leader())[0] as SimServer;
  clients.route = new TypedRoute(stage);
  clients.mustCall('c', asked, { kind: 'append', key: 'k', value: 'first;' });
  const release = stage.hold((_message, _from, to) => to === asked.id);
  const before = stage.cluster.commitIndex;
  const answers: ClientOutcome[] = [];
  clients.send('c', asked, { kind: 'append', key: 'k', value: 'second;' }, (answer) => answers.push(answer));
  stage.until('the write is committed', () => stage.cluster.commitIndex > before);
  asked.crash();
  release('drop');
  clients.route = ofServers;
  for (let round = 0; round < 2; round++) {
    for (const server of stage.others(asked)) {
      server.crash();
      server.start();
      stage.leader();
      clients.mustCall('s', server, { kind: 'append', key: 'other', value: `${round}.${server.id};` });
    }
  }
  asked.start();
  stage.until('the client gets a response', () => answers.length > 0);
  const [answer] = answers;
  stage.expect(answer?.ok === false && answer.outcome === 'unknown', 'the outcome is reported as unknown');
  const { value } = clients.mustCall('s', stage.leader(), { kind: 'get', key: 'k' });
  stage.expect(value === 'first;second;', 'every append was executed once');
}

/**
 * A forwarded request is executed while its server receives no messages. Later, both that server and the new
 * leader have their state from a snapshot, so only the snapshot's sessions show that the request was
 * executed. If the forwarding server's session has expired by then, the outcome is unknown.
 */
function retriedAfterSnapshot(stage: Stage): ClientOutcome {
  const { clients } = stage;
  const old = stage.leader();
  const [asked, rebuilt] = stage.others(old) as [SimServer, SimServer];
  clients.mustCall('c', asked, { kind: 'append', key: 'k', value: 'first;' });
  stage.run(100);
  const release = stage.hold((_message, _from, to) => to === asked.id);
  const before = stage.cluster.commitIndex;
  const answers: ClientOutcome[] = [];
  const second = { kind: 'append', key: 'k', value: 'second;' } as const;
  clients.send('c', asked, second, (answer) => answers.push(answer));
  stage.until('the write is committed', () => stage.cluster.commitIndex > before);
  const work = clients.append({ clients: 2, servers: [old], thinkMs: 5, padding: 200 });
  const known = asked.open?.replica.node.lastIndex ?? 0;
  const isCut = ({ open }: SimServer): boolean => (open?.replica.node.firstIndex ?? 0) > known + 1;
  stage.until("the write's log entry is compacted", () => isCut(old));
  stage.rebuild(rebuilt);
  stage.until('a server that restored a snapshot votes', () => {
    const conf = old.open?.replica.node.confState();
    return !rebuilt.isRebuilt && conf?.votersOutgoing.length === 0;
  });
  work.stop();
  stage.run(200);
  old.run(() => old.open?.replica.node.transferLeadership(rebuilt.member));
  stage.until('the rebuilt server is the leader', () => rebuilt.leads);
  release('drop');
  stage.until('the forwarding server restores a snapshot and replies', () => answers.length > 0);
  stage.expect(isCut(asked), 'the forwarding server restored a snapshot');
  const { value } = clients.mustCall('c', rebuilt, { kind: 'get', key: 'k' });
  stage.expect(value === 'first;second;', 'every append was executed once');
  return answers[0] as ClientOutcome;
}

/** Scenarios with retried requests. */
export const sessionTraps: readonly Scenario[] = [
  {
    name: 'RetryThroughAnotherLeader',
    about: 'a request that is retried through another leader is executed once',
    options: { servers: 3 },
    play: retriedThroughAnother,
  },
  {
    name: 'RetryAfterSnapshotRestore',
    about: 'a request that is retried on a leader restored from a snapshot is executed once',
    options: { replica: SMALL_LOG, checkpointBytes: 500, requestTimeoutMs: 30_000, clientTimeoutMs: 30_000 },
    play: (stage) => stage.expect(retriedAfterSnapshot(stage).ok, 'the session remembers the result'),
  },
  {
    name: 'RetryOfWhatIsForgotten',
    about: 'a request that may have been executed in an expired session is not executed again',
    options: {
      replica: SMALL_LOG,
      checkpointBytes: 500,
      requestTimeoutMs: 30_000,
      clientTimeoutMs: 30_000,
      sessionTtlMs: 300,
    },
    play(stage) {
      const answer = retriedAfterSnapshot(stage);
      stage.expect(!answer.ok && answer.outcome === 'unknown', 'the outcome is reported as unknown');
    },
  },
  {
    name: 'RetryOfUnrecordedReply',
    about: 'a request whose reply was too large to record is not executed again after a snapshot',
    options: {
      replica: SMALL_LOG,
      checkpointBytes: 500,
      requestTimeoutMs: 30_000,
      clientTimeoutMs: 30_000,
      mixesReleases: false,
      kvLimits: { pooledReplyBytesMax: [256, 256] },
    },
    play(stage) {
      const answer = retriedAfterSnapshot(stage);
      stage.expect(!answer.ok && answer.outcome === 'unknown', 'the outcome is reported as unknown');
    },
  },
  {
    name: 'RetryAfterSessionExpiry',
    about: 'after a session expires, requests are executed once in a new one',
    options: { servers: 3, sessionTtlMs: 300 },
    play: retriedAfterExpiry,
  },
  {
    name: 'ClientsThatNeverClose',
    about: 'the sessions of departed clients are evicted for new clients and restarted servers',
    options: { servers: 3, sessionsMax: 5, sessionTtlMs: 3_000 },
    play: clientsThatNeverClose,
  },
  {
    name: 'CutOffClient',
    about: 'a write that may have been executed in an evicted session is not executed again',
    options: { servers: 3, sessionsMax: 3, requestTimeoutMs: 30_000, clientTimeoutMs: 30_000 },
    play: cutOffClient,
  },
];
