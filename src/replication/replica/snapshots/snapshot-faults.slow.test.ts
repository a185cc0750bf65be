import assert from 'node:assert/strict';
import { test } from 'node:test';
import { silentLogger } from '../../../base/logger.ts';
import { nodeClock } from '../../../base/node-clock.ts';
import { FailureLog } from '../../../common/failure-log.ts';
import { StoreUnderTest, type State } from '#test/support/storage/store/lmdb-faults.js';
import { exploreFaults } from '#test/support/verification/fault-injection.js';
import { encodeConf } from '../members/membership.ts';
import { SnapshotReceiver } from './snapshot-receiver.ts';
import { SnapshotSender } from './snapshot-sender.ts';

const old: State = { index: 1, entries: { ka: 'old', kb: 'old' }, files: { old: 'old' } };
const sent: State = { index: 9, entries: { ca: 'new', ka: 'new' }, files: { one: 'first', two: 'second' } };
const conf = encodeConf({ voters: [1, 2], votersOutgoing: [], learners: [], learnersNext: [] });

test('a snapshot transfer between LMDB stores survives a fault at every step', () =>
  exploreFaults({
    interruptions: ['change the leader', 'close the follower', 'close the leader'],
    async run(trial) {
      const { clock } = trial;
      const [leader, follower] = [new StoreUnderTest(trial, 'leader'), new StoreUnderTest(trial, 'follower')];
      await Promise.all([leader.populate(sent), follower.populate(old)]);
      let sender: SnapshotSender | null = null;
      let transfers = 0;
      let failedTransfers = 0;
      let isCommitting = false;
      let hasCommitFailed = false;
      const receiver = new SnapshotReceiver({
        store: follower.store,
        logger: FailureLog.of(silentLogger, nodeClock),
        release: { need: () => undefined },
        ack: (_, ack) => clock.defer(() => sender?.onAck(ack, 0)),
        accepts: () => true,
        onStaged: () => {
          isCommitting = true;
          try {
            receiver.take(sent.index).commit();
          } catch {
            hasCommitFailed = true;
          }
        },
      });
      const isOver = (): boolean => isCommitting || leader.isClosing || follower.isClosing;
      const send = (): void => {
        if (isOver()) return;
        let snapshot;
        try {
          snapshot = leader.store.openSnapshot();
        } catch (error) {
          return assert.deepEqual(leader.fatalErrors, [error]);
        }
        sender = new SnapshotSender({
          ...{ to: 2, transfer: ++transfers, term: 2, conf, nowMs: 0, snapshot },
          send: (chunk) => clock.defer(() => isOver() || receiver.onChunk(1, chunk)),
          onEnd: (error) => {
            if (error === null) return;
            failedTransfers++;
            clock.defer(send);
          },
        });
      };

      trial.begin({
        'change the leader': () => receiver.abort(),
        'close the follower': () => {
          receiver.abort();
          follower.close();
        },
        'close the leader': () => leader.close(),
      });
      send();
      await trial.until(isOver);
      const failures = failedTransfers;
      receiver.abort();
      await follower.closed();
      await leader.closed();
      trial.end();

      await leader.verify([sent]);
      const index = await follower.verify([old, sent]);
      const isBadSector =
        trial.failedCode === 'EIO' && /^readSync leader.*files/.test(trial.failedStep ?? '');
      const isPageUnreadable = /^readSync leader.*data\.mdb/.test(trial.failedStep ?? '');
      const isFatal =
        hasCommitFailed ||
        isPageUnreadable ||
        isBadSector ||
        trial.failedStep?.startsWith('thread ') === true;
      assert.equal(leader.fatalErrors.length + follower.fatalErrors.length, isFatal ? 1 : 0, 'fatal errors');
      if (hasCommitFailed)
        assert.match(trial.failedStep ?? '', /^\w+Sync follower/, 'only the switch itself fails');
      if (isFatal || trial.interruption?.startsWith('close') === true) return;
      assert.equal(index, sent.index, 'the next transfer succeeds');
      assert.ok(
        failures <= (trial.failedStep === null && trial.interruption === null ? 0 : 1),
        'one fault fails one transfer',
      );
    },
  }));
