import assert from 'node:assert/strict';
import { test } from 'node:test';
import { KvraftError, type ErrorCode } from '../../common/errors.ts';
import type { AdminCaller } from '../service/admin.ts';
import { compact, type CompactionHost } from './compaction.ts';

const ASK_MS = 800;

/** Removes the garbage of two servers, while the requests to server 1 fail with `code` until `untilMs`. */
async function compactWithFailures(code: ErrorCode, untilMs: number, isTrial = false) {
  let nowMs = 0;
  const ask = async (server: number, _: object, timeoutMs = ASK_MS): Promise<object> => {
    const response = { disk: { server }, outcome: { isComplete: true } };
    if (server === 0) return response;
    nowMs = Math.max(nowMs, Math.min(untilMs, nowMs + (code === 'TIMEOUT' ? timeoutMs : ASK_MS)));
    if (nowMs < untilMs) throw new KvraftError(code, 'no answer');
    return response;
  };
  const host = {
    ask,
    clock: { monotonicMs: () => nowMs },
    directory: { servers: [{ id: 0 }, { id: 1 }] },
    machine: { withheld: { isEmpty: true }, revisions: { stateAt: () => 0 }, oldestVersionIn: () => 1 },
    replica: { leaderServer: () => 0 },
  } as unknown as CompactionHost;
  const { servers, silent } = await compact(host, { version: 0, isTrial }, {} as AdminCaller);
  return { done: servers.map(({ server }) => server), silent: silent.map(({ server }) => server), nowMs };
}

test('a compaction waits for a busy server, but not forever', async () => {
  assert.deepEqual(await compactWithFailures('TIMEOUT', 4_000), { done: [0, 1], silent: [], nowMs: 4_000 });
  assert.deepEqual(await compactWithFailures('TIMEOUT', Infinity), { done: [0], silent: [1], nowMs: 10_000 });
});

test('a compaction does not wait for a server that is down, and a trial for none', async () => {
  const atOnce = { done: [0], silent: [1], nowMs: ASK_MS };
  assert.deepEqual(await compactWithFailures('UNREACHABLE', Infinity), atOnce);
  assert.deepEqual(await compactWithFailures('TIMEOUT', Infinity, true), atOnce);
});
