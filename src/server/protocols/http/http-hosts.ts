/**
 * Matches hosts that an attacker cannot register in public DNS: IP addresses, single labels, the special-use
 * names of RFC 6761, 6762 and 8375, and ICANN's `internal`.
 */
const unownable = /^(?:\[.*\]|[\d.]+|[^.]*|.*\.(?:localhost|local|home\.arpa|internal))$/;

/**
 * The server's host names, for protection against DNS rebinding. A web page can point its own name at the
 * server's address to gain same-origin access, but its requests still carry that name in the Host header.
 */
export class HttpHosts {
  readonly #names: () => Iterable<string>;

  /** `names` returns the current names, which can change. `*` matches any name. */
  constructor(names: () => Iterable<string>) {
    this.#names = names;
  }

  /** `host` is the Host header. It is empty if an HTTP/1.0 client omits it, which browsers never do. */
  has(host: string): boolean {
    const name = normalized(host.replace(/:\d*$/, ''));
    if (unownable.test(name)) return true;
    const names = new Set([...this.#names()].map(normalized));
    return names.has(name) || names.has('*');
  }
}

const normalized = (name: string): string => name.toLowerCase().replace(/\.$/, '');
