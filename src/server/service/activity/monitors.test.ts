import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Clock } from '../../../base/clock.ts';
import { unguarded } from '../../../common/guard.ts';
import { NO_PERMISSIONS, type Permissions } from '../../../state/access/permissions.ts';
import type { Principal } from '../access/principal.ts';
import { CommandFeed } from './command-feed.ts';
import { Monitors } from './monitors.ts';

function stage() {
  const state = { nowMs: 0, poll: (): void => undefined, isKilled: false, lines: [] as string[] };
  const clock = {
    monotonicMs: () => state.nowMs,
    wallMs: () => 1e12,
    setTimer: (_ms: number, poll: () => void) => void (state.poll = poll),
  } as unknown as Clock;
  const feed = new CommandFeed(clock);
  const monitors = new Monitors(clock, (cursors, done) =>
    done({ responses: [{ server: 0, answer: feed.read(cursors.get(0)) }], silent: [] }),
  );
  const principal = { guard: unguarded, enforcedPermissions: null as Permissions | null };
  monitors.add(
    {
      principal: principal as Principal,
      show: (lines) => void (state.lines = [...lines]),
      kill: () => void (state.isKilled = true),
    },
    () => undefined,
  );
  return { state, feed, principal };
}

test('a monitor learns how many commands did not fit into the buffer', () => {
  const { state, feed } = stage();
  for (let at = 0; at < 10_000; at++) feed.add(0, 'a', ['set', String(at), 'x'.repeat(1_000)]);
  state.poll();
  const [notice, ...lines] = state.lines;
  assert.ok(lines.length < 5_000);
  assert.ok(notice?.endsWith(`"echo" "${10_000 - lines.length} commands of server 0 are missing"`));
  assert.match(lines.at(-1) ?? '', /"set" "9999"/);
});

test('a feed stops once it is no longer read', () => {
  const { state, feed } = stage();
  state.nowMs = 60_000;
  feed.add(0, 'a', ['ping']);
  assert.equal(feed.isOn, false);
});

test('a monitor that loses its permission is closed, and sees no more', () => {
  const { state, feed, principal } = stage();
  principal.enforcedPermissions = NO_PERMISSIONS;
  feed.add(0, 'a', ['ping']);
  state.poll();
  assert.deepEqual([state.isKilled, state.lines], [true, []]);
});
