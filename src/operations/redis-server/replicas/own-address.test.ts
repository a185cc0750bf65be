import assert from 'node:assert/strict';
import type { NetworkInterfaceInfo } from 'node:os';
import { test } from 'node:test';
import { translate } from '../translate.ts';
import { endpointsAt, successorOf } from './own-address.ts';

const interfacesOf = (...cidrs: string[]) =>
  cidrs.map((cidr) => ({
    address: cidr.split('/')[0],
    cidr,
    family: cidr.includes(':') ? 'IPv6' : 'IPv4',
    internal: cidr.startsWith('127.'),
  })) as NetworkInterfaceInfo[];

test('a recreated container announces its new address in the same network', () => {
  const interfaces = interfacesOf('127.0.0.1/8', '10.1.0.7/24', '172.18.0.5/16', 'fd00::5/64');
  assert.equal(successorOf('172.18.0.2', interfaces), '172.18.0.5');
  assert.equal(successorOf('fd00::2', interfaces), 'fd00::5');
  assert.equal(successorOf('192.168.0.2', interfaces), '10.1.0.7');
  for (const kept of ['10.1.0.7', '127.0.0.2']) assert.equal(successorOf(kept, interfaces), kept);
});

test('a server announces an address at which it listens, unless its configuration names one', () => {
  const announced = (flags: string): string => {
    const { host, logPort } = endpointsAt('10.0.0.1', translate(flags.split(' '), process.cwd()));
    return `${host}:${logPort}`;
  };
  const tls = '--tls-port 7000 --tls-cert-file a --tls-key-file b --tls-ca-cert-file c';
  assert.equal(announced('--port 1'), '10.0.0.1:1');
  assert.equal(announced('--bind 127.0.0.1 10.0.0.2'), '10.0.0.2:6379');
  assert.equal(announced('--bind localhost'), '127.0.0.1:6379');
  assert.equal(announced('--replica-announce-ip a --replica-announce-port 2'), 'a:2');
  assert.equal(announced(tls), '10.0.0.1:6379');
  for (const more of ['--port 0', '--tls-replication yes'])
    assert.equal(announced(`${tls} ${more}`), '10.0.0.1:7000');
});
