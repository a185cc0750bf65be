import type { RdbItem } from '../../api/redis/rdb/items.ts';
import { invalid } from '../../common/errors.ts';
import type { DatabaseMap } from '../database-map.ts';
import { Losses } from '../rdb/losses.ts';

/** Finds what would stop a load, before anything is written. */
export class Survey {
  readonly #nowMs: number;
  readonly #losses = new Losses();
  readonly #databases = new Set<number>();

  constructor(nowMs: number) {
    this.#nowMs = nowMs;
  }

  add(items: readonly RdbItem[]): void {
    for (const item of items)
      if (item.kind === 'loss') this.#losses.add(item);
      else if (item.kind === 'key' && (item.expiresAtMs ?? Infinity) > this.#nowMs)
        this.#databases.add(item.database);
  }

  /** Throws if the data cannot be loaded with these options. Otherwise, it returns the warnings. */
  check(map: DatabaseMap, skipUnsupported: boolean): string[] {
    const sources = new Map<number, number>();
    for (const database of this.#databases) {
      const target = map.targetOf(database);
      const other = sources.get(target);
      if (other !== undefined)
        throw invalid(
          `databases ${other} and ${database} would both go to database ${target}: add --map-db ${target}:<another database>`,
        );
      sources.set(target, database);
    }
    const lines = this.#losses.lines();
    if (lines.length === 0 || skipUnsupported) return lines.map((line) => `not supported: ${line}`);
    const head = 'kvraft cannot represent the following; use --skip-unsupported to load the rest';
    throw invalid([head, ...lines].join('\n  '));
  }
}
