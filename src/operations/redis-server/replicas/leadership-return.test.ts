import assert from 'node:assert/strict';
import { test } from 'node:test';
import { silentLogger } from '../../../base/logger.ts';
import type { LocalMember } from '../../../server/members/replicaof/local-member.ts';
import { LeadershipReturn } from './leadership-return.ts';

/** A primary that follows server 1, and gets the leadership whenever it asks. */
function primary(leader = { isLeader: true, isPrimary: false }) {
  let seconds = 0;
  const entries = [{ id: 1, at: { host: 'localhost', logPort: 1 } }];
  const local = { stage: 'member', serverId: 0, hasLeader: true, isLeader: false, entries };
  const record = {};
  const network = {
    askPeer: async () => ({ settings: leader }),
    askSelf: async () => ((local.isLeader = true), { state: 'done' }),
  };
  const member = {
    ...{ local, record, remember: (fields: object) => Object.assign(record, fields) },
    parts: {
      clock: { monotonicMs: () => 1_000 * seconds },
      config: { canVote: true },
      network,
      logger: silentLogger,
    },
  } as unknown as LocalMember;
  const start = () => new LeadershipReturn(member, () => true);
  let run = start();
  async function pass(secondsMax: number, isDone = () => false): Promise<number> {
    const since = seconds;
    for (await run.tick(); !isDone() && seconds - since < secondsMax; await run.tick()) seconds++;
    return seconds - since;
  }
  return {
    pass,
    /** Takes the leadership away, and returns the seconds until it is back. */
    async depose(): Promise<number> {
      await pass(1);
      local.isLeader = false;
      return pass(3_600, () => local.isLeader);
    },
    restart(isClean: boolean): void {
      if (isClean) run.resetWait();
      run = start();
    },
  };
}

async function led() {
  const server = primary();
  await server.pass(3);
  return server;
}

test('a primary that keeps losing the leadership waits longer each time, even if it crashes', async () => {
  for (const crashes of [false, true]) {
    const server = await led();
    for (const seconds of [12, 48, 192, 600, 600]) {
      if (crashes) server.restart(false);
      assert.equal(await server.depose(), seconds);
    }
  }
});

test('the wait is short again after a clean stop, or ten minutes as the leader', async () => {
  const server = await led();
  server.restart(true);
  assert.equal(await server.depose(), 3);
  await server.pass(600);
  assert.equal(await server.depose(), 3);
});

test('of two primaries, the leader stays', async () => {
  assert.equal(await primary({ isLeader: true, isPrimary: true }).depose(), 3_600);
});
