import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import {
  mkdirSync,
  openSync,
  closeSync,
  readdirSync,
  readFileSync,
  readSync,
  rmSync,
  writeFileSync,
  writeSync,
} from 'node:fs';
import { join } from 'node:path';
import { after, before, describe, test } from 'node:test';
import { kvraft, type CommandResult } from '../../support/command.ts';
import { ProcessCluster, until } from '../../support/processes.ts';

const MIB = 1024 * 1024;

function flipByte(file: string, offset: number): void {
  const descriptor = openSync(file, 'r+');
  const byte = Buffer.alloc(1);
  readSync(descriptor, byte, 0, 1, offset);
  byte[0] = ~(byte[0] ?? 0);
  writeSync(descriptor, byte, 0, 1, offset);
  closeSync(descriptor);
}

/** Makes a sparse copy, because most of a log is zeros. */
function copyDirectory(from: string, to: string): void {
  execFileSync('cp', ['-a', '--sparse=always', from, to]);
}

/** Asserts that the command failed with this exit code and message, and without a stack trace. */
function assertRefused(result: CommandResult, code: number, message: RegExp): void {
  assert.equal(result.code, code, result.stderr);
  assert.match(result.stderr, message);
  assert.doesNotMatch(result.stderr, /\n +at /, 'no stack trace');
}

describe('a damaged data directory', () => {
  let cluster: ProcessCluster;
  let folder: string;
  let intact: string;
  let keys = 0;

  /** Prepares a cleanly stopped server with a compacted log and its state on disk. */
  before(async () => {
    cluster = await ProcessCluster.create(1, { logBytesMax: MIB });
    cluster.startAll();
    await cluster.leader();
    const client = await cluster.client(0);
    const value = Buffer.alloc(64 * 1024, 'v');
    for (let i = 0; i < 100; i++) assert.match(await client.set(`key-${i % 50}`, value), /^OK/);
    client.close();
    ({ keys } = await until('the log is compacted', async () => {
      const status = await cluster.status(0);
      return status !== null && status.logBytes <= MIB && status;
    }));
    assert.equal(keys, 50);
    assert.deepEqual(await cluster.kill('SIGTERM', 0), [0]);
    folder = join(cluster.folder, 'data', 'server-0');
    intact = join(cluster.folder, 'sound');
    for (const name of readdirSync(folder)) if (name.startsWith('lock.')) rmSync(join(folder, name));
    // The server recreates a missing spare segment, so remove it to save copying it for every test.
    rmSync(join(folder, 'log', segments().at(-1) ?? ''));
    copyDirectory(folder, intact);
  });
  after(() => cluster[Symbol.asyncDispose]());

  const restore = (): void => {
    rmSync(folder, { recursive: true });
    copyDirectory(intact, folder);
  };
  /** Lists the log segments, oldest first. */
  const segments = (): string[] =>
    readdirSync(join(folder, 'log'))
      .filter((name) => name.endsWith('.wal'))
      .sort();
  const startServer = (): Promise<CommandResult> =>
    kvraft('server', '0', '--config', cluster.configFile, '--log-level', 'warn');
  const inState = (name: string): string => {
    const state = readdirSync(join(folder, 'state')).find((entry) => entry.startsWith('state-')) ?? '';
    return join(folder, 'state', state, name);
  };

  test('is rejected if it belongs to another server, which the error names', async () => {
    restore();
    const file = join(folder, 'identity.json');
    const identity = JSON.parse(readFileSync(file, 'utf8')) as object;
    writeFileSync(file, JSON.stringify({ ...identity, serverId: 7, checksum: undefined }));
    assertRefused(await startServer(), 2, /is the data directory of server 7, not of server 0/);
  });

  test('is rejected if its identity file is corrupt or missing', async () => {
    for (const text of ['', 'null', '{"format": 1}', '{"format": 2}', 'garbage']) {
      restore();
      writeFileSync(join(folder, 'identity.json'), text);
      assertRefused(await startServer(), 3, /identity\.json/);
    }
    rmSync(join(folder, 'identity.json'));
    assertRefused(await startServer(), 3, /identity\.json is missing/);
  });

  test('is rejected if its log is corrupt, with the file and offset', async () => {
    restore();
    const segment = join(folder, 'log', segments()[0] ?? '');
    assert.equal((await kvraft('wal', 'dump', folder)).code, 0, 'the log is initially valid');
    flipByte(segment, 100_000);
    assertRefused(await startServer(), 3, new RegExp(`${segment}, byte \\d+: .*durable`));
    const dump = await kvraft('wal', 'dump', folder);
    assert.equal(dump.code, 3);
    assert.match(dump.stdout, /not usable: .*byte \d+/);
  });

  test('is rejected if all or part of its log is missing', async () => {
    restore();
    const parts = ['', 'hard-state', segments()[0] ?? ''];
    for (const part of parts) {
      restore();
      rmSync(join(folder, 'log', part), { recursive: true });
      assertRefused(await startServer(), 3, /log/);
    }
    restore();
    rmSync(join(folder, 'log'), { recursive: true });
    mkdirSync(join(folder, 'log'));
    assertRefused(await startServer(), 3, /log is missing or empty/);
  });

  test('is rejected if its state is missing and the log has been compacted', async () => {
    restore();
    rmSync(join(folder, 'state'), { recursive: true });
    assertRefused(await startServer(), 3, /state is at index 0, but the log starts at \d+/);
    restore();
    rmSync(join(folder, 'state', 'CURRENT'));
    assertRefused(await startServer(), 3, /CURRENT is missing/);
    restore();
    rmSync(inState('data.mdb'));
    assertRefused(await startServer(), 3, /data\.mdb.* is missing/);
  });

  test('is rejected if the header of the state file is corrupt', async () => {
    for (const offset of [24, 4096 + 24]) {
      restore();
      flipByte(inState('data.mdb'), offset);
      assertRefused(await startServer(), 3, /data\.mdb, byte \d+: not a valid LMDB meta page/);
      assertRefused(await kvraft('check-store', folder), 3, /data\.mdb, byte \d+/);
    }
  });

  test('is rejected by the server and by check-store if its history is corrupt', async () => {
    restore();
    const [name = ''] = readdirSync(inState('files')).sort();
    flipByte(inState(`files/${name}`), 100);
    const damage = new RegExp(`history file ${name} is damaged from byte 0 to \\d+`);
    assertRefused(await startServer(), 3, damage);
    assertRefused(await kvraft('check-store', folder), 3, damage);
  });

  test('fails check-store if its state is corrupt, and passes if it is intact', async () => {
    restore();
    const result = await kvraft('check-store', '--json', folder);
    assert.equal(result.code, 0, result.stderr);
    const check = JSON.parse(result.stdout) as Record<string, unknown>;
    assert.equal(check['keyCount'], keys);
    assert.equal(check['stateHash'], check['savedStateHash']);
    // Corrupt every page, so that the values are hit wherever they are stored.
    const file = inState('data.mdb');
    const { length } = readFileSync(file);
    for (let offset = 8192 + 2048; offset < length; offset += 4096) flipByte(file, offset);
    const damaged = await kvraft('check-store', folder);
    assert.equal(damaged.code, 3, damaged.stderr);
    assert.match(damaged.stderr, /damaged/);
  });

  test('works again once it is restored, and is locked while the server runs', async () => {
    restore();
    cluster.start(0);
    await cluster.leader();
    assert.equal((await cluster.status(0))?.keys, keys);
    const [running, second] = await Promise.all([kvraft('check-store', folder), startServer()]);
    assertRefused(running, 1, /server-0 is in use by process \d+; stop it first/);
    assertRefused(second, 1, /server-0 is in use by process \d+; stop it first/);
    assert.equal((await kvraft('wal', 'dump', folder)).code, 0);
    await cluster.kill('SIGKILL', 0);
    assert.equal((await kvraft('check-store', folder)).code, 0, 'check-store also passes after a crash');
  });
});

for (const size of [1, 3])
  test(`a deleted state is rebuilt from a log that was never compacted, in a cluster of ${size}`, async () => {
    await using cluster = await ProcessCluster.create(size);
    cluster.startAll();
    await cluster.leader();
    const keys = Array.from({ length: 20 }, (_, at) => `key-${at}`);
    const client = await cluster.client(0);
    for (const key of keys) assert.match(await client.set(key, `of ${key}`), /^OK/);
    const { lastApplied } = await cluster.converged();
    client.close();
    assert.deepEqual(await cluster.kill('SIGTERM', 0), [0]);
    rmSync(join(cluster.folder, 'data', 'server-0', 'state'), { recursive: true });
    cluster.start(0);
    // A new leader applies the log only once it has committed an entry of its own term.
    await until(
      'the log is replayed',
      async () => ((await cluster.status(0))?.lastApplied ?? 0) >= lastApplied,
    );
    // This compares the state hash with the other servers'. The earlier hash no longer holds, because the state records downtime.
    assert.equal((await cluster.converged()).keys, keys.length);
    assert.doesNotMatch(cluster.logs.get(0) ?? '', /installed a snapshot/);
    const reader = await cluster.client(0);
    for (const key of keys) assert.equal(await reader.get(key), `of ${key}`);
    reader.close();
  });

test('a server that restarts with an empty data directory is rejected and does not vote', async () => {
  await using cluster = await ProcessCluster.create(3);
  const { id: leader } = await cluster.launch();
  const [empty = 0, other = 0] = cluster.ids.filter((id) => id !== leader);
  const client = await cluster.client(leader);
  assert.match(await client.set('k', 'before'), /^OK/);
  await cluster.kill('SIGKILL', empty);
  rmSync(join(cluster.folder, 'data', `server-${empty}`), { recursive: true });
  cluster.logs.delete(empty);
  cluster.logs.delete(leader);
  cluster.start(empty);
  await until('the leader logs the rejection', async () =>
    cluster.logs
      .get(leader)
      ?.includes(`server ${empty} has a different data directory than the one its cluster knows`),
  );
  await until('the rejected server logs the reason', async () =>
    /the peer rejected this server: .*restore its old data directory, or rebuild it/.test(
      cluster.logs.get(empty) ?? '',
    ),
  );
  assert.match(await client.set('k', 'while it is away'), /^OK/);
  // With the other follower down, there is no quorum unless the rejected server counts.
  await cluster.kill('SIGKILL', other);
  let answered = false;
  const pending = client.set('k', 'with its vote').finally(() => {
    answered = true;
  });
  await until('the leader has stepped down', async () => (await cluster.status(leader))?.role !== 'leader');
  assert.equal((await cluster.status(empty))?.leaderId, null);
  assert.equal((await cluster.status(empty))?.keys, 0);
  assert.equal(answered, false);
  cluster.start(other);
  assert.match(await pending, /^OK/);
  client.close();
});
