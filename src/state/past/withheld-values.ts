import { decodeUtf8 } from '../../base/byte-strings.ts';
import { KvraftError } from '../../common/errors.ts';
import { recordVersion } from '../format/records.ts';
import type { KeySpace } from '../keys/key-space.ts';
import type { Quotas } from '../keys/quotas.ts';

/**
 * The replaced and deleted values under the quotas that turn the history off. The history records them like any others, because
 * open watches and long reads need them. A request that starts after they are gone must not get them.
 */
export class WithheldValues {
  readonly #quotas: Pick<Quotas, 'withoutHistory'>;
  readonly #keys: Pick<KeySpace, 'stored' | 'isVisible'>;

  constructor(quotas: Pick<Quotas, 'withoutHistory'>, keys: Pick<KeySpace, 'stored' | 'isVisible'>) {
    this.#quotas = quotas;
    this.#keys = keys;
  }

  get isEmpty(): boolean {
    return this.#quotas.withoutHistory.length === 0;
  }

  /** Whether this version of a key is withheld. */
  has(key: string, version: number): boolean {
    if (this.#prefixOf(key) === undefined) return false;
    const record = this.#keys.stored(key);
    return record === undefined || recordVersion(record) !== version || !this.#keys.isVisible(record, key);
  }

  /** Throws `COMPACTED` if this version of a key is withheld, or without a version, if any can be. */
  check(key: string, version?: number): void {
    if (version === undefined ? this.#prefixOf(key) !== undefined : this.has(key, version))
      throw new KvraftError('COMPACTED', this.reasonFor(key));
  }

  /** Says why the earlier values of this key are withheld. */
  reasonFor(key: string): string {
    const prefix = this.#prefixOf(key) ?? '';
    const keys = prefix === '' ? 'all keys' : `the prefix ${JSON.stringify(decodeUtf8(prefix))}`;
    return `earlier values are not available, because a quota turns the history off for ${keys}`;
  }

  #prefixOf(key: string): string | undefined {
    return this.#quotas.withoutHistory.find((prefix) => key.startsWith(prefix));
  }
}
