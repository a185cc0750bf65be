import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Client, expire, remove, set } from '#test/support/state/kv.js';
import { KvStateMachine } from '../../state/machine/machine.ts';
import type { Op } from '../../api/ops.ts';
import type { KvOptions } from '../../state/options.ts';
import { makeStore } from '#test/support/storage/store/overlay-store.js';
import { at } from '#test/support/storage/store/store.js';

const KEYS = 10_000;
const sessions = Array.from({ length: KEYS }, (_, i) => `sessions/${String(i).padStart(6, '0')}`);

/** Creates a state machine with many `sessions/` keys and one key that sorts before them, all on disk. */
function open(options: Partial<KvOptions> = {}) {
  const { backend, store, finish, scheduler } = makeStore(Infinity);
  const machine = new KvStateMachine(store, options);
  machine.load();
  machine.upgrade(2, 0);
  expire(machine, 0);
  const client = new Client(machine);
  client.batch(0, [set('config', 'x'), ...sessions.map((key) => set(key, 'x'))]);
  store.setLogDurable(1);
  store.advance(at(1));
  store.checkpoint();
  finish();
  return { backend, store, machine, client, finish, scheduler };
}

test('one page of a list skips a bounded number of recently deleted keys', () => {
  const { backend, machine, client } = open();
  client.batch(
    0,
    sessions.map((key) => remove(key)),
  );
  for (const reverse of [false, true]) {
    let [pages, next]: [number, string | null] = [0, reverse ? 'sessions0' : 'sessions/'];
    while (next !== null) {
      const bounds = reverse ? { start: 'sessions/', end: next } : { start: next, end: 'sessions0' };
      backend.visited = 0;
      const page = machine.range({ ...bounds, reverse, limit: 1, bytesMax: 1_000 });
      assert.ok(backend.visited < KEYS / 2, `${backend.visited} entries were touched`);
      assert.deepEqual(page.entries, []);
      next = page.next;
      pages++;
    }
    assert.equal(pages, reverse ? 1 : 3, 'a later scan skips the known gap');
  }
});

const flush: Op = { op: 'flush' };

/** Applies expire commands until the purge is complete, and returns how many were needed. */
function purge({ backend, machine }: ReturnType<typeof open>): number {
  for (let commands = 0; ; commands++) {
    const due = machine.nextDeadlineMs() ?? Infinity;
    if (due >= machine.sessionTtlMs) return commands;
    backend.visited = 0;
    expire(machine, due);
    assert.ok(backend.visited < 2_000, `${backend.visited} entries were touched by one command`);
  }
}

test('a second flush does not scan all the tombstones of the first', () => {
  const opened = open({ purgedRecordsMax: 500 });
  const { machine, client } = opened;
  client.do(0, flush);
  purge(opened);
  client.batch(machine.stampMs, [set('config', 'new'), set('sessions/005000 new', 'x'), flush]);
  purge(opened);
  assert.equal(machine.keyCount, 0);
});

test('the purge after a flush waits until a bulk delete is on disk, so that no command scans its tombstones', () => {
  const opened = open({ purgedRecordsMax: 500 });
  const { store, machine, client, finish, scheduler } = opened;
  const others = Array.from({ length: 600 }, (_, i) => set(`later/${i}`, 'x'));
  client.batch(0, [...sessions.map((key) => remove(key)), ...others, flush]);
  assert.equal(purge(opened), 0, 'the purge waits');
  opened.backend.visited = 0;
  machine.apply(machine.deadlineCommand(), 0);
  assert.equal(opened.backend.visited, 0, 'the purge also waits when another deadline triggers a command');
  store.setLogDurable(2);
  store.advance(at(2));
  scheduler.runFor(1_000);
  finish();
  scheduler.runFor(900);
  assert.equal(purge(opened), 0, 'the checkpoints of other servers may take longer');
  scheduler.runFor(400);
  assert.ok(purge(opened) > 0);
  assert.equal(machine.nextDeadlineMs(), machine.sessionTtlMs, 'nothing is left');
});
