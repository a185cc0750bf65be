import { growthOf, hasCapacity, type Quota, type Quotas } from './quotas.ts';

/** What changes that are made together add to each quota: only that counts, whatever their order. */
export class QuotaGrowth {
  readonly #quotas: Quotas;
  readonly #added = new Map<Quota, { keys: number; bytes: number; last: number }>();

  constructor(quotas: Quotas) {
    this.#quotas = quotas;
  }

  /** The change at this place turns the key's record `old` into `next`. */
  add(place: number, key: string, old: Uint8Array | undefined, next: Uint8Array | undefined): void {
    const { keys, bytes } = growthOf(key, old, next);
    for (const quota of this.#quotas.matching(key)) {
      const added = this.#added.get(quota) ?? { keys: 0, bytes: 0, last: place };
      this.#added.set(quota, added);
      added.keys += keys;
      added.bytes += bytes;
      if (keys > 0 || bytes > 0) added.last = place;
    }
  }

  /** The place of a change for which there is no room; null: there is room for all. */
  get excess(): number | null {
    const places = [...this.#added].flatMap(([quota, added]) =>
      hasCapacity(quota, added) ? [] : [added.last],
    );
    return places.length === 0 ? null : Math.min(...places);
  }
}
