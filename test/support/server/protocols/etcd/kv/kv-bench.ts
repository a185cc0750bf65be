import assert from 'node:assert/strict';
import type { Clock } from '#dist/base/clock.js';
import { ManualClock } from '../../text/connection.ts';
import { checkSaved, open, type Opened } from '../../../../state/kv.ts';
import type { Op } from '#dist/api/ops.js';
import type { KvOptions } from '#dist/state/options.js';
import type { OpResult, Reply } from '#dist/api/replies.js';
import { TestService } from '../../../service/service.ts';
import { filled, within } from '#dist/server/protocols/etcd/answers/calling.js';
import { kvAnswers } from '#dist/server/protocols/etcd/answers/kv-answers.js';
import type { Call } from '#dist/server/protocols/etcd/calls.js';
import { revisionOf, type EtcdBackend } from '#dist/server/protocols/etcd/etcd-backend.js';
import { etcdErrorOf } from '#dist/server/protocols/etcd/etcd-error.js';
import { LoneMember } from '../etcd.ts';
import { WatchStream } from '#dist/server/protocols/etcd/watch/watch-stream.js';
import type { Draft, ValueOf } from '#dist/server/protocols/etcd/wire/message.js';
import { decodeMessage, encodeMessage } from '#dist/server/protocols/etcd/wire/protobuf.js';
import { services, type Services, type Unary } from '#dist/server/protocols/etcd/wire/services.js';
import {
  WatchCreateRequest,
  WatchRequest,
  WatchResponse,
} from '#dist/server/protocols/etcd/wire/messages/watch.js';
import { MemoryAccount } from '#dist/common/memory-account.js';
import { RELEASE } from '#dist/common/releases.js';
import { requestSettings } from '#dist/server/service/effective-settings.js';

type Kv = Services['etcdserverpb.KV'];
type RequestOf<M extends keyof Kv> = ValueOf<Kv[M]['request']>;
type ResponseOf<M extends keyof Kv> = ValueOf<Kv[M]['response']>;

export interface Watching {
  readonly stream: WatchStream;
  readonly responses: ValueOf<typeof WatchResponse>[];
  readonly create: (request: Partial<ValueOf<typeof WatchCreateRequest>>) => void;
}

/**
 * The KV and Watch services of one server on a manual clock. A second state machine applies the same log, and must have the same
 * state hash after every entry.
 */
export class KvBench {
  readonly clock = new ManualClock();
  readonly opened: Opened;
  readonly service: TestService;
  readonly memory: MemoryAccount;
  stampMs = 1_000;
  /** The number of proposed commands. */
  proposals = 0;
  readonly #options: Partial<KvOptions>;
  readonly #backend: EtcdBackend;
  readonly #kv: ReturnType<typeof kvAnswers>;
  #twin: Opened;

  constructor(options: Partial<KvOptions> = {}, memory = new MemoryAccount()) {
    const { clock } = this;
    this.#options = options;
    this.memory = memory;
    this.opened = open(options);
    this.#twin = open(options);
    this.onBoth(({ machine }) => machine.upgrade(RELEASE, this.stampMs));
    this.service = new TestService(
      clock,
      this.opened.machine,
      {
        propose: (command, _deadlineMs, done) => {
          const copy = Uint8Array.from(command);
          this.proposals++;
          clock.defer(() => done({ ok: true, result: this.#apply(copy) }));
        },
      },
      { memory },
    );
    // Readers see time pass whenever they look, so they pause at every chance.
    let laterMs = 0;
    const hurried = new Proxy<Clock>(clock, {
      get: (_, name: Exclude<keyof Clock, 'cpuMs'>) =>
        name === 'monotonicMs' ? () => (laterMs += 10) : clock[name].bind(clock),
    });
    this.#backend = {
      ...{
        clock: hurried,
        service: this.service,
        settings: requestSettings({ requestTimeoutMs: 1e12 }),
        cluster: new LoneMember(),
      },
      header: (revision = this.revision) => ({ cluster_id: 1, member_id: 1, revision, raft_term: 1 }),
    };
    this.#kv = kvAnswers(this.#backend);
  }

  get revision(): number {
    return revisionOf(this.opened.machine.version);
  }

  /** Changes both state machines directly. */
  onBoth(change: (opened: Opened) => void): void {
    for (const opened of [this.opened, this.#twin]) change(opened);
  }

  /** Checks the saved state, reloads it as after a snapshot, and restarts the second state machine from it. */
  restart(): void {
    checkSaved(this.opened);
    this.#twin = open(this.#options, this.opened.storage.copy());
    this.opened.machine.load();
  }

  expire(): void {
    this.#apply(this.opened.machine.deadlineCommand(this.stampMs));
  }

  /** Runs turns of the event loop until the condition holds, or until nothing is due. */
  settle(isDone = (): boolean => false): void {
    while (!isDone() && this.clock.isBusy) this.clock.advance(0);
  }

  write(...ops: readonly Op[]): readonly OpResult[] {
    const results: OpResult[] = [];
    this.service.write(ops, Infinity, (outcome) =>
      results.push(...(outcome.ok ? outcome.results : assert.fail(outcome.error))),
    );
    this.#await(() => results.length > 0);
    return results;
  }

  /** Starts a call. Its response goes into `outcomes`, or its error into `errors`. */
  start<M extends keyof Kv>(
    method: M,
    request: Draft<RequestOf<M>>,
  ): { call: Call<ResponseOf<M>>; outcomes: ResponseOf<M>[]; errors: Error[] } {
    const row = services['etcdserverpb.KV'][method] as unknown as Unary<RequestOf<M>, ResponseOf<M>>;
    const outcomes: ResponseOf<M>[] = [];
    const errors: Error[] = [];
    const call = within<ResponseOf<M>>(
      this.#backend,
      { principal: this.service.self, fail: (error) => errors.push(etcdErrorOf(error)) },
      (response) =>
        outcomes.push(decodeMessage(row.response, encodeMessage(row.response, response)) as ResponseOf<M>),
    );
    const answer = this.#kv[method] as (request: unknown, call: unknown) => void;
    answer(decodeMessage(row.request, encodeMessage(row.request, request)), call);
    return { call, outcomes, errors };
  }

  /** Returns the response of a call, or throws its error. */
  ask<M extends keyof Kv>(method: M, request: Draft<RequestOf<M>>): ResponseOf<M> {
    const { outcomes, errors } = this.start(method, request);
    this.#await(() => outcomes.length + errors.length > 0);
    if (errors[0] !== undefined) throw errors[0];
    return outcomes[0] as ResponseOf<M>;
  }

  watch(request: Partial<ValueOf<typeof WatchCreateRequest>>): Watching {
    const responses: Watching['responses'] = [];
    const stream = new WatchStream(this.#backend, {
      principal: this.service.self,
      hasCapacity: true,
      send: (response) =>
        responses.push(decodeMessage(WatchResponse, encodeMessage(WatchResponse, response)) ?? assert.fail()),
      end: () => assert.fail('the stream has ended'),
      fail: (error) => assert.fail(error),
    });
    const create: Watching['create'] = (fields) =>
      stream.received(filled(WatchRequest, { create_request: filled(WatchCreateRequest, fields) }));
    create(request);
    return { stream, responses, create };
  }

  /** Starts a `RangeStream` whose client takes one chunk for each call of `next`. That returns null once the stream has ended. */
  stream(request: Partial<RequestOf<'Range'>>): {
    next: () => ResponseOf<'Range'> | null;
    cancel: () => void;
  } {
    const { request: type, response } = services['etcdserverpb.KV'].Range;
    const outcomes: (ResponseOf<'Range'> | Error | null)[] = [];
    const receiver = this.#kv.RangeStream({
      principal: this.service.self,
      get hasCapacity() {
        return outcomes.length === 0;
      },
      send: ({ range_response: chunk = {} }) => {
        assert.equal(outcomes.length, 0, 'a chunk waits for capacity');
        outcomes.push(decodeMessage(response, encodeMessage(response, chunk)));
      },
      end: () => outcomes.push(null),
      fail: (error) => outcomes.push(etcdErrorOf(error)),
    });
    receiver.received(filled(type, request));
    const next = (): ResponseOf<'Range'> | null => {
      receiver.onCapacity();
      this.settle();
      const outcome = outcomes.shift();
      if (outcome instanceof Error) throw outcome;
      return outcome === undefined ? assert.fail('the stream is silent') : outcome;
    };
    return { next, cancel: () => receiver.abandoned() };
  }

  /** Lets time pass for the batching timers, but not for the log. */
  #await(isDone: () => boolean): void {
    for (let turns = 0; !isDone(); turns++) {
      assert(turns < 10_000, 'the request is answered');
      this.clock.advance(this.clock.isBusy ? 0 : 1);
    }
  }

  #apply(command: Uint8Array): Reply {
    this.#twin.machine.apply(command, this.stampMs);
    const reply = this.opened.machine.apply(command, this.stampMs);
    assert.equal(this.#twin.machine.stateHash(), this.opened.machine.stateHash());
    return reply;
  }
}

export const textOf = (bytes: Uint8Array | undefined): string => Buffer.from(bytes ?? []).toString('latin1');

/** The bounds of a request. An `end` of null is open. */
export const boundsOf = (start: string, end: string | null): { key: Buffer; range_end: Buffer } => ({
  key: Buffer.from(start || '\0', 'latin1'),
  range_end: Buffer.from(end ?? '\0', 'latin1'),
});
