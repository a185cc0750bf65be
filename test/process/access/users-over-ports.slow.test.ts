import assert from 'node:assert/strict';
import { mkdtempSync, rmSync } from 'node:fs';
import { connect as connectTo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { test } from 'node:test';
import { connect } from '#dist/client/index.js';
import { Authority } from '../../support/common/tls/authority.ts';
import { openTls } from '#dist/common/tls/open-tls.js';
import { freePorts } from '../../support/ports.ts';
import { blocksOf, exchangesOf, play, readDocument, runCommands } from '../../support/printed-session.ts';
import { ProcessCluster } from '../../support/processes.ts';

/** The "Users" section of a documentation page. */
function aboutUsers(name: string): string {
  const [, text] = /\n## Users\n([^]*?)(?:\n## |$)/.exec(readDocument(name)) ?? [];
  assert.ok(text !== undefined, name);
  return text;
}

test('authentication works on every port as its documentation shows', async () => {
  const [HttpPort = 0, MemcachedPort = 0] = await freePorts(2);
  await using cluster = await ProcessCluster.create(1, {}, () => ({ HttpPort, MemcachedPort }));
  cluster.startAll();
  await cluster.leader();
  const { ClientPort } = cluster.address(0);
  const servers = `127.0.0.1:${ClientPort}`;
  const url = `http://127.0.0.1:${HttpPort}`;
  const watched = async (): Promise<number[]> => {
    const paths = ['/livez', '/readyz', '/health', '/metrics', '/status'];
    return Promise.all(paths.map(async (path) => (await fetch(url + path)).status));
  };
  await using client = await connect({ servers });
  await client.put('app/greeting', 'hello');
  await client.access.setRole('app', { write: ['app/'] });
  await client.access.setUser('ada', { password: 'secret', roles: ['app'] });
  await client.access.setUser('root', { password: 'another secret', roles: ['admin'] });
  const { token } = await client.access.createToken('ada');
  assert.deepEqual(await watched(), [200, 200, 200, 200, 200]);
  await using root = await connect({ servers, user: 'root', password: 'another secret' });
  await root.access.enable();

  assert.deepEqual(await watched(), [200, 200, 200, 401, 401]);
  await runCommands(blocksOf(aboutUsers('http.md'), 'text'), [HttpPort], { TOKEN: token });
  const exchanges = exchangesOf(aboutUsers('text-protocol.md'), 'text');
  for (const [documented, port] of [
    [8000, ClientPort],
    [11211, MemcachedPort],
  ] as const) {
    const exchange = exchanges.find((each) => each.port === documented);
    assert.ok(exchange !== undefined, `a session on port ${documented}`);
    await play(exchange, connectTo(port, '127.0.0.1'));
  }
  assert.equal(await root.get('secrets/key'), null);
});

test('the name in a client certificate identifies the user on every port', async () => {
  const folder = mkdtempSync(join(tmpdir(), 'kvraft-test-'));
  const authority = await Authority.create(folder);
  const files = await authority.issue('server', { hosts: ['127.0.0.1', 'localhost'] });
  const [HttpPort = 0, MemcachedPort = 0] = await freePorts(2);
  await using cluster = await ProcessCluster.create(1, { tls: { ...files, clientCertAuth: true } }, () => ({
    ...{ HttpPort, MemcachedPort },
  }));
  const root = await authority.issue('root');
  cluster.tls = await openTls(files);
  cluster.startAll();
  await cluster.leader();
  const { ClientPort } = cluster.address(0);
  await using client = await connect({ servers: `127.0.0.1:${ClientPort}`, tls: root });
  await client.put('app/greeting', 'hello');
  await client.access.setRole('app', { write: ['app/'] });
  await client.access.setUser('app', { password: null, roles: ['app'] });
  await client.access.setUser('root', { password: null, roles: ['admin'] });
  await client.access.enable();

  const answers = async (name: string): Promise<(number | string | undefined)[]> => {
    const tls = await openTls(await authority.issue(name));
    const ask = async (port: number, request: string): Promise<string> => {
      const socket = tls.connect({ host: '127.0.0.1', port });
      socket.write(request);
      // The Node.js HTTP server does not respond on a half-closed connection.
      if (port !== HttpPort) socket.end();
      return text(socket);
    };
    const http = (path: string): string =>
      `GET ${path} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n`;
    return [
      / (\d+) /.exec(await ask(HttpPort, http('/v1/keys/app/greeting')))?.[1],
      / (\d+) /.exec(await ask(HttpPort, http('/v1/keys/other')))?.[1],
      await ask(MemcachedPort, 'get app/greeting\r\n'),
      await ask(ClientPort, 'get app/greeting\r\nget other\r\n'),
    ];
  };
  assert.deepEqual(await answers('app'), [
    ...['200', '403', 'VALUE app/greeting 0 5\r\nhello\r\nEND\r\n'],
    'VALUE 5\r\nhello\r\nERR_AUTH\r\n',
  ]);
  assert.deepEqual(await answers('nobody'), [
    ...['401', '401', 'CLIENT_ERROR unauthenticated\r\n', 'ERR_AUTH\r\nERR_AUTH\r\n'],
  ]);
  rmSync(folder, { recursive: true, force: true });
});
