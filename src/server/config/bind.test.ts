import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { ConfigInput, MonitorInput, ServerInput } from './input.ts';
import { parseConfig } from './config.ts';

type Entry = Pick<ServerInput, 'hostname' | 'bind'>;

/** The bind address of each entry. */
function binds(entries: readonly Entry[], rest: Partial<ConfigInput> = {}): string {
  const servers = entries.map((entry, id) => ({ id, clientPort: 8_000 + id, logPort: 9_000 + id, ...entry }));
  const config = parseConfig(JSON.stringify({ servers, ...rest }), 'config.json');
  return config.servers.map(({ bind }) => bind ?? '*').join(' ');
}

const at = (...hostnames: string[]): Entry[] => hostnames.map((hostname) => ({ hostname }));

test('servers listen only on loopback if all configured hosts are loopback addresses', () => {
  assert.equal(binds(at('localhost', 'LocalHost', 'kv.localhost')), 'localhost localhost localhost');
  assert.equal(binds(at('127.0.0.1', '127.0.0.2', '::1', ' [::1] ')), '127.0.0.1 127.0.0.2 ::1 ::1');
  assert.equal(binds(at('10.0.0.10', 'localhost')), '* *');
  assert.equal(binds(at('127.0.0.1.example.org')), '*');
});

test('a server without a hostname listens on all interfaces', () => {
  assert.equal(binds([{}]), '*');
  assert.equal(binds([{}, { hostname: 'localhost' }]), '* *');
  assert.equal(binds([{}], { bind: '*' }), '*');
});

test('bind sets the listen address for the whole cluster or for one server', () => {
  assert.equal(binds([{}, {}], { bind: 'localhost' }), 'localhost localhost');
  assert.equal(binds(at('localhost'), { bind: '*' }), '*');
  assert.equal(binds([{ hostname: 'kv-0', bind: '10.0.0.10' }, { hostname: 'kv-1' }]), '10.0.0.10 *');
  assert.equal(binds([{ hostname: 'kv-0', bind: '*' }], { bind: '10.0.0.10' }), '*');
});

test('a monitor on another host makes servers listen on all interfaces', () => {
  const rest = (monitor: Partial<MonitorInput>): Partial<ConfigInput> => ({
    engine: 'primary-backup',
    monitors: [{ id: 0, port: 9_100, ...monitor }],
  });
  assert.equal(binds(at('localhost'), rest({ hostname: 'localhost' })), 'localhost');
  assert.equal(binds(at('localhost'), rest({ hostname: '10.0.0.20' })), '*');
});

test('a new cluster waits for all its servers, unless they are on one machine or the configuration says otherwise', () => {
  const waits = (hostnames: readonly string[], rest: Partial<ConfigInput> = {}): boolean => {
    const servers = at(...hostnames).map((entry, id) => ({
      id,
      clientPort: 1 + id,
      logPort: 11 + id,
      ...entry,
    }));
    return (
      parseConfig(JSON.stringify({ servers, ...rest }), 'config.json').replica.foundingWaitMs === Infinity
    );
  };
  assert.equal(waits(['kv-0', 'kv-1', 'kv-2']), true);
  assert.equal(waits(['kv-0', 'kv-1', 'kv-2'], { founding: 'majority' }), false);
  assert.equal(waits(['localhost', '127.0.0.2', '::1']), false);
});
