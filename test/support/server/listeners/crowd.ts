/** A model of many clients, whose sockets hold their input until the production connections read it. Time and order come from a seed. */
import assert from 'node:assert/strict';
import { encodeReply } from '#dist/api/redis/reply.js';
import { REDIS_VERSION } from '#dist/api/redis/request.js';
import { encodeHello, RPC_PREAMBLE, RPC_VERSION } from '#dist/api/rpc/rpc-handshake.js';
import { rpcLimits } from '#dist/api/rpc/rpc-limits.js';
import { decodeReply } from '#dist/api/rpc/rpc-replies.js';
import { encodeRequest } from '#dist/api/rpc/rpc-requests.js';
import { createPrng, type Prng } from '#dist/base/prng.js';
import { FrameDecoder } from '#dist/common/frame.js';
import { RELEASE } from '#dist/common/releases.js';
import { Admission } from '#dist/server/listeners/admission.js';
import type { ClientConnection, ConnectionStream } from '#dist/server/listeners/client-connection.js';
import { READ_BYTES_MAX } from '#dist/server/listeners/flow-control.js';
import { defaultInFlightBytesMax, defaultUnsentBytesMax } from '#dist/server/listeners/request-connection.js';
import { etcdAnswers } from '#dist/server/protocols/etcd/etcd-answers.js';
import { GrpcConnection } from '#dist/server/protocols/etcd/grpc/grpc-connection.js';
import { GrpcCounts } from '#dist/server/protocols/etcd/grpc/grpc-counts.js';
import { grpcMethods } from '#dist/server/protocols/etcd/grpc/grpc-method.js';
import { HpackDecoder } from '#dist/server/protocols/etcd/wire/hpack.js';
import * as http2 from '#dist/server/protocols/etcd/wire/http2-frames.js';
import { PutRequest } from '#dist/server/protocols/etcd/wire/messages/kv.js';
import { encodeMessage } from '#dist/server/protocols/etcd/wire/protobuf.js';
import { connectMemcached } from '#dist/server/protocols/memcached/memcached-connection.js';
import { MemcachedStats } from '#dist/server/protocols/memcached/memcached-stats.js';
import { memcachedLimits } from '#dist/server/protocols/memcached/wire/memcached-requests.js';
import type { RedisCluster } from '#dist/server/protocols/redis/cluster-view.js';
import { RedisConnection } from '#dist/server/protocols/redis/redis-connection.js';
import { withMonitor } from '#dist/server/protocols/redis/redis-setup.js';
import { RpcService } from '#dist/server/protocols/rpc/rpc-service.js';
import { TextConnection } from '#dist/server/protocols/text/text-connection.js';
import { textDialects } from '#dist/server/protocols/text/wire/text-dialects.js';
import { textRequestLimits } from '#dist/server/protocols/text/wire/text-requests.js';
import { requestSettings } from '#dist/server/service/effective-settings.js';
import { backendOf } from '../protocols/etcd/etcd.ts';
import { gatewayTo } from '../protocols/etcd/gateway/gateway.ts';
import { fieldsOf, framed, PUT } from '../protocols/etcd/http2/raw-client.ts';
import { ManualClock } from '../protocols/text/connection.ts';
import { GuardedStore } from '../service/access/guarded-store.ts';

export const STEP_MS = 5;

type Protocol = 'redis' | 'text' | 'memcached' | 'rpc' | 'grpc';

export interface Workload {
  readonly protocol: Protocol;
  readonly greeting?: Buffer;
  /** The request with this number, from 0, which has about this size. */
  readonly request: (bytes: number, number: number) => Buffer;
  /** Creates a function that returns the number of requests that a chunk of output answers. It throws on an error. */
  readonly reader: () => (output: Buffer) => number;
}

const repeat = <T>(count: number, item: (at: number) => T): T[] =>
  Array.from({ length: Math.ceil(count) }, (_, at) => item(at));
const value = (bytes: number): string => 'v'.repeat(bytes);

/** For a protocol in which each of these requests ends with one line that matches. */
const lines =
  (last: RegExp): Workload['reader'] =>
  () =>
  (output) => {
    assert.doesNotMatch(output.toString(), /ERR|^-/m);
    return output
      .toString()
      .split('\r\n')
      .filter((line) => last.test(line)).length;
  };

export const redis = (commandsOf: (bytes: number) => string[][], last: RegExp): Workload => ({
  protocol: 'redis',
  request: (bytes) =>
    Buffer.from(
      commandsOf(bytes)
        .map((args) => encodeReply(args, 2))
        .join(''),
    ),
  reader: lines(last),
});

function grpcPuts(values: number): Workload {
  const { frameType, frameFlag, FRAME_BYTES_MAX } = http2;
  const greeting = new http2.FrameWriter();
  greeting.frame(frameType.settings, 0, 0);
  return {
    protocol: 'grpc',
    greeting: Buffer.concat([http2.PREFACE, ...greeting.take()]),
    request(bytes, number) {
      const writer = new http2.FrameWriter();
      const ids = repeat(values, (at) => 2 * (number * values + at) + 1);
      const body = framed(
        encodeMessage(PutRequest, { key: Buffer.from('k'), value: Buffer.alloc(bytes / values) }),
      );
      for (const id of ids) writer.frame(frameType.headers, frameFlag.endHeaders, id, fieldsOf(PUT));
      for (let at = 0; at < body.length; at += FRAME_BYTES_MAX) {
        const flags = at + FRAME_BYTES_MAX < body.length ? 0 : frameFlag.endStream;
        for (const id of ids)
          writer.frame(frameType.data, flags, id, body.subarray(at, at + FRAME_BYTES_MAX));
      }
      return Buffer.concat(writer.take());
    },
    reader() {
      const [frames, fields] = [new http2.FrameReader(), new HpackDecoder()];
      let calls = 0;
      return (output) => {
        const before = Math.floor(calls / values);
        frames.push(output);
        for (let frame = frames.next(); frame !== null; frame = frames.next()) {
          if (frame.type !== frameType.headers) continue;
          const status = fields.decode(frame.payload, Infinity).find(({ name }) => name === 'grpc-status');
          assert.equal(status?.value ?? '0', '0');
          calls += Number(status !== undefined);
        }
        return Math.floor(calls / values) - before;
      };
    },
  };
}

export const workloads = {
  SET: redis((bytes) => [['SET', 'k', value(bytes)]], /^\+OK/),
  MSET: redis(
    (bytes) => [['MSET', ...repeat(bytes / 20_000, (at) => [`k${at}`, value(20_000)]).flat()]],
    /^\+OK/,
  ),
  'a command of small arguments': redis((bytes) => [['DEL', ...repeat(bytes / 200, () => value(200))]], /^:/),
  MULTI: redis(
    (bytes) => [['MULTI'], ...repeat(bytes / 5_000, () => ['SET', 'k', value(5_000)]), ['EXEC']],
    /^\*/,
  ),
  'a command of the port': redis(
    (bytes) => [['PUBSUB', 'NUMSUB', ...repeat(bytes / 5_000, () => value(5_000))]],
    /^\*/,
  ),
  text: {
    protocol: 'text',
    request: (bytes) => Buffer.from(`set k 0 ${bytes}\r\n${value(bytes)}\r\n`),
    reader: lines(/^OK/),
  },
  memcached: {
    protocol: 'memcached',
    request: (bytes) => Buffer.from(`set k 0 0 ${bytes}\r\n${value(bytes)}\r\n`),
    reader: lines(/^STORED/),
  },
  'a long memcached line': {
    protocol: 'memcached',
    request: (bytes) => Buffer.from(`get${` ${value(240)}`.repeat(Math.min(bytes / 241, 1_000))}\r\n`),
    reader: lines(/^END/),
  },
  RPC: {
    protocol: 'rpc',
    greeting: Buffer.concat([
      RPC_PREAMBLE,
      encodeHello({ version: RPC_VERSION, features: 0, clusterId: '' }),
    ]),
    request: (bytes, number) =>
      encodeRequest(number + 1, {
        type: 'get',
        stale: false,
        keys: repeat(bytes / 1_000, () => value(1_000)),
      }),
    reader() {
      const decoder = new FrameDecoder(rpcLimits.frameBytesMax);
      let isWelcome = false;
      return (output) => {
        let count = 0;
        decoder.push(output);
        for (let payload = decoder.next(); payload !== null; payload = decoder.next()) {
          if (isWelcome) assert.equal(decodeReply(payload).error, null);
          count += Number(isWelcome);
          isWelcome = true;
        }
        return count;
      };
    },
  },
  gRPC: grpcPuts(1),
  'interleaved gRPC calls': grpcPuts(4),
} satisfies Record<string, Workload>;

export class Client implements ConnectionStream {
  readonly unsentBytes = 0;
  readonly connection: ClientConnection;
  isPaused = false;
  isClosed = false;
  /** The most that arrives in one step. */
  bytesPerStep = Infinity;
  /** The input that the server has read of the unanswered requests. */
  heldBytes = 0;
  readonly #workload: Workload;
  readonly #answers: (output: Buffer) => number;
  readonly #socket: Buffer[] = [];
  /** The sizes of the unanswered requests. */
  readonly #sizes: number[] = [];
  #sent = 0;

  constructor(workload: Workload, connect: (stream: ConnectionStream) => ClientConnection) {
    this.#workload = workload;
    this.#answers = workload.reader();
    this.connection = connect(this);
    if (workload.greeting !== undefined) this.#socket.push(workload.greeting);
  }

  get unanswered(): number {
    return this.#sizes.length;
  }

  get hasInput(): boolean {
    return this.#socket.length > 0 && this.bytesPerStep > 0;
  }

  /** Sends a request, or only this share of it. */
  send(bytes: number, share = 1): this {
    const request = this.#workload.request(bytes, this.#sent++);
    this.#sizes.push(request.length);
    this.#socket.push(request.subarray(0, share * request.length));
    return this;
  }

  /** Lets the server read once. */
  deliver(bytesMax: number): void {
    const parts: Buffer[] = [];
    for (let left = Math.min(bytesMax, this.bytesPerStep); left > 0 && this.#socket.length > 0;) {
      const next = this.#socket.shift()!;
      parts.push(next.subarray(0, left));
      if (next.length > left) this.#socket.unshift(next.subarray(left));
      left -= next.length;
    }
    const chunk = Buffer.concat(parts);
    this.heldBytes += chunk.length;
    this.connection.received(chunk);
  }

  write(bytes: Uint8Array): void {
    for (const size of this.#sizes.splice(0, this.#answers(Buffer.from(bytes)))) this.heldBytes -= size;
  }

  pause(): void {
    this.isPaused = true;
  }

  resume(): void {
    this.isPaused = false;
  }

  end(): void {
    this.isClosed = true;
  }

  destroy(): void {
    this.isClosed = true;
  }
}

export class Crowd {
  readonly clock = new ManualClock();
  readonly admission: Admission;
  readonly prng: Prng;
  readonly clients = new Set<Client>();
  /** The most input that the server has held at once. */
  peakBytes = 0;
  /** The chance that the store commits its writes in a step. */
  commitChance = 0.3;
  readonly #store = new GuardedStore(this.clock, { sessionTtlMs: 1e9 }, RELEASE);
  #commit: () => void;
  readonly #connect: Record<Protocol, (stream: ConnectionStream) => ClientConnection>;

  constructor(seed: number, inFlightBytesMax: number) {
    const { clock } = this;
    const store = this.#store;
    const { service } = store;
    this.prng = createPrng(seed);
    this.admission = new Admission({ clock, inFlightBytesMax });
    store.change({ action: 'switch', on: false });
    this.#commit = store.hold();
    const settings = requestSettings({ requestTimeoutMs: 1e9 });
    const common = { service, clock, admission: this.admission, settings };
    const ordered = {
      ...common,
      inFlightBytesMax: defaultInFlightBytesMax,
      unsentBytesMax: defaultUnsentBytesMax,
    };
    const address = { id: 0, host: 'here', port: 1 };
    const cluster = { version: REDIS_VERSION, mode: 'data', own: () => address } as RedisCluster;
    const redisSetup = withMonitor({ ...common, cluster });
    const status = {
      clusterId: 'ab'.repeat(16),
      leaderId: 0,
      term: 1,
      commitIndex: 0,
      lastApplied: 0,
      stateHash: '',
    };
    const engine = { leaderServer: () => 0, status: () => status };
    const rpc = new RpcService({ ...common, engine, serverId: 0, servers: () => [address] });
    const stats = new MemcachedStats({
      general: () => [],
      settings: () => [],
      evictions: () => 0,
      items: () => 0,
    });
    const counts = new GrpcCounts();
    const methods = grpcMethods(etcdAnswers({ ...backendOf(store), clock, settings }), counts);
    const grpc = { ...common, methods, counts, gate: service.gate, leader: service.leader };
    const text = {
      ...ordered,
      dialect: textDialects.kvraft,
      redirects: null,
      requestLimits: textRequestLimits,
    };
    this.#connect = {
      redis: (stream) => new RedisConnection(redisSetup, stream),
      text: (stream) => new TextConnection(text, stream),
      memcached: (stream) => connectMemcached({ ...ordered, stats, requestLimits: memcachedLimits }, stream),
      rpc: (stream) => rpc.connect(stream),
      grpc: (stream) => new GrpcConnection({ ...grpc, gateway: gatewayTo(grpc) }, stream),
    };
  }

  add(workload: Workload): Client {
    const client = new Client(workload, this.#connect[workload.protocol]);
    assert(this.admission.join(client.connection));
    this.clients.add(client);
    return client;
  }

  /** One iteration of the event loop: each socket that is not paused is read once, in a random order. */
  step(): void {
    const { prng, clients, clock } = this;
    const ready = [...clients].filter((client) => client.hasInput && !client.isPaused);
    while (ready.length > 0) {
      const [client] = ready.splice(prng.below(ready.length), 1);
      if (client!.isPaused || client!.isClosed) continue;
      client!.deliver(prng.chance(0.8) ? READ_BYTES_MAX : 1 + prng.below(READ_BYTES_MAX));
    }
    this.peakBytes = Math.max(
      this.peakBytes,
      [...clients].reduce((sum, { heldBytes }) => sum + heldBytes, 0),
    );
    if (prng.chance(this.commitChance)) {
      this.#commit();
      this.#commit = this.#store.hold();
    }
    clock.advance(STEP_MS);
    for (const client of clients) if (client.isClosed) this.remove(client);
  }

  remove(client: Client): void {
    this.clients.delete(client);
    this.admission.leave(client.connection);
    client.connection.closed();
  }

  /** Steps until the requests of these clients are answered, and returns the time that it took. None of them must be disconnected. */
  answer(clients: readonly Client[], msMax = 120_000): number {
    let ms = 0;
    for (; clients.some(({ unanswered }) => unanswered > 0); ms += STEP_MS) {
      assert(ms < msMax, `requests are unanswered after ${ms} ms`);
      this.step();
      assert(!clients.some(({ isClosed }) => isClosed), `a client was disconnected after ${ms} ms`);
    }
    return ms;
  }
}
