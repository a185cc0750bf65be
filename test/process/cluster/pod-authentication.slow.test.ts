/** A pod whose declared users require authentication, with a real server in this process. */
import assert from 'node:assert/strict';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { silentLogger as logger } from '#dist/base/logger.js';
import { DeclaredUsers } from '#dist/operations/serve/declared-users.js';
import { PodConfig } from '#dist/server/pod/pod-config.js';
import { Pod } from '#dist/server/pod/pod.js';
import { freePorts } from '../../support/ports.ts';
import { until } from '../../support/processes.ts';

const PASSWORD = 'admin secret';

/** The only pod of a StatefulSet. Its Secret has no password at first. */
async function createPod() {
  const path = mkdtempSync(join(tmpdir(), 'kvraft-test-'));
  const [ClientPort, LogPort, HttpPort] = await freePorts(3);
  const [usersFile, passwordFile] = [join(path, 'users.json'), join(path, 'admin')];
  const admin = { name: 'admin', roles: ['admin'], passwordFile };
  writeFileSync(usersFile, JSON.stringify({ required: true, roles: [], users: [admin] }));
  const template = { path, founding: 'all', servers: [{ Id: 0, ClientPort, LogPort, HttpPort }] };
  const setup = {
    config: new PodConfig({
      template,
      file: join(path, 'config.json'),
      hostOf: () => '127.0.0.1',
      environment: {},
    }),
    statefulSet: { replicas: () => Promise.resolve(1), hasVolume: () => Promise.resolve(false) },
    ...{ serverId: 0, logger, keys: { tls: null, secret: null }, checkEveryMs: 20, onFatal: assert.ifError },
  };
  const request = (route: string, init?: RequestInit): Promise<Response> =>
    fetch(`http://127.0.0.1:${HttpPort}${route}`, { ...init, headers: { connection: 'close' } });
  let pod: Pod | undefined;
  let update: Promise<void> | undefined;
  let isStopping = false;
  /** An update that lost its server would keep this process alive until its client times out. */
  async function stop(): Promise<void> {
    isStopping = true;
    await update?.catch(() => undefined);
    await pod?.stop();
    isStopping = false;
  }
  return {
    addPassword: () => writeFileSync(passwordFile, PASSWORD),
    /** Starts or restarts the pod, and waits until it leads. With `delayed`, it never gets to create the users. */
    async start(mode: 'without-users' | 'delayed' | 'with-users'): Promise<void> {
      await stop();
      const users = new DeclaredUsers(usersFile, logger);
      let isLeading = false;
      pod = new Pod({
        ...setup,
        users: {
          get isRequired() {
            return mode !== 'without-users' && users.isRequired;
          },
          get lacksPassword() {
            return users.lacksPassword;
          },
          async update(server) {
            isLeading = true;
            if (mode === 'with-users' && !isStopping) await (update = users.update(server));
          },
        },
      });
      await until('the pod leads', async () => isLeading);
    },
    ready: () => until('the pod is ready', async () => (await request('/readyz')).ok),
    /** The statuses of the readiness check and of anonymous requests. */
    async statuses(): Promise<number[]> {
      const write = request('/v1/keys/a', { method: 'PUT', body: '1' });
      const reads = ['/v1/keys/a', '/v1/keys/a?consistency=stale', '/v1/keys', '/v1/access'].map((route) =>
        request(route),
      );
      return (await Promise.all([request('/readyz'), write, ...reads])).map(({ status }) => status);
    },
    async [Symbol.asyncDispose](): Promise<void> {
      await stop();
      rmSync(path, { recursive: true });
    },
  };
}

const REFUSED = [401, 401, 401, 401, 401];

test('a new cluster is closed until authentication is enabled, also after restarts', async () => {
  await using pod = await createPod();
  await pod.start('with-users');
  assert.deepEqual(await pod.statuses(), [503, ...REFUSED]);
  await pod.start('with-users');
  assert.deepEqual(await pod.statuses(), [503, ...REFUSED]);
  pod.addPassword();
  await pod.start('delayed');
  assert.deepEqual(await pod.statuses(), [503, ...REFUSED]);
  await pod.start('with-users');
  await pod.ready();
  assert.deepEqual(await pod.statuses(), [200, ...REFUSED]);
});

test('an existing cluster is closed while a password is missing, and opens without a restart', async () => {
  await using pod = await createPod();
  await pod.start('without-users');
  await pod.ready();
  await pod.start('with-users');
  assert.deepEqual(await pod.statuses(), [503, ...REFUSED]);
  pod.addPassword();
  await until(
    'authentication is enabled',
    async () => (await pod.statuses()).join() === [200, ...REFUSED].join(),
  );
});
