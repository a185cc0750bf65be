import assert from 'node:assert/strict';
import { EventEmitter, once } from 'node:events';
import { test, type TestContext } from 'node:test';
import { KvraftError } from '../../../common/errors.ts';
import { silentReporter } from '../../../common/reporter.ts';
import { Spool } from '../../spool.ts';
import { encodeCommand } from '../resp.ts';
import { Selection } from '../selection.ts';
import { incompleteAt } from './checkpoint.ts';
import { Follower } from './follower.ts';
import { IgnoredWrites } from './ignored-writes.ts';
import { Switchover } from './switchover.ts';

const WRITE = Buffer.from(encodeCommand(['incr', 'n']));
const CATCHING_UP = `${WRITE.length} bytes left to apply`;
const DISK_FULL = 'the temporary directory is full';

/** Runs a follower of a Redis that has one write. kvraft does not answer until the test ends, which simulates a long backlog. */
function startFollower(t: TestContext, { linkFault = null as string | null, isRedisDown = false } = {}) {
  t.mock.timers.enable({ apis: ['setInterval'] });
  const [events, stop, notices] = [new EventEmitter(), new AbortController(), [] as string[]];
  const reporter = { ...silentReporter, notice: (text: string) => notices.push(text) };
  const position = { runId: 'run', replicationId: 'id', offset: 0 };
  const link = { commands: new Spool(), position, fault: linkFault, failure: null };
  const source = {
    isDown: isRedisDown,
    async send() {
      if (source.isDown) throw new KvraftError('UNREACHABLE', 'connection refused');
      return [`master_replid:id\r\nmaster_repl_offset:${WRITE.length}\r\n`];
    },
    reconnect: () => events.emit('roundFailed'),
    clone: () => ({ close: () => undefined }),
  };
  const target = {
    checkpoint: incompleteAt(position),
    async advance() {
      events.emit('applying');
      await once(stop.signal, 'abort');
      throw stop.signal.reason;
    },
  };
  const ends = {
    source,
    target,
    reporter,
    side: { clock: { aheadMs: 0, errorMs: 0 } },
    master: { noteReplicas: () => undefined },
    selection: new Selection([0]),
    ignored: new IgnoredWrites(),
    health: { set: () => undefined },
    switchover: new Switchover(stop.signal, reporter),
  };
  const running = new Follower(ends as never, link as never).run();
  t.after(async () => {
    stop.abort();
    await assert.rejects(running, { name: 'AbortError' });
    await link.commands[Symbol.asyncDispose]();
  });
  return {
    link,
    source,
    roundFailed: once(events, 'roundFailed'),
    async startApplying() {
      const applying = once(events, 'applying');
      await link.commands.write(WRITE);
      link.position = { ...position, offset: WRITE.length };
      await applying;
    },
    reportedReason() {
      t.mock.timers.tick(10_000);
      return /NOT in sync with Redis for \S+ s: (.*)/.exec(notices.pop() ?? '')?.[1];
    },
  };
}

for (const linkFault of [null, DISK_FULL])
  test(`reports show the link's current fault during a backlog that began ${linkFault ? 'with' : 'without'} one`, async (t) => {
    const follower = startFollower(t, { linkFault });
    await follower.startApplying();
    for (const fault of [DISK_FULL, null, 'connection reset', null]) {
      follower.link.fault = fault;
      assert.equal(follower.reportedReason(), fault ?? CATCHING_UP);
    }
  });

test('an outage of Redis is no longer reported while the missed writes are applied', async (t) => {
  const follower = startFollower(t, { isRedisDown: true });
  await follower.roundFailed;
  assert.equal(follower.reportedReason(), 'connection refused');
  follower.source.isDown = false;
  await follower.startApplying();
  assert.equal(follower.reportedReason(), CATCHING_UP);
});
