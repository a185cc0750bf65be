import assert from 'node:assert/strict';
import { test } from 'node:test';
import { TestServers, UNREACHABLE_TICKS } from '#test/support/replication/primary-backup/servers.js';
import type { ServerMessage } from '../primary-backup/types.ts';
import { Cluster } from '#test/support/replication/raft/cluster-harness.js';
import type { Message } from '../raft/types.ts';
import { channelOf } from './transport.ts';

const ENTRIES = 200;
const ENTRY_BYTES = 1_000;
/** At this rate, one entry takes longer than a heartbeat interval. */
const BYTES_A_TICK = 250;
const TICKS = (ENTRIES * ENTRY_BYTES) / BYTES_A_TICK;

const bytesOf = (message: Message | ServerMessage): number =>
  message.type === 'AppendEntries' || message.type === 'Prepare'
    ? message.entries.reduce((sum, { data }) => sum + data.length, 0)
    : 0;

/** A bandwidth-limited bulk channel to one server. It delivers messages in order as their bytes get through. */
class SlowChannel<M extends Message | ServerMessage> {
  readonly #to: number;
  #inFlight: M[] = [];
  #passedBytes = 0;
  sentBytes = 0;

  constructor(to: number) {
    this.#to = to;
  }

  /** Queues the message if it belongs on this channel, and returns whether it does. */
  takes(message: M): boolean {
    if (message.to !== this.#to || channelOf(message) !== 'bulk') return false;
    this.#inFlight.push(message);
    this.sentBytes += bytesOf(message);
    return true;
  }

  tick(deliver: (message: M) => void): void {
    this.#passedBytes += BYTES_A_TICK;
    for (;;) {
      const next = this.#inFlight[0];
      if (next === undefined) this.#passedBytes = 0;
      if (next === undefined || bytesOf(next) > this.#passedBytes) return;
      this.#inFlight.shift();
      this.#passedBytes -= bytesOf(next);
      deliver(next);
    }
  }

  /** Drops all messages in flight. */
  cut(): void {
    this.#inFlight = [];
  }
}

test('a follower on a slow connection receives each missing entry only once', () => {
  const cluster = new Cluster({ voters: [1, 2, 3] });
  cluster.elect(1);
  cluster.isolate(3);
  for (let i = 0; i < ENTRIES; i++) {
    cluster.propose(1, 'x'.repeat(ENTRY_BYTES));
    cluster.settle();
  }
  cluster.heal();
  const channel = new SlowChannel<Message>(3);
  cluster.onSend = (message) => channel.takes(message);
  for (let ticks = 0; !cluster.isConverged(); ticks++) {
    assert.ok(ticks < 2 * TICKS, `${cluster.raw(3).lastIndex} entries have arrived`);
    cluster.tickAll();
    channel.tick((message) => cluster.deliver(message));
  }
  assert.equal(channel.sentBytes, ENTRIES * ENTRY_BYTES);
});

/** Creates a primary with many operations, and an empty backup on a slow connection. */
function slowBackup(): { cluster: TestServers; channel: SlowChannel<ServerMessage>; tick: () => void } {
  const cluster = new TestServers(1, 2);
  cluster.drops = ({ to }) => to === 2;
  cluster.makeView(1, null);
  for (let i = 0; i < ENTRIES; i++) cluster.propose(1, 'x'.repeat(ENTRY_BYTES));
  cluster.makeView(1, 2);
  const channel = new SlowChannel<ServerMessage>(2);
  cluster.drops = (message) => channel.takes(message);
  const tick = (): void => {
    cluster.tick();
    channel.tick((message) => {
      cluster.deliver(message);
      cluster.settle();
    });
  };
  return { cluster, channel, tick };
}

test('a backup on a slow connection receives each missing operation only once', () => {
  const { cluster, channel, tick } = slowBackup();
  for (let ticks = 0; cluster.at(1).core.sync !== 'in-sync'; ticks++) {
    assert.ok(ticks < 2 * TICKS, `${cluster.at(2).core.lastIndex} operations have arrived`);
    tick();
  }
  assert.equal(channel.sentBytes, ENTRIES * ENTRY_BYTES);
});

test('operations lost on a slow connection are resent to the backup', () => {
  const { cluster, channel, tick } = slowBackup();
  for (let ticks = 1; cluster.at(1).core.sync !== 'in-sync'; ticks++) {
    assert.ok(ticks < 2 * TICKS, `${cluster.at(2).core.lastIndex} operations have arrived`);
    tick();
    if (ticks % 100 === 0) channel.cut();
  }
});

test('writes wait for a backup on a slow connection only once it has nearly caught up', () => {
  const { cluster, tick } = slowBackup();
  const { core } = cluster.at(1);
  let waitedTicks = 0;
  for (let ticks = 0; core.sync !== 'in-sync'; ticks++) {
    assert.ok(ticks < 2 * TICKS, `${cluster.at(2).core.lastIndex} operations have arrived`);
    if (core.commitIndex < core.lastIndex) waitedTicks++;
    else cluster.propose(1, 'w');
    tick();
  }
  assert.ok(waitedTicks <= UNREACHABLE_TICKS, `for ${waitedTicks} ticks`);
});

test('a burst of writes does not make writes wait for a backup that is catching up', () => {
  const { cluster, tick } = slowBackup();
  const { core } = cluster.at(1);
  let waitedTicks = 0;
  for (let ticks = 0; core.sync !== 'in-sync'; ticks++) {
    assert.ok(ticks < 6 * TICKS, `${cluster.at(2).core.lastIndex} operations have arrived`);
    if (core.commitIndex < core.lastIndex) waitedTicks++;
    const writes = ticks === TICKS ? 2 * ENTRIES : ticks % 8 === 0 ? 1 : 0;
    for (let i = 0; i < writes; i++) cluster.propose(1, 'x'.repeat(ENTRY_BYTES));
    tick();
  }
  assert.ok(waitedTicks <= UNREACHABLE_TICKS, `for ${waitedTicks} ticks`);
});

test('writes that outpace the backup eventually wait for it', () => {
  const { cluster, tick } = slowBackup();
  const { core } = cluster.at(1);
  for (let ticks = 0; core.sync !== 'in-sync'; ticks++) {
    assert.ok(
      ticks < 8 * TICKS,
      `${cluster.at(2).core.lastIndex} of ${core.lastIndex} operations have arrived`,
    );
    if (core.commitIndex === core.lastIndex && ticks % 3 === 0) cluster.propose(1, 'x'.repeat(ENTRY_BYTES));
    tick();
  }
});
