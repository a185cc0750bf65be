/**
 * Decides how long a batch of requests waits for members that send nothing at all, as a dead machine or a frozen process does. A member
 * that has begun to respond gets the whole timeout of its request, and so do all members until one has responded.
 */
import { nodeClock, timerDelay } from '../../base/node-clock.ts';
import { addressText, type ServerAddress } from '../../client/address.ts';
import { KvraftError } from '../../common/errors.ts';
import type { Impatience } from '../../replication/net/tcp-sockets.ts';

/** The wait for all members together. With the start of the process, `kvraft status` then takes under two seconds. */
const TOTAL_MS = 1_000;
/** The least wait after a DNS lookup, after a TCP handshake, and after the first response of another member. */
const EACH_MS = 500;
/** On a slow network, a member gets this many times as long as the first one needed to begin its response. */
const SLOWER_MAX = 3;

export class Patience {
  readonly #totalMs: number;
  readonly #endMs: number;
  /** The errors of the addresses that were given up. They are not asked again. */
  readonly #silent: Map<string, KvraftError>;
  #onResponse = (_latencyMs: number): void => undefined;
  readonly #firstResponse = new Promise<number>((resolve) => (this.#onResponse = resolve));

  constructor(totalMs = TOTAL_MS, silent = new Map<string, KvraftError>()) {
    this.#totalMs = totalMs;
    this.#endMs = nodeClock.monotonicMs() + totalMs;
    this.#silent = silent;
  }

  /** Gives every member the whole timeout, for a check that must not mistake a slow member for an absent one. */
  static unlimited(): Patience {
    return new Patience(Infinity);
  }

  /** For later requests, which again wait until one member has responded. */
  nextBatch(): Patience {
    return new Patience(this.#totalMs, this.#silent);
  }

  /** Whether a request has failed because this address sent nothing. */
  isSilent(address: ServerAddress): boolean {
    return this.#silent.has(addressText(address));
  }

  async wait<Response>(
    address: ServerAddress,
    request: (impatience: Impatience) => Promise<Response>,
  ): Promise<Response> {
    const name = addressText(address);
    const earlier = this.#silent.get(name);
    if (earlier !== undefined) throw earlier;
    const silence = new KvraftError('TIMEOUT', `the server at ${name} does not respond`, { retryable: true });
    let latencyMs = 0;
    try {
      const response = await request((socket, giveUp) =>
        // This event follows the DNS lookup.
        socket.once('connectionAttempt', () => {
          const startMs = nodeClock.monotonicMs();
          const onSilence = (): void => giveUp(silence);
          let cancel = this.#afterWait(startMs, onSilence);
          const onResponse = (): void => {
            latencyMs ||= nodeClock.monotonicMs() - startMs;
            cancel();
          };
          // The kernel also accepts connections for a frozen process, but only a running one completes a TLS handshake.
          socket.once('connect', () => {
            cancel();
            cancel = this.#afterWait(startMs, onSilence);
          });
          socket.once('secureConnect', onResponse).once('data', onResponse);
          socket.once('close', () => cancel());
        }),
      );
      this.#onResponse(latencyMs);
      return response;
    } catch (error) {
      if (error === silence) this.#silent.set(name, silence);
      throw error;
    }
  }

  /** Calls `onSilence` when the wait is over for a connection that was attempted at `startMs`. Returns a function that cancels this. */
  #afterWait(startMs: number, onSilence: () => void): () => void {
    let isCanceled = false;
    const expire = (): void => {
      if (!isCanceled) onSilence();
    };
    void this.#firstResponse.then((latencyMs) => {
      const endMs = Math.max(this.#endMs, startMs + SLOWER_MAX * latencyMs);
      const waitMs = Math.max(EACH_MS, endMs - nodeClock.monotonicMs());
      // On a busy machine, the response may be waiting in the socket.
      setTimeout(() => nodeClock.nextTurn(expire), timerDelay(waitMs)).unref();
    });
    return () => void (isCanceled = true);
  }
}
