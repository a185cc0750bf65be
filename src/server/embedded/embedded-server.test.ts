import assert from 'node:assert/strict';
import { test } from 'node:test';
import { KvraftError } from '../../common/errors.ts';
import { parseConfig } from '../config/config.ts';
import { WorkerServer } from './embedded-server.ts';
import { failures } from '#test/support/server/embedded/failing-worker.js';
import { errorFields } from './worker-messages.ts';

const THREAD = new URL('../../test/support/server/embedded/failing-worker.js', import.meta.url);
const config = parseConfig('{"servers": [{"Id": 1, "ClientPort": 1, "LogPort": 2}]}', 'config.json');

const launch = (serverId: number): WorkerServer =>
  new WorkerServer(THREAD, { config, serverId, rebuild: false, logs: false }, null, 10);

const hasCode =
  (code: string, message: RegExp) =>
  (error: unknown): boolean =>
    error instanceof KvraftError && error.code === code && message.test(error.message);

test('startup fails if the worker thread exits before the server runs', async () => {
  const server = launch(failures.endsBeforeStart);
  await assert.rejects(server.started, hasCode('INTERNAL', /server 1 exited with code 7/));
  await server.closed;
});

test('startup fails if the worker is closed while its `started` message is in flight', async () => {
  const onStarted = new Int32Array(new SharedArrayBuffer(4));
  const setup = { config, serverId: failures.neverStops, rebuild: false, logs: false, onStarted };
  const server = new WorkerServer(THREAD, setup, null, 10);
  assert.notEqual(Atomics.wait(onStarted, 0, 0, 60_000), 'timed-out');
  void server.close();
  await assert.rejects(server.started, hasCode('STOPPED', /server 4 was closed/));
});

test('an uncaught exception in the worker rejects pending calls, later calls and `closed`', async () => {
  const server = launch(failures.throwsWhenAsked);
  await server.started;
  const died = hasCode('INTERNAL', /server 2 died: a bug/);
  const asked = [server.status(), server.status(), server.closed];
  await Promise.all(asked.map((promise) => assert.rejects(promise, died)));
  await assert.rejects(server.status(), died);
  await server.close();
});

test('a fatal server error is reported with its code and message', async () => {
  const server = launch(failures.failsWhenAsked);
  await server.started;
  const damaged = hasCode('STORE_DAMAGED', /^bit rot$/);
  await Promise.all([assert.rejects(server.status(), damaged), assert.rejects(server.closed, damaged)]);
});

test('a worker that ignores the stop request is terminated', async () => {
  const server = launch(failures.neverStops);
  await server.started;
  const asked = assert.rejects(server.status(), hasCode('STOPPED', /server 4 was closed/));
  await Promise.all([server.close(), server.close(), server.closed, asked]);
  await assert.rejects(server.status(), hasCode('STOPPED', /server 4 was closed/));
});

test('a system error is reported by its message, and a bug with its stack trace', () => {
  const refused = Object.assign(new Error('EIO: i/o error, fdatasync'), { syscall: 'fdatasync' });
  assert.equal(errorFields(refused).message, refused.message);
  assert.match(errorFields(new Error('a bug')).message, /^Error: a bug\n +at /);
});
