import dns, { type LookupAddress } from 'node:dns';
import { once } from 'node:events';
import { connect, createServer, type AddressInfo, type Server, type Socket } from 'node:net';
import type { TestContext } from 'node:test';
import type { Clock, Timer } from '#dist/base/clock.js';
import type { KvraftError } from '#dist/common/errors.js';
import { silentLogger, type Logger } from '#dist/base/logger.js';
import { createPrng } from '#dist/base/prng.js';
import { FailureLog } from '#dist/common/failure-log.js';
import { ReasonLog } from '#dist/base/reason-log.js';
import { memberId, serverOf, type MemberId } from '#dist/replication/raft/types.js';
import { FrameDecoder } from '#dist/common/frame.js';
import type { Tls } from '#dist/common/tls/tls.js';
import { needFor, OLDEST_RELEASE, RELEASE } from '#dist/common/releases.js';
import type { ClusterSecret } from '#dist/replication/net/cluster-secret.js';
import { decodeAnswer, encodeHello, encodeProcess, encodeWelcome } from '#dist/replication/net/handshake.js';
import { newCounters, type TcpContext } from '#dist/replication/net/tcp-context.js';
import type { OnAdmin } from '#dist/replication/net/tcp-incoming.js';
import type { Address } from '#dist/replication/net/tcp-sockets.js';
import { TcpTransport } from '#dist/replication/net/tcp-transport.js';
import type {
  Channel,
  PeerHistory,
  PeerIdentity,
  PeerMessage,
  TransportHandler,
} from '#dist/replication/net/transport.js';

export const CLUSTER = '0123456789abcdef0123456789abcdef';
const HOST = '127.0.0.1';

/** A clock that advances only when the test says so. Deferred callbacks run in the next event-loop iteration. */
export class ManualClock implements Clock {
  #nowMs = 0;
  readonly #timers = new Set<{ readonly atMs: number; readonly callback: () => void }>();

  monotonicMs(): number {
    return this.#nowMs;
  }

  wallMs(): number {
    return this.#nowMs;
  }

  setTimer(delayMs: number, callback: () => void): Timer {
    const timer = { atMs: this.#nowMs + delayMs, callback };
    this.#timers.add(timer);
    return { cancel: () => this.#timers.delete(timer) };
  }

  defer(callback: () => void): void {
    setImmediate(callback);
  }

  nextTurn(callback: () => void): void {
    setImmediate(callback);
  }

  advance(byMs: number): void {
    const endMs = this.#nowMs + byMs;
    for (;;) {
      const due = [...this.#timers]
        .filter((timer) => timer.atMs <= endMs)
        .toSorted((a, b) => a.atMs - b.atMs)[0];
      if (due === undefined) break;
      this.#timers.delete(due);
      this.#nowMs = due.atMs;
      due.callback();
    }
    this.#nowMs = endMs;
  }
}

/** Yields to the event loop until the condition holds. Relies on the test's timeout if it never does. */
export async function until(condition: () => boolean): Promise<void> {
  while (!condition()) await new Promise((resolve) => setImmediate(resolve));
}

/**
 * Mocks DNS lookups. Each lookup stays pending until the test calls its entry in the returned array with an address.
 */
export function holdLookups(t: TestContext): ((address: string) => void)[] {
  const lookups: ((address: string) => void)[] = [];
  type LookupCallback = (error: null, addresses: LookupAddress[]) => void;
  t.mock.method(dns, 'lookup', (_name: string, _options: object, answer: LookupCallback) => {
    lookups.push((address) => answer(null, [{ address, family: 4 }]));
  });
  return lookups;
}

export const identityOf = (serverId: number, generation = 0): PeerIdentity => ({
  clusterId: CLUSTER,
  member: memberId(serverId, generation),
  incarnation: '00112233445566aa',
  release: RELEASE,
  needs: needFor(OLDEST_RELEASE),
});

export interface TestServerOptions {
  readonly serverId: number;
  readonly clock: Clock;
  readonly identity?: PeerIdentity;
  readonly port?: number;
  readonly onAdmin?: OnAdmin;
  /** Enables TLS. */
  readonly tls?: Tls;
  readonly secret?: ClusterSecret;
}

/** A transport under test, with a handler that records all events. */
export class TestServer implements TransportHandler {
  readonly serverId: number;
  readonly transport: TcpTransport;
  readonly failures: FailureLog;
  readonly received: { from: MemberId; message: PeerMessage }[] = [];
  readonly connections: MemberId[] = [];
  readonly disconnections: [number, boolean][] = [];
  readonly log: { level: string; text: string }[] = [];
  history: () => PeerHistory | null = () => null;
  compareHistory: (serverId: number, history: PeerHistory) => string | null = () => null;
  refuses: (peer: PeerIdentity) => string | null = () => null;
  #identity: PeerIdentity;
  readonly #shown: Pick<Address, 'tls' | 'secret'>;

  constructor(options: TestServerOptions) {
    const { serverId, clock, onAdmin, tls = null, secret = null } = options;
    this.serverId = serverId;
    this.#shown = { tls, secret };
    this.#identity = options.identity ?? identityOf(serverId);
    const write =
      (level: string) =>
      (_fields: object, text: string): void => {
        this.log.push({ level, text });
      };
    const logger: Logger = {
      debug: write('debug'),
      info: write('info'),
      warn: write('warn'),
      error: write('error'),
    };
    this.failures = FailureLog.of(logger, clock);
    this.transport = new TcpTransport({
      serverId,
      listen: { host: HOST, port: options.port ?? 0, ...this.#shown },
      peers: new Map(),
      clock,
      prng: createPrng(serverId),
      logger: this.failures,
      ...(onAdmin === undefined ? {} : { onAdmin }),
    });
  }

  get address(): Address {
    return { host: HOST, port: this.transport.port, ...this.#shown };
  }

  get member(): MemberId {
    return this.#identity.member;
  }

  get warnings(): string[] {
    return this.log.filter(({ level }) => level === 'warn').map(({ text }) => text);
  }

  listen(): Promise<KvraftError | null> {
    return new Promise((resolve) => this.transport.listen(resolve));
  }

  close(): Promise<void> {
    return new Promise((resolve) => this.transport.close(resolve));
  }

  send(to: MemberId, ...messages: readonly PeerMessage[]): void {
    for (const message of messages) this.transport.send(to, message);
  }

  identity(): PeerIdentity {
    return this.#identity;
  }

  admit(peer: PeerIdentity): string | null {
    return this.refuses(peer);
  }

  onMessage(from: MemberId, message: PeerMessage): void {
    this.received.push({ from, message });
  }

  onCloned(): void {
    this.#identity = { ...this.#identity, isClone: true };
  }

  onConnected(peer: MemberId): void {
    this.connections.push(peer);
  }

  onDisconnected(serverId: number, refused: boolean): void {
    this.disconnections.push([serverId, refused]);
  }
}

/** Starts a listening server with the given peers, and closes it after the test. */
export async function startServer(
  t: TestContext,
  options: TestServerOptions,
  peers: readonly (readonly [number, Address])[] = [],
): Promise<TestServer> {
  const server = new TestServer(options);
  const error = await server.listen();
  if (error !== null) throw error;
  t.after(() => server.close());
  server.transport.setPeers(new Map(peers.map(([id, address]) => [id, [address]])));
  server.transport.start(server);
  return server;
}

/** Starts servers 0, 1, … and waits until all are connected on all channels. */
export async function startServers(
  t: TestContext,
  clock: Clock,
  count: number,
  tls?: Tls,
): Promise<TestServer[]> {
  const servers: TestServer[] = [];
  for (let serverId = 0; serverId < count; serverId++)
    servers.push(await startServer(t, { serverId, clock, ...(tls !== undefined && { tls }) }));
  const peers = new Map(servers.map((server) => [server.serverId, [server.address]]));
  for (const server of servers) server.transport.setPeers(peers);
  await until(() => servers.every((server) => establishedCount(server) === 3 * (count - 1)));
  return servers;
}

/** The number of outgoing connections established so far, on all three channels. */
export const establishedCount = (server: TestServer): number =>
  server.log.filter(({ text }) => text.startsWith('connected to a server')).length;

/** The frame with which a raw peer names its process. */
export const processFrameOf = (identity: PeerIdentity): Buffer =>
  encodeProcess({ id: 'a'.repeat(16), pid: 1 }, identity);

/** One end of a connection on which a test can write arbitrary bytes. */
export class RawPeer {
  readonly payloads: Buffer[] = [];
  readonly socket: Socket;
  readonly decoder = new FrameDecoder(64 * 1024 * 1024);
  closed = false;

  constructor(t: TestContext, socket: Socket) {
    const { decoder } = this;
    this.socket = socket;
    socket.on('data', (chunk: Buffer) => {
      decoder.push(chunk);
      for (let payload = decoder.next(); payload !== null; payload = decoder.next())
        this.payloads.push(payload);
    });
    socket.on('error', () => undefined);
    socket.on('close', () => (this.closed = true));
    t.after(() => socket.destroy());
  }

  static async dial(t: TestContext, { host, port, tls = null }: Address): Promise<RawPeer> {
    const options = { host, port, noDelay: true };
    const socket = tls === null ? connect(options) : tls.connect(options);
    const peer = new RawPeer(t, socket);
    await once(socket, 'connect');
    return peer;
  }

  /** Connects with the given identity and waits for the last handshake response, which is the only payload. */
  static async greet(
    t: TestContext,
    target: TestServer,
    identity: PeerIdentity,
    kind: Channel = 'control',
    address = target.address,
  ): Promise<RawPeer> {
    const peer = await RawPeer.dial(t, address);
    peer.socket.write(encodeHello({ kind, identity, expectServer: target.serverId }));
    const answered = (): Promise<void> => until(() => peer.payloads.length === 1 || peer.closed);
    await answered();
    if (peer.payloads.some((payload) => decodeAnswer(payload).kind === 'process')) {
      peer.payloads.length = 0;
      peer.socket.write(processFrameOf(identity));
      await answered();
    }
    return peer;
  }
}

export interface RawServer {
  readonly address: Address;
  readonly connections: RawPeer[];
}

/** Starts a raw TCP server that passes each connection to a callback. */
export async function listenRaw(
  t: TestContext,
  onConnection: (incoming: RawPeer) => void,
): Promise<RawServer> {
  const connections: RawPeer[] = [];
  const server: Server = createServer((socket) => {
    const incoming = new RawPeer(t, socket);
    connections.push(incoming);
    onConnection(incoming);
  });
  server.listen(0, HOST);
  await once(server, 'listening');
  t.after(() => server.close());
  return { address: { host: HOST, port: (server.address() as AddressInfo).port }, connections };
}

/** Starts a TCP proxy to `target`. `change` can modify the data that callers send. */
export async function listenProxy(
  t: TestContext,
  target: Address,
  change = (chunk: Buffer): Buffer => chunk,
): Promise<Address> {
  const server = createServer((incoming) => {
    const onward = connect(target);
    t.after(() => [incoming, onward].forEach((socket) => socket.destroy()));
    incoming.on('data', (chunk: Buffer) => onward.write(change(chunk)));
    onward.pipe(incoming);
    for (const socket of [incoming, onward]) socket.on('error', () => undefined);
    incoming.on('close', () => onward.destroy());
  });
  server.listen(0, HOST);
  await once(server, 'listening');
  t.after(() => server.close());
  return { host: HOST, port: (server.address() as AddressInfo).port };
}

/** A peer that accepts any hello and then stops reading. */
export const welcomeAndStall =
  (identity: PeerIdentity) =>
  (incoming: RawPeer): void => {
    incoming.socket.once('data', () => {
      incoming.socket.pause();
      incoming.socket.write(encodeWelcome(identity));
    });
  };

export const heartbeat = (from: MemberId, to: MemberId, readRound = 0): PeerMessage => ({
  type: 'Heartbeat',
  from,
  to,
  term: 1,
  leaderCommit: 0,
  readRound,
});

/** An AppendEntries with one entry. */
export const append = (
  from: MemberId,
  to: MemberId,
  index: number,
  data = Buffer.of(index),
): PeerMessage => ({
  type: 'AppendEntries',
  from,
  to,
  term: 1,
  prevLogIndex: index - 1,
  prevLogTerm: index === 1 ? 0 : 1,
  entries: [{ index, term: 1, type: 'normal', stampMs: 0, data }],
  leaderCommit: 0,
});

/** Lists what was received from one server, in order: the read rounds of heartbeats, or the indexes of entries. */
export const orderOf = (
  server: TestServer,
  fromServer: number,
  type: 'Heartbeat' | 'AppendEntries',
): number[] =>
  server.received
    .filter(({ from, message }) => serverOf(from) === fromServer && message.type === type)
    .map(({ message }) =>
      message.type === 'Heartbeat'
        ? message.readRound
        : message.type === 'AppendEntries'
          ? (message.entries[0]?.index ?? 0)
          : -1,
    );

/** The context of server 0, for testing one part of a transport. */
export const contextOf = (
  clock: Clock,
  dial: TcpContext['dial'],
  admit: TransportHandler['admit'] = () => null,
): TcpContext => ({
  clock,
  prng: createPrng(1),
  logger: FailureLog.of(silentLogger, clock),
  reasons: new ReasonLog(clock),
  acknowledgers: new Set(),
  counters: newCounters(),
  process: { id: '0'.repeat(16), pid: 1 },
  handler: {
    identity: () => identityOf(0),
    admit,
    onMessage: () => undefined,
    onConnected: () => undefined,
    onDisconnected: () => undefined,
  },
  dial,
  knows: () => true,
});
