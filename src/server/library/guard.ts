import type { Clock } from '../../base/clock.ts';
import type { Transport } from '../../replication/net/transport.ts';
import type { Wal } from '../../storage/wal/wal-types.ts';

/**
 * Wraps every call into a replica (from timers, peers and the log) and catches its exceptions. A replica must
 * stop after an exception, regardless of how the host program handles uncaught errors.
 */
export class Guard {
  readonly clock: Clock;
  readonly #onThrow: (error: unknown) => void;

  constructor(clock: Clock, onThrow: (error: unknown) => void) {
    this.#onThrow = onThrow;
    const guarded = (callback: () => void) => (): void => this.run(callback, undefined);
    this.clock = {
      monotonicMs: () => clock.monotonicMs(),
      wallMs: () => clock.wallMs(),
      setTimer: (delayMs, callback) => clock.setTimer(delayMs, guarded(callback)),
      defer: (callback) => clock.defer(guarded(callback)),
      nextTurn: (callback) => clock.nextTurn(guarded(callback)),
    };
  }

  /** Returns the result of `work`, or `instead` if it throws. */
  run<T>(work: () => T, instead: T): T {
    try {
      return work();
    } catch (error) {
      this.#onThrow(error);
      return instead;
    }
  }

  transport(transport: Transport): Transport {
    return {
      start: (replica) =>
        transport.start({
          identity: () => replica.identity(),
          admit: (peer) => this.run(() => replica.admit(peer), 'the replica has failed'),
          onMessage: (from, message) => this.run(() => replica.onMessage(from, message), undefined),
          onCloned: (reason) => this.run(() => replica.onCloned?.(reason), undefined),
          history: () => this.run(() => replica.history?.() ?? null, null),
          compareHistory: (serverId, history) =>
            this.run(() => replica.compareHistory?.(serverId, history) ?? null, null),
          onConnected: (peer) => this.run(() => replica.onConnected(peer), undefined),
          onDisconnected: (serverId, refused) =>
            this.run(() => replica.onDisconnected(serverId, refused), undefined),
        }),
      send: (to, message) => transport.send(to, message),
      connected: (serverId) => transport.connected(serverId),
      dismiss: (serverId) => transport.dismiss(serverId),
      close: (done) => transport.close(done),
    };
  }

  /** Guards the callbacks of all future appends to the log. */
  log(wal: Pick<Wal, 'append'>): void {
    const append = wal.append.bind(wal);
    wal.append = (batch, done) => append(batch, () => this.run(done, undefined));
  }
}
