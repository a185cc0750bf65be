import assert from 'node:assert/strict';
import { test } from 'node:test';
import { parseConfig } from './config.ts';
import { describeReach, warningsOf, type Reach } from './reach.ts';

const SECRET = 'x'.repeat(32);
const tls = { cert: 'a.pem', key: 'a.key', ca: 'ca.pem' };

function reachOf(fields: object, hasUsers = false, Hostname = '10.0.0.1'): Reach {
  const server = { Id: 0, Hostname, ClientPort: 8000, LogPort: 9000, HttpPort: 8100 };
  const { servers, ...config } = parseConfig(JSON.stringify({ servers: [server], ...fields }), 'config.json');
  return { ...config, ...servers[0]!, hasUsers };
}

test('one log line describes who can connect to a server, how, and with what access', () => {
  const lines: [Reach, string][] = [
    [
      reachOf({}),
      'reachable from any machine: port 9000 for servers without authentication; kvraft:8000 http:8100 for clients, which connect without TLS and can read and write all keys',
    ],
    [
      reachOf({ clusterSecret: SECRET, bind: 'localhost' }, true),
      'reachable from this machine only: port 9000 for servers with the cluster secret; kvraft:8000 http:8100 for clients, which connect without TLS and must authenticate',
    ],
    [
      reachOf({ tls: { ...tls, clientCertAuth: true }, clusterSecret: SECRET, bind: '10.0.0.1' }),
      'reachable at 10.0.0.1: port 9000 for servers with a certificate and with the cluster secret; kvraft:8000 http:8100 for clients, which connect with mutual TLS and can read and write all keys',
    ],
  ];
  for (const [reach, line] of lines) assert.equal(describeReach(reach), line);
});

test('an unauthenticated peer port causes a warning unless it is bound to loopback', () => {
  const open = /any process that can reach port 9000 can act as a server .* clusterSecretFile/;
  assert.match(warningsOf(reachOf({})).join(), open);
  assert.match(warningsOf(reachOf({ bind: '*' }, true, 'localhost')).join(), open);
  const notYet = reachOf({ clusterSecret: SECRET, clusterSecretRequired: false });
  assert.match(warningsOf(notYet).join(), /until "clusterSecretRequired": false is removed/);
  const closed = [{ clusterSecret: SECRET }, { tls }, { bind: 'localhost' }, { bind: '127.0.0.1' }];
  for (const fields of closed) assert.deepEqual(warningsOf(reachOf(fields)), []);
  assert.deepEqual(warningsOf(reachOf({}, false, 'localhost')), []);
});
