import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ManualClock } from '#test/support/replication/net/transport.js';
import { whenCaughtUp } from '../../replication/replica/open/caught-up.ts';
import type { ReadOutcome } from '../../replication/replica/replicator.ts';
import { parseConfig } from '../config/config.ts';
import { describeReach, openPortsOf, type Reach } from './reach.ts';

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
      'reachable from any machine: port 9000 for servers without authentication, but only on localhost (protected mode); kvraft:8000 http:8100 for clients, which connect without TLS and can read and write all keys, but only on localhost (protected mode)',
    ],
    [
      reachOf({ protectedMode: false }),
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

test('a server logs whether clients must authenticate only when it has caught up', () => {
  const clock = new ManualClock();
  const lines: string[] = [];
  const barriers: ((outcome: ReadOutcome) => void)[] = [];
  let leader: number | null = null;
  let hasUsers = false;
  const replica = {
    leaderServer: () => leader,
    readBarrier: (_deadlineMs: number, done: (outcome: ReadOutcome) => void) => void barriers.push(done),
    status: () => ({ commitIndex: 1, lastApplied: 1 }),
  };
  whenCaughtUp(
    { replica, isBlank: false, clock },
    () => void lines.push(describeReach(reachOf({ clusterSecret: SECRET }, hasUsers))),
  );
  clock.advance(1_000);
  leader = 1;
  clock.advance(1_000);
  barriers.pop()?.({ ok: false } as ReadOutcome);
  clock.advance(1_000);
  assert.equal(lines.length, 0);
  hasUsers = true;
  barriers.pop()?.({ ok: true } as ReadOutcome);
  assert.match(lines.join('\n'), /^reachable .* must authenticate$/);
});

test('certificates do not count as protection while plaintext is accepted', () => {
  for (const mode of ['allow', 'prefer']) {
    const reach = reachOf({ tls: { ...tls, clientCertAuth: true, mode }, protectedMode: false });
    assert.match(
      describeReach(reach),
      /servers without authentication; .* with mutual TLS or without TLS and/,
    );
    assert.deepEqual(openPortsOf(reach), openPortsOf(reachOf({ protectedMode: false })));
  }
});

test('a port is open if other machines reach it without any credentials', () => {
  const portsOf = (reach: Reach): string =>
    openPortsOf(reach)
      .map(({ kind, port }) => `${kind}:${port}`)
      .join(' ');
  const open = { protectedMode: false };
  assert.equal(portsOf(reachOf(open)), 'clients:8000 clients:8100 peers:9000');
  assert.equal(portsOf(reachOf({ ...open, tls, bind: '*' })), 'clients:8000 clients:8100');
  assert.equal(portsOf(reachOf(open, true)), 'peers:9000');
  assert.equal(portsOf(reachOf({ clusterSecret: SECRET, clusterSecretRequired: false })), 'peers:9000');
  assert.equal(portsOf(reachOf({})), '');
  for (const closed of [{ bind: 'localhost' }, { tls: { ...tls, clientCertAuth: true } }])
    assert.equal(portsOf(reachOf({ ...open, ...closed })), '');
});
