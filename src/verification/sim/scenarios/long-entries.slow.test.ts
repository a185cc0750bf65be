/** Entries that take a minute to apply, under both engines and production's timings. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { defaultReplicaOptions } from '../../../replication/replica/options.ts';
import type { WriteOp, WriteResult } from '../../../server/service/kv-service.ts';
import type { PrimaryBackupMachine } from '../primary-backup/machines.ts';
import { PrimaryBackupStage } from '../primary-backup/stage.ts';
import type { SimServer } from '../sim-server.ts';
import { playOn } from './scenario.ts';
import { Stage } from './stage.ts';

type AnyStage = Stage | PrimaryBackupStage;
type Server = SimServer | PrimaryBackupMachine;

const replica = { ...defaultReplicaOptions, foundingWaitMs: 0, finishUpgradeMs: 0 };
const options = { servers: 3, replica, mixesReleases: false, requestTimeoutMs: 5_000 };
const stages: Readonly<Record<string, () => AnyStage>> = {
  raft: () => new Stage(1, options),
  'primary/backup': () => new PrimaryBackupStage(1, { ...options, pingIntervalMs: 100, deadPings: 5 }),
};

const set = (key: string): WriteOp => ({
  op: 'set',
  key,
  value: Buffer.from('x'),
  flags: 0,
  ttlMs: 0,
  when: 'always',
});

function work({ open, process }: Server, durationMs: number): void {
  for (let step = 0; step < durationMs / 2; step++) {
    process?.work(2);
    open?.store.onAccess();
  }
}

/** Makes each write of the key `slow` take this long on the server. Returns the keys of the commands that it applies. */
function slowDown(server: Server, durationMs: number): string[] {
  const { machine } = server.open ?? assert.fail('the server is down');
  const apply = machine.apply.bind(machine);
  const keys: string[] = [];
  machine.apply = (...args) => {
    keys.push(machine.describe(args[0])?.key ?? '');
    if (keys.at(-1) === 'slow') work(server, durationMs);
    return apply(...args);
  };
  return keys;
}

/** Sends a request from a client, which gets its result only after the server's event loop has run. */
function send(server: Server, op: WriteOp, done: (result: WriteResult) => void, delayMs = 0): void {
  const { service, process } = server;
  if (service === null || process === null) return;
  process.after(delayMs, () => {
    const deadlineMs = process.clock.monotonicMs() + options.requestTimeoutMs;
    const answer: Parameters<typeof service.write>[2] = (outcome) =>
      process.after(0, () =>
        done(outcome.ok ? (outcome.results[0] as WriteResult) : assert.fail(outcome.error)),
      );
    service.write([op], deadlineMs, answer, service.self);
  });
}

function grant(stage: AnyStage, server: Server, ttlMs: number): number {
  let lease = 0;
  send(server, { op: 'lease-grant', ttlMs }, (result) => (lease = result.lease ?? 0));
  stage.until('the lease is granted', () => lease !== 0);
  return lease;
}

/** Renews a lease through this server, a third of its TTL after each reply. */
function hold(stage: AnyStage, server: Server, ttlMs: number): void {
  const op = { op: 'lease-keep-alive', lease: grant(stage, server, ttlMs) } as const;
  const renewed = ({ status }: WriteResult): void => {
    assert.equal(status, 'ok', `the lease of ${ttlMs} ms through server ${server.id} is alive`);
    send(server, op, renewed, ttlMs / 3);
  };
  send(server, op, renewed);
}

/** Makes the server's store report that it is too full to apply entries, for this long. */
function fillStore(stage: AnyStage, server: Server, durationMs: number): void {
  const { store } = server.open ?? assert.fail('the server is down');
  Object.defineProperty(store, 'dirtyBytes', { value: replica.dirtyBytesMax + 1, configurable: true });
  stage.run(durationMs);
  Reflect.deleteProperty(store, 'dirtyBytes');
}

const termOf = (server: Server): number => server.open?.replica.node.term ?? 0;

/** Runs `play` with lease holders on every server, and checks that the leader stays and an abandoned lease still expires. */
function withBystanders(stage: AnyStage, play: (leader: Server, others: Server[]) => void): void {
  stage.run(5_000);
  const leader: Server = stage.leader();
  const term = termOf(leader);
  const servers: readonly Server[] = stage.servers;
  for (const server of servers) for (const ttlMs of [3_000, 45_000]) hold(stage, server, ttlMs);
  const abandoned = grant(stage, leader, 3_000);
  play(
    leader,
    servers.filter((server) => server !== leader),
  );
  assert.deepEqual(servers.map(termOf), [term, term, term]);
  assert.ok(leader.leads);
  assert.equal(leader.open?.machine.lease(abandoned), undefined);
}

const plays: Readonly<Record<string, (stage: AnyStage) => void>> = {
  'an entry of a minute costs other clients only time': (stage) =>
    withBystanders(stage, (leader, others) => {
      const applied = slowDown(leader, 60_000);
      for (const [at, server] of others.entries()) slowDown(server, at === 0 ? 20_000 : 150_000);
      let answers = 0;
      send(leader, set('slow'), () => answers++);
      stage.run(1);
      for (const server of others) send(server, set(`from ${server.id}`), () => answers++, 1_000);
      stage.run(250_000);
      assert.equal(answers, 3);
      assert.deepEqual(applied.filter((key) => /^(slow|from)/.test(key)).length, 3, 'nothing was sent twice');
    }),

  'a series of entries of medium length expires no lease': (stage) =>
    withBystanders(stage, (leader, others) => {
      for (const server of [leader, ...others]) slowDown(server, 400);
      const next = (left: number): void => send(leader, set('slow'), () => left > 0 && next(left - 1));
      for (const server of others)
        for (let i = 0; i < 3; i++) send(server, set('slow'), () => undefined, 2 * i);
      next(10);
      stage.run(60_000);
    }),

  'a follower that lags without a long entry expires no lease': (stage) =>
    withBystanders(stage, (_leader, others) => {
      for (const server of others) {
        fillStore(stage, server, 4_000);
        stage.run(20_000);
      }
    }),

  'a leader whose store is full expires no lease': (stage) =>
    withBystanders(stage, (leader) => {
      fillStore(stage, leader, 8_000);
      stage.run(20_000);
    }),

  'a lease expires one TTL after the late reply to its last renewal'(stage) {
    stage.run(5_000);
    const leader: Server = stage.leader();
    const lagging = stage.servers.find((server) => server !== leader) as Server;
    const lease = grant(stage, lagging, 3_000);
    const isAlive = (): boolean => leader.open?.machine.lease(lease) !== undefined;
    let isAnswered = false;
    send(lagging, { op: 'lease-keep-alive', lease }, () => (isAnswered = true));
    fillStore(stage, lagging, 4_000);
    stage.until('the renewal is answered', () => isAnswered);
    stage.run(1_500);
    assert.ok(isAlive());
    stage.until('the lease expires', () => !isAlive(), 2_000);
  },

  'a long read on any server expires no lease': (stage) =>
    withBystanders(stage, (leader, others) => {
      for (const server of [leader, ...others]) {
        server.process?.after(0, () => server.open?.replica.runLong(() => work(server, 6_000)));
        stage.run(60_000);
      }
    }),

  'a follower that is always busy delays the expiry of a lease, but does not prevent it'(stage) {
    stage.run(5_000);
    const leader: Server = stage.leader();
    const busy = stage.servers.find((server) => server !== leader) as Server;
    const lease = grant(stage, leader, 3_000);
    const isAlive = (): boolean => leader.open?.machine.lease(lease) !== undefined;
    const read = (): void => {
      busy.open?.replica.runLong(() => work(busy, 3_000));
      if (isAlive()) busy.process?.after(50, read);
    };
    busy.process?.after(0, read);
    stage.until('the lease expires', () => !isAlive(), 90_000);
  },

  'a leader that loses power during a long entry is replaced'(stage) {
    stage.run(5_000);
    const leader: Server = stage.leader();
    slowDown(leader, 60_000);
    send(leader, set('slow'), () => undefined);
    stage.run(10_000);
    leader.losePower();
    stage.until('another server leads', () => stage.servers.some(({ leads }) => leads), 3_000);
  },
};

for (const [engine, open] of Object.entries(stages)) {
  for (const [name, play] of Object.entries(plays)) {
    test(`${engine}: ${name}`, () => {
      const stage = open();
      // The holders never stop, so the servers would not converge for the usual final checks.
      const { failure, stack, transcript } = playOn(Object.assign(stage, { finish: () => undefined }), play);
      assert.equal(failure, null, `${failure}\n${transcript.slice(-20).join('\n')}\n${stack}`);
    });
  }
}
