import type { Prng } from '../../base/prng.ts';
import { drawOp, type Draws } from '../generators/op-draws.ts';
import { table, type AnyRow } from '../../api/operations.ts';
import type { Op } from '../../api/ops.ts';

const KEYS = 6;
const TTL_MS_MAX = 3_000;
const keyRows = table.filter(({ hasKey }) => hasKey);

/** Draws operations of every kind. Their results are not checked, except that all servers must reach the same state. */
export class FurtherOperations {
  readonly #prng: Prng;
  /** The most recently granted leases. */
  #leases: number[] = [];
  readonly #draws: Draws;

  constructor(prng: Prng) {
    this.#prng = prng;
    this.#draws = {
      key: () => `more-${prng.below(KEYS)}`,
      value: () => Buffer.from(String(prng.below(1_000))),
      // Separate clients make the access changes.
      change: () => null,
      transaction: () => null,
      redis: () => null,
      // The server sets the client name.
      clientName: () => '',
      flags: () => prng.below(9),
      ttl: () => (prng.chance(0.5) ? 0 : 1 + prng.below(TTL_MS_MAX)),
      duration: () => 1 + prng.below(TTL_MS_MAX),
      version: () => prng.below(1_000),
      lease: () => this.#anyLease(),
      number: () => BigInt(prng.below(1_000)),
    };
  }

  granted(lease: number): void {
    this.#leases = [...this.#leases.slice(-3), lease];
  }

  /** Draws one to four operations. */
  draw(): Op[] {
    return Array.from({ length: 1 + this.#prng.below(4) }, () => this.#draw());
  }

  #draw(): Op {
    const prng = this.#prng;
    if (prng.chance(0.2)) return this.#drawLease();
    return drawOp(prng, keyRows[prng.below(keyRows.length)] as AnyRow, this.#draws);
  }

  #drawLease(): Op {
    const lease = this.#anyLease();
    if (lease === 0 || this.#prng.chance(0.4))
      return { op: 'lease-grant', ttlMs: 1 + this.#prng.below(TTL_MS_MAX) };
    return { op: this.#prng.chance(0.7) ? 'lease-keep-alive' : 'lease-revoke', lease };
  }

  #anyLease(): number {
    return this.#leases[this.#prng.below(this.#leases.length + 1)] ?? 0;
  }
}
