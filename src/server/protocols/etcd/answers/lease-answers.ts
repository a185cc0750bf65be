import { bytesOf } from '../../../../base/byte-strings.ts';
import { mapInSteps, type Steps } from '../../../../base/steps.ts';
import { SHARED_OWNER } from '../../../../api/ops.ts';
import type { WriteOp, WriteResult } from '../../../service/kv-service.ts';
import { IMPORT_LEASE } from '../../../../api/export/own-keys.ts';
import { PacedWork } from '../../../listeners/paced-work.ts';
import type { Answers, Call } from '../calls.ts';
import type { EtcdBackend } from '../etcd-backend.ts';
import { refusal } from '../etcd-error.ts';
import { idOfLease, leaseOf, nameOf } from '../kv/key-values.ts';
import { RangeReader } from '../kv/range-reader.ts';
import type { Draft } from '../wire/message.ts';
import { type Asked, attempt, failing, failure, ifAllowed, read, write } from './calling.ts';

/** etcd raises shorter TTLs to the minimum, and rejects those above the maximum. */
const TTL_S_MIN = 2;
const TTL_S_MAX = 9_000_000_000;
const MS_PER_S = 1_000;

export function leaseAnswers(backend: EtcdBackend): Answers<'etcdserverpb.Lease'> {
  const { service, header } = backend;
  const { store } = service;

  /**
   * Applies an operation to the lease with this etcd id. This server may not know the lease yet, or that the
   * id now names another one.
   */
  function change(
    ID: bigint,
    op: (lease: number) => WriteOp,
    call: Asked,
    done: (result: WriteResult['status']) => void,
  ): void {
    const go = (lease: number): void => {
      if (lease === 0) return done('lease-not-found');
      write(backend, op(lease), call, ({ status }) => {
        const now = leaseOf(store, ID);
        if (status === 'lease-not-found' && now !== 0 && now !== lease) go(now);
        else done(status);
      });
    };
    const known = leaseOf(store, ID);
    if (known !== 0) return go(known);
    read(backend, call, () =>
      ifAllowed(backend, { type: 'any', right: 'write' }, call, () => go(leaseOf(store, ID))),
    );
  }

  return {
    LeaseGrant({ TTL, ID, kvraft_shared: isShared }, call) {
      if (TTL > TTL_S_MAX) return call.fail(refusal('leaseTtlTooLarge'));
      const seconds = Math.max(TTL, TTL_S_MIN);
      const ttlMs = seconds * MS_PER_S;
      const op: WriteOp =
        ID === 0n
          ? { op: 'lease-grant', ttlMs }
          : { op: 'lease-open', ttlMs, name: nameOf(ID), ...(isShared && { owner: SHARED_OWNER }) };
      write(backend, op, call, (result) => {
        const { status, lease } = result;
        if (status === 'exists') call.fail(refusal('leaseExists'));
        else if (lease === undefined) call.fail(failure(op, result));
        else call.answer({ header: header(), ID: ID === 0n ? BigInt(lease) : ID, TTL: seconds });
      });
    },

    LeaseRevoke({ ID }, call) {
      change(
        ID,
        (lease) => ({ op: 'lease-revoke', lease }),
        call,
        (status) => {
          if (status === 'ok') call.answer({ header: header() });
          else call.fail(refusal('leaseNotFound'));
        },
      );
    },

    LeaseKeepAlive(stream) {
      let inProgress = 0;
      let isEnding = false;
      const deadlineMs = (): number => backend.clock.monotonicMs() + backend.settings.requestTimeoutMs;
      return {
        received({ ID }) {
          inProgress++;
          const { principal } = stream;
          const call = { principal, deadlineMs: deadlineMs(), fail: stream.fail.bind(stream) };
          let ttlMs = 0;
          change(
            ID,
            (lease) => {
              ttlMs = service.leaseTtlMs(lease);
              return { op: 'lease-keep-alive', lease };
            },
            call,
            (status) => {
              inProgress--;
              // A TTL of 0 means that the lease does not exist. Report the TTL read earlier, in case the
              // lease was revoked after this renewal.
              const TTL = status === 'ok' ? Math.ceil(ttlMs / MS_PER_S) : 0;
              stream.send({ header: header(), ID, TTL });
              if (isEnding && inProgress === 0) stream.end();
            },
          );
        },
        ended() {
          isEnding = true;
          if (inProgress === 0) stream.end();
        },
        abandoned() {
          // Renewals that were already received still execute.
        },
        onCapacity() {
          // Responses are small, and there is at most one per request.
        },
      };
    },

    ...leaseReads(backend),
  };
}

function leaseReads(backend: EtcdBackend): Answers<'etcdserverpb.Lease'> {
  const { service, header } = backend;
  const { store } = service;
  const paced = new PacedWork(backend.clock);

  /** Answers with a list that may be long, as soon as the connection has capacity. */
  function answerList<T extends string | bigint, Response>(
    call: Call<Response>,
    list: () => readonly T[],
    respond: (items: T[]) => Steps<NoInfer<Draft<Response>>>,
  ): void {
    const reader = new RangeReader(backend.clock, paced, backend.service.memory);
    call.whenCapacity(() =>
      attempt(call, () => reader.answer(call, reader.list(list()), respond, failing(call))),
    );
  }

  return {
    LeaseTimeToLive({ ID, keys: wantsKeys }, call) {
      read(backend, call, (view) => {
        const id = leaseOf(store, ID);
        const lease = view.lease(id);
        if (lease === undefined) return call.answer({ header: header(), ID, TTL: -1 });
        const TTL = Math.max(0, Math.floor((lease.expiresAtMs - view.stampMs) / MS_PER_S));
        const grantedTTL = Math.ceil(lease.ttlMs / MS_PER_S);
        answerList(
          call,
          () => (wantsKeys ? view.leaseKeys(id) : []),
          function* (keys) {
            return { header: header(), ID, TTL, grantedTTL, keys: yield* mapInSteps(keys, bytesOf) };
          },
        );
      });
    },

    LeaseLeases(_request, call) {
      read(backend, call, (view) =>
        answerList(
          call,
          () =>
            view
              .leaseIds()
              .map((id) => idOfLease(store, id))
              .filter((ID) => ID !== IMPORT_LEASE),
          function* (ids) {
            return { header: header(), leases: yield* mapInSteps(ids, (ID) => ({ ID })) };
          },
        ),
      );
    },
  };
}
