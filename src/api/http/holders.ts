/** The JSON of `/v1/cluster/holders`, which the server writes and the console reads. */
import type { MissingServer } from './usage.ts';

export const kindsOfHolding = ['locks', 'leases', 'sessions', 'clients', 'redis-locks'] as const;
export type KindOfHolding = (typeof kindsOfHolding)[number];

/** A client that holds a lock, lease, session or connection, or waits for a lock. */
export interface Holder {
  /** The user name, or empty if unknown. */
  readonly holder: string;
  /**
   * The client's address. Null if the client is not connected to any server, or the reader is not allowed to see it.
   */
  readonly address: string | null;
  /** The name that the client has given itself. Null if it has none, or the reader is not allowed to see it. */
  readonly clientName: string | null;
  /** Unix time in milliseconds, or null if that was longer ago than this server remembers. */
  readonly since: number | null;
}

/** Locks have a `name`; leases, sessions and clients have an `id`. */
export interface HoldingRow extends Holder {
  readonly name?: string;
  readonly id?: number;
  /** Milliseconds until expiry, unless the holder renews. Absent for clients. */
  readonly ttl?: number;
  /** The fencing token of a lock. */
  readonly token?: number;
  readonly lease?: number;
  /** The first 100 keys of a lease that the reader is allowed to read. */
  readonly keys?: readonly string[];
  readonly waiting?: readonly Holder[];
  readonly server?: number;
  readonly protocol?: string;
}

export interface HoldingPage {
  readonly rows: readonly HoldingRow[];
  /** The cursor for the next page, or null on the last page. */
  readonly next: string | null;
  /** Servers that did not report their clients. Details that only they know are missing from the rows. */
  readonly silent: readonly MissingServer[];
}
