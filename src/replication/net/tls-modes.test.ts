import assert from 'node:assert/strict';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, test } from 'node:test';
import { Authority } from '#test/support/common/tls/authority.js';
import { openTls } from '../../common/tls/open-tls.ts';
import { startsTls, tlsModes, type TlsMode } from '../../common/tls/tls-mode.ts';
import { askAdmin } from './admin-client.ts';
import { secretKey } from './cluster-secret.ts';
import { netLimits } from './net-limits.ts';
import type { OnAdmin } from './tcp-incoming.ts';
import {
  append,
  establishedCount,
  heartbeat,
  listenProxy,
  ManualClock,
  startServer,
  type TestServer,
  until,
} from '#test/support/replication/net/transport.js';

const options = { timeout: 20_000 };
const directory = mkdtempSync(join(tmpdir(), 'kvraft-test-'));
after(() => rmSync(directory, { recursive: true, force: true }));
const authority = await Authority.create(directory);
const files = await authority.issue('server', { hosts: ['127.0.0.1'] });

const modes = ['off', ...tlsModes] as const;
const keysOf = async (mode: TlsMode | 'off') =>
  mode === 'off' ? {} : { tls: await openTls({ ...files, mode }) };
const onAdmin: OnAdmin = (request, respond) => respond(request);
const says = (server: TestServer, reason: RegExp): boolean =>
  server.log.some(({ level, text }) => level !== 'debug' && reason.test(text));

for (const from of modes) {
  for (const to of modes) {
    const usesTls = from === 'prefer' || from === 'require';
    const works = to !== (usesTls ? 'off' : 'require');
    const outcome = works ? `connects ${usesTls ? 'with TLS' : 'in plaintext'} to` : 'is refused by';
    test(`a server in the TLS mode ${from} ${outcome} one in the mode ${to}`, options, async (t) => {
      const clock = new ManualClock();
      const { tls = null } = await keysOf(from);
      const called = await startServer(t, { serverId: 1, clock, onAdmin, ...(await keysOf(to)) });
      called.transport.setPeers(new Map([[0, [called.address]]]));
      const sent: Buffer[] = [];
      const proxy = await listenProxy(t, called.address, (chunk) => (sent.push(chunk), chunk));
      const address = { ...(works ? proxy : called.address), tls };
      const caller = await startServer(t, { serverId: 0, clock }, [[1, address]]);
      const asked = askAdmin({ ...address, timeoutMs: options.timeout }, 'a request');
      if (works) {
        assert.equal(await asked, 'a request');
        await until(() => establishedCount(caller) === 3);
        const entry = append(caller.member, called.member, 1, Buffer.from('an entry'));
        caller.send(called.member, heartbeat(caller.member, called.member), entry);
        await until(() => called.received.length === 2);
        for (const text of ['a request', 'an entry'])
          assert.equal(Buffer.concat(sent).includes(text), !usesTls);
        return;
      }
      const callerReason = usesTls
        ? /the peer does not use TLS.*tls\.mode/
        : /only one end uses TLS.*tls\.mode/;
      const calledReason = usesTls
        ? /the peer uses TLS, but.*tls\.mode/
        : /the peer does not use TLS.*tls\.mode/;
      await assert.rejects(asked, { code: 'UNREACHABLE', message: callerReason });
      await until(() => says(caller, callerReason) && says(called, calledReason));
      assert.equal(establishedCount(caller), 0);
    });
  }
}

test('a failed certificate check never falls back to plaintext', options, async (t) => {
  const other = await Authority.create(join(directory, 'other'));
  const untrusted = { ...(await other.issue('server', { hosts: ['127.0.0.1'] })), ca: files.ca };
  const client = await authority.issue('client');
  const cases = [
    [files, untrusted, /is not from a trusted CA/],
    [untrusted, files, /certificate may be missing or untrusted/],
    [client, files, /subjectAltName matches no configured server/],
  ] as const;
  for (const [own, theirs, reason] of cases) {
    const clock = new ManualClock();
    const called = await startServer(t, {
      serverId: 1,
      clock,
      tls: await openTls({ ...theirs, mode: 'allow' }),
    });
    called.transport.setPeers(new Map([[0, [called.address]]]));
    const address = { ...called.address, tls: await openTls({ ...own, mode: 'prefer' }) };
    const caller = await startServer(t, { serverId: 0, clock }, [[1, address]]);
    for (const failures of [2, 4, 6]) {
      await until(() => caller.log.length >= failures);
      clock.advance(netLimits.reconnectMsMax / 8);
    }
    assert.ok(says(caller, reason), JSON.stringify(caller.log));
    assert.equal(establishedCount(caller), 0);
  }
});

test('a plaintext peer still needs the cluster secret', options, async (t) => {
  const secret = { current: () => [secretKey('s'.repeat(32))], isRequired: true };
  const clock = new ManualClock();
  const server = await startServer(t, { serverId: 0, clock, onAdmin, secret, ...(await keysOf('prefer')) });
  const address = { ...server.address, tls: null, timeoutMs: options.timeout };
  assert.equal(await askAdmin(address, 'a request'), 'a request');
  await assert.rejects(askAdmin({ ...address, secret: null }, 'a request'), /the cluster secret is required/);
});

test('no hello looks like a TLS handshake, whatever its length', () => {
  const header = Buffer.alloc(4);
  for (let length = 0; length <= netLimits.helloBytesMax; length++) {
    header.writeUInt32LE(length);
    assert.equal(startsTls(header), false, `${length}`);
  }
});
