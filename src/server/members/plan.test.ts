import assert from 'node:assert/strict';
import { test } from 'node:test';
import { planChange, type PresentMembers } from './plan.ts';

const endpointsAt = (id: number, host = `kv-${id}`) => ({ host, logPort: 9000, clients: ['kvraft:8000'] });
const addresses = [0, 1, 2].map((id) => ({ id, at: endpointsAt(id) }));
const healthy: PresentMembers = {
  addresses,
  voters: [0, 1, 2],
  running: [0, 1, 2],
  refusals: new Map(),
  hasSecret: false,
  hasTls: false,
};

const planLines = (host: string, running: readonly number[]): readonly string[] => {
  const members = { ...healthy, running };
  const plan = planChange({ kind: 'move', server: 0, place: endpointsAt(0, host) }, members);
  return [...plan.costs, ...plan.done([0, 1, 2]).split('\n')];
};

test('the plan for replacing a failed server reports the reduced fault tolerance', () => {
  assert.deepEqual(planLines('kv-9', [1, 2]), [
    'until server 0 has moved, 2 of 3 voters are up, so the cluster tolerates no failure',
    'server 0 is expected at kv-9. Unless that is the same machine under a new name, run this there:',
    '  kvraft server 0 --join kv-1:9000',
    'The new server copies all data from the others and takes over.',
  ]);
  const [costs, ...rest] = planLines('kv-9', [0, 1, 2]);
  assert.equal(costs, 'throughout the move, the cluster has 3 voters and tolerates 1 failure');
  assert.match(rest.at(-1) ?? '', /Then stop the server at the old address\.$/);
});

test('moving a server to its current address changes nothing, and suggests a rebuild if it is down', () => {
  assert.deepEqual(planLines('kv-0', [1, 2]), [
    'server 0 is already at that address and will not be moved',
    'server 0 stays at kv-0. If it has lost its data, start it there once with:',
    '  kvraft server 0 --rebuild',
  ]);
  assert.equal(planLines('kv-0', [0, 1, 2]).at(-1), 'server 0 stays at kv-0');
});

test('the advice after a removal has commands that can be pasted, and tries the numbered unit first', () => {
  const adviceAt = (hosts: readonly string[]): string[] => {
    const addresses = hosts.map((host, id) => ({ id, at: endpointsAt(id, host) }));
    const plan = planChange({ kind: 'remove', server: 2 }, { ...healthy, addresses, isSecure: true });
    return plan.done([0, 1]).split('\n');
  };
  for (const [hosts, machine] of [
    [['a', 'a', 'b'], 'b'],
    [['a', 'b', 'a'], 'a'],
    [['a', 'b'], 'its machine'],
  ] as const) {
    const lines = adviceAt(hosts);
    assert.match(lines[0] ?? '', new RegExp(` on ${machine} with:$`));
    assert.deepEqual(
      lines.filter((line) => line.includes('systemctl')),
      ['  sudo systemctl disable --now kvraft-2', '  sudo systemctl disable --now kvraft'],
    );
  }
});

test('the steps for joining a cluster with TLS name the variables for its files', () => {
  const members = { ...healthy, hasTls: true };
  const plan = planChange({ kind: 'add', server: 3, place: endpointsAt(3), copy: false }, members);
  assert.match(plan.done([]), /KVRAFT_TLS_CERT and KVRAFT_TLS_KEY .* for kv-3, and KVRAFT_TLS_CA/);
});

test('the leadership is not transferred to a server that rejects writes', () => {
  const refusals = new Map([
    [1, ''],
    [2, 'the disk is full'],
  ]);
  const members = { ...healthy, refusals };
  for (const server of [0, 1])
    assert.equal(planChange({ kind: 'transfer', server }, members).change.server, server);
  assert.throws(() => planChange({ kind: 'transfer', server: 2 }, members), {
    code: 'INVALID_ARGUMENT',
    message: 'server 2 cannot become the leader while it rejects writes: the disk is full',
  });
  assert.equal(planChange({ kind: 'remove', server: 2 }, members).change.kind, 'remove');
});
