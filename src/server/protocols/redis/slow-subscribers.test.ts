import assert from 'node:assert/strict';
import { test } from 'node:test';
import { DEFAULT_SETTINGS } from '../../../api/settings.ts';
import { Admission } from '../../listeners/admission.ts';
import type { ConnectionStream } from '../../listeners/client-connection.ts';
import type { FlowControl } from '../../listeners/flow-control.ts';
import { Refusals } from '../../service/refusals.ts';
import { parseOutputLimits, type OutputLimits } from './commands/output-limits.ts';
import { Output } from './output.ts';
import type { RedisSetup } from './redis-client.ts';
import { CLOSED, redisStage } from '#test/support/server/protocols/redis/redis.js';
import { ManualClock } from '#test/support/server/protocols/text/connection.js';

const MIB = 1024 * 1024;

/** The output of a subscriber on a server that has 128 MiB for unread output. */
function subscriber(directive: string) {
  const clock = new ManualClock();
  const admission = new Admission({ clock, inFlightBytesMax: 256 * MIB });
  const settings = { ...DEFAULT_SETTINGS, ...(parseOutputLimits(directive) as OutputLimits).subscribers };
  const setup = { clock, admission, service: { store: { settings } } } as unknown as RedisSetup;
  const stream = { unsentBytes: 0 };
  const output = new Output(setup, stream as ConnectionStream, {} as FlowControl);
  const limitAt = (mebibytes: number): string | null => {
    const change = mebibytes * MIB - stream.unsentBytes;
    stream.unsentBytes += change;
    admission.adjust(change, change);
    return output.exceededLimit(10);
  };
  return { clock, limitAt };
}

test("a subscriber's hard limit applies as far as the server's memory allows", () => {
  for (const [directive, mebibytes, limit] of [
    ['normal 0 0 0', 32, 'redisSubscriberBytesMax'],
    ['pubsub 100mb 0 0', 100, 'redisSubscriberBytesMax'],
    ['pubsub 1gb 0 0', 129, 'connectionBuffers'],
    ['pubsub 0 0 0', 129, 'connectionBuffers'],
  ] as const) {
    const { limitAt } = subscriber(directive);
    assert.deepEqual([limitAt(mebibytes - 1), limitAt(mebibytes)], [null, limit], directive);
  }
});

test('the soft limit closes a subscriber only if it is exceeded without a break', () => {
  const { clock, limitAt } = subscriber('pubsub 32mb 8mb 60');
  for (const mebibytes of [8, 8, 7, 8, 8, 0, 8, 8]) {
    assert.equal(limitAt(mebibytes), null);
    clock.advance(40_000);
  }
  assert.equal(limitAt(8), 'redisSubscriberSoftBytesMax');
});

test('CONFIG SET limits the subscribers of all servers, and each one that is closed is reported', async (t) => {
  const record = t.mock.method(Refusals.prototype, 'recordDroppedSubscriber');
  const { open } = await redisStage(t, 2);
  const [admin, redis, listeners] = [await open(0), await open(1), [await open(1), await open(1)]];
  const set = (value: string): string[] => ['CONFIG', 'SET', 'client-output-buffer-limit', value];
  await admin.expect(
    [set('pubsub 1 1'), /Wrong number of arguments/],
    [set('master 1 1 1'), /Invalid client class/],
    [set('pubsub 1 1 -1'), /soft_seconds/],
    [set('normal 1 0 0'), /pauses a normal client/],
    [set('replica 1gb 1gb 1 pubsub 64kb 1k 60'), '+OK'],
  );
  await redis.expect(['CONFIG GET client-output-buffer-limit', / pubsub 65536 1000 60$/]);
  for (const listener of listeners) {
    await listener.call('SUBSCRIBE c');
    listener.socket.pause();
  }
  for (let sent = 0; (await redis.call(['PUBLISH', 'c', 'm'.repeat(MIB)])) !== ':0'; sent++)
    assert.ok(sent < 24, 'the default limit does not apply');
  await redis.expect(['INFO stats', /evicted_clients:0 .*client_output_buffer_limit_disconnections:2 /]);
  assert.deepEqual(
    record.mock.calls.map(({ arguments: [limit] }) => limit),
    listeners.map(() => 'redisSubscriberBytesMax'),
  );
  for (const listener of listeners) {
    listener.socket.resume();
    while ((await listener.next()) !== CLOSED);
  }
});
