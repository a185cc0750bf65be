/**
 * Decides how long a command waits for members that send nothing at all, as a dead machine or a frozen process does. A member that has
 * begun to respond gets the whole timeout of its request, and so do all members until one has responded.
 */
import { nodeClock, timerDelay } from '../../base/node-clock.ts';
import { addressText, type ServerAddress } from '../../client/address.ts';
import { KvraftError } from '../../common/errors.ts';

/** The wait for all members together. With the start of the process, `kvraft status` then takes under two seconds. */
const TOTAL_MS = 1_000;
/** The least wait after a request has been sent, and after the first response of another member. */
const EACH_MS = 500;

export class Patience {
  #endMs = nodeClock.monotonicMs() + TOTAL_MS;
  #onResponse = (): void => undefined;
  readonly #firstResponse = new Promise<void>((resolve) => (this.#onResponse = resolve));
  /** The errors of the addresses that were given up. They are not asked again. */
  readonly #silent = new Map<string, KvraftError>();

  /** Gives the next requests the whole time again. */
  renew(): this {
    this.#endMs = nodeClock.monotonicMs() + TOTAL_MS;
    return this;
  }

  /** Whether a request has failed because this address sent nothing. */
  isSilent(address: ServerAddress): boolean {
    return this.#silent.has(addressText(address));
  }

  /** `request` must reject with the reason of its signal if it has received nothing when that is aborted. */
  async wait<Response>(
    address: ServerAddress,
    request: (impatience: AbortSignal) => Promise<Response>,
  ): Promise<Response> {
    const name = addressText(address);
    const earlier = this.#silent.get(name);
    if (earlier !== undefined) throw earlier;
    const silence = new KvraftError('TIMEOUT', `the server at ${name} does not respond`, { retryable: true });
    const impatience = new AbortController();
    void this.#firstResponse.then(() => {
      const waitMs = Math.max(EACH_MS, this.#endMs - nodeClock.monotonicMs());
      // On a busy machine, the response may be waiting in the socket.
      setTimeout(() => nodeClock.nextTurn(() => impatience.abort(silence)), timerDelay(waitMs)).unref();
    });
    try {
      const response = await request(impatience.signal);
      this.#onResponse();
      return response;
    } catch (error) {
      if (error === silence) this.#silent.set(name, silence);
      throw error;
    }
  }
}
