import { LOSSES, type Loss } from '../../api/redis/rdb/items.ts';
import { bytesOf } from '../../base/byte-strings.ts';
import { limits } from '../../common/limits.ts';
import { KeyNames } from '../key-names.ts';

/** Summarizes what kvraft cannot represent of the files of Redis. */
export class Losses {
  readonly #names = new Map<string, KeyNames>();

  get isEmpty(): boolean {
    return this.#names.size === 0;
  }

  add({ what, name, database, detail }: Loss): void {
    const title = LOSSES[what] + (detail === undefined ? '' : ` ${detail}`);
    const names = this.#names.get(title) ?? new KeyNames();
    this.#names.set(title, names);
    const shown =
      name.length > limits.describedCharsMax ? `${name.slice(0, limits.describedCharsMax)}...` : name;
    names.add(bytesOf(database === null ? shown : `redis/${database}/${shown}`));
  }

  static linesOf(losses: readonly Loss[]): string[] {
    const all = new Losses();
    for (const loss of losses) all.add(loss);
    return all.lines();
  }

  /** One line for each kind, with its count and the first names. */
  lines(): string[] {
    return Array.from(this.#names, ([title, { count, text }]) => `${title} (${count}): ${text}`);
  }
}
