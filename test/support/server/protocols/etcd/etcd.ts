import assert from 'node:assert/strict';
import { once } from 'node:events';
import { connect, type ClientHttp2Session, type ClientHttp2Stream } from 'node:http2';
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
  GrpcMessageReader,
  PREFIX_BYTES,
  writePrefix,
} from '#dist/server/protocols/etcd/wire/grpc-messages.js';
import type { Draft } from '#dist/server/protocols/etcd/wire/message.js';
import { decodeMessage, encodeMessage } from '#dist/server/protocols/etcd/wire/protobuf.js';
import {
  services,
  type Services,
  type Streaming,
  type Unary,
} from '#dist/server/protocols/etcd/wire/services.js';

type Names = { [S in keyof Services]: keyof Services[S] };
type MethodAt<S extends keyof Services, M extends Names[S]> = Services[S][M];
type RequestOf<M> =
  M extends Unary<infer Request, infer _>
    ? Request
    : M extends Streaming<infer Request, infer _>
      ? Request
      : never;
type ResponseOf<M> =
  M extends Unary<infer _, infer Response>
    ? Response
    : M extends Streaming<infer _, infer Response>
      ? Response
      : never;

/** A single-server backend over the given store. */
export function backendOf(store: GuardedStore): EtcdBackend {
  return {
    clock: nodeClock,
    service: store.service,
    requestTimeoutMs: 30_000,
    compacts: true,
    cluster: new LoneMember(),
    header: (revision = revisionOf(store.machine.version)) => ({
      ...{ cluster_id: 11, member_id: 1, revision, raft_term: 2 },
    }),
  };
}

/** A cluster with a single member. */
export class LoneMember implements EtcdCluster {
  readonly program = '0.0.0';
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
    return { id: 0, leaderId: 0, ...indexes, refusal, places, removed, learners: [] };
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
  store.machine.upgrade(2, 1_000);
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
  const common = { methods, counts, gate, leader, clock: nodeClock, admission, requestTimeoutMs: 30_000 };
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

/** The responses and status of a call. */
export class Answered<Response> {
  readonly responses: Response[] = [];
  status = -1;
  message = '';
  onResponse: () => void = () => undefined;
}

/** A gRPC client built on the HTTP/2 client of Node.js. */
export class EtcdClient {
  readonly session: ClientHttp2Session;

  constructor(port: number) {
    this.session = connect(`http://127.0.0.1:${port}`);
    this.session.on('error', () => undefined);
  }

  get socket(): Socket {
    return this.session.socket;
  }

  close(): void {
    this.session.destroy();
  }

  /** Makes a unary call. A failure is thrown with its code and message. */
  async ask<S extends keyof Services, M extends Names[S] & string>(
    service: S,
    method: M,
    request: Draft<RequestOf<MethodAt<S, M>>>,
    fields: Readonly<Record<string, string>> = {},
  ): Promise<ResponseOf<MethodAt<S, M>>> {
    const call = this.open(service, method, fields);
    call.send(request);
    call.stream.end();
    await call.closed;
    const { status, message, responses } = call.answered;
    if (status !== 0) throw new Error(`${status}: ${message}`);
    const [response] = responses;
    assert.ok(response !== undefined, 'there is an answer');
    return response;
  }

  open<S extends keyof Services, M extends Names[S] & string>(
    service: S,
    method: M,
    fields: Readonly<Record<string, string>> = {},
  ): OpenCall<RequestOf<MethodAt<S, M>>, ResponseOf<MethodAt<S, M>>> {
    const row = services[service][method] as unknown as Unary<
      RequestOf<MethodAt<S, M>>,
      ResponseOf<MethodAt<S, M>>
    >;
    const stream = this.session.request({
      ...{
        ':method': 'POST',
        ':path': `/${service}/${method}`,
        'content-type': 'application/grpc',
        te: 'trailers',
      },
      ...fields,
    });
    return new OpenCall(row, stream);
  }
}

export class OpenCall<Request, Response> {
  readonly stream: ClientHttp2Stream;
  readonly answered = new Answered<Response>();
  readonly closed: Promise<void>;
  readonly #row: Pick<Unary<Request, Response>, 'request' | 'response'>;

  constructor(row: Pick<Unary<Request, Response>, 'request' | 'response'>, stream: ClientHttp2Stream) {
    this.#row = row;
    this.stream = stream;
    const reader = new GrpcMessageReader(2 ** 31);
    const note = (fields: Readonly<Record<string, unknown>>): void => {
      if (fields['grpc-status'] === undefined) return;
      this.answered.status = Number(fields['grpc-status']);
      this.answered.message = decodeURIComponent((fields['grpc-message'] ?? '') as string);
    };
    stream.on('response', note);
    stream.on('trailers', note);
    stream.on('error', () => undefined);
    stream.on('data', (bytes: Buffer) => {
      for (const message of reader.read(bytes)) {
        const response = decodeMessage(row.response, message);
        assert.ok(response !== null, 'the answer can be read');
        this.answered.responses.push(response);
        this.answered.onResponse();
      }
    });
    this.closed = new Promise((resolve) => stream.once('close', () => resolve()));
  }

  send(request: Draft<Request>): void {
    const framed = encodeMessage(this.#row.request, request, PREFIX_BYTES);
    writePrefix(framed);
    this.stream.write(framed);
  }

  /** Resolves once the responses received so far satisfy the predicate. */
  async until(isThere: (responses: readonly Response[]) => boolean): Promise<readonly Response[]> {
    const { responses } = this.answered;
    while (!isThere(responses)) {
      await new Promise<void>((resolve, reject) => {
        this.answered.onResponse = resolve;
        void this.closed.then(() => reject(new Error(`the call ended: ${this.answered.message}`)));
      });
    }
    return responses;
  }
}

export const bytesOf = (text: string): Buffer => Buffer.from(text, 'latin1');
export const opened = (client: EtcdClient): Promise<unknown> => once(client.session, 'connect');
