import type { Clock } from '../../base/clock.ts';
import type { Peer } from '../service/access/peer.ts';

/** The client connections of one kind, TLS or plaintext, since the server started. */
export interface ConnectionUsage {
  readonly open: number;
  readonly total: number;
  /** The age and source address of the newest connection, open or not. Null if there has been none. */
  readonly last: { readonly agoMs: number; readonly address: string } | null;
}

interface Tally {
  open: number;
  total: number;
  lastMs: number;
  lastAddress: string;
}

const newTally = (): Tally => ({ open: 0, total: 0, lastMs: 0, lastAddress: '' });

/** Counts TLS and plaintext clients while a server accepts both, so that an operator sees which have yet to switch. */
export class TlsUsage {
  readonly #clock: Clock;
  readonly #tallies = { tls: newTally(), plaintext: newTally() };

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Counts a new connection. Returns a function to call when it has closed. */
  add({ isEncrypted, address }: Peer): () => void {
    const tally = this.#tallies[isEncrypted === true ? 'tls' : 'plaintext'];
    tally.open++;
    tally.total++;
    tally.lastMs = this.#clock.monotonicMs();
    tally.lastAddress = address;
    return () => void tally.open--;
  }

  report(): Readonly<Record<'tls' | 'plaintext', ConnectionUsage>> {
    const nowMs = this.#clock.monotonicMs();
    const usageOf = ({ open, total, lastMs, lastAddress: address }: Tally): ConnectionUsage => ({
      open,
      total,
      last: total === 0 ? null : { agoMs: Math.round(nowMs - lastMs), address },
    });
    return { tls: usageOf(this.#tallies.tls), plaintext: usageOf(this.#tallies.plaintext) };
  }
}
