import { textOf } from '../../../../base/byte-strings.ts';
import type { KvraftError } from '../../../../common/errors.ts';
import { rangeOf } from '../../../../api/transaction.ts';
import type { Answers } from '../calls.ts';
import type { EtcdBackend } from '../etcd-backend.ts';
import { EtcdError } from '../etcd-error.ts';
import type { ValueOf } from '../wire/message.ts';
import type { LeaderKey } from '../wire/messages/coordination.ts';
import type { Candidacy, Kv, CandidateKey } from './candidacy.ts';

const noLeaderKey = (): EtcdError => new EtcdError('unknown', '"leader" field must be provided');

const candidateKeyOf = ({ key, lease, rev }: ValueOf<typeof LeaderKey>): CandidateKey => ({
  ...{ key: textOf(key), lease, revision: rev },
});

export function electionAnswers(
  { header, service, clock, settings }: EtcdBackend,
  candidacy: Candidacy,
): Answers<'v3electionpb.Election'> {
  return {
    Campaign({ name, lease, value }, call) {
      candidacy.enter({ name: textOf(name), lease, value }, call, ({ key, lease, revision }, enteredAt) => {
        const leader = { name, key: Buffer.from(key, 'latin1'), rev: revision, lease };
        call.answer({ header: header(enteredAt), leader });
      });
    },

    Proclaim({ leader, value }, call) {
      if (leader === undefined) return call.fail(noLeaderKey());
      candidacy.proclaim(candidateKeyOf(leader), value, call, (response) => {
        if (response.succeeded === true) call.answer({ header: response.header });
        else call.fail(new EtcdError('unknown', 'election: not leader'));
      });
    },

    Leader({ name }, call) {
      candidacy.first(textOf(name), false, call, (kv, revision) => {
        if (kv === undefined) call.fail(new EtcdError('unknown', 'election: no leader'));
        else call.answer({ header: header(revision), kv });
      });
    },

    Resign({ leader }, call) {
      if (leader === undefined) return call.fail(noLeaderKey());
      candidacy.resign(candidateKeyOf(leader), call, (response) => call.answer({ header: response.header }));
    },

    /** Streams the current leader and its value. Intermediate changes between two responses are skipped. */
    Observe(stream) {
      let name: string | null = null;
      let last: Kv = {};
      let stopWaiting = (): void => undefined;
      let isOver = false;
      let looks = 0;
      const look = (): void => {
        if (isOver || name === null || !stream.hasCapacity) return;
        const deadlineMs = clock.monotonicMs() + settings.requestTimeoutMs;
        const call = {
          principal: stream.principal,
          deadlineMs,
          isStep: looks++ > 0,
          fail: (error: EtcdError | KvraftError) => stream.fail(error),
        };
        const observed = name;
        const { version } = service.store;
        stopWaiting();
        candidacy.first(observed, true, call, (kv, revision) => {
          if (isOver) return;
          const isNew = kv !== undefined && kv.mod_revision !== last.mod_revision;
          if (isNew) stream.send({ header: header(revision), kv });
          last = kv ?? {};
          stopWaiting();
          stopWaiting = candidacy.onceChanged(rangeOf(`${observed}/`), version, call, look);
        });
      };
      const end = (): void => {
        isOver = true;
        stopWaiting();
      };
      return {
        received(request) {
          // The method takes one request. Another would cost a scan that no rate quota counts.
          if (name !== null) return;
          name = textOf(request.name);
          look();
        },
        ended() {
          // The stream continues until the client cancels it.
        },
        abandoned: end,
        onCapacity: look,
      };
    },
  };
}
