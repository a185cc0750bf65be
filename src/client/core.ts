import type { Clock, Timer } from '../base/clock.ts';
import { KvraftError } from '../common/errors.ts';
import { limits } from '../common/limits.ts';
import type { Prng } from '../base/prng.ts';
import { rpcLimits } from '../api/rpc/rpc-limits.ts';
import type { Op } from '../api/rpc/rpc-requests.ts';
import { addressText } from './address.ts';
import { Calls, type CallDone, type CallRequest } from './calls.ts';
import { Connector, type ConnectorOptions } from './connector.ts';
import type { Dial } from './dial.ts';
import type { Link } from './link.ts';
import type { PendingCall } from './pending-call.ts';
import type { ServerList } from './server-list.ts';
import { Session } from './session.ts';
import { timings } from './timings.ts';
import { opBytes, type WriteDone, type WriteRequest } from './write-call.ts';

/** The client's clock, randomness and network, which are real in production and simulated in tests. */
export interface ClientEnvironment {
  readonly clock: Clock;
  readonly prng: Prng;
  readonly dial: Dial;
}

export interface CoreOptions extends Omit<ConnectorOptions, 'onLink' | 'onRefused'> {
  readonly connectTimeoutMs: number;
}

/**
 * The callback-based core of the client, with one connection and one session. Each callback is called once.
 * Only methods that end a call invoke callbacks synchronously.
 */
export class ClientCore {
  readonly #options: CoreOptions;
  readonly #connector: Connector;
  readonly #session: Session;
  readonly #calls: Calls;
  readonly #pending = new Set<PendingCall>();
  readonly #closeListeners = new Set<() => void>();
  #deadlineTimer: Timer | null = null;
  #connectTimer: Timer | null = null;
  #onConnected: ((error: KvraftError | null) => void) | null = null;
  #isClosed = false;

  constructor(options: CoreOptions) {
    const { clock, prng, emit } = options;
    this.#options = options;
    this.#connector = new Connector({
      ...options,
      onLink: () => this.#linked(),
      onRefused: () => this.#connected(this.#unreachable()),
    });
    const link = (): Link | null => this.#connector.link;
    const onRefusal = (error: KvraftError): void => {
      emit('retry', error);
      if (error.code === 'NOT_LEADER') this.#connector.seekLeader();
    };
    this.#session = new Session({ clock, prng, link, onRefusal });
    this.#calls = new Calls({ clock, prng, link, onRefusal });
  }

  get clusterId(): string {
    return this.#connector.clusterId;
  }

  get valueBytesMax(): number {
    return this.#connector.valueBytesMax;
  }

  get keyBytesMax(): number {
    return this.#connector.keyBytesMax;
  }

  get servers(): Pick<ServerList, 'members' | 'onMembers'> {
    return this.#connector.servers;
  }

  /** The current connection. */
  get link(): Link | null {
    return this.#connector.link;
  }

  get isClosed(): boolean {
    return this.#isClosed;
  }

  /**
   * Connects. `done` receives null once a server has responded, `UNREACHABLE` after the timeout, or the
   * servers' error as soon as all of them have rejected this client. After an error, the caller must close
   * the core.
   */
  start(done: (error: KvraftError | null) => void): void {
    const { clock, connectTimeoutMs } = this.#options;
    this.#onConnected = done;
    this.#connectTimer = clock.setTimer(connectTimeoutMs, () => this.#connected(this.#unreachable()));
    this.#connector.start();
  }

  /**
   * Throws `TOO_LARGE` for operations that every server would reject. Requires a connection. For writes that
   * restore earlier data, the configured limits are left to the server.
   */
  checkSizes(ops: readonly Op[], bringsBack = false): void {
    const { keyBytesMax, valueBytesMax } = bringsBack ? unlimited : this.#connector;
    let bytes = 0;
    for (const op of ops) {
      const keyBytes = 'key' in op ? op.key.length : 0;
      const valueBytes = 'value' in op ? op.value.length : 0;
      bytes += opBytes(op);
      if (keyBytes > limits.keyBytesCeiling && (bringsBack || op.op === 'delete'))
        throw tooLarge('a key', keyBytes, `the maximum key size is ${limits.keyBytesCeiling}`);
      if (keyBytes > keyBytesMax && op.op !== 'delete')
        throw tooLarge('a key', keyBytes, `the servers' keyBytesMax is ${keyBytesMax}`);
      if (valueBytes > valueBytesMax)
        throw tooLarge('a value', valueBytes, `the servers' valueBytesMax is ${valueBytesMax}`);
    }
    if (bytes > rpcLimits.readBytesMax)
      throw tooLarge('a batch', bytes, `the limit is ${rpcLimits.readBytesMax}`);
  }

  write(request: WriteRequest, done: WriteDone): PendingCall {
    const call = this.#session.write(request, (outcome) => {
      this.#pending.delete(call);
      done(outcome);
    });
    return this.#track(call);
  }

  call<T>(request: CallRequest<T>, done: CallDone<T>): PendingCall {
    const call = this.#calls.start(request, (outcome, link) => {
      this.#pending.delete(call);
      done(outcome, link);
    });
    return this.#track(call);
  }

  /** Registers a callback for when the client is closed. Returns a function that unregisters it. */
  onClose(callback: () => void): () => void {
    this.#closeListeners.add(callback);
    return () => void this.#closeListeners.delete(callback);
  }

  /** Fails all calls with `CLOSED`, closes the session and the connection, and then calls `done`. */
  close(done: () => void): void {
    const { clock } = this.#options;
    if (this.#isClosed) return clock.defer(done);
    this.#isClosed = true;
    this.#deadlineTimer?.cancel();
    this.#connected(new KvraftError('CLOSED', 'the client was closed before it connected'));
    for (const callback of this.#closeListeners) callback();
    for (const call of this.#pending) call.end('CLOSED');
    let isOver = false;
    const finish = (): void => {
      if (isOver) return;
      isOver = true;
      timeout.cancel();
      this.#connector.close(new KvraftError('CLOSED', 'the client was closed'));
      done();
    };
    const timeout = clock.setTimer(timings.closeMsMax, finish);
    this.#session.close(finish);
  }

  #track(call: PendingCall): PendingCall {
    this.#pending.add(call);
    if (this.#isClosed) {
      this.#options.clock.defer(() => call.end('CLOSED'));
      return call;
    }
    this.#deadlineTimer ??= this.#options.clock.setTimer(timings.tickMs, this.#endOverdue);
    return call;
  }

  /** One timer serves all calls. Within a tick, it ends calls that are past their deadline or can never succeed. */
  readonly #endOverdue = (): void => {
    const { clock } = this.#options;
    const nowMs = clock.monotonicMs();
    const { loss } = this.#connector;
    const cause = this.#obstacle();
    for (const call of this.#pending) {
      if (loss !== null) call.end(loss.code, loss);
      else if (call.deadlineMs <= nowMs) call.end('TIMEOUT', cause);
    }
    this.#deadlineTimer =
      this.#pending.size === 0 || this.#isClosed ? null : clock.setTimer(timings.tickMs, this.#endOverdue);
  };

  #linked(): void {
    this.#session.linked();
    this.#calls.linked();
    this.#connected(null);
  }

  #connected(error: KvraftError | null): void {
    const done = this.#onConnected;
    if (done === null) return;
    this.#onConnected = null;
    this.#connectTimer?.cancel();
    done(error);
  }

  /** Returns the likely reason why calls get no response, if the client knows one. */
  #obstacle(): KvraftError | undefined {
    const { link } = this.#connector;
    if (link === null) return this.#unreachable();
    if (link.leaderlessTicks === 0) return undefined;
    const message = `server ${addressText(link.server.address)} has no leader: check that a majority of the servers is running`;
    return new KvraftError('NOT_LEADER', message, { retryable: true });
  }

  /** Builds an error that lists why the connection to each server failed. It has no `cause` until one has failed. */
  #unreachable(): KvraftError {
    const { rejection } = this.#connector;
    if (rejection !== null) return rejection;
    const errors = [...this.#connector.servers.all].flatMap(({ lastError }) => lastError ?? []);
    const [first] = errors;
    if (first !== undefined && errors.every(({ code }) => code === first.code) && !first.retryable)
      return first;
    const reasons = errors.map(({ message }) => message).join('; ');
    const why = reasons || 'no server has responded yet';
    const message = `cannot connect to any server: ${why}; check the addresses, and that a majority of the servers is running`;
    return new KvraftError('UNREACHABLE', message, { retryable: true, cause: first });
  }
}

const unlimited = { keyBytesMax: Infinity, valueBytesMax: Infinity } as const;

const tooLarge = (what: string, bytes: number, limit: string): KvraftError =>
  new KvraftError('TOO_LARGE', `${what} of ${bytes} bytes is too large: ${limit}`);
