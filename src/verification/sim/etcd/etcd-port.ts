import { EtcdError, refusal } from '../../../protocols/etcd/etcd-error.ts';
import { revisionOf, type EtcdBackend } from '../../../protocols/etcd/etcd-backend.ts';
import type { EtcdCluster } from '../../../protocols/etcd/etcd-cluster.ts';
import type { Answers, Call } from '../../../protocols/etcd/calls.ts';
import { within } from '../../../protocols/etcd/answers/calling.ts';
import { kvAnswers } from '../../../protocols/etcd/answers/kv-answers.ts';
import type { Draft } from '../../../protocols/etcd/wire/message.ts';
import type { KvraftError } from '../../../base/errors.ts';
import type { Prng } from '../../../base/prng.ts';
import type { Principal } from '../../../service/access/principal.ts';
import { TYPED_USER } from '../access/named-clients.ts';
import { callServer, type Ending } from '../call-server.ts';
import { SimFailure } from '../failure.ts';
import type { SimProcess } from '../process.ts';
import type { SimRpcServer } from '../rpc-server.ts';
import type { Scheduler } from '../scheduler.ts';
import type { WorldOptions } from '../world-options.ts';

/** What answers the clients of etcd in one process of a server. */
export interface EtcdEntrance {
  readonly kv: Required<Answers<'etcdserverpb.KV'>>;
  readonly backend: EtcdBackend;
  readonly principal: Principal;
}

/** The answers of production to the clients of etcd, at one simulated server; what goes over the network is taken for granted. */
export class SimEtcdPort {
  readonly rpc: SimRpcServer;
  readonly #requestTimeoutMs: number;
  readonly #entrances = new WeakMap<SimProcess, EtcdEntrance>();

  constructor(rpc: SimRpcServer, requestTimeoutMs: number) {
    this.rpc = rpc;
    this.#requestTimeoutMs = requestTimeoutMs;
  }

  /** Null while the server is down. */
  get entrance(): EtcdEntrance | null {
    const { open, process, id, service } = this.rpc.server;
    if (open === null || process === null || service === null) return null;
    const known = this.#entrances.get(process);
    if (known !== undefined) return known;
    const { gate } = service;
    const { machine } = open;
    const backend: EtcdBackend = {
      ...{ clock: process.clock, service },
      ...{ requestTimeoutMs: this.#requestTimeoutMs, compacts: true },
      get cluster(): EtcdCluster {
        throw new SimFailure('nobody asks for the members here');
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

/** How a request ended: `compacted`, it was about what is gone. */
export type EtcdEnding<Answer> = Ending<Answer> | 'compacted';

/** Makes the call that a server answers; `see` takes of an answer what is the client's to keep. */
export type MakeCall<Answer> = <Response>(see: (response: Draft<Response>) => Answer) => Call<Response>;

const COMPACTED = refusal('compacted').message;
const FUTURE = refusal('futureRevision').message;

function endingOf(error: EtcdError | KvraftError): 'compacted' | 'failed' | 'unknown' {
  if (error.message === FUTURE)
    throw new SimFailure('a server does not know a revision that another one has told');
  if (error.message === COMPACTED) return 'compacted';
  // An error of etcd's own says why nothing was done.
  return error instanceof EtcdError || error.outcome === 'not-applied' ? 'failed' : 'unknown';
}

/** Takes the requests of clients to servers that are drawn at random. */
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
