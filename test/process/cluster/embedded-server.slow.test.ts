import assert from 'node:assert/strict';
import { existsSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { createServer as createListener } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, before, describe, test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { pathToFileURL } from 'node:url';
import { Worker } from 'node:worker_threads';
import { KvraftError } from '#dist/common/errors.js';
import { silentLogger } from '#dist/base/logger.js';
import { connect, type Client } from '#dist/client/index.js';
import type { ConfigInput } from '#dist/server/config/input.js';
import { parseConfig } from '#dist/server/config/config.js';
import { startServer } from '#dist/server/runtime/start-server.js';
import type { ServerStatus } from '#dist/server/status/status.js';
import { createServer } from '#dist/server/embedded/create-server.js';
import type { EmbeddedServer } from '#dist/server/embedded/embedded-server.js';
import { freePorts } from '../../support/ports.ts';
import { full } from '../../support/full.ts';

async function makeConfig(size: number): Promise<ConfigInput> {
  const ports = await freePorts(2 * size);
  const servers = Array.from({ length: size }, (_, id) => ({
    id,
    hostname: '127.0.0.1',
    clientPort: ports[id] ?? 0,
    logPort: ports[size + id] ?? 0,
  }));
  return { servers };
}

/** Waits until all servers agree on the leader and know their cluster id, then returns their statuses. */
async function settled(servers: readonly Pick<EmbeddedServer, 'status'>[]): Promise<ServerStatus[]> {
  for (;;) {
    const rows = await Promise.all(servers.map((server) => server.status()));
    const leader = rows.find(({ role }) => role === 'leader');
    if (
      leader !== undefined &&
      rows.every(
        ({ leaderId, term, clusterId }) => leaderId === leader.id && term === leader.term && clusterId !== '',
      )
    )
      return rows;
    // Leave the CPU to the servers between polls.
    await sleep(20);
  }
}

function leaderOf(rows: readonly ServerStatus[]): ServerStatus {
  const leader = rows.find(({ role }) => role === 'leader');
  assert.ok(leader !== undefined);
  return leader;
}

async function portsOf(server: EmbeddedServer): Promise<number[]> {
  return (await server.status()).listeners.map(({ port }) => port);
}

/** Less than half of `BLOCKED_MS`, but long enough to avoid spurious elections on a busy machine. */
const ELECTION_TIMEOUT_MS = 900;
const BLOCKED_MS = 2_000;

/** Blocks the event loop of this thread. */
function block(ms: number): void {
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms);
}

describe('an embedded server', () => {
  let dataDir: string;
  before(() => {
    dataDir = mkdtempSync(join(tmpdir(), 'kvraft-test-'));
  });
  after(() => rmSync(dataDir, { recursive: true, force: true }));

  test('keeps its term while the program blocks its event loop for longer than the election timeout', async () => {
    const config = { ...(await makeConfig(3)), electionTimeoutMs: ELECTION_TIMEOUT_MS };
    const directory = join(dataDir, 'blocked');
    const servers = await Promise.all(
      [0, 1, 2].map((id) => createServer({ id, config, dataDir: directory })),
    );
    try {
      const before = await settled(servers);
      for (let i = 0; i < (full ? 10 : 2); i++) {
        block(BLOCKED_MS);
        const rows = await Promise.all(servers.map((server) => server.status()));
        assert.deepEqual(
          rows.map(({ term, role }) => ({ term, role })),
          before.map(({ term, role }) => ({ term, role })),
        );
      }
    } finally {
      await Promise.all(servers.map((server) => server.close()));
    }
  });

  test(
    'would lose leadership if it ran on the blocked event loop instead of its own thread',
    { skip: !full && 'only in the full tests' },
    async () => {
      const config = { ...(await makeConfig(3)), electionTimeoutMs: ELECTION_TIMEOUT_MS };
      const directory = join(dataDir, 'on-the-loop');
      const others = await Promise.all([1, 2].map((id) => createServer({ id, config, dataDir: directory })));
      const onLoop = await startServer({
        config: parseConfig(JSON.stringify({ ...config, path: directory }), 'config'),
        serverId: 0,
        rebuild: false,
        logger: silentLogger,
        onFatal: (error) => assert.fail(String(error)),
      });
      const servers = [{ status: () => Promise.resolve(onLoop.status()) }, ...others];
      try {
        let leader = leaderOf(await settled(servers));
        while (leader.id !== 0) {
          await others[leader.id - 1]?.close();
          const again = await createServer({ id: leader.id, config, dataDir: directory });
          others[leader.id - 1] = servers[leader.id] = again;
          leader = leaderOf(await settled(servers));
        }
        let { term } = leader;
        for (let attempt = 1; term === leader.term; attempt++) {
          assert.ok(attempt <= 5, 'no election started although the leader was blocked');
          block(BLOCKED_MS);
          await new Promise((resolve) => setImmediate(resolve));
          ({ term } = leaderOf(await settled(servers)));
        }
        assert.ok(term > leader.term);
      } finally {
        await Promise.all([onLoop.stop(), ...others.map((server) => server.close())]);
      }
    },
  );

  test('serves an in-process client, also after the program has blocked its event loop', async () => {
    const config = await makeConfig(3);
    const directory = join(dataDir, 'clients');
    const servers = await Promise.all(
      [0, 1, 2].map((id) => createServer({ id, config, dataDir: directory })),
    );
    let clients: Client[] = [];
    try {
      clients = await Promise.all(
        servers.map((server) => server.client({ connectTimeout: 60_000, timeout: 60_000 })),
      );
      // Each server has its own client, and two of them have to forward.
      for (const [at, client] of clients.entries()) await client.append('log', String(at));
      for (const client of clients) assert.equal((await client.get('log'))?.string(), '012');
      const [first, second] = clients as [Client, Client];
      const large = Buffer.alloc(500_000, 'x');
      const writes = Array.from({ length: 8 }, (_, i) => first.put(`large-${i}`, large));
      block(300);
      await Promise.all(writes);
      const reads = Array.from({ length: 8 }, (_, i) => second.get(`large-${i}`));
      block(300);
      for (const entry of await Promise.all(reads))
        assert.equal(large.compare(entry?.value ?? Buffer.of()), 0);
      assert.equal(await second.get('x'.repeat(5_000)), null, 'an oversized key cannot exist');
      for await (const { key } of second.range({ prefix: 'l'.repeat(2_000) })) assert.fail(key);
      await second.close();
      await assert.rejects(second.get('log'), { code: 'CLOSED' });
    } finally {
      await Promise.all(servers.map((server) => server.close()));
    }
    const [first] = clients as [Client];
    await assert.rejects(first.get('log'), { code: 'CLOSED' });
  });

  test('gives its host program all permissions when authentication is enabled', async () => {
    const config = await makeConfig(1);
    await using server = await createServer({ id: 0, config, dataDir: join(dataDir, 'users') });
    const owner = await server.client();
    await owner.put('before', 'x');
    await owner.access.setRole('app', { read: ['app/'] });
    await owner.access.setUser('app', { password: 'word', roles: ['app'] });
    await owner.access.setUser('ada', { password: 'secret', roles: ['admin'] });
    await owner.access.enable();
    await owner.put('key', 'x');
    const app = await server.client({ user: 'app', password: 'word' });
    await assert.rejects(app.get('key'), { code: 'PERMISSION_DENIED' });
    const { servers } = await owner.status();
    await using stranger = await connect({ servers });
    await assert.rejects(stranger.get('key'), { code: 'UNAUTHENTICATED' });
    await owner.access.disable();
    assert.equal((await stranger.get('key'))?.string(), 'x');
  });

  test('releases its data directory and ports on close, and keeps its identity across restarts', async () => {
    const config = await makeConfig(1);
    const directory = join(dataDir, 'again');
    const first = await createServer({ id: 0, config, dataDir: directory });
    const [{ clusterId, term }] = (await settled([first])) as [ServerStatus];
    await first.close();
    await first.closed;
    await assert.rejects(first.status(), { code: 'STOPPED' });
    await assert.rejects(first.client(), { code: 'STOPPED' });
    assert.ok(existsSync(join(directory, 'server-0', 'identity.json')));

    const second = await createServer({ id: 0, config, dataDir: directory });
    const [status] = (await settled([second])) as [ServerStatus];
    assert.equal(status.clusterId, clusterId);
    assert.ok(status.term > term);
    await second[Symbol.asyncDispose]();
  });

  test('logs to the given logger', async () => {
    const lines: string[] = [];
    const log = (_fields: object, message: string): unknown => lines.push(message);
    const logger = { debug: log, info: log, warn: log, error: log };
    const config = { ...(await makeConfig(1)), path: join(dataDir, 'logs') };
    await (await createServer({ id: 0, config, logger })).close();
    assert.ok(lines.includes('listening'), lines.join('\n'));
  });

  test('accepts the path or URL of a configuration file, and cannot be started twice', async () => {
    const config = await makeConfig(1);
    const file = join(dataDir, 'config.json');
    writeFileSync(file, JSON.stringify({ Path: 'from-file', Servers: config.servers }));
    const server = await createServer({ id: 0, config: file });
    try {
      assert.deepEqual(readdirSync(join(dataDir, 'from-file')), ['server-0']);
      await assert.rejects(createServer({ id: 0, config: pathToFileURL(file) }), (error) => {
        assert.ok(error instanceof KvraftError);
        assert.equal(error.code, 'DATA_LOCKED');
        assert.match(error.message, /is in use by process \d+; stop it first/);
        return true;
      });
    } finally {
      await server.close();
    }
  });

  test('reports why it cannot start', async () => {
    const config = await makeConfig(1);
    const dir = join(dataDir, 'refused');
    const [port = 0, logPort = 0] = await freePorts(2);
    const listener = createListener();
    await new Promise<void>((resolve) => listener.listen(port, resolve));
    const taken = {
      servers: [{ Id: 0, ClientPort: port, LogPort: logPort }],
    };
    const cyclic: { servers: unknown[] } = { servers: [] };
    cyclic.servers.push(cyclic);
    const broken = join(dir, 'server-0');
    const file = join(dataDir, 'a-file');
    writeFileSync(file, '');
    const cases: [object | null, string, RegExp][] = [
      [null, 'INVALID_ARGUMENT', /options must be an object, not null/],
      [
        { id: 0, config, datadir: dir },
        'INVALID_ARGUMENT',
        /unknown option datadir; valid options are .*dataDir/,
      ],
      [{ id: 0, config, signal: new AbortController() }, 'INVALID_ARGUMENT', /signal must be an AbortSignal/],
      [{ id: 0.5, config }, 'INVALID_ARGUMENT', /id: 0.5 is not a valid server id/],
      [{ id: 0 }, 'INVALID_ARGUMENT', /config: must be an object or a file path/],
      [{ id: 0, config: cyclic }, 'INVALID_ARGUMENT', /config: .*circular/],
      [{ id: 0, config, dataDir: '' }, 'INVALID_ARGUMENT', /dataDir: must be a directory path/],
      [{ id: 0, config: { servers: [] } }, 'INVALID_CONFIG', /config: .*must list at least one server/],
      [{ id: 0, config: '/nowhere/config.json' }, 'INVALID_CONFIG', /ENOENT/],
      [{ id: 9, config, dataDir: dir }, 'INVALID_CONFIG', /has no server 9; its servers are 0/],
      [{ id: 0, config: taken, dataDir: dir }, 'INVALID_CONFIG', /cannot listen/],
      [
        { id: 0, config, dataDir: file },
        'INVALID_CONFIG',
        /is not writable: ENOTDIR: .*, mkdir '.*a-file\/server-0'$/,
      ],
    ];
    for (const [options, code, message] of cases) {
      await assert.rejects(createServer(options as Parameters<typeof createServer>[0]), { code, message });
    }
    listener.close();
    await (await createServer({ id: 0, config, dataDir: dir })).close();
    rmSync(join(broken, 'log'), { recursive: true });
    await assert.rejects(createServer({ id: 0, config, dataDir: dir }), { code: 'LOG_DAMAGED' });
  });

  test('runs standalone without a configuration', async () => {
    const servers = await Promise.all(
      ['alone', 'beside'].map((name) => createServer({ dataDir: join(dataDir, name) })),
    );
    try {
      const ports = await Promise.all(servers.map(portsOf));
      assert.equal(new Set(ports.flat()).size, 8, 'each server has its own ports');
      for (const [at, [clientPort = 0, httpPort = 0]] of ports.entries()) {
        await using client = await connect({ servers: `localhost:${clientPort}` });
        await client.put('where', String(at));
        assert.equal(await (await fetch(`http://localhost:${httpPort}/v1/keys/where`)).text(), String(at));
      }
      await assert.rejects(createServer({ dataDir: join(dataDir, 'alone') }), { code: 'DATA_LOCKED' });
    } finally {
      await Promise.all(servers.map((server) => server.close()));
    }
  });

  test('refuses to start standalone on the data of a multi-server cluster', async () => {
    const config = await makeConfig(2);
    const directory = join(dataDir, 'company');
    const servers = await Promise.all([0, 1].map((id) => createServer({ id, config, dataDir: directory })));
    await settled(servers);
    await Promise.all(servers.map((server) => server.close()));
    const refused = {
      code: 'INVALID_CONFIG',
      message: /server-0 belongs to a cluster with the servers 0, 1: /,
    };
    await assert.rejects(createServer({ dataDir: directory }), refused);
    // The failed start has released the data directory.
    await assert.rejects(createServer({ dataDir: directory }), refused);
  });

  test('aborts its startup when the signal is aborted', async (t) => {
    // Terminating a thread that uses LMDB can abort the whole program.
    const terminate = t.mock.method(Worker.prototype, 'terminate');
    const config = await makeConfig(1);
    const options = { id: 0, config, dataDir: join(dataDir, 'aborted') };
    await assert.rejects(createServer({ ...options, signal: AbortSignal.abort() }), { code: 'ABORTED' });
    const controller = new AbortController();
    const starting = createServer({ ...options, signal: controller.signal });
    const cause = new Error('enough');
    controller.abort(cause);
    await assert.rejects(starting, { name: 'KvraftError', code: 'ABORTED', cause });
    assert.equal(terminate.mock.callCount(), 0);
    await (await createServer(options)).close();
  });
});
