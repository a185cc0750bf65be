import assert from 'node:assert/strict';
import { test } from 'node:test';
import { RELEASE_1 } from '../../common/releases.ts';
import type { PeerIdentity, Transport, TransportHandler } from '../../replication/net/transport.ts';
import { virtualTime } from '#test/support/storage/store/store.js';
import type { Wal } from '../../storage/wal/wal-types.ts';
import { Guard } from './guard.ts';

test('errors thrown by a replica do not propagate to its callers', () => {
  const { scheduler, startIncarnation } = virtualTime();
  const errors: unknown[] = [];
  const guard = new Guard(startIncarnation(), (error) => errors.push(error));
  const failWith = (error: string) => (): never => {
    throw error;
  };

  guard.clock.setTimer(1, failWith('timer'));
  guard.clock.defer(failWith('deferred'));
  scheduler.runFor(2);

  const wal: Pick<Wal, 'append'> = { append: (_batch, done) => done() };
  guard.log(wal);
  wal.append({ hardState: null, entries: [], mustSync: false }, failWith('appended'));

  let handler: TransportHandler | null = null;
  const transport = { start: (given) => (handler = given) } as Partial<Transport> as Transport;
  const peer: PeerIdentity = { clusterId: '', member: 1, incarnation: '', release: 2, needs: RELEASE_1 };
  guard.transport(transport).start({
    identity: () => peer,
    admit: failWith('admission'),
    onMessage: failWith('message'),
    onConnected: failWith('connection'),
    onDisconnected: failWith('end'),
  });
  const called = handler as TransportHandler | null;
  assert.ok(called !== null);
  assert.equal(typeof called.admit(peer), 'string', 'the peer is rejected');
  called.onMessage(1, { type: 'Join' });
  called.onConnected(1);
  called.onDisconnected(1, false);

  assert.deepEqual(errors, ['deferred', 'timer', 'appended', 'admission', 'message', 'connection', 'end']);
});
