import assert from 'node:assert/strict';
import { test } from 'node:test';
import { createPrng } from '../../base/prng.ts';
import type { Incarnation, Ping, View } from './types.ts';
import { ViewService } from './view-service.ts';
import { applyViewCommand, NO_VIEW_STATE, type ViewState } from './view-state.ts';

const DEAD_PINGS = 5;
const FOLDER = 'f'.repeat(16);

const newService = (): ViewService => new ViewService({ deadPings: DEAD_PINGS, prng: createPrng(1) });

/** A view service and its servers. Each server in `up` pings once per interval. */
class Scene {
  state: ViewState = NO_VIEW_STATE;
  service = newService();
  readonly boots = new Map<number, number>();
  readonly up = new Set<number>();
  /** Overrides for the ping fields of each server. */
  readonly says = new Map<number, Partial<Ping>>();

  constructor(...servers: readonly number[]) {
    for (const server of servers) this.start(server);
  }

  start(server: number): void {
    this.up.add(server);
    this.boots.set(server, (this.boots.get(server) ?? 0) + 1);
  }

  stop(server: number): void {
    this.up.delete(server);
  }

  incarnation(server: number): Incarnation {
    return { server, folder: FOLDER, boot: this.boots.get(server) ?? 1 };
  }

  ping(server: number, more: Partial<Ping> = {}): void {
    const { view } = this.state;
    const isMember = [view.primary, view.backup].some(
      (incarnation) => incarnation?.server === server && incarnation.boot === this.boots.get(server),
    );
    const command = this.service.ping(this.state, server, {
      type: 'Ping',
      folder: FOLDER,
      boot: this.boots.get(server) ?? 1,
      acknowledged: isMember ? view.number : 0,
      inSync: false,
      unreachable: false,
      leaving: false,
      answer: this.service.question?.number ?? 0,
      durableView: view.number,
      lastView: view.number,
      lastIndex: 0,
      ...this.says.get(server),
      ...more,
    });
    if (command !== null) this.state = applyViewCommand(this.state, command);
    this.follow();
  }

  follow(): void {
    for (let command = this.service.next(this.state); command !== null;) {
      const next = applyViewCommand(this.state, command);
      assert.notEqual(next, this.state, 'every proposed command is valid');
      this.state = next;
      command = this.service.next(this.state);
    }
    const { question } = this.service;
    if (question !== null && this.up.has(question.to)) this.ping(question.to);
  }

  intervals(count: number): void {
    for (let i = 0; i < count; i++) {
      for (const server of this.up) this.ping(server);
      this.service.tick();
      this.follow();
    }
  }

  /** Advances until the backup is in sync. */
  sync(): void {
    this.intervals(3);
    const { primary } = this.state.view;
    assert.ok(primary !== null);
    this.ping(primary.server, { inSync: true });
    assert.ok(this.state.inSync);
    this.intervals(1);
  }

  get view(): View {
    return this.state.view;
  }

  get pair(): (number | undefined)[] {
    return [this.view.primary?.server, this.view.backup?.server];
  }
}

test('the first server that pings is the primary, the next one its backup', () => {
  const scene = new Scene(1, 2);
  scene.ping(1);
  assert.deepEqual(scene.pair, [1, undefined]);
  scene.intervals(2);
  assert.deepEqual(scene.pair, [1, 2]);
});

test('after deadPings silent intervals, the backup replaces the primary and a spare becomes the backup', () => {
  const scene = new Scene(1, 2, 3);
  scene.sync();
  scene.stop(1);
  scene.intervals(DEAD_PINGS - 2);
  assert.deepEqual(scene.pair, [1, 2]);
  scene.intervals(1);
  assert.deepEqual(scene.pair, [2, 3]);
});

test('a primary loses its role even if it restarts immediately', () => {
  const scene = new Scene(1, 2);
  scene.sync();
  scene.start(1);
  scene.ping(1);
  assert.deepEqual(scene.view.primary, scene.incarnation(2));
  assert.deepEqual(scene.view.backup, scene.incarnation(1));
});

test('a dead backup is replaced, and the primary stays', () => {
  const scene = new Scene(1, 2, 3);
  scene.sync();
  scene.stop(2);
  scene.intervals(DEAD_PINGS + 1);
  assert.deepEqual(scene.pair, [1, 3]);
});

test('a backup that is not in sync is not promoted, and the service reports that it waits for the primary', () => {
  const scene = new Scene(1, 2);
  scene.intervals(3);
  scene.stop(1);
  scene.intervals(DEAD_PINGS * 3);
  assert.deepEqual(scene.pair, [1, 2]);
  assert.match(scene.service.waiting(scene.state), /only server 1 has the acknowledged writes of view 2/);
  scene.start(1);
  scene.intervals(1);
  assert.deepEqual(scene.view.primary, scene.incarnation(1));
  assert.equal(scene.service.waiting(scene.state), '');
});

test('no view follows one whose primary died before it acknowledged it', () => {
  const scene = new Scene(1, 2, 3);
  scene.sync();
  scene.says.set(2, { acknowledged: 0 });
  scene.stop(1);
  scene.intervals(DEAD_PINGS + 1);
  assert.equal(scene.view.primary?.server, 2);
  scene.stop(2);
  scene.start(1);
  scene.intervals(DEAD_PINGS * 3);
  assert.equal(scene.view.primary?.server, 2);
  assert.match(scene.service.waiting(scene.state), /died before it acknowledged the view/);
});

test('after the primary and backup both stop, either can resume but a spare cannot', () => {
  for (const first of [1, 2]) {
    const scene = new Scene(1, 2, 3);
    scene.sync();
    scene.stop(1);
    scene.stop(2);
    scene.intervals(DEAD_PINGS + 3);
    assert.deepEqual(scene.pair, [1, 2]);
    assert.match(scene.service.waiting(scene.state), /both are down/);
    scene.start(first);
    scene.intervals(1);
    assert.deepEqual(scene.view.primary, scene.incarnation(first));
  }
});

test('a dead backup that has not timed out yet is not promoted, so either server can resume', () => {
  for (const first of [1, 2]) {
    const scene = new Scene(1, 2);
    scene.sync();
    scene.stop(1);
    scene.intervals(2);
    scene.stop(2);
    scene.intervals(DEAD_PINGS * 2);
    assert.deepEqual(scene.pair, [1, 2]);
    scene.start(first);
    scene.intervals(1);
    assert.deepEqual(scene.view.primary, scene.incarnation(first));
  }
});

test('a reply to an earlier liveness probe is ignored', () => {
  const scene = new Scene(1, 2);
  scene.sync();
  scene.stop(2);
  scene.service.gone(1);
  scene.follow();
  const late = scene.service.question?.number ?? 0;
  scene.ping(1);
  assert.equal(scene.service.question, null, 'the primary is back');
  scene.service.gone(1);
  scene.follow();
  scene.ping(2, { answer: late });
  assert.deepEqual(scene.pair, [1, 2]);
  scene.ping(2);
  assert.equal(scene.view.primary?.server, 2);
});

test('the view does not change while both servers are stopping, so either can resume', () => {
  for (const first of [1, 2]) {
    const scene = new Scene(1, 2);
    scene.sync();
    for (const server of [2, 1]) scene.says.set(server, { leaving: true });
    scene.intervals(2);
    scene.stop(1);
    scene.intervals(DEAD_PINGS - 1);
    scene.stop(2);
    scene.intervals(DEAD_PINGS + 1);
    assert.deepEqual(scene.pair, [1, 2]);
    scene.says.clear();
    scene.start(first);
    scene.intervals(1);
    assert.deepEqual(scene.view.primary, scene.incarnation(first));
  }
});

test('when both ask to be replaced, a spare becomes the backup, and then the primary', () => {
  const scene = new Scene(1, 2);
  scene.sync();
  for (const server of [1, 2]) scene.says.set(server, { leaving: true });
  scene.intervals(2);
  assert.deepEqual(scene.pair, [1, 2]);
  scene.start(3);
  scene.intervals(2);
  assert.deepEqual(scene.pair, [1, 3]);
  scene.ping(1, { inSync: true });
  assert.deepEqual(scene.pair, [3, undefined]);
  scene.intervals(DEAD_PINGS);
  assert.deepEqual(scene.pair, [3, undefined]);
});

test('a restarted server that has lost data does not resume', () => {
  const scene = new Scene(1, 2);
  scene.sync();
  scene.stop(1);
  scene.stop(2);
  scene.intervals(DEAD_PINGS + 1);
  scene.says.set(1, { lastView: 1 });
  scene.start(1);
  scene.intervals(3);
  assert.equal(scene.view.number, 2);
});

test('a newly elected monitor waits a full timeout before it declares a server dead', () => {
  const scene = new Scene(1, 2, 3);
  scene.sync();
  scene.service = newService();
  scene.up.delete(1);
  scene.intervals(DEAD_PINGS - 1);
  assert.deepEqual(scene.pair, [1, 2]);
  scene.intervals(1);
  assert.equal(scene.view.primary?.server, 2);
});

test('a backup that its primary cannot reach is replaced, even if it still pings the service', () => {
  const scene = new Scene(1, 2, 3);
  scene.sync();
  scene.ping(1, { unreachable: true });
  assert.deepEqual(scene.pair, [1, 3]);
});

test('without a spare, the primary continues alone and gets its backup back later', () => {
  const scene = new Scene(1, 2);
  scene.sync();
  scene.ping(1, { unreachable: true });
  assert.deepEqual(scene.pair, [1, undefined]);
  scene.intervals(10);
  assert.deepEqual(scene.pair, [1, undefined]);
  scene.intervals(20);
  assert.deepEqual(scene.pair, [1, 2]);
});

test('a delayed ping from an earlier incarnation is ignored', () => {
  const scene = new Scene(1, 2);
  scene.sync();
  scene.start(1);
  scene.ping(1);
  const before = scene.view;
  scene.ping(1, { boot: 1, acknowledged: 2, inSync: true });
  assert.deepEqual(scene.view, before);
  assert.deepEqual(scene.view.backup, scene.incarnation(1));
});

test('a stopping primary is replaced at once if its backup is in sync, and stays otherwise', () => {
  const scene = new Scene(1, 2, 3);
  scene.intervals(3);
  scene.ping(1, { leaving: true });
  assert.equal(scene.view.primary?.server, 1);
  scene.ping(1, { inSync: true });
  scene.ping(1, { leaving: true });
  assert.deepEqual(scene.pair, [2, 3]);
});

test('a view service that lost its data creates no first view for servers that know later views', () => {
  const scene = new Scene(1, 2);
  scene.says.set(1, { durableView: 7 });
  scene.says.set(2, { durableView: 7 });
  scene.intervals(10);
  assert.equal(scene.view.number, 0);
  assert.match(scene.service.waiting(scene.state), /knows view 7/);
});

test('a server whose process has exited is replaced at once, and a new ping revives it', () => {
  const scene = new Scene(1, 2, 3);
  scene.sync();
  scene.service.gone(1);
  scene.follow();
  assert.deepEqual(scene.pair, [2, 3]);
  scene.service.gone(3);
  scene.ping(3);
  scene.follow();
  assert.deepEqual(scene.pair, [2, 3]);
});
