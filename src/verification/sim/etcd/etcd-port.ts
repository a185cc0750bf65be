import { EtcdError, grpcCode, refusal } from '../../../server/protocols/etcd/etcd-error.ts';
import {
  revisionOf,
  type EtcdBackend,
  type EtcdCluster,
} from '../../../server/protocols/etcd/etcd-backend.ts';
import type { Answers, Call } from '../../../server/protocols/etcd/calls.ts';
import { within } from '../../../server/protocols/etcd/answers/calling.ts';
import { kvAnswers } from '../../../server/protocols/etcd/answers/kv-answers.ts';
import type { Draft } from '../../../server/protocols/etcd/wire/message.ts';
import type { KvraftError } from '../../../common/errors.ts';
import type { Prng } from '../../../base/prng.ts';
import type { Principal } from '../../../server/service/access/principal.ts';
import { TYPED_USER } from '../access/named-clients.ts';
import { callServer, type Ending } from '../call-server.ts';
import { SimFailure } from '../failure.ts';
import type { SimProcess } from '../process.ts';
import type { SimRpcServer } from '../rpc-server.ts';
import type { Scheduler } from '../scheduler.ts';
import type { WorldOptions } from '../world-options.ts';
import { requestSettings } from '../../../server/service/effective-settings.ts';

/** The etcd request handlers of one server process. */
export interface EtcdEntrance {
  readonly kv: Required<Answers<'etcdserverpb.KV'>>;
  readonly backend: EtcdBackend;
  readonly principal: Principal;
}

/** Runs the production etcd handlers on one simulated server. The wire protocol is not simulated. */
export class SimEtcdPort {
  readonly rpc: SimRpcServer;
  readonly #requestTimeoutMs: number;
  readonly #entrances = new WeakMap<SimProcess, EtcdEntrance>();

  constructor(rpc: SimRpcServer, requestTimeoutMs: number) {
    this.rpc = rpc;
    this.#requestTimeoutMs = requestTimeoutMs;
  }

  /** The handlers of the current process, or null while the server is down. */
  get entrance(): EtcdEntrance | null {
    const { open, process, id, service } = this.rpc.server;
    if (open === null || process === null || service === null) return null;
    const known = this.#entrances.get(process);
    if (known !== undefined) return known;
    const { gate } = service;
    const { machine } = open;
    const backend: EtcdBackend = {
      ...{ clock: process.clock, service },
      settings: requestSettings({ requestTimeoutMs: this.#requestTimeoutMs }),
      get cluster(): EtcdCluster {
        throw new SimFailure('simulated etcd clients do not use the cluster service');
      },
      header: (revision = revisionOf(machine.version)) => ({
        ...{ cluster_id: 1, member_id: id, revision, raft_term: 1 },
      }),
    };
    const principal = gate.principal({ address: 'etcd', certificate: TYPED_USER }, 'etcd');
    const made = { kv: kvAnswers(backend), backend, principal };
    this.#entrances.set(process, made);
    return made;
  }
}

/** The outcome of a request. `compacted` means that its revision has been compacted. */
export type EtcdEnding<Answer> = Ending<Answer> | 'compacted';

/** Creates the call object for a handler. `see` extracts the part of the response that the client keeps. */
export type MakeCall<Answer> = <Response>(see: (response: Draft<Response>) => Answer) => Call<Response>;

const COMPACTED = refusal('compacted').message;
const FUTURE = refusal('futureRevision').message;

function endingOf(error: EtcdError | KvraftError): 'compacted' | 'failed' | 'unknown' {
  if (error.message === FUTURE)
    throw new SimFailure('a server does not know a revision that another server has reported');
  if (error.message === COMPACTED) return 'compacted';
  if (error instanceof EtcdError && error.code === grpcCode.unknown) return 'unknown';
  // Any other etcd protocol error means that the request had no effect.
  return error instanceof EtcdError || error.outcome === 'not-applied' ? 'failed' : 'unknown';
}

/** Sends client requests to random servers. */
export class EtcdCaller {
  readonly #ports: readonly SimEtcdPort[];
  readonly #scheduler: Scheduler;
  readonly #timeoutMs: number;

  constructor(ports: readonly SimEtcdPort[], scheduler: Scheduler, { clientTimeoutMs }: WorldOptions) {
    this.#ports = ports;
    this.#scheduler = scheduler;
    this.#timeoutMs = clientTimeoutMs;
  }

  anyPort(prng: Prng): SimEtcdPort {
    return this.#ports[prng.below(this.#ports.length)] as SimEtcdPort;
  }

  ask<Answer>(
    prng: Prng,
    send: (entrance: EtcdEntrance, call: MakeCall<Answer>) => void,
    done: (ending: EtcdEnding<Answer>) => void,
  ): void {
    const port = this.anyPort(prng);
    callServer<Answer | 'compacted'>(
      { scheduler: this.#scheduler, prng, timeoutMs: this.#timeoutMs },
      port.rpc.server,
      (_process, reply) => {
        const { entrance } = port;
        if (entrance === null) return reply('failed');
        const { backend, principal } = entrance;
        const host = { principal, fail: (error: EtcdError | KvraftError) => reply(endingOf(error)) };
        send(entrance, (see) => within(backend, host, (response) => reply(see(response))));
      },
      done,
    );
  }
}
