import assert from 'node:assert/strict';
import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, test } from 'node:test';
import { readConfig, type ClusterConfig } from '../config/config.ts';
import { singleFileOf } from '../config/plain-config.ts';
import type { ServerStatus } from '../status/status.ts';
import { localSettings, SingleServer, type SingleSettings } from './single-server.ts';

const root = mkdtempSync(join(tmpdir(), 'kvraft-test-'));
after(() => rmSync(root, { recursive: true }));
const newVolume = (): string => mkdtempSync(join(root, 'volume-'));
const ports = { ClientPort: 1, LogPort: 2 };

/** Resolves with the configuration that a server would have started with. */
async function start(settings: SingleSettings, voters = [0]): Promise<ClusterConfig> {
  const started = await new SingleServer(settings).start(
    async (config) => ({ config, status: () => ({ voters }) as unknown as ServerStatus }),
    async () => undefined,
  );
  return started.config;
}

test('the file describes the running server, and the secret stays the same', async () => {
  const volume = newVolume();
  const first = await start({ volume, ports });
  assert.deepEqual(readConfig(singleFileOf(volume)), first);
  const secret = (): string => readFileSync(first.secret?.file ?? '', 'utf8');
  const before = secret();

  const other = { volume, ports: { ClientPort: 3, LogPort: 4 } };
  const locked = new SingleServer(other).start(() => Promise.reject(new Error('locked')), assert.fail);
  await assert.rejects(locked, /locked/);
  assert.deepEqual(readConfig(singleFileOf(volume)), first);

  const second = await start(other);
  assert.deepEqual([readConfig(singleFileOf(volume)), secret()], [second, before]);
});

test('a secret in the environment replaces the generated one', async () => {
  const environment = { KVRAFT_CLUSTER_SECRET: 'a'.repeat(32) };
  const { secret } = await start({ volume: newVolume(), ports, environment });
  assert.equal(secret?.text, environment.KVRAFT_CLUSTER_SECRET);
});

test('only a server with data starts without writing its files, and it still requires a secret', async () => {
  const volume = newVolume();
  writeFileSync(join(volume, 'single-server'), '');
  await assert.rejects(start({ volume, ports }), {
    code: 'INVALID_CONFIG',
    message: /must be able to write/,
  });
  mkdirSync(join(volume, 'server-0'));
  const { secret } = await start({ volume, ports });
  assert.deepEqual([secret?.file, secret?.isRequired], [null, true]);
});

test('a refused start leaves no files', async () => {
  const dataDir = newVolume();
  await assert.rejects(
    start(localSettings({ dataDir }), [0, 1]),
    /belongs to a cluster with the servers 0, 1/,
  );
  assert.deepEqual(readdirSync(dataDir), []);
  assert.throws(() => localSettings({ dataDir: '~/data' }), { code: 'INVALID_CONFIG' });
  assert.equal(existsSync('~'), false);
});

test('a failed start removes the files that it has created, unless it has also created data', async () => {
  const createData = (volume: string): void => {
    mkdirSync(join(volume, 'server-0'));
    writeFileSync(join(volume, 'server-0/identity.json'), '{}');
  };
  for (const data of ['none', 'earlier', 'new']) {
    const volume = newVolume();
    if (data === 'earlier') createData(volume);
    const fail = async (): Promise<never> => {
      if (data === 'new') createData(volume);
      throw new Error('failed');
    };
    await assert.rejects(new SingleServer({ volume, ports }).start(fail, assert.fail), /failed/);
    assert.equal(existsSync(join(volume, 'single-server')), data === 'new', data);
  }
});

test('the default ports of etcd and Redis are left free unless they are requested', async () => {
  const config = await start(localSettings({ dataDir: newVolume() }));
  const chosen = config.servers.flatMap(({ listeners }) => listeners.map(({ port }) => port));
  assert.equal(chosen.length, 4);
  assert.ok(Math.min(...chosen) >= 8_000, chosen.join());
});
