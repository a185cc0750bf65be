import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { KindOfHolding } from '../../api/http/holders.ts';
import { nodeClock } from '../../base/node-clock.ts';
import { createPrng } from '../../base/prng.ts';
import { Permissions } from '../../state/access/permissions.ts';
import type { Principal } from '../service/access/principal.ts';
import type { WriteOp, WriteResult } from '../service/kv-service.ts';
import { MachineService } from '#test/support/server/service/machine-service.js';
import { CounterTimes } from './counter-times.ts';
import { Holders } from './holders.ts';
import { NO_PRESENCE } from './presence.ts';
import { visibleRequests, type ExplainedRequest } from './slow-requests.ts';
import { sample } from '#test/support/full.js';

const USER = 7;
const permissions = new Permissions([{ read: ['m/', 'queue/a'], write: [], manage: [] }]);
const reader = { user: 'reader', userId: USER, enforcedPermissions: permissions } as Principal;

/**
 * Returns all pages that the reader sees. The readable keys are always the same; the unreadable ones depend
 * on the seed.
 */
async function pagesOf(seed: number): Promise<Record<string, unknown[]>> {
  const prng = createPrng(seed);
  const noise = (max: number): number[] =>
    Array.from({ length: seed === 0 ? 0 : prng.below(max) }, (_, at) => at);
  const service = new MachineService();
  const { machine } = service;
  const write = (...ops: WriteOp[]): readonly WriteResult[] => {
    let results: readonly WriteResult[] = [];
    service.write(ops, 0, (outcome) => (results = outcome.ok ? outcome.results : []));
    service.finishOne();
    return results;
  };
  const grant = (): number => write({ op: 'lease-grant', ttlMs: 600_000 })[0]?.lease ?? 0;
  const lock = (key: string, lease: number): WriteOp => ({
    ...{ op: 'set', key, value: Buffer.from('v'), flags: 0, ttlMs: 0, when: 'absent', lease },
  });
  const etcdLock = (name: bigint): void => {
    const lease = write({ op: 'lease-open', ttlMs: 600_000, name })[0]?.lease ?? 0;
    write(lock(`queue/${name.toString(16)}`, lease));
  };

  /** The reader's leases. Their position here replaces their ids, which are global counters. */
  const own: number[] = [];
  for (let at = 0; at < 130; at++) {
    for (const other of noise(4)) write(lock(`z/${at}/${other}`, grant()));
    const lease = grant();
    own.push(lease);
    write(lock(`m/${at}`, lease), ...noise(at === 3 ? 2_500 : 3).map((i) => lock(`a/${at}/${i}`, lease)));
  }
  for (const at of noise(3)) etcdLock(0xb0n + BigInt(at));
  etcdLock(0xa1n);

  const leases = machine.listings.leases.bind(machine.listings);
  machine.listings.leases = (after, limit) =>
    leases(after, limit).map((lease) => ({ ...lease, owner: own.includes(lease.id) ? USER : USER + 1 }));
  const counter = new CounterTimes(Infinity);
  const holders = new Holders({
    ...{ clock: nodeClock, machine, logTimeMs: () => Infinity, servers: () => [0] },
    times: { versions: counter, leases: counter, sessions: counter },
    ask: async () => NO_PRESENCE,
  });
  const pages = async (kind: KindOfHolding): Promise<unknown[]> => {
    const all: unknown[] = [];
    for (let after: string | null = ''; after !== null;) {
      const { rows, next } = await holders.page(kind, after, reader);
      all.push({
        rows: rows.map(({ id, lease = id ?? 0, token: _version, ...row }) => ({
          ...row,
          at: own.indexOf(lease),
        })),
        next: next?.replace(/^\d+/, (id) => String(own.indexOf(Number(id)))),
      });
      after = next;
    }
    return all;
  };
  return { locks: await pages('locks'), leases: await pages('leases') };
}

test('pages and cursors of holders do not depend on unreadable keys', async () => {
  const expected = await pagesOf(0);
  for (const pages of Object.values(expected) as { rows: unknown[] }[][]) {
    assert.deepEqual(
      pages.map(({ rows }) => rows.length),
      [100, 30],
    );
  }
  for (let seed = 1; seed <= sample(4); seed++)
    assert.deepEqual(await pagesOf(seed), expected, `seed ${seed}`);
});

test('the list of slow requests does not depend on requests for unreadable keys', () => {
  const request = (more: Partial<ExplainedRequest>): ExplainedRequest => ({
    ...{ at: 0, server: 0, kind: 'write', operation: 'set', totalMs: 1, steps: [], cause: '', ...more },
  });
  const others = Array.from({ length: 300 }, (_, at) => request(at % 2 === 0 ? { key: `z/${at}` } : {}));
  const busy = [...others, request({ key: 'm/1', operations: 9 })];
  assert.deepEqual(visibleRequests(busy, reader), [request({ key: 'm%2F1' })]);
  assert.equal(visibleRequests(busy, { user: '', enforcedPermissions: null }).length, 200);
});
