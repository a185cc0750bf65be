import assert from 'node:assert/strict';
import { once } from 'node:events';
import { connect, createServer } from 'node:net';
import { networkInterfaces } from 'node:os';
import { test } from 'node:test';
import { kvraft } from '../../support/command.ts';
import { freePorts } from '../../support/ports.ts';
import { ProcessCluster, until } from '../../support/processes.ts';
import { TextClient } from '../../support/text-client.ts';

test('a server serves clients on every configured port, and status lists all of them', async () => {
  const [configured = 0, given = 0, redirecting = 0] = await freePorts(3);
  await using cluster = await ProcessCluster.create(1, {}, () => ({ listen: [`kvraft:${configured}`] }));
  cluster.startWith(0, '--listen', `kvraft:${given}`, '--listen', `redirect:${redirecting}`);
  await cluster.leader();
  const { ClientPort } = cluster.address(0);
  await until('the last port is open', () =>
    TextClient.connect(redirecting).then(
      (c) => (c.close(), true),
      () => null,
    ),
  );
  const warning = `redirect clients to port ${ClientPort}, because redirect:${redirecting} is not in the configuration`;
  assert.ok(
    cluster.logs.get(0)?.includes(warning),
    'the server warns about a port that its peers do not know',
  );
  for (const port of [ClientPort, configured, given, redirecting]) {
    const client = await TextClient.connect(port);
    assert.match(await client.set('k', `by way of ${port}`), /^OK/);
    assert.equal(await client.get('k'), `by way of ${port}`);
    client.close();
  }
  const { stdout } = await kvraft('status', '--json', '--config', cluster.configFile);
  const [row] = (JSON.parse(stdout) as { servers: { listeners: object[] }[] }).servers;
  assert.deepEqual(
    row?.listeners.map((listener) => ({ ...listener, connections: 0 })),
    [...[ClientPort, configured, given].map((port) => ['kvraft', port]), ['redirect', redirecting]].map(
      ([name, port]) => ({ name, port, connections: 0 }),
    ),
  );
  const table = await kvraft('status', '--config', cluster.configFile);
  assert.match(
    table.stdout,
    new RegExp(`kvraft:${ClientPort} kvraft:${configured} kvraft:${given} redirect:${redirecting}\n`),
  );
});

test('a listener that cannot be opened stops the server at startup with a one-line error', async () => {
  const [port = 0] = await freePorts(1);
  await using cluster = await ProcessCluster.create(1);
  const server = ['server', '0', '--config', cluster.configFile, '--log-level', 'warn'];
  const refused = async (listen: string, expected: number, message: RegExp): Promise<void> => {
    const { code, stderr } = await kvraft(...server, '--listen', listen);
    assert.equal(code, expected, stderr);
    assert.match(stderr, message);
    assert.doesNotMatch(stderr, /\n +at /, 'no stack trace');
  };
  {
    await using taken = createServer();
    await new Promise<void>((resolve) => taken.listen(port, resolve));
    // The port may become free later, so the exit code lets a service manager restart the server.
    await refused(`kvraft:${port}`, 1, new RegExp(`cannot listen for clients on port ${port}: .*EADDRINUSE`));
  }
  const { LogPort } = cluster.address(0);
  await refused(
    `kvraft:${LogPort}`,
    2,
    new RegExp(`--listen kvraft:${LogPort}: this server already uses port ${LogPort}`),
  );
  await refused('gopher:70', 2, /expected one of kvraft, .*, got "gopher"/);
});

/** A non-loopback address of this machine. */
const outerAddress = Object.values(networkInterfaces())
  .flatMap((all) => all ?? [])
  .find(({ internal, family }) => !internal && family === 'IPv4')?.address;

test(
  'servers with a loopback host name accept only local connections, unless bind is set',
  { skip: outerAddress === undefined && 'this machine has no network' },
  async () => {
    const host = outerAddress ?? '';
    const isOpen = async (port: number): Promise<boolean> => {
      const socket = connect({ port, host });
      const isOpen = await once(socket, 'connect').then(
        () => true,
        () => false,
      );
      socket.destroy();
      return isOpen;
    };
    for (const extra of [{}, { bind: '*' }]) {
      const [RpcPort = 0, MemcachedPort = 0, HttpPort = 0] = await freePorts(3);
      await using cluster = await ProcessCluster.create(1, extra, () => ({
        RpcPort,
        MemcachedPort,
        HttpPort,
      }));
      cluster.startAll();
      await cluster.leader();
      await until('the last port is open', () =>
        fetch(`http://127.0.0.1:${HttpPort}/readyz`).then(
          ({ ok }) => ok,
          () => false,
        ),
      );
      const { ClientPort, LogPort } = cluster.address(0);
      const open = await Promise.all([ClientPort, LogPort, RpcPort, MemcachedPort, HttpPort].map(isOpen));
      assert.deepEqual(open, new Array(5).fill('bind' in extra));
    }
  },
);

test('a cross-site POST to a client port writes nothing', async () => {
  const [MemcachedPort = 0] = await freePorts(1);
  await using cluster = await ProcessCluster.create(1, {}, () => ({ MemcachedPort }));
  cluster.startAll();
  await cluster.leader();
  const { ClientPort } = cluster.address(0);
  const bodies = [
    [ClientPort, 'set evil 0 1\r\nx\r\n'],
    [MemcachedPort, 'set evil 0 0 1\r\nx\r\n'],
  ] as const;
  for (const [port, body] of bodies) {
    for (const path of ['/', `/${'x'.repeat(3_000)}`]) {
      const headers = { 'Content-Type': 'text/plain', Origin: 'https://example.org' };
      await assert.rejects(fetch(`http://127.0.0.1:${port}${path}`, { method: 'POST', headers, body }));
    }
  }
  const client = await TextClient.connect(ClientPort);
  assert.equal(await client.get('evil'), null);
  assert.equal((await cluster.converged()).keys, 0);
  client.close();
});
