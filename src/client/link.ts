import { PendingRequests, type LinkReply, type PendingRequest } from './pending-requests.ts';
import { assert } from '../base/assert.ts';
import type { Clock } from '../base/clock.ts';
import {
  errorCodes,
  KvraftError,
  messageOf,
  decoded,
  PROTECTED_MODE_PREFIX,
  ProtectedModeError,
  type ErrorCode,
} from '../common/errors.ts';
import type { Fields } from '../common/fields.ts';
import { FrameDecoder } from '../common/frame.ts';
import { OUTDATED_SERVER } from '../common/outdated-servers.ts';
import { tlsFault } from '../common/tls/tls-faults.ts';
import {
  allClientFeatures,
  decodeAnswer,
  encodeHello,
  SHUT_OUT,
  feature,
  RPC_PREAMBLE,
  RPC_VERSION,
  type RpcWelcome,
} from '../api/rpc/rpc-handshake.ts';
import { rpcLimits } from '../api/rpc/rpc-limits.ts';
import { decodeReply, parseReply, type RpcError, type RpcNotice } from '../api/rpc/rpc-replies.ts';
import { encodeRequest, type RpcRequest } from '../api/rpc/rpc-requests.ts';
import { addressText } from './address.ts';
import type { CredentialsProvider } from './credentials.ts';
import type { ClientStream, Dial } from './dial.ts';
import { Login } from './login.ts';
import type { KnownServer } from './server-list.ts';
import { timings } from './timings.ts';
import { Liveness } from './liveness.ts';

/** How a client enables TLS. */
export const TLS_ADVICE = 'use the tls option, or --ca on the command line';

export interface LinkHandler {
  /** Called when the handshake has completed, including the login if the client has credentials. */
  welcomed(link: Link, welcome: RpcWelcome): void;
  /** Called once, before the requests in flight are failed. */
  closed(link: Link, error: KvraftError): void;
  /** Called when a reply names the leader. */
  leaderHint(leaderId: number | null): void;
  /** Called when the server announces new addresses for the cluster's members. */
  serversChanged(link: Link, notice: RpcNotice): void;
}

export interface LinkOptions {
  readonly server: KnownServer;
  readonly dial: Dial;
  readonly clock: Clock;
  readonly clusterId: string;
  /** The name that the client gives itself. */
  readonly name?: string | undefined;
  /** Null if the client is anonymous or authenticates with its certificate. */
  readonly credentials: CredentialsProvider | null;
  /** How long to wait for a login while the server has no leader. Default: as long as for other requests. */
  readonly loginLeaderlessTicksMax?: number | undefined;
  readonly handler: LinkHandler;
}

/** The features of release 6, which are the bits below the first one of release 7. */
const REQUIRED_FEATURES = feature.replacingRestores - 1;

const knownCodes: ReadonlySet<string> = new Set(errorCodes);

/** One connection to one server. Performs the handshake, sends requests and dispatches replies. */
export class Link {
  readonly server: KnownServer;
  readonly #options: LinkOptions;
  readonly #stream: ClientStream;
  readonly #decoder = new FrameDecoder(rpcLimits.frameBytesMax);
  readonly #pending = new PendingRequests();
  #welcome: RpcWelcome | null = null;
  #nextId = 1;
  #unsent: Buffer[] = [];
  #sendIsDue = false;
  #error: KvraftError | null = null;
  #isClosed = false;
  /** The number of ranges and backups that depend on this connection. */
  #holds = 0;
  /** True from a welcome in which protected mode asks for a login, until the server is known to serve this connection. */
  #isShutOut = false;
  #isRetiring = false;
  #retiredTicks = 0;
  /** Null if the client has no credentials. */
  #login: Login | null = null;
  /** Null until the server's welcome message has arrived. */
  #liveness: Liveness | null = null;
  #ticks = 0;
  readonly #openedMs: number;

  constructor(options: LinkOptions) {
    this.#options = options;
    this.server = options.server;
    this.#openedMs = options.clock.monotonicMs();
    this.#stream = options.dial(options.server.address, {
      opened: () => undefined,
      received: (chunk) => this.#received(chunk),
      closed: (error, hasOthers = false) => this.#closed(error, hasOthers),
    });
    this.#stream.write(RPC_PREAMBLE);
    const { clusterId } = options;
    this.#stream.write(encodeHello({ version: RPC_VERSION, features: allClientFeatures, clusterId }));
  }

  /** The server's welcome message. Available only after the handshake. */
  get welcome(): RpcWelcome {
    assert(this.#welcome !== null, 'the handshake has completed');
    return this.#welcome;
  }

  /** How long the server has had no leader, in ticks. */
  get leaderlessTicks(): number {
    return this.#liveness?.leaderlessTicks ?? 0;
  }

  get ageMs(): number {
    return this.#options.clock.monotonicMs() - this.#openedMs;
  }

  get isIdle(): boolean {
    return this.#pending.count === 0;
  }

  /**
   * Calls `done` if protected mode lets this connection pass, at once if the welcome has not objected. Otherwise it closes the connection
   * with the server's refusal. Only a request gets that, because any user can log in, but only an administrator is served.
   */
  whenAdmitted(done: () => void): void {
    if (!this.#isShutOut) return done();
    this.send({ type: 'describe' }, parseReply.describe, (reply) => {
      if (reply.kind === 'lost') return;
      if (reply.kind === 'error' && (reply.error instanceof ProtectedModeError || reply.error.retryable))
        return this.close(reply.error);
      this.#isShutOut = false;
      done();
    });
  }

  /** Sends a request and returns its ID for `cancel`. `done` is called once, asynchronously. */
  send<T>(request: RpcRequest, parse: (fields: Fields) => T, done: (reply: LinkReply<T>) => void): number {
    if (this.#isClosed) {
      this.#options.clock.defer(() => done({ kind: 'lost' }));
      return this.#nextId++;
    }
    return this.#ask(request, {
      isUrgent: request.type !== 'watch',
      read(fields) {
        const value = parse(fields);
        return () => done({ kind: 'ok', value });
      },
      fail: (reply) => done(reply.kind === 'error' ? this.#refused(reply.error) : reply),
    });
  }

  #ask(request: RpcRequest, pending: Omit<PendingRequest, 'bytes'>): number {
    const id = this.#nextId++;
    const frame = encodeRequest(id, request);
    this.#pending.add(id, { bytes: frame.length, ...pending });
    this.#write(frame);
    return id;
  }

  /** If the server no longer accepts the client's login, logs in again and makes the error retryable. */
  #refused(error: KvraftError): LinkReply<never> {
    if (error.code === 'INVALID_ARGUMENT' && UNKNOWN_TO_SERVER.test(error.message)) {
      const message = `${this.#name} runs a version of kvraft that is too old for this request: upgrade all servers, and then run kvraft upgrade --finish`;
      return { kind: 'error', error: new KvraftError('UNSUPPORTED_VERSION', message, { cause: error }) };
    }
    if (error.code !== 'UNAUTHENTICATED' || this.#login === null || error instanceof ProtectedModeError)
      return { kind: 'error', error };
    // The cluster secret is no user's, so a second login with it would only hide the server's reason.
    if (this.#options.credentials?.isOfSecret === true) return { kind: 'error', error };
    this.#login.begin(() => undefined);
    return { kind: 'error', error: retryable(error) };
  }

  /** Cancels a request and discards its reply. */
  cancel(id: number): void {
    if (!this.#pending.remove(id) || this.#isClosed) return;
    this.#write(encodeRequest(id, { type: 'cancel' }));
    this.#closeIfRetired();
  }

  /** Keeps the connection open, even after it is retired, until `release` is called. */
  hold(): void {
    this.#holds++;
  }

  release(): void {
    this.#holds--;
    this.#closeIfRetired();
  }

  /**
   * Closes the connection once it is no longer in use, because another one has replaced it. Pending requests get only a short
   * time, since a follower that is catching up can take minutes. Not even a hold keeps it open if its server stays without a leader.
   */
  retire(): void {
    this.#isRetiring = true;
    this.#closeIfRetired();
  }

  /** Closes the connection. The `closed` callback follows in a later event-loop iteration. */
  close(error: KvraftError): void {
    this.#error ??= error;
    this.#stream.close();
  }

  /** Checks timeouts and liveness. Called every `tickMs`. */
  tick(): void {
    if (this.#isClosed || this.#error !== null) return;
    if (this.#liveness === null) {
      if (++this.#ticks > timings.welcomeTicksMax) this.#giveUp('did not complete the handshake in time');
      return;
    }
    const diagnosis = this.#liveness.tick(this.#pending);
    if (diagnosis === 'ask') this.#ping();
    else if (diagnosis === 'dead') this.#giveUp('is not responding');
    this.#login?.tick(this.leaderlessTicks, this.#options.loginLeaderlessTicksMax);
    if (!this.#isRetiring) return;
    this.#retiredTicks++;
    this.#closeIfRetired();
    if (this.leaderlessTicks > timings.leaderlessTicksMax) this.close(leaderless());
  }

  /** Sends a ping. The reply names the leader and updates `leaderlessTicks`. */
  #ping(): void {
    const read = (fields: Fields) => {
      const leaderId = parseReply.ping(fields);
      return () => this.#onPong(leaderId);
    };
    this.#ask({ type: 'ping' }, { isUrgent: false, read, fail: () => undefined });
  }

  #onPong(leaderId: number | null): void {
    this.#liveness?.answered(leaderId !== null);
    // A server that the client has left says nothing about the cluster by having no leader.
    if (leaderId !== null || !this.#isRetiring) this.#options.handler.leaderHint(leaderId);
  }

  #write(frame: Buffer): void {
    if (this.#isClosed || this.#error !== null) return;
    this.#unsent.push(frame);
    if (this.#sendIsDue) return;
    this.#sendIsDue = true;
    this.#options.clock.defer(this.#sendWaiting);
  }

  /** Sends all frames from one event-loop iteration in a single write. */
  readonly #sendWaiting = (): void => {
    this.#sendIsDue = false;
    const frames = this.#unsent;
    this.#unsent = [];
    if (this.#isClosed || this.#error !== null) return;
    const [first] = frames;
    if (first !== undefined) this.#stream.write(frames.length === 1 ? first : Buffer.concat(frames));
  };

  #received(chunk: Buffer): void {
    if (this.#error !== null) return;
    if (this.#liveness !== null) this.#liveness.silentTicks = 0;
    const failure = this.#welcome === null ? failureInText(this.#name, chunk.toString('latin1')) : null;
    if (failure !== null) return this.close(failure);
    this.#decoder.push(chunk);
    const fault = decoded(() => {
      for (let payload = this.#decoder.next(); payload !== null; payload = this.#decoder.next()) {
        if (this.#error !== null) return null;
        if (this.#welcome === null) this.#onAnswer(payload);
        else this.#onReply(payload);
      }
      return null;
    });
    if (fault === null) return this.#closeIfRetired();
    // Before the handshake, the cause is a wrong port, and the decoding error would only mislead.
    const detail =
      this.#welcome === null ? 'use the ClientPort or RpcPort of a kvraft server' : fault.message;
    this.#fail('PROTOCOL', `does not speak the kvraft protocol: ${detail}`, false);
  }

  #onAnswer(payload: Buffer): void {
    const answer = decodeAnswer(payload);
    if (answer.kind === 'refusal') {
      const { code, message, retryable } = answer.refusal;
      this.close(
        new KvraftError(known(code), `${this.#name} rejected the connection: ${message}`, { retryable }),
      );
    } else if (answer.kind === 'other-version') {
      const versions = `it uses protocol version ${answer.version}, but this client uses ${RPC_VERSION}`;
      this.#fail('UNSUPPORTED_VERSION', `is incompatible: ${versions}`, false);
    } else if ((answer.welcome.features & REQUIRED_FEATURES) !== REQUIRED_FEATURES) {
      this.#fail('UNSUPPORTED_VERSION', OUTDATED_SERVER, false);
    } else if (this.#options.clusterId !== '' && answer.welcome.clusterId !== this.#options.clusterId) {
      const { clusterId } = answer.welcome;
      const message = `belongs to another cluster: ${clusterId} instead of ${this.#options.clusterId}`;
      this.#fail('WRONG_CLUSTER', message, false);
    } else {
      const { welcome } = answer;
      this.#welcome = welcome;
      this.#isShutOut = (welcome.features & SHUT_OUT) !== 0;
      this.#liveness = new Liveness(welcome.leaderId !== null);
      const { name } = this.#options;
      if (name !== undefined) this.send({ type: 'set-name', name }, parseReply.done, () => undefined);
      const done = (): void => this.#options.handler.welcomed(this, welcome);
      this.#login = this.#newLogin();
      if (this.#login === null) done();
      else this.#login.begin(done);
    }
  }

  #newLogin(): Login | null {
    const { credentials } = this.#options;
    if (credentials === null) return null;
    if (credentials.isOfSecret === true && !this.#isShutOut) return null;
    return new Login(credentials, {
      ask: (request, pending) => this.#ask(request, pending),
      close: (error) => this.close(error),
      giveUp: (what) => this.#giveUp(what),
    });
  }

  #onReply(payload: Buffer): void {
    const reply = decodeReply(payload);
    const pending = this.#pending.get(reply.id);
    if (reply.id === 0 && reply.error !== null) {
      // An error with ID 0 concerns the whole connection, which the server is about to close.
      return this.close(this.#errorOf(reply.error));
    }
    if (reply.id === 0 && reply.error === null)
      return this.#options.handler.serversChanged(this, parseReply.notice(reply.fields));
    // Ignore the reply to a cancelled request.
    if (pending === undefined) return;
    if (reply.error === null) {
      const settle = pending.read(reply.fields);
      this.#pending.remove(reply.id);
      return settle();
    }
    this.#pending.remove(reply.id);
    if (reply.error.leaderId !== null) this.#options.handler.leaderHint(reply.error.leaderId);
    pending.fail({ kind: 'error', error: this.#errorOf(reply.error) });
  }

  #errorOf({ code, message, ...options }: RpcError): KvraftError {
    if (code === 'UNAUTHENTICATED' && this.#isShutOut) return new ProtectedModeError(message);
    return new KvraftError(known(code), message, options);
  }

  get #name(): string {
    return `server ${addressText(this.server.address)}`;
  }

  get #closeReason(): string {
    if (this.#welcome !== null) return 'closed the connection';
    return (
      'closed the connection without responding: it may be at its connection limit, this may be its peer port (LogPort), or it ' +
      `may require TLS (${TLS_ADVICE})`
    );
  }

  #giveUp(what: string): void {
    this.#fail('UNREACHABLE', what, true);
  }

  #fail(code: ErrorCode, what: string, retryable: boolean): void {
    this.close(new KvraftError(code, `${this.#name} ${what}`, { retryable }));
  }

  #closeIfRetired(): void {
    if (!this.#isRetiring || this.#holds > 0 || this.#error !== null) return;
    if (!this.isIdle && this.#retiredTicks <= timings.retiredTicksMax) return;
    this.close(new KvraftError('CLOSED', `the connection to ${this.#name} is no longer needed`));
  }

  #closed(cause: Error | null, hasOthers: boolean): void {
    this.#isClosed = true;
    const error = this.#error ?? this.#lossOf(cause);
    // The host's other addresses may lead to other servers, so a rejection is not final until all have been tried.
    this.#options.handler.closed(this, hasOthers && !error.retryable ? retryable(error) : error);
    for (const pending of this.#pending.takeAll()) pending.fail({ kind: 'lost' });
  }

  #lossOf(cause: Error | null): KvraftError {
    const reason = cause === null ? this.#closeReason : `is unreachable: ${messageOf(cause)}`;
    const options = { retryable: tlsFault(cause) === null, ...(cause === null ? {} : { cause }) };
    return new KvraftError('UNREACHABLE', `${this.#name} ${reason}`, options);
  }
}

/** Closes the connection to a leaderless server, so that its pending requests are retried on another one. */
export const leaderless = (): KvraftError =>
  new KvraftError('UNREACHABLE', 'switched away from a server that has no leader', {
    retryable: true,
  });

const retryable = ({ code, message, outcome, cause }: KvraftError): KvraftError =>
  new KvraftError(code, message, { retryable: true, outcome, cause });

/** The messages with which a server rejects a request type or an operation of a later release. */
const UNKNOWN_TO_SERVER = /(unknown request type \d+|invalid operation)$/;

/** Maps error codes from newer servers, which this client does not know, to `INTERNAL`. */
const known = (code: string): ErrorCode => (knownCodes.has(code) ? (code as ErrorCode) : 'INTERNAL');

/** Recognizes a first response in another protocol. A port that RPC shares with the text protocol or Redis's refuses clients in that one. */
function failureInText(name: string, text: string): KvraftError | null {
  if (/^(ERR_INTERNAL|-ERR max number of clients)/.test(text))
    return new KvraftError('OVERLOADED', `${name} has reached its connection limit`, { retryable: true });
  if (text.startsWith(`-DENIED ${PROTECTED_MODE_PREFIX}`))
    return new ProtectedModeError(text.slice('-DENIED '.length).trimEnd());
  return text.startsWith('HTTP/')
    ? new KvraftError(
        'PROTOCOL',
        `${name} responded with HTTP: use its ClientPort or RpcPort, or the Redis port of a redis-server`,
      )
    : null;
}
