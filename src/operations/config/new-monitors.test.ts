import assert from 'node:assert/strict';
import { test } from 'node:test';
import { newMonitors } from './new-monitors.ts';

const addresses = (servers: string[], given?: string[]): string =>
  newMonitors(servers, given)
    .map(({ Hostname, Port }) => `${Hostname}:${Port}`)
    .join(' ');

test('by default, three monitors run on the machines of the servers', () => {
  assert.equal(addresses(['localhost', 'localhost']), 'localhost:9100 localhost:9101 localhost:9102');
  assert.equal(addresses(['a', 'a', 'b', 'c', 'd']), 'a:9100 b:9100 c:9100');
});

test('monitors can share a machine with a server, or have their own', () => {
  assert.equal(addresses(['a', 'b'], ['a', 'b', 'c']), 'a:9100 b:9100 c:9100');
  assert.equal(addresses(['a', 'b'], ['c']), 'c:9100');
});

test('a cluster that could not fail over is refused', () => {
  const refused: [servers: string[], monitors: string[], message: RegExp][] = [
    [['a'], [], /needs at least 2 servers/],
    [['a', 'b'], [], /if a failed, too few monitors would remain/],
    [['a', 'b'], ['B'], /if b failed/],
    [['a', 'b'], ['b', 'c'], /if b failed/],
    [['a', 'b'], ['localhost'], /cannot reach a loopback address/],
    [['localhost', 'localhost'], ['c'], /cannot reach a loopback address/],
    [['a', 'b'], Array<string>(10).fill('c'), /1 to 9 monitors/],
  ];
  for (const [servers, monitors, message] of refused)
    assert.throws(() => newMonitors(servers, monitors), { code: 'INVALID_ARGUMENT', message });
});
