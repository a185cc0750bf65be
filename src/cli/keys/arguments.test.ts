import assert from 'node:assert/strict';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { InvalidArgumentError } from 'commander';
import { lineText } from '../../base/escape.ts';
import { parseCount, parseFence, parseVersion } from './arguments.ts';
import { findCluster, type ServerOptions } from '../connection/servers.ts';

test('versions and counts must be positive whole numbers', () => {
  assert.equal(parseVersion('9007199254740991'), Number.MAX_SAFE_INTEGER);
  assert.equal(parseCount('12'), 12);
  for (const text of ['', '0', '-1', '1.5', '0x10', '9007199254740993', 'one']) {
    assert.throws(() => parseVersion(text), InvalidArgumentError, text);
    assert.throws(() => parseCount(text), InvalidArgumentError, text);
  }
});

test('a fence is parsed into a token and a lock name', () => {
  assert.deepEqual(parseFence('12:jobs:nightly'), { lock: 'jobs:nightly', token: 12 });
  for (const text of ['', '12', ':jobs', 'x:jobs', '12:'])
    assert.throws(() => parseFence(text), InvalidArgumentError);
});

test('control characters and invalid UTF-8 are escaped in line output', () => {
  assert.equal(lineText(Buffer.from('schön 😀')), 'schön 😀');
  assert.equal(lineText(Buffer.from('a\tb\nc\\d\x1b[31m\x7f\u0085')), String.raw`a\tb\nc\\d\x1b[31m\x7f\x85`);
  assert.equal(lineText(Buffer.of(0xff, 0x41, 0x5c, 0x0a)), String.raw`\xffA\\\n`);
});

test('servers come from --servers, the configuration file or the environment, in that order', (t) => {
  const directory = mkdtempSync(join(tmpdir(), 'kvraft-test-'));
  t.after(() => rmSync(directory, { recursive: true, force: true }));
  const config = join(directory, 'config.json');
  const servers = [
    { Id: 0, Hostname: 'a', ClientPort: 1, LogPort: 2 },
    { Id: 1, Hostname: 'b', ClientPort: 1, LogPort: 2, RpcPort: 3 },
  ];
  writeFileSync(config, JSON.stringify({ servers }));
  const environment = { KVRAFT_SERVERS: 'e:1 f:2' };
  assert.deepEqual(findCluster({ servers: 'x:1,y:2' }, environment), { servers: ['x:1', 'y:2'] });
  const configured = [
    { host: 'a', port: 1 },
    { host: 'b', port: 3 },
  ];
  assert.deepEqual(findCluster({ config }, environment), { servers: configured });
  assert.deepEqual(findCluster({}, environment), { servers: ['e:1', 'f:2'] });
  const ofServers = { ca: '/ca', cert: '/cert', key: '/key' };
  const secure = (clientCertAuth: boolean): string => {
    const file = join(directory, `secure-${clientCertAuth}.json`);
    writeFileSync(file, JSON.stringify({ servers, tls: { ...ofServers, clientCertAuth } }));
    return file;
  };
  const tlsOf = (options: ServerOptions): unknown =>
    findCluster(options, { ...environment, KVRAFT_CA: 'ca', KVRAFT_KEY: '' }).tls;
  assert.deepEqual(tlsOf({}), { ca: 'ca' });
  assert.deepEqual(tlsOf({ ca: 'mine', key: 'k' }), { ca: 'mine', key: 'k' });
  assert.equal(tlsOf({ config }), undefined, 'the TLS variables do not apply to configured servers');
  assert.deepEqual(
    tlsOf({ config: secure(false) }),
    { ca: '/ca' },
    "the client does not need the servers' private key",
  );
  assert.deepEqual(tlsOf({ config: secure(true) }), ofServers);
  assert.throws(() => findCluster({ servers: ' , ' }, {}), {
    code: 'INVALID_ARGUMENT',
    message: /--servers contains no server address/,
  });
  assert.throws(() => findCluster({ config: join(directory, 'none') }, {}), { code: 'INVALID_CONFIG' });
});
