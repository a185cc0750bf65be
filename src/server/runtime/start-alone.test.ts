import assert from 'node:assert/strict';
import { test } from 'node:test';
import { refusedBySystem } from '../../common/errors.ts';
import { startAlone } from './start-alone.ts';
import type { ServerStatus } from '../status/status.ts';

const running = { status: (): ServerStatus => assert.fail('unexpected call') };
const taken = refusedBySystem('cannot listen', Object.assign(new Error('listen'), { code: 'EADDRINUSE' }));

test('a start that fails because a port is in use is retried a limited number of times', async () => {
  let tries = 0;
  const { server } = await startAlone({}, async () => {
    if (++tries === 1) throw taken;
    return running;
  });
  assert.deepEqual([server, tries], [running, 2]);
  const never = startAlone({}, () => Promise.reject(taken));
  await assert.rejects(never, taken);
});

test('the default ports of etcd and Redis are left free unless they are requested', async () => {
  const { config } = await startAlone({}, async () => running);
  const ports = config.servers.flatMap(({ listeners }) => listeners.map(({ port }) => port));
  assert.equal(ports.length, 4);
  assert.ok(Math.min(...ports) >= 8_000, ports.join());
});
