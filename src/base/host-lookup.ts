import type { LookupAddress, LookupAllOptions, LookupOptions } from 'node:dns';
import type { Clock } from './clock.ts';

type Fault = NodeJS.ErrnoException | null;
type LookupCallback = (error: Fault, addresses: LookupAddress[]) => void;
/** The signature of `lookup` in `node:dns`. */
type Resolve = (name: string, options: LookupAllOptions, answer: LookupCallback) => void;

interface Host {
  /** The last known addresses. Empty before the first answer. */
  addresses: LookupAddress[];
  /** The monotonic time until which the cached addresses are used. */
  keptUntilMs: number;
  /** The callbacks waiting for the lookup in progress. */
  waiting: LookupCallback[];
}

/**
 * An answer is cached for this multiple of the time that it took. Fast lookups are thus repeated, because
 * hosts may move.
 */
const KEPT_TIMES = 10;
const KEPT_MS_MAX = 60_000;

/**
 * Resolves host names even when a lookup outlasts the connect timeout, as it does while a DNS server is down.
 * A lookup cannot be cancelled and only a few run at once, so the next caller shares the pending lookup or
 * uses its cached result.
 */
export class HostLookup {
  readonly #resolve: Resolve;
  readonly #clock: Pick<Clock, 'monotonicMs'>;
  readonly #hosts = new Map<string, Host>();

  constructor(resolve: Resolve, clock: Pick<Clock, 'monotonicMs'>) {
    this.#resolve = resolve;
    this.#clock = clock;
  }

  /** For use as the `lookup` option of `connect` in `node:net`. */
  readonly lookup = (
    name: string,
    options: LookupOptions,
    done: (error: Fault, address: string | LookupAddress[], family?: number) => void,
  ): void => {
    const answer: LookupCallback = (error, addresses) => {
      const [first] = addresses;
      if (options.all === true || first === undefined) done(error, addresses);
      else done(error, first.address, first.family);
    };
    const host = this.#hosts.get(name) ?? { addresses: [], keptUntilMs: -Infinity, waiting: [] };
    this.#hosts.set(name, host);
    if (this.#clock.monotonicMs() < host.keptUntilMs) {
      process.nextTick(answer, null, host.addresses);
      return;
    }
    host.waiting.push(answer);
    if (host.waiting.length === 1) this.#ask(name, options, host);
  };

  #ask(name: string, options: LookupOptions, host: Host): void {
    const askedMs = this.#clock.monotonicMs();
    this.#resolve(name, { ...options, all: true }, (error, addresses) => {
      const { waiting } = host;
      host.waiting = [];
      if (error === null) host.addresses = addresses;
      // A DNS server failure says nothing about the host, so use its last known addresses.
      const isKnown = error?.code !== 'ENOTFOUND' && host.addresses.length > 0;
      if (isKnown) {
        const nowMs = this.#clock.monotonicMs();
        host.keptUntilMs = nowMs + Math.min(KEPT_MS_MAX, KEPT_TIMES * (nowMs - askedMs));
      }
      for (const answer of waiting) {
        if (isKnown) answer(null, host.addresses);
        else answer(error, []);
      }
    });
  }
}
