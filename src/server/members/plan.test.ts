import assert from 'node:assert/strict';
import { test } from 'node:test';
import { planChange } from './plan.ts';

const placeAt = (id: number, host = `kv-${id}`) => ({ host, logPort: 9000, clients: ['kvraft:8000'] });
const places = [0, 1, 2].map((id) => ({ id, at: placeAt(id) }));

const told = (host: string, running: readonly number[]): readonly string[] => {
  const members = { places, voters: [0, 1, 2], running, hasSecret: false };
  const plan = planChange({ kind: 'move', server: 0, place: placeAt(0, host) }, members);
  return [...plan.costs, ...plan.done([0, 1, 2]).split('\n')];
};

test('who replaces a server that has failed is told how little the cluster bears until then', () => {
  assert.deepEqual(told('kv-9', [1, 2]), [
    'until server 0 is there, 2 of 3 servers that vote answer: of these none may fail',
    'server 0 is expected at kv-9. Unless it is the same machine by another name, run there:',
    '  kvraft server 0 --join kv-1:9000',
    'It gets all data from the others and takes over.',
  ]);
  const [costs, ...rest] = told('kv-9', [0, 1, 2]);
  assert.equal(costs, 'all the time 3 servers vote, one may fail');
  assert.match(rest.at(-1) ?? '', /Then stop the server at the old place\.$/);
});

test('a server that is to move to where it is stays there, and may need to be rebuilt', () => {
  assert.deepEqual(told('kv-0', [1, 2]), [
    'server 0 is there already: it is not moved',
    'server 0 stays at kv-0. If it has lost its data, start it there once with:',
    '  kvraft server 0 --rebuild',
  ]);
  assert.equal(told('kv-0', [0, 1, 2]).at(-1), 'server 0 stays at kv-0');
});
