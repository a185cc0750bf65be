import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer, type AddressInfo } from 'node:net';
import { test } from 'node:test';
import { refusedBySystem } from '../../common/errors.ts';
import { freePorts, onFreePorts } from './free-ports.ts';

const HOST = '127.0.0.1';
const taken = (port?: number) => refusedBySystem('cannot listen', { code: 'EADDRINUSE', port });
const ANY = { preferred: { own: 0 }, ifTaken: 'any' } as const;

test('a port that is taken gives way to the next one, to any, or to none', async () => {
  await using other = createServer().listen(0, HOST);
  await once(other, 'listening');
  const { port } = other.address() as AddressInfo;
  const preferred = { first: port, second: port };
  const { first = 0, second = 0 } = await freePorts({ preferred, ifTaken: 'next' }, HOST);
  assert.ok(port < first && first < second, `${port} ${first} ${second}`);
  const any = await freePorts({ preferred, ifTaken: 'any' }, HOST);
  assert.equal(new Set([port, ...Object.values(any)]).size, 3);
  assert.deepEqual(await freePorts({ preferred, ifTaken: 'none' }, HOST), {});
});

test('a start that fails because a port is in use is retried a limited number of times', async () => {
  let tries = 0;
  const start = async (): Promise<number> => (++tries === 1 ? Promise.reject(taken()) : tries);
  assert.equal(await onFreePorts(ANY, HOST, start), 2);
  await assert.rejects(
    onFreePorts(ANY, HOST, () => Promise.reject(taken())),
    taken(),
  );
});

test('a start is not retried for a port that was not chosen for it', async (t) => {
  const start = t.mock.fn(() => Promise.reject(taken(1)));
  await assert.rejects(onFreePorts(ANY, HOST, start), taken(1));
  assert.equal(start.mock.callCount(), 1);
});

test('a server starts without its optional ports if others keep taking them first', async () => {
  const preferred = await freePorts(ANY, HOST);
  const started = await onFreePorts({ preferred, ifTaken: 'none' }, HOST, async (ports) =>
    'own' in ports ? Promise.reject(taken()) : ports,
  );
  assert.deepEqual(started, {});
});
