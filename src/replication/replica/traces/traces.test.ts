import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import v8 from 'node:v8';
import vm from 'node:vm';
import { nodeClock } from '../../../base/node-clock.ts';
import type { Ready } from '../../raft/ready.ts';
import { Stage, RELIABLE_NETWORK } from '../../../verification/sim/scenarios/stage.ts';
import type { SimServer } from '../../../verification/sim/sim-server.ts';
import { joinRequests, type ExplainedRequest } from '../../../server/cluster/slow-requests.ts';
import type { StepName } from './slow-request.ts';
import { Traces } from './traces.ts';

v8.setFlagsFromString('--expose-gc');
const collectGarbage = vm.runInNewContext('gc') as () => void;

const SEED = 31;
const PATIENCE_MS = 20_000;

/** Three servers with one follower down, so that every write waits for the other follower. */
function pair(): { stage: Stage; leader: SimServer; follower: SimServer } {
  const stage = new Stage(SEED, { servers: 3 });
  stage.startAll();
  const leader = stage.leader();
  const [follower, lost] = stage.others(leader);
  assert.ok(follower !== undefined && lost !== undefined);
  stage.cluster.held.add(lost.id);
  lost.crash();
  // A server's first write waits until the server has a session.
  for (const server of [leader, follower]) ask(stage, server, 'first');
  return { stage, leader, follower };
}

/**
 * Writes `key` at a server, or reads if it is null, and returns the request's trace merged from all running servers.
 */
function ask(stage: Stage, server: SimServer, key: string | null): ExplainedRequest {
  let isAnswered = false;
  server.run(() => {
    const deadlineMs = (server.process?.clock.monotonicMs() ?? 0) + PATIENCE_MS;
    const done = ({ ok }: { readonly ok: boolean }): void => void (isAnswered = ok);
    if (key === null) return server.service?.readBarrier(deadlineMs, done);
    const op = { op: 'set', key, value: Buffer.from('1'), flags: 0, ttlMs: 0, when: 'always' } as const;
    server.service?.write([op], deadlineMs, done, server.service.self);
  });
  stage.until('an answer', () => isAnswered);
  stage.run(100);
  const responses = stage.servers.flatMap(({ id, open }) =>
    open === null ? [] : [{ server: id, answer: { requests: open.replica.traces.requests } }],
  );
  const found = joinRequests(responses).find(
    (one) => one.key === (key ?? undefined) && one.server === server.id,
  );
  assert.ok(found !== undefined, 'the trace is retained');
  return found;
}

const lengthOf = ({ steps }: ExplainedRequest, name: StepName, server?: number): number => {
  const step = steps.find((step) => step.name === name && (server === undefined || step.server === server));
  return step?.toMs == null ? -1 : step.toMs - step.fromMs;
};

test("a follower's slow disk is attributed to its sync step, not to the network", () => {
  const { stage, leader, follower } = pair();
  Object.assign(follower.disk.faults, { syncMsMin: 200, syncMsMax: 200 });
  const request = ask(stage, leader, 'a');
  assert.ok(lengthOf(request, 'sync', follower.id) >= 200, JSON.stringify(request));
  assert.ok(lengthOf(request, 'send', follower.id) < 2);
  assert.ok(lengthOf(request, 'log', leader.id) < 2);
  assert.ok(lengthOf(request, 'quorum') >= 200);
  assert.equal(request.operation, 'set');
  assert.match(request.cause, new RegExp(`^the disk of server ${follower.id} took 2\\d0 ms$`));
});

test("a write sent to a follower with a slow disk is explained with the leader's trace", () => {
  const { stage, follower } = pair();
  Object.assign(follower.disk.faults, { syncMsMin: 200, syncMsMax: 200 });
  const request = ask(stage, follower, 'a');
  assert.ok(lengthOf(request, 'leader') >= 200);
  assert.ok(lengthOf(request, 'sync', follower.id) >= 200, JSON.stringify(request));
  assert.match(request.cause, new RegExp(`^the disk of server ${follower.id} `));
});

test('a slow network is attributed to the round trip, for both writes and reads', () => {
  const { stage, leader, follower } = pair();
  stage.network.faults = { ...RELIABLE_NETWORK, delayMsMin: 20, delayMsMax: 20 };
  const write = ask(stage, leader, 'a');
  assert.ok(lengthOf(write, 'send', follower.id) >= 19, JSON.stringify(write));
  assert.match(write.cause, new RegExp(`^the round trip to server ${follower.id} took 4\\d ms$`));
  const read = ask(stage, leader, null);
  assert.ok(lengthOf(read, 'answer', follower.id) >= 39, JSON.stringify(read));
  assert.match(read.cause, new RegExp(`^the round trip to server ${follower.id} `));
});

test('a slow disk on the leader is reported as the cause', () => {
  const { stage, leader } = pair();
  Object.assign(leader.disk.faults, { syncMsMin: 100, syncMsMax: 100 });
  assert.match(ask(stage, leader, 'a').cause, new RegExp(`^the disk of server ${leader.id} took 1\\d0 ms$`));
});

test('a period without a leader is reported as the cause', () => {
  const { stage, leader, follower } = pair();
  const [lost] = stage.others(leader, follower);
  leader.crash();
  stage.cluster.held.add(leader.id);
  stage.run(1_000);
  stage.cluster.held.delete(lost?.id ?? 0);
  lost?.start();
  const request = ask(stage, follower, 'a');
  assert.match(request.cause, /^there was no leader for /, JSON.stringify(request));
});

test('writes and reads are traced with the name that their client had', () => {
  const { stage, leader } = pair();
  const { service, open } = leader;
  assert.ok(service !== null && open !== null);
  let answers = 0;
  leader.run(() => {
    const { self } = service;
    const op = {
      op: 'set',
      key: 'named',
      value: Buffer.from('1'),
      flags: 0,
      ttlMs: 0,
      when: 'always',
    } as const;
    self.clientName = 'mailer';
    service.write([op], Infinity, () => answers++, self);
    service.read(self, Infinity, () => answers++);
  });
  stage.until('both answers', () => answers === 2);
  service.self.clientName = 'renamed';
  const named = open.replica.traces.requests.flatMap(({ kind, client }) =>
    client ? [`${kind} ${client.name}`] : [],
  );
  assert.deepEqual(named.toSorted(), ['read mailer', 'write mailer']);
});

test('a retained trace does not keep its command in memory', async () => {
  const machine = { describe: () => null };
  const traces = new Traces({ clock: nodeClock, node: { id: 1, leaderId: 1 }, machine });
  const traced = (trace: (command: Uint8Array) => void): WeakRef<Uint8Array> => {
    const command = new Uint8Array(8);
    trace(command);
    return new WeakRef(command);
  };
  const nowMs = nodeClock.monotonicMs();
  const entries = [{ index: 1, term: 1, type: 'normal', stampMs: 0, data: new Uint8Array(0) } as const];
  traces.times.began({ entries, messages: [], committedEntries: entries } as unknown as Ready<never>, nowMs);
  const commands = [
    traced((command) => traces.wrote({ command, beganMs: nowMs, sentMs: nowMs }, 1, nowMs)),
    traced((command) => traces.led(2, command, 1)),
  ];
  traces.tick(nowMs);
  await setImmediate();
  collectGarbage();
  assert.deepEqual(
    commands.map((command) => command.deref()),
    [undefined, undefined],
  );
  assert.equal(traces.requests.length, 2);
});
