import type { LookupAddress } from 'node:dns';
import type { HostLookup } from '../base/host-lookup.ts';

type Lookup = HostLookup['lookup'];

/** The resolved addresses of one host. */
interface Addresses {
  known: readonly string[];
  /** Ordered from least to most recently tried. */
  readonly tried: Set<string>;
}

/**
 * Rotates through the addresses of a host. If a name resolves to several servers, the first may accept
 * connections but never give a useful response, so the next attempt starts with the other addresses.
 */
export class AddressRotation {
  readonly #resolve: Lookup;
  readonly #hosts = new Map<string, Addresses>();

  constructor(resolve: Lookup) {
    this.#resolve = resolve;
  }

  /** The `lookup` option for `net.connect`. */
  readonly lookup: Lookup = (host, options, done) => {
    this.#resolve(host, { ...options, all: true }, (error, answer) => {
      if (error !== null || typeof answer === 'string') return done(error, answer);
      const addresses = this.#rotate(host, answer);
      const [first] = addresses;
      if (options.all === true || first === undefined) done(null, addresses);
      else done(null, first.address, first.family);
    });
  };

  /** Records a connection attempt to one of the host's addresses. */
  tried(host: string, address: string): void {
    const tried = this.#hosts.get(host)?.tried;
    tried?.delete(address);
    tried?.add(address);
  }

  /** Called after an attempt. Returns true if untried addresses remain; otherwise starts a new rotation. */
  hasOthers(host: string): boolean {
    const addresses = this.#hosts.get(host);
    if (addresses === undefined) return false;
    const { known, tried } = addresses;
    if (known.some((address) => !tried.has(address))) return true;
    tried.clear();
    return false;
  }

  /** Sorts untried addresses first, followed by the least recently tried. */
  #rotate(host: string, answer: readonly LookupAddress[]): LookupAddress[] {
    const tried = this.#hosts.get(host)?.tried ?? new Set();
    this.#hosts.set(host, { known: answer.map(({ address }) => address), tried });
    const order = [...tried];
    return [...answer].sort((a, b) => order.indexOf(a.address) - order.indexOf(b.address));
  }
}
