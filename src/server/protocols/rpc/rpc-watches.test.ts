import assert from 'node:assert/strict';
import { test } from 'node:test';
import { createPrng } from '../../../base/prng.ts';
import { AccessScript } from '#test/support/state/access/access-script.js';
import { decodeReply, parseReply, type RpcWatchPage } from '../../../api/rpc/rpc-replies.ts';
import { encodeRequest, type Op } from '../../../api/rpc/rpc-requests.ts';
import { encodeCommand } from '../../../state/commands.ts';
import { MIB, RpcBench, set, type RpcTestClient } from '#test/support/server/protocols/rpc/connection.js';
import { largeCase, sample, soak } from '#test/support/full.js';

function write(bench: RpcBench, client: RpcTestClient, ops: readonly Op[]): void {
  client.batch(ops);
  bench.answer();
  client.stream.payloads.length = 0;
}

function pageOf(payload: Buffer): RpcWatchPage {
  const { fields } = decodeReply(payload);
  assert(fields !== null);
  return parseReply.watch(fields);
}

test(
  'with many watches from different versions, each iteration reads few changes, and each change is read only a few times',
  largeCase,
  () => {
    const bench = new RpcBench();
    const client = bench.welcomed();
    for (let i = 0; i < 10; i++) {
      const ops = Array.from({ length: 4_096 }, () => set('k'));
      write(bench, client, ops);
    }
    const { machine } = bench.replicator;
    const [changes, changedKeys] = [
      machine.past.changes.bind(machine.past),
      machine.past.changedKeys.bind(machine.past),
    ];
    let read = 0;
    machine.past.changedKeys = (...query) => {
      const keys = changedKeys(...query);
      read += keys.length;
      return keys;
    };
    machine.past.changes = (...query) => {
      const events = changes(...query);
      read += events.length;
      return events;
    };
    // The clock advances with the number of changes read.
    bench.clock.monotonicMs = () => read / 1_000;

    const watches = 1_000;
    for (let i = 0; i < watches; i++) client.ask({ type: 'watch', prefix: 'other', from: 1 + i * 36 });
    let readBefore = 0;
    for (let turn = 0; turn < 200; turn++) {
      assert(read - readBefore < 10_000, `${read - readBefore} changes in turn ${turn}`);
      readBefore = read;
      bench.clock.advance(0);
    }
    assert(read < 2 * machine.version, `${read} changes were read`);
    bench.clock.monotonicMs = () => 0;
    const pages = client.stream.payloads.splice(0).map(pageOf);
    assert.deepEqual(
      pages,
      Array.from({ length: watches }, () => ({ next: machine.version + 1, events: [] })),
      'all got progress',
    );
    for (const { next } of pages) client.ask({ type: 'watch', prefix: 'other', from: next });
    client.batch([set('other')]);
    for (let turn = 0; turn < 20; turn++) bench.answer();
    assert.equal(client.stream.payloads.length, 1 + watches, 'all have seen the rest');
  },
);

/** Watches a prefix page by page, as the typed client does. */
class Follower {
  readonly prefix: string;
  readonly first: number;
  readonly versions: number[] = [];
  #client: RpcTestClient;
  #next: number;
  #id: number;

  constructor(client: RpcTestClient, prefix: string, first: number) {
    this.prefix = prefix;
    this.first = first;
    this.#client = client;
    this.#next = first;
    this.#id = this.#ask();
  }

  /** Resumes from the current position, possibly on another connection. */
  restart(client: RpcTestClient): void {
    this.#client.send(encodeRequest(this.#id, { type: 'cancel' }));
    this.#client = client;
    this.#id = this.#ask();
  }

  take(client: RpcTestClient, payload: Buffer): void {
    const { id, error } = decodeReply(payload);
    if (client !== this.#client || id !== this.#id || error !== null) return;
    const { next, events } = pageOf(payload);
    this.versions.push(...events.map(({ version }) => version));
    this.#next = next;
    this.#id = this.#ask();
  }

  #ask(): number {
    return this.#client.ask({ type: 'watch', prefix: this.prefix, from: this.#next });
  }
}

function follow(seed: number): void {
  const prng = createPrng(seed);
  const bench = new RpcBench();
  const clients = [bench.welcomed(), bench.welcomed(), bench.welcomed()];
  const pick = <T>(items: readonly T[]): T => items[prng.below(items.length)]!;
  // An iteration uses up its time budget after a few clock reads.
  let nowMs = 0;
  bench.clock.monotonicMs = () => (nowMs += prng.below(4));
  const followers: Follower[] = [];
  const answered = new Set<string>();
  const turn = (): void => {
    bench.clock.advance(0);
    for (const [i, client] of clients.entries()) {
      for (const payload of client.stream.payloads.splice(0)) {
        const call = `${i}/${decodeReply(payload).id}`;
        assert(!answered.has(call), `call ${call} is answered once`);
        answered.add(call);
        for (const follower of followers) follower.take(client, payload);
      }
    }
  };
  const steps = [
    turn,
    turn,
    () => {
      pick(clients).batch(Array.from({ length: 1 + prng.below(5) }, () => set(pick(['a', 'ab', 'b']))));
      bench.replicator.apply();
    },
    () => {
      const first = 1 + prng.below(bench.replicator.machine.version + 3);
      if (followers.length < 30) followers.push(new Follower(pick(clients), pick(['', 'a', 'ab']), first));
    },
    () => {
      if (followers.length > 0) pick(followers).restart(pick(clients));
    },
    () => {
      const client = pick(clients);
      client.stream.stalled = !client.stream.stalled;
      if (!client.stream.stalled) client.drain();
    },
  ];
  for (let step = 0; step < 500; step++) pick(steps)();
  for (let i = 0; i < 500; i++) turn();
  const changes = bench.replicator.machine.past.changes(1, Infinity);
  assert(changes !== 'compacted');
  for (const { prefix, first, versions } of followers) {
    const expected: number[] = changes
      .filter(({ version, key }) => version >= first && key.startsWith(prefix))
      .map(({ version }) => version);
    assert.deepEqual(versions, expected);
  }
}

test('watches that are scheduled in turns get every change once and in order', () => {
  for (let seed = 1; seed <= (soak ? 100 : sample(8)); seed++) {
    try {
      follow(seed);
    } catch (error) {
      throw new Error(`seed ${seed}`, { cause: error });
    }
  }
});

test('changes to other keys cost a watch nothing', () => {
  const bench = new RpcBench();
  const [writer, client] = [bench.welcomed(), bench.welcomed()];
  write(bench, writer, [set('k')]);
  for (let i = 0; i < 1_000; i++) client.ask({ type: 'watch', prefix: `idle-${i}`, from: 2 });
  const { machine } = bench.replicator;
  const changes = machine.past.changes.bind(machine.past);
  machine.past.changes = () => assert.fail('unexpected read of the history');
  bench.replicator.status = () => assert.fail('unexpected status call');
  write(bench, writer, [set('k'), set('idle'), set('idle-')]);
  machine.past.changes = changes;
  write(bench, writer, [set('idle-7x')]);
  assert.deepEqual(
    client.stream.payloads.map((payload) => pageOf(payload).events.map(({ key }) => key)),
    [['idle-7x']],
  );
});

test('an idle watch gets progress before its position is compacted', largeCase, () => {
  const bench = new RpcBench();
  const [writer, client] = [bench.welcomed(), bench.welcomed()];
  write(bench, writer, [set('k')]);
  let from = 2;
  let reported = 0;
  client.ask({ type: 'watch', prefix: 'idle', from });
  for (let i = 0; i < 200; i++) {
    write(bench, writer, [set('k', MIB / 4)]);
    bench.clock.advance(100);
    assert.notEqual(bench.replicator.machine.past.changes(from, 1), 'compacted');
    for (const payload of client.stream.payloads.splice(0)) {
      const { next, events } = pageOf(payload);
      assert.deepEqual(events, []);
      assert(next > from);
      from = next;
      reported++;
      client.ask({ type: 'watch', prefix: 'idle', from });
    }
  }
  assert(reported > 0 && reported < 20, `${reported} progress notifications`);
});

test('progress for many idle watches is rate limited, so that writes are not delayed, and reaches each in turn', () => {
  const bench = new RpcBench();
  const [writer, client] = [bench.welcomed(), bench.welcomed()];
  write(bench, writer, [set('k')]);
  const ids = Array.from({ length: 200 }, (_, i) =>
    client.ask({ type: 'watch', prefix: `idle-${i}`, from: 2 }),
  );
  for (let i = 0; i < 50; i++) write(bench, writer, [set('k', MIB / 4)]);
  const reported: number[] = [];
  for (let step = 0; step < 4; step++) {
    bench.clock.advance(100);
    write(bench, writer, [set('k')]);
    const answered = client.stream.payloads.splice(0).map((payload) => decodeReply(payload).id);
    assert.equal(answered.length, 50);
    reported.push(...answered);
  }
  assert.deepEqual(reported, ids);
});

test('a watch that is cancelled or disconnected before it runs reads nothing', () => {
  const bench = new RpcBench();
  const [writer, client, gone] = [bench.welcomed(), bench.welcomed(), bench.welcomed()];
  write(bench, writer, [set('k')]);
  const { machine } = bench.replicator;
  machine.past.changes = () => assert.fail('unexpected read of the history');
  const id = client.ask({ type: 'watch', prefix: '', from: 1 });
  client.send(encodeRequest(id, { type: 'cancel' }));
  gone.ask({ type: 'watch', prefix: '', from: 1 });
  gone.vanish();
  bench.answer();
  assert.equal(client.takeCode(), 'ABORTED');
  assert.equal(client.stream.payloads.length + gone.stream.payloads.length, 0);
  assert.equal(bench.admission.inFlightBytes, 0);
});

test(
  'a watch fails if its changes are compacted while it waits, but survives a burst of large values',
  largeCase,
  () => {
    for (const [writes, code] of [
      [20, 'ok'],
      [100, 'COMPACTED'],
    ] as const) {
      const bench = new RpcBench();
      const [writer, client] = [bench.welcomed(), bench.welcomed()];
      write(bench, writer, [set('k')]);
      client.ask({ type: 'watch', prefix: '', from: 2 });
      for (let i = 0; i < writes; i++) writer.batch([set('k', MIB)]);
      bench.replicator.apply();
      // A compaction keeps the most recent changes for watches.
      const { machine } = bench.replicator;
      machine.apply(encodeCommand({ command: 'compact', version: machine.version + 1 }), 5_000);
      machine.save();
      bench.answer();
      assert.equal(client.takeCode(), code);
    }
  },
);

test('events include the previous record on request', () => {
  const bench = new RpcBench();
  const client = bench.welcomed();
  const watch = { type: 'watch', prefix: 'k', from: 1, previous: true } as const;
  write(bench, client, [set('k'), set('other'), set('k', 2), { op: 'delete', key: 'k', version: 0 }]);
  client.ask(watch);
  bench.answer();
  const { events } = pageOf(client.take());
  assert.deepEqual(
    events.map(({ type, previous }) => [type, previous && previous.value.length]),
    [
      ['put', null],
      ['put', 1],
      ['delete', 2],
    ],
  );
  client.ask({ ...watch, previous: false });
  bench.answer();
  assert.ok(pageOf(client.take()).events.every((event) => !('previous' in event)));
});

test('a value and its previous value that exceed one frame are not sent together', () => {
  const bench = new RpcBench();
  const client = bench.welcomed();
  const { machine } = bench.replicator;
  write(bench, client, [set('k')]);
  const record = { version: 1, flags: 0, expiresAtMs: 0, lease: 0, marks: 0, value: Buffer.alloc(10 * MIB) };
  machine.past.changes = () => [{ version: 1, key: 'k', type: 'put', record, previous: record }];
  client.ask({ type: 'watch', prefix: '', from: 1, previous: true });
  bench.answer();
  assert.equal(client.takeCode(), 'TOO_LARGE');
});

test('a watch from a version beyond that of the cluster fails instead of waiting', () => {
  const bench = new RpcBench();
  const [writer, client] = [bench.welcomed(), bench.welcomed()];
  write(bench, writer, [set('k'), set('k')]);
  const next = client.ask({ type: 'watch', prefix: '', from: 3 });
  client.ask({ type: 'watch', prefix: '', from: 4 });
  bench.answer();
  assert.equal(client.takeCode(), 'COMPACTED');
  assert.equal(client.stream.payloads.length, 0, 'a watch from the next version waits');
  write(bench, writer, [set('k')]);
  assert.equal(decodeReply(client.take()).id, next);
});

test('a lagging server uses a read barrier before it rejects a watch from a later version', () => {
  const bench = new RpcBench();
  const [writer, client] = [bench.welcomed(), bench.welcomed()];
  write(bench, writer, [set('k')]);
  const cancelled = client.ask({ type: 'watch', prefix: '', from: 4 });
  client.ask({ type: 'watch', prefix: '', from: 4 });
  client.send(encodeRequest(cancelled, { type: 'cancel' }));
  bench.clock.advance(0);
  assert.equal(client.takeCode(), 'ABORTED');
  // The committed writes are applied here before the read barrier completes.
  writer.batch([set('k'), set('k')]);
  bench.answer();
  assert.equal(client.stream.payloads.length, 0);
  write(bench, writer, [set('k')]);
  const { next, events } = pageOf(client.take());
  assert.deepEqual([next, events.map(({ version }) => version)], [5, [4]]);
});

test('a watch counts against a rate quota when it starts, and not for each page', () => {
  const bench = new RpcBench();
  const [writer, client] = [bench.welcomed(), bench.welcomed()];
  new AccessScript(bench.replicator.machine).change({ action: 'set-quota', prefix: 'a/', requests: 1 });
  client.ask({ type: 'watch', prefix: '', from: 0 });
  bench.answer();
  let { next } = pageOf(client.take());
  for (let i = 0; i < 3; i++) {
    client.ask({ type: 'watch', prefix: '', from: next });
    write(bench, writer, [set('b')]);
    ({ next } = pageOf(client.take()));
  }
  for (const request of [
    { prefix: '', from: next - 1 },
    { prefix: 'a/', from: next },
    { prefix: 'a/', from: 0 },
  ]) {
    client.ask({ type: 'watch', ...request });
    bench.answer();
    assert.equal(client.takeCode(), 'QUOTA_EXCEEDED');
  }
});

test('an overlong prefix is rejected and uses no resources', () => {
  const bench = new RpcBench();
  const client = bench.welcomed();
  const before = bench.admission.inFlightBytes;
  client.ask({ type: 'watch', prefix: 'k'.repeat(MIB), from: 1 });
  bench.clock.advance(0);
  assert.equal(client.takeCode(), 'TOO_LARGE');
  assert.equal(bench.admission.inFlightBytes, before);
});

test('a server limits the number of watches across all connections', largeCase, () => {
  const bench = new RpcBench();
  for (let i = 0; i < 32; i++) {
    const client = bench.welcomed();
    for (let j = 0; j < 1_024; j++) client.ask({ type: 'watch', prefix: 'k', from: 1 });
  }
  const late = bench.welcomed();
  late.ask({ type: 'watch', prefix: 'k', from: 1 });
  bench.clock.advance(0);
  assert.equal(late.takeCode(), 'OVERLOADED');
});
