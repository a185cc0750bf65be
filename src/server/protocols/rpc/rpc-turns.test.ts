import assert from 'node:assert/strict';
import { test } from 'node:test';
import { AccessScript, known } from '#test/support/state/access/access-script.js';
import { decodeReply } from '../../../api/rpc/rpc-replies.ts';
import { encodeRequest, type Op } from '../../../api/rpc/rpc-requests.ts';
import { RpcBench, set, type RpcTestClient } from '#test/support/server/protocols/rpc/connection.js';

const remove: Op = { op: 'delete', key: 'lock', version: 0 };

class Lock {
  readonly bench = new RpcBench();
  readonly #holder: RpcTestClient = this.bench.welcomed();

  constructor() {
    this.do(set('lock'));
  }

  do(...ops: readonly Op[]): void {
    this.#holder.batch(ops);
    this.bench.answer();
  }

  pass(ms: number): void {
    this.bench.clock.advance(ms);
    this.bench.answer();
  }

  /** Creates a client with `waiters` pending turn requests. */
  queue(waiters: number): RpcTestClient {
    const client = this.bench.welcomed();
    for (let i = 0; i < waiters; i++) client.ask({ type: 'turn', key: 'lock' });
    this.bench.answer();
    return client;
  }
}

/** The ids of the requests that were answered since the last call. */
const reported = (client: RpcTestClient): number[] =>
  client.stream.payloads.splice(0).map((payload) => {
    const { id, error } = decodeReply(payload);
    assert.equal(error, null);
    return id;
  });

test('deleting a key wakes one waiter at a time, in order of arrival', () => {
  const lock = new Lock();
  const client = lock.queue(1_000);
  assert.deepEqual(reported(client), []);
  const order: number[] = [];
  for (let i = 0; i < 5; i++) {
    lock.do(remove);
    const ids = reported(client);
    assert.equal(ids.length, 1);
    order.push(...ids);
    lock.do(set('lock'));
    lock.pass(10_000);
    assert.deepEqual(reported(client), [], 'the woken waiter holds the key');
  }
  assert.deepEqual(
    order,
    order.toSorted((a, b) => a - b),
  );
});

test('if a woken waiter does not take the key, increasingly many others are woken', () => {
  const lock = new Lock();
  const client = lock.queue(10);
  lock.do(remove);
  const counts = [reported(client).length];
  for (let i = 0; i < 4; i++) {
    lock.do(set('lock-of-another'));
    lock.pass(250);
    counts.push(reported(client).length);
  }
  assert.deepEqual(counts, [1, 2, 4, 3, 0]);
});

test('a key that is created and deleted within one iteration wakes the next waiter', () => {
  const lock = new Lock();
  const client = lock.queue(3);
  lock.do(remove);
  assert.equal(reported(client).length, 1);
  lock.do(set('lock'), remove);
  assert.equal(reported(client).length, 1);
  lock.do(set('lock'), { op: 'flush' });
  assert.equal(reported(client).length, 1, 'a flush deletes all keys');
});

test('a turn for a missing key is answered at once, and cancelled or disconnected waiters are skipped', () => {
  const lock = new Lock();
  const [gone, client] = [lock.queue(2), lock.queue(2)];
  const quitter = client.ask({ type: 'turn', key: 'lock' });
  client.send(encodeRequest(quitter, { type: 'cancel' }));
  gone.vanish();
  lock.bench.answer();
  assert.equal(client.takeCode(), 'ABORTED');
  lock.do(remove);
  assert.equal(reported(client).length, 1);
  lock.pass(250);
  assert.equal(reported(client).length, 1);
  assert.equal(reported(lock.queue(1)).length, 1);
  assert.equal(lock.bench.admission.inFlightBytes, 0);
});

test('a long request that is authorized only after its connection began to close does not stay open', () => {
  for (const request of [
    { type: 'turn', key: 'lock' },
    { type: 'watch', prefix: 'quiet/', from: 2 },
  ] as const) {
    const lock = new Lock();
    const { bench } = lock;
    new AccessScript(bench.replicator.machine).change(
      { action: 'set-user', user: 'ada', roles: ['admin'], password: known('secret') },
      { action: 'switch', on: true },
    );
    const client = bench.client();
    client.greet();
    client.ask({ type: 'login', user: 'ada', password: 'secret' });
    // The login is not complete, so the request waits for a read barrier.
    client.ask(request);
    const barriers = bench.replicator.reads.splice(-1);
    for (let turn = 0; turn < 3; turn++) bench.answer();
    client.take();
    assert.equal(client.takeCode(), 'ok');
    client.stop();
    bench.replicator.reads.push(...barriers);
    for (let turn = 0; turn < 3; turn++) bench.answer();
    assert.ok(client.stream.ended, request.type);
    assert.equal(client.takeCode(), 'STOPPED');
  }
});
