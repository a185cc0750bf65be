import assert from 'node:assert/strict';
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { KvraftError } from '../../common/errors.ts';
import { silentLogger } from '../../base/logger.ts';
import { nodeClock } from '../../base/node-clock.ts';
import { createPrng } from '../../base/prng.ts';
import { CLUSTER, ManualClock, startServer } from '#test/support/replication/net/transport.js';
import { freePorts } from '#test/support/ports.js';
import type { ReadOutcome } from '../../replication/replica/replicator.ts';
import { moveAside, prepareRebuild } from './rebuild.ts';
import { answerPeer, type Member } from '../admin/dispatch.ts';
import { adminRequests } from '../admin/requests.ts';

test('a rebuild leaves the old data in place until a quorum is available, even if a server claims to be the leader', async (t) => {
  const directory = mkdtempSync(join(tmpdir(), 'kvraft-serving-'));
  t.after(() => rmSync(directory, { recursive: true }));
  mkdirSync(join(directory, 'log'));
  let outcome: ReadOutcome = { ok: false, error: new KvraftError('TIMEOUT', 'no majority confirmed it') };
  const clock = new ManualClock();
  const member = {
    clock: nodeClock,
    replica: { readBarrier: (_deadlineMs: number, done: (outcome: ReadOutcome) => void) => done(outcome) },
    status: () => ({ clusterId: CLUSTER, leaderId: 1, members: [0, 1, 2] }),
  } as unknown as Member;
  const { serving } = adminRequests;
  const leader = await startServer(t, {
    serverId: 1,
    clock,
    onAdmin: (request, respond) => void answerPeer({ serving }, member, request).then(respond),
  });
  const identity = { serverId: 0, foundingServers: [0, 1, 2], prng: createPrng(1) };
  const rebuild = (): Promise<void> =>
    prepareRebuild(directory, identity, [leader.address], { logger: silentLogger });
  await assert.rejects(rebuild(), { code: 'UNREACHABLE', message: /the other members have no quorum/ });
  assert.deepEqual(readdirSync(directory), ['log']);
  outcome = { ok: true, stampMs: 0 };
  await rebuild();
  assert.deepEqual(readdirSync(directory).sort(), ['identity.json', 'replaced-1']);
});

/** Starts the members of a rebuild. `respond` gets the number of a `serving` request, and returns undefined for silence. */
async function othersOf(t: TestContext, running: number, respond: (turn: number) => boolean | undefined) {
  const directory = mkdtempSync(join(tmpdir(), 'kvraft-rebuild-'));
  t.after(() => rmSync(directory, { recursive: true }));
  const turns = [0, 0];
  const others = await Promise.all(
    turns.map(async (_, at) => {
      if (at >= running) return { host: '127.0.0.1', port: (await freePorts(1))[0] ?? 0 };
      const { address } = await startServer(t, {
        serverId: at + 1,
        clock: new ManualClock(),
        onAdmin(request, answer) {
          if ((request as { ask: string }).ask === 'status')
            return answer({ clusterId: CLUSTER, members: [0, 1, 2] });
          const response = respond((turns[at] = (turns[at] ?? 0) + 1));
          if (response !== undefined) answer(response);
        },
      });
      return address;
    }),
  );
  const identity = { serverId: 0, foundingServers: [0, 1, 2], prng: createPrng(1) };
  return {
    directory,
    turns,
    rebuild: () => prepareRebuild(directory, identity, others, { logger: silentLogger }),
  };
}

test('a rebuild waits for members that are electing a leader or are too busy to respond', async (t) => {
  const { directory, rebuild } = await othersOf(t, 2, (turn) => (turn === 1 ? undefined : turn > 3));
  await rebuild();
  assert.deepEqual(readdirSync(directory), ['identity.json']);
});

test('a rebuild fails at once if too few members are running for a quorum', async (t) => {
  const { turns, rebuild } = await othersOf(t, 1, () => false);
  await assert.rejects(rebuild(), { code: 'UNREACHABLE', message: /the other members have no quorum/ });
  assert.deepEqual(turns, [1, 0]);
});

test('old data is moved to a new directory even if an earlier replaced-N directory was deleted', (context) => {
  const directory = mkdtempSync(join(tmpdir(), 'kvraft-rebuild-'));
  context.after(() => rmSync(directory, { recursive: true }));
  const replace = (): void => {
    mkdirSync(join(directory, 'log'));
    moveAside(directory, silentLogger);
  };
  replace();
  replace();
  rmSync(join(directory, 'replaced-1'), { recursive: true });
  replace();
  assert.deepEqual(readdirSync(directory).sort(), ['replaced-2', 'replaced-3']);
  assert.deepEqual(readdirSync(join(directory, 'replaced-3')), ['log']);
});

test('of two serving clusters, a rebuild joins the one that has replaced the other, or else neither', async (t) => {
  const directory = mkdtempSync(join(tmpdir(), 'kvraft-rebuild-'));
  t.after(() => rmSync(directory, { recursive: true }));
  const formerClusterIds: string[] = [];
  const statuses = [
    { clusterId: 'old', members: [0, 1] },
    { clusterId: 'new', members: [2], formerClusterIds },
  ];
  const servers = await Promise.all(
    statuses.map((status, at) =>
      startServer(t, {
        serverId: at + 1,
        clock: new ManualClock(),
        onAdmin: (request, respond) => respond((request as { ask: string }).ask === 'serving' || status),
      }),
    ),
  );
  const identity = { serverId: 0, foundingServers: [0, 1, 2], prng: createPrng(1) };
  const rebuild = (): Promise<void> =>
    prepareRebuild(
      directory,
      identity,
      servers.map(({ address }) => address),
      { logger: silentLogger },
    );
  await assert.rejects(rebuild(), /two clusters/);
  formerClusterIds.push('old');
  await rebuild();
  assert.match(readFileSync(join(directory, 'identity.json'), 'utf8'), /"clusterId": "new"/);
});
