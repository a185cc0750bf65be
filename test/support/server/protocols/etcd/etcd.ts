import assert from 'node:assert/strict';
import { once } from 'node:events';
import { connect, type ClientHttp2Session } from 'node:http2';
import type { Socket } from 'node:net';
import type { TestContext } from 'node:test';
import { silentLogger } from '#dist/base/logger.js';
import { nodeClock } from '#dist/base/node-clock.js';
import { GuardedStore } from '../../service/access/guarded-store.ts';
import { Admission } from '#dist/server/listeners/admission.js';
import { SocketListener } from '#dist/server/listeners/socket-listener.js';
import { threadsOfTest } from '../../listeners/threads/both-ways.ts';
import type { MemberChange } from '#dist/server/service/admin.js';
import type { AllAnswers } from '#dist/server/protocols/etcd/calls.js';
import {
  revisionOf,
  type EtcdBackend,
  type EtcdCluster,
  type EtcdStatus,
} from '#dist/server/protocols/etcd/etcd-backend.js';
import { gatewayTo } from './gateway/gateway.ts';
import { GrpcConnection } from '#dist/server/protocols/etcd/grpc/grpc-connection.js';
import { GrpcCounts } from '#dist/server/protocols/etcd/grpc/grpc-counts.js';
import { grpcMethods } from '#dist/server/protocols/etcd/grpc/grpc-method.js';
import {
  ClientCall,
  clientMethod,
  type ClientMethod,
  type MethodName,
  type RequestOf,
  type ResponseOf,
} from '#dist/server/protocols/etcd/wire/client-call.js';
import type { Draft } from '#dist/server/protocols/etcd/wire/message.js';
import type { Services } from '#dist/server/protocols/etcd/wire/services.js';
import { requestSettings } from '#dist/server/service/effective-settings.js';

/** A single-server backend over the given store. */
export function backendOf(store: GuardedStore): EtcdBackend {
  return {
    clock: nodeClock,
    service: store.service,
    settings: requestSettings(),
    cluster: new LoneMember(),
    header: (revision = revisionOf(store.machine.version)) => ({
      ...{ cluster_id: 11, member_id: 1, revision, raft_term: 2 },
    }),
  };
}

/** A cluster with a single member. */
export class LoneMember implements EtcdCluster {
  readonly program = '0.0.0';
  readonly memberPrefix = 'server-';
  /** The changes that were requested. */
  readonly changes: MemberChange[] = [];
  readonly places: EtcdStatus['places'][number][] = [
    { id: 0, at: { host: '127.0.0.1', logPort: 2_380, clients: ['kvraft:8000', 'etcd:2379'] } },
  ];
  readonly removed: EtcdStatus['places'][number][] = [];
  refusal = '';

  async status(): Promise<EtcdStatus> {
    const { refusal, places, removed } = this;
    const indexes = { term: 2, commitIndex: 7, lastApplied: 7, bytesOnDisk: 4_096, bytesInUse: 1_024 };
    return {
      id: 0,
      leaderId: 0,
      ...indexes,
      refusal,
      places,
      removed,
      learners: [],
      refusesNewData: false,
      diskFreeBytes: null,
      alarms: [],
    };
  }

  /** Allows everything. Permissions are tested against a real server, in test/process/access/admin-requests.slow.test.ts. */
  async authorize(): Promise<void> {}

  async change(change: MemberChange): Promise<void> {
    this.changes.push(change);
  }

  async defragment(): Promise<void> {}

  clusterId(): string {
    return 'b';
  }
}

export function openStore(): GuardedStore {
  const store = new GuardedStore(nodeClock);
  store.change({ action: 'switch', on: false });
  return store;
}

/** Writes a key. `lease` is a kvraft lease id. */
export const put = (store: GuardedStore, key: string, value: string, lease = 0): Promise<void> =>
  new Promise((resolve) => {
    const record = { value: bytesOf(value), flags: 0, ttlMs: 0, lease };
    store.service.write([{ op: 'set', key, when: 'always', ...record }], Infinity, () => resolve());
  });

/** Serves the given handlers on a free port. */
export async function serve(
  t: TestContext,
  answers: AllAnswers,
  store = openStore(),
  counts = new GrpcCounts(),
): Promise<EtcdClient> {
  const admission = new Admission({ clock: nodeClock, connectionsMax: 100 });
  const methods = grpcMethods(answers, counts);
  const { gate, leader } = store.service;
  const common = { methods, counts, gate, leader, clock: nodeClock, admission, settings: requestSettings() };
  const setup = { ...common, gateway: gatewayTo(common) };
  const listener = new SocketListener({
    ...{ clock: nodeClock, logger: silentLogger, admission, port: 0, host: '127.0.0.1' },
    threads: threadsOfTest(nodeClock),
    connect: (stream) => new GrpcConnection(setup, stream),
    refusal: new Uint8Array(0),
  });
  await listener.start();
  const client = new EtcdClient(listener.port);
  t.after(async () => {
    client.close();
    await new Promise<void>((resolve) => listener.stop(resolve));
  });
  return client;
}

/** A client for one server that never retries. */
export class EtcdClient {
  readonly session: ClientHttp2Session;

  /** With `ca`, the client uses TLS. */
  constructor(port: number, ca?: Buffer) {
    this.session = connect(`${ca === undefined ? 'http' : 'https'}://127.0.0.1:${port}`, { ca });
    this.session.on('error', () => undefined);
  }

  get socket(): Socket {
    return this.session.socket;
  }

  close(): void {
    this.session.destroy();
  }

  /** Makes a unary call. A failure is thrown with its code and message. */
  async ask<S extends keyof Services, M extends MethodName<S>>(
    service: S,
    method: M,
    request: Draft<RequestOf<Services[S][M]>>,
    fields: Readonly<Record<string, string>> = {},
  ): Promise<ResponseOf<Services[S][M]>> {
    const call = this.open(service, method, fields);
    call.send(request);
    call.stream.end();
    await call.closed;
    const { status, responses } = call;
    if (status?.code !== 0) throw new Error(`${status?.code ?? -1}: ${status?.message ?? ''}`);
    const [response] = responses;
    assert.ok(response !== undefined, 'there is an answer');
    return response;
  }

  open<S extends keyof Services, M extends MethodName<S>>(
    service: S,
    method: M,
    fields: Readonly<Record<string, string>> = {},
  ): OpenCall<RequestOf<Services[S][M]>, ResponseOf<Services[S][M]>> {
    return new OpenCall(this.session, clientMethod(service, method), fields);
  }
}

/** A call that collects its responses. */
export class OpenCall<Request, Response> extends ClientCall<Draft<Request>, Response> {
  readonly responses: Response[] = [];
  readonly closed = new Promise<void>((resolve) => this.stream.once('close', () => resolve()));
  #onResponse: () => void = () => undefined;

  constructor(
    session: ClientHttp2Session,
    method: ClientMethod<Draft<Request>, Response>,
    fields: Readonly<Record<string, string>>,
  ) {
    super(session, method, fields);
    this.stream.on('data', (bytes: Buffer) => {
      for (const response of this.read(bytes)) {
        assert.ok(response !== null, 'the answer can be read');
        this.responses.push(response);
        this.#onResponse();
      }
    });
  }

  /** Resolves once the responses received so far satisfy the predicate. */
  async until(isThere: (responses: readonly Response[]) => boolean): Promise<readonly Response[]> {
    const { responses } = this;
    while (!isThere(responses)) {
      await new Promise<void>((resolve, reject) => {
        this.#onResponse = resolve;
        void this.closed.then(() => reject(new Error(`the call ended: ${this.status?.message}`)));
      });
    }
    return responses;
  }
}

export const bytesOf = (text: string): Buffer => Buffer.from(text, 'latin1');
export const opened = (client: EtcdClient): Promise<unknown> => once(client.session, 'connect');
